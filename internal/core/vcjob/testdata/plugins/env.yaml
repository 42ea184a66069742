# env by itself: both names of the index, in every container; nothing beside the pods.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {env: []}
  tasks:
  - name: a-b
    replicas: 2
    template: {spec: {initContainers: [{name: first, image: a}], containers: [{name: c, image: a, env: [{name: MINE, value: x}]}, {name: d, image: a}]}}
