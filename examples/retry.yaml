# The container fails twice and then succeeds; an emptyDir counts its attempts. Each restart waits longer than the previous one.
apiVersion: batch/v1
kind: Job
metadata:
  name: third-time-lucky
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: OnFailure
      volumes:
      - name: memory
        emptyDir: {}
      containers:
      - name: try
        image: busybox
        volumeMounts:
        - name: memory
          mountPath: /memory
        command:
        - sh
        - -c
        - |
          echo try >> /memory/tries
          n=$(wc -l < /memory/tries)
          echo "try $n"
          test "$n" -ge 3
