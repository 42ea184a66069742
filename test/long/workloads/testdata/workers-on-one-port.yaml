# Each worker listens under its own name on the same port.
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: ring}
spec:
  schedulerName: volcano
  plugins: {svc: []}
  tasks:
  - name: worker
    replicas: 2
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: main
          image: python
          command: [python3, -c, "import socket, time; s = socket.create_server((socket.gethostname(), 28473)); time.sleep(15)"]
