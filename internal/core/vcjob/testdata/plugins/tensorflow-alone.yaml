# One pod is not distributed: it hears of nothing.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins:
    tensorflow: []
    svc: ["--disable-network-policy", "--inject-hosts-env=false"]
  tasks:
  - name: worker
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
