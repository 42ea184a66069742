# The Service accepts connections on its port, and not on its targetPort.
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {selector: {app: app}, ports: [{port: 28471, targetPort: 28472}]}
---
apiVersion: v1
kind: Pod
metadata: {name: app, labels: {app: app}}
spec:
  containers:
  - name: main
    image: python
    env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
    command: [python3, -c, "import socket, time; s = socket.create_server(('$(IP)', 28472)); time.sleep(600)"]
---
apiVersion: batch/v1
kind: Job
metadata: {name: caller}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        image: python
        command:
        - python3
        - -c
        - |
          import socket, sys, time
          time.sleep(15)
          socket.setdefaulttimeout(3)
          errors = {port: socket.socket().connect_ex(("app", port)) for port in (28471, 28472)}
          for port, error in errors.items(): print(port, "refused" if error else "answers")
          sys.exit(errors[28471])
