# Every role under a name of its own, among them the evaluator. The port is 2222.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins:
    tensorflow: ["--ps=store", "--worker=hand", "--chief=boss", "--evaluator=judge"]
    svc: ["--disable-network-policy", "--inject-hosts-env=false"]
  tasks:
  - name: store
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: hand
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}, {name: d, image: a}]}}
  - name: boss
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: judge
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
