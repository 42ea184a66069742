# The ssh plugin mounts keys below /root, which an ordinary user cannot enter on the host.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: keys}
spec:
  plugins: {ssh: [], svc: []}
  tasks:
  - name: t
    replicas: 1
    template:
      spec:
        restartPolicy: Never
        containers: [{name: c, image: busybox, command: ["true"]}]
