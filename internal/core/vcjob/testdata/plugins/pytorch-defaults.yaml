# pytorch without arguments: port 23456, and nobody waits. Each pod of the master task has rank 0, and all of them count; the address is that
# of the first, by the name that its template gives it.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {pytorch: [], svc: ["--disable-network-policy", "--inject-hosts-env=false"]}
  tasks:
  - name: master
    replicas: 2
    template: {spec: {hostname: boss, containers: [{name: c, image: a}, {name: d, image: a}]}}
  - name: worker
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
