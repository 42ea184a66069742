# mpirun starts one rank in each worker pod over SSH. The mpi plugin provides the keys, the host names and $MPI_HOST.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: openmpi
spec:
  schedulerName: volcano
  plugins:
    mpi: []
  tasks:
  - name: master
    replicas: 1
    policies:
    - {event: TaskCompleted, action: CompleteJob}
    - {event: PodFailed, action: TerminateJob}
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: mpirun
          image: localhost/openmpi:example
          env:
          - name: PROGRAM
            value: |
              from mpi4py import MPI
              world = MPI.COMM_WORLD
              total = world.allreduce(world.rank + 1)
              pods = world.gather(MPI.Get_processor_name())
              if world.rank == 0:
                  print("sum", total, "from", *pods)
          command:
          - sh
          - -ec
          - |
            for host in `echo "$MPI_HOST" | tr , ' '`; do
              until ssh -q "$host" true; do sleep 1; done
            done
            mpirun --allow-run-as-root --bind-to none --host "$MPI_HOST" python3 -c "$PROGRAM"
  - name: worker
    replicas: 2
    template:
      spec:
        restartPolicy: OnFailure
        containers:
        - name: sshd
          image: localhost/openmpi:example
          command: [sh, -ec, "mkdir -p /run/sshd; ssh-keygen -A; exec /usr/sbin/sshd -D -e"]
