# Both forms of mpirun start one rank in each worker pod.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: mpi}
spec:
  plugins: {svc: [], ssh: ["--ssh-port=22422"], mpi: ["--port=22422"]}
  tasks:
  - name: master
    replicas: 1
    policies: [{event: TaskCompleted, action: CompleteJob}]
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: c
          image: debian
          command:
          - sh
          - -ec
          - |
            for host in 0 1; do until ssh -q "mpi-worker-$host" true; do sleep 1; done; done
            mpirun --allow-run-as-root --host "$MPI_HOST" -np 2 hostname
            mpirun --allow-run-as-root --hostfile /etc/volcano/worker.host --map-by node -np 2 hostname
  - name: worker
    replicas: 2
    template:
      spec:
        restartPolicy: OnFailure
        containers:
        - name: c
          image: debian
          command:
          - sh
          - -ec
          - |
            mkdir -p /run/sshd; d=$(mktemp -d); ssh-keygen -q -t ed25519 -N '' -f "$d/key"
            exec /usr/sbin/sshd -D -e -f /dev/null -h "$d/key" -p 22422 -o ListenAddress="$(hostname -i)" -o UsePAM=yes -o AuthenticationMethods=publickey
