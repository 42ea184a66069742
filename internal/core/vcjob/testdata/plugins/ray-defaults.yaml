# ray without arguments: ports 6379, 8265 and 10001; the containers head and worker of the tasks head and worker.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {ray: [], svc: ["--disable-network-policy", "--inject-hosts-env=false"]}
  tasks:
  - name: head
    replicas: 1
    template: {spec: {containers: [{name: head, image: a}]}}
  - name: worker
    replicas: 2
    template: {spec: {containers: [{name: worker, image: a}, {name: head, image: a, command: [old]}]}}
