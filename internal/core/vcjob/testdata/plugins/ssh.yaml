# ssh by itself. A flag that it does not have ends the reading of flags: the port stays 22.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {ssh: ["--no-root", "--ssh-port=2222"]}
  tasks:
  - name: boss
    replicas: 1
    template:
      spec:
        initContainers: [{name: first, image: a}]
        containers: [{name: c, image: a}]
  - name: fixed
    replicas: 3
    template: {spec: {hostname: me, subdomain: there, containers: [{name: c, image: a}]}}
