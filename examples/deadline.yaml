# Fails on purpose by exceeding activeDeadlineSeconds. `make demo` expects Failed, reason DeadlineExceeded.
apiVersion: batch/v1
kind: Job
metadata:
  name: too-slow
  annotations:
    examples.drover.dev/expect: "Failed: DeadlineExceeded"
spec:
  activeDeadlineSeconds: 3
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
      - name: work
        image: busybox
        command: ["sh", "-c", "echo working; sleep 60"]
