# The main container ends its proxy when the work is done, as many charts do.
# Expected: the containers see each other's processes; the proxy gets the signal and the Job is Complete.
apiVersion: batch/v1
kind: Job
metadata: {name: with-proxy}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      shareProcessNamespace: true
      volumes: [{name: meet, emptyDir: {}}]
      containers:
      - name: proxy
        image: busybox
        env: [{name: ROLE, value: proxy}]
        command: [sh, -c, "trap 'exit 0' TERM; echo $$$$ > /meet/pid; while :; do sleep 1; done"]
        volumeMounts: [{name: meet, mountPath: /meet}]
      - name: main
        image: busybox
        command: [sh, -c, "until [ -s /meet/pid ]; do sleep 1; done; read p < /meet/pid; grep -q ROLE=proxy /proc/$p/environ && kill $p || exit 1"]
        volumeMounts: [{name: meet, mountPath: /meet}]
