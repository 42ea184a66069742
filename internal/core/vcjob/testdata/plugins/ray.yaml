# Containers named by arguments run ray, others what they are told. svc comes along.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {ray: ["--head=boss", "--headContainer=ray", "--workerContainer=ray", "--port=2345"]}
  tasks:
  - name: boss
    replicas: 1
    template: {spec: {containers: [{name: ray, image: a, command: [old], ports: [{name: dashboard, containerPort: 8265}]}, {name: side, image: a, command: [side]}]}}
  - name: worker
    replicas: 1
    template: {spec: {containers: [{name: ray, image: a}]}}
  - name: other
    replicas: 1
    template: {spec: {containers: [{name: ray, image: a, command: [old]}]}}
