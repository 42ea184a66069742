# All roles, one under a name of its own; a task without a role; a template that sets the hostname lists it for each of its pods.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins:
    tensorflow: ["--worker=runner", "--port=2223"]
    svc: ["--disable-network-policy", "--inject-hosts-env=false"]
  tasks:
  - name: ps
    replicas: 2
    template: {spec: {hostname: store, initContainers: [{name: first, image: a}], containers: [{name: c, image: a}]}}
  - name: runner
    replicas: 2
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: chief
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: board
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
