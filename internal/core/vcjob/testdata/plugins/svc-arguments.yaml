# svc with all its arguments. A template that sets hostname and subdomain keeps them and is listed once; a task without pods has an empty list.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {svc: ["--publish-not-ready-addresses=true", "--disable-network-policy=true", "--inject-hosts-env=false"]}
  tasks:
  - name: a-b
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: fixed
    replicas: 2
    template: {spec: {hostname: me, subdomain: there, containers: [{name: c, image: a}]}}
  - name: none
    replicas: 0
    template: {spec: {containers: [{name: c, image: a}]}}
