--- # ConfigMap of svc
data:
  VC_HEAD_HOSTS: j-head-0.j
  VC_HEAD_NUM: "1"
  VC_WORKER_HOSTS: j-worker-0.j,j-worker-1.j
  VC_WORKER_NUM: "2"
  head.host: j-head-0.j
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
--- # Service of ray, left as it is when it is there
metadata:
  name: j-head-svc
  namespace: ns
spec:
  ports:
  - name: gcs
    port: 6379
    protocol: TCP
    targetPort: gcs
  - name: dashboard
    port: 8265
    protocol: TCP
    targetPort: dashboard
  - name: client-server
    port: 10001
    protocol: TCP
    targetPort: client-server
  selector:
    volcano.sh/job-name: j
    volcano.sh/job-namespace: ns
    volcano.sh/task-spec: head
  type: ClusterIP
status:
  loadBalancer: {}
--- # Pod j-head-0
hccl/rankIndex: ""
spec:
  containers:
  - command:
    - sh
    - -c
    - ray start --head --block --dashboard-host=0.0.0.0 --port=6379 --dashboard-port=8265
      --ray-client-server-port=10001
    image: a
    name: head
    ports:
    - containerPort: 6379
      name: gcs
    - containerPort: 8265
      name: dashboard
    - containerPort: 10001
      name: client-server
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-head-0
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
  - command:
    - sh
    - -c
    - ray start --block --address=j-head-0.j:6379
    image: a
    name: worker
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  - command:
    - old
    image: a
    name: head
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
--- # Pod j-worker-1
hccl/rankIndex: ""
spec:
  containers:
  - command:
    - sh
    - -c
    - ray start --block --address=j-head-0.j:6379
    image: a
    name: worker
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  - command:
    - old
    image: a
    name: head
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-worker-1
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
