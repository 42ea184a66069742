# Without ranks of another plugin: masters first, then workers; what is there already stays; other tasks get none.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {hcclrank: ["--master=boss", "--worker=hand"]}
  tasks:
  - name: boss
    replicas: 2
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: hand
    replicas: 2
    template: {spec: {containers: [{name: c, image: a}]}}
  - name: given
    replicas: 1
    template: {metadata: {annotations: {hccl/rankIndex: "7"}}, spec: {containers: [{name: c, image: a, env: [{name: RANK, value: "3"}]}]}}
  - name: told
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}, {name: d, image: a, env: [{name: RANK, value: "5"}]}]}}
  - name: other
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
