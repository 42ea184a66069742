--- # ConfigMap of svc
data:
  VC_MASTER_HOSTS: boss.j
  VC_MASTER_NUM: "1"
  VC_WORKER_HOSTS: j-worker-0.j
  VC_WORKER_NUM: "1"
  master.host: boss.j
  worker.host: j-worker-0.j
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
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: boss.j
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
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  - env:
    - name: MASTER_ADDR
      value: boss.j
    - name: MASTER_PORT
      value: "23456"
    - name: WORLD_SIZE
      value: "3"
    - name: RANK
      value: "0"
    image: a
    name: d
    ports:
    - containerPort: 23456
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: boss
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-master-1
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: boss.j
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
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  - env:
    - name: MASTER_ADDR
      value: boss.j
    - name: MASTER_PORT
      value: "23456"
    - name: WORLD_SIZE
      value: "3"
    - name: RANK
      value: "0"
    image: a
    name: d
    ports:
    - containerPort: 23456
      name: pytorchjob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: boss
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-worker-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MASTER_ADDR
      value: boss.j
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
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
