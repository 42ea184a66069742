# mpi without arguments: the tasks master and worker, port 22.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {mpi: [], svc: ["--disable-network-policy", "--inject-hosts-env=false"]}
  tasks:
  - name: master
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: worker
    replicas: 2
    template: {spec: {containers: [{name: c, image: a}]}}
