# hcclrank without arguments: the tasks master and worker.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {hcclrank: []}
  tasks:
  - name: master
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: worker
    replicas: 2
    template: {spec: {containers: [{name: c, image: a}]}}
