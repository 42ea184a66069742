# Keys that are given, for a user who is not root. The mount of the container's own stays.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {ssh: ["--ssh-key-file-path=/home/user/.ssh", "--ssh-private-key", "MINE", "--ssh-public-key=ssh-rsa AAAA me", "--ssh-port=2222"]}
  tasks:
  - name: t
    replicas: 2
    template: {spec: {volumes: [{name: own, emptyDir: {}}], containers: [{name: c, image: a, volumeMounts: [{name: own, mountPath: /home/user/.ssh/config}]}]}}
