# A logging sidecar runs alongside the main container. It does not keep the Job from completing.
apiVersion: batch/v1
kind: Job
metadata:
  name: with-sidecar
spec:
  template:
    spec:
      restartPolicy: Never
      volumes:
      - name: shared
        emptyDir: {}
      initContainers:
      - name: watcher
        image: busybox
        restartPolicy: Always
        command: ["sh", "-c", "touch /shared/ready; tail -n +1 -F /shared/log 2>/dev/null"]
        volumeMounts: [{name: shared, mountPath: /shared}]
        startupProbe:
          exec: {command: ["test", "-e", "/shared/ready"]}
          periodSeconds: 1
      containers:
      - name: work
        image: busybox
        command: ["sh", "-c", "for i in 1 2 3; do echo step $i | tee -a /shared/log; sleep 0.3; done"]
        volumeMounts: [{name: shared, mountPath: /shared}]
