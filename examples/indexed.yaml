# An Indexed Job with five completions, two at a time. Each pod reads its index from $JOB_COMPLETION_INDEX.
apiVersion: batch/v1
kind: Job
metadata:
  name: squares
spec:
  completionMode: Indexed
  completions: 5
  parallelism: 2
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: square
        image: busybox
        command: ["sh", "-c", "echo \"$JOB_COMPLETION_INDEX squared is $((JOB_COMPLETION_INDEX * JOB_COMPLETION_INDEX))\""]
