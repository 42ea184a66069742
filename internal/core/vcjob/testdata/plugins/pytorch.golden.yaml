--- # ConfigMap of svc
data:
  VC_MASTER_HOSTS: j-master-0.j
  VC_MASTER_NUM: "1"
  VC_OTHER_HOSTS: j-other-0.j
  VC_OTHER_NUM: "1"
  VC_WORKER_HOSTS: j-worker-0.j,j-worker-1.j
  VC_WORKER_NUM: "2"
  master.host: j-master-0.j
  other.host: j-other-0.j
  worker.host: |-
    j-worker-0.j
    j-worker-1.j
metadata:
  name: j-svc
  namespace: ns
--- # Service of svc, left as it is when it is there
metadata:
  name: j
  namespace: ns
spec:
  clusterIP: None
  selector:
    volcano.sh/job-name: j
    volcano.sh/job-namespace: ns
status:
  loadBalancer: {}
--- # Pod j-master-0
hccl/rankIndex: "0"
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: j-master-0.j
    - name: MASTER_PORT
      value: "23456"
    - name: WORLD_SIZE
      value: "3"
    - name: RANK
      value: "0"
    image: a
    name: c
    ports:
    - containerPort: 23456
      name: mine
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-master-0
  initContainers:
  - image: a
    name: first
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-worker-0
hccl/rankIndex: "1"
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: j-master-0.j
    - name: MASTER_PORT
      value: "23456"
    - name: WORLD_SIZE
      value: "3"
    - name: RANK
      value: "1"
    image: a
    name: c
    ports:
    - containerPort: 23456
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-worker-0
  initContainers:
  - command:
    - sh
    - -c
    - |
      try() {
        if command -v nc >/dev/null; then nc -z -w 2 "$1" "$2"
        elif command -v bash >/dev/null; then timeout 2 bash -c ': >"/dev/tcp/$0/$1"' "$1" "$2"
        else python3 -c 'import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)' "$1" "$2"
        fi 2>/dev/null
      }
      end=`date +%s`; end=`expr $end + $3`
      until try "$1" "$2"; do
        if [ `date +%s` -ge $end ]; then echo "the master $1:$2 has not answered within $3 seconds" >&2; exit 1; fi
        echo "waiting for the master $1:$2"
        sleep 2
      done
    - wait-for-master
    - j-master-0.j
    - "23456"
    - "600"
    image: tools
    name: wait-for-master
    resources: {}
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-worker-1
hccl/rankIndex: "2"
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: j-master-0.j
    - name: MASTER_PORT
      value: "23456"
    - name: WORLD_SIZE
      value: "3"
    - name: RANK
      value: "2"
    image: a
    name: c
    ports:
    - containerPort: 23456
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-worker-1
  initContainers:
  - command:
    - sh
    - -c
    - |
      try() {
        if command -v nc >/dev/null; then nc -z -w 2 "$1" "$2"
        elif command -v bash >/dev/null; then timeout 2 bash -c ': >"/dev/tcp/$0/$1"' "$1" "$2"
        else python3 -c 'import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)' "$1" "$2"
        fi 2>/dev/null
      }
      end=`date +%s`; end=`expr $end + $3`
      until try "$1" "$2"; do
        if [ `date +%s` -ge $end ]; then echo "the master $1:$2 has not answered within $3 seconds" >&2; exit 1; fi
        echo "waiting for the master $1:$2"
        sleep 2
      done
    - wait-for-master
    - j-master-0.j
    - "23456"
    - "600"
    image: tools
    name: wait-for-master
    resources: {}
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-other-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: j-master-0.j
    - name: MASTER_PORT
      value: "23456"
    - name: WORLD_SIZE
      value: "3"
    image: a
    name: c
    ports:
    - containerPort: 23456
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-other-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
