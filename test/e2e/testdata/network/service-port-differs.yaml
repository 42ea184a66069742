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
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: busybox
    env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
    command: [httpd, -f, -h, /etc, -p, "$(IP):28472"]
    readinessProbe: {httpGet: {path: /hostname, port: 28472}, periodSeconds: 1, timeoutSeconds: 30}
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
        image: busybox
        command:
        - sh
        - -c
        - |
          until wget -qO- app:28471/hostname 2>/dev/null; do sleep 0.2; done
          wget -qO- app:28472/hostname 2>&1 | grep -o refused
