# The master hears of the workers, and all pods get the port, but for a container that has it already. svc and ssh come along.
metadata: {namespace: ns, name: j, uid: uid-j}
spec:
  plugins: {mpi: ["--master=mpimaster", "--worker=mpiworker", "--port=2022"]}
  tasks:
  - name: mpimaster
    replicas: 1
    template: {spec: {initContainers: [{name: first, image: a}], containers: [{name: c, image: a}]}}
  - name: mpiworker
    replicas: 2
    template: {spec: {containers: [{name: c, image: a, ports: [{name: sshd, containerPort: 2022}]}]}}
  - name: other
    replicas: 1
    template: {spec: {containers: [{name: c, image: a}]}}
