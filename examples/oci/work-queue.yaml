# One Job fills a Redis list. The three workers of another take items from it until it is empty.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis
spec:
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      containers:
      - name: redis
        image: redis:7
        args: [redis-server, --protected-mode, "no", --save, ""]
        ports:
        - {name: redis, containerPort: 6379}
        readinessProbe:
          tcpSocket: {port: redis}
          periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  selector: {app: redis}
  ports:
  - {port: 6379, targetPort: redis}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: fill-queue
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: fill
        image: redis:7
        command:
        - sh
        - -ec
        - |
          until redis-cli -h redis ping; do sleep 1; done
          redis-cli -h redis rpush items $(seq 20)
          redis-cli -h redis set filled yes
---
apiVersion: batch/v1
kind: Job
metadata:
  name: work-queue
spec:
  parallelism: 3
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: worker
        image: redis:7
        command:
        - sh
        - -ec
        - |
          until [ "$(redis-cli -h redis get filled)" = yes ]; do sleep 1; done
          while true; do
            item=$(redis-cli -h redis lpop items)
            [ -n "$item" ] || break
            sleep 0.2
            echo "processed item $item."
          done
