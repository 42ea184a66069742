--- # ConfigMap of svc
data:
  VC_WORKER_HOSTS: j-worker-0.j
  VC_WORKER_NUM: "1"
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
--- # Pod j-worker-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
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
