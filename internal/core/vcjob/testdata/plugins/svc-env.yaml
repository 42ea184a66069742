# svc and env as they are without arguments.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {svc: [], env: []}
  tasks:
  - name: big-worker
    replicas: 2
    template: {spec: {initContainers: [{name: first, image: a}], containers: [{name: c, image: a}]}}
