# Ranks, size and address in regular containers only; workers wait for the master. hcclrank takes the ranks over.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins:
    pytorch: ["--master=master", "--worker=worker", "--port=23456", "--wait-master-enabled=true", "--wait-master-timeout=600", "--wait-master-image=tools"]
    hcclrank: []
    svc: ["--disable-network-policy", "--inject-hosts-env=false"]
  tasks:
  - name: master
    replicas: 1
    template: {spec: {initContainers: [{name: first, image: a}], containers: [{name: c, image: a, ports: [{name: mine, containerPort: 23456}]}]}}
  - name: worker
    replicas: 2
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: other
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
