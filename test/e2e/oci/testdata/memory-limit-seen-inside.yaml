# Start scripts size a heap by this file.
# Expected: prints 67108864; Job Complete.
apiVersion: batch/v1
kind: Job
metadata: {name: heap}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        image: busybox
        command: [sh, -c, "cd /sys/fs/cgroup; n=`cat memory.max memory/memory.limit_in_bytes 2>/dev/null`; echo $n; [ x$n = x67108864 ]"]
        resources: {limits: {memory: 64Mi}}
