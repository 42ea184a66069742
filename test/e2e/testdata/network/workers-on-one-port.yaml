# Each worker listens under its own name on the same port. The master checks which pod each name reaches.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: ring}
spec:
  plugins: {svc: []}
  tasks:
  - name: master
    replicas: 1
    policies: [{event: TaskCompleted, action: CompleteJob}]
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: main
          image: busybox
          command:
          - sh
          - -c
          - for i in 0 1; do until wget -qO- ring-worker-$i.ring:28473/hostname 2>/dev/null; do sleep 0.2; done; done
  - name: worker
    replicas: 2
    template:
      spec:
        restartPolicy: Never
        terminationGracePeriodSeconds: 1
        containers:
        - name: main
          image: busybox
          command: [sh, -c, 'exec httpd -f -h /etc -p "$(hostname -i):28473"']
