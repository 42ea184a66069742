--- # ConfigMap of svc
data:
  VC_BIG_WORKER_HOSTS: j-big-worker-0.j,j-big-worker-1.j
  VC_BIG_WORKER_NUM: "2"
  big_worker.host: |-
    j-big-worker-0.j
    j-big-worker-1.j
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
--- # NetworkPolicy of svc, left as it is when it is there
metadata:
  name: j
  namespace: ns
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          volcano.sh/job-name: j
          volcano.sh/job-namespace: ns
  podSelector:
    matchLabels:
      volcano.sh/job-name: j
      volcano.sh/job-namespace: ns
  policyTypes:
  - Ingress
--- # Pod j-big-worker-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: VK_TASK_INDEX
      value: "0"
    - name: VC_TASK_INDEX
      value: "0"
    - name: VC_BIG_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_HOSTS
          name: j-svc
    - name: VC_BIG_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_NUM
          name: j-svc
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-big-worker-0
  initContainers:
  - env:
    - name: VK_TASK_INDEX
      value: "0"
    - name: VC_TASK_INDEX
      value: "0"
    - name: VC_BIG_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_HOSTS
          name: j-svc
    - name: VC_BIG_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_NUM
          name: j-svc
    image: a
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
--- # Pod j-big-worker-1
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: VK_TASK_INDEX
      value: "1"
    - name: VC_TASK_INDEX
      value: "1"
    - name: VC_BIG_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_HOSTS
          name: j-svc
    - name: VC_BIG_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_NUM
          name: j-svc
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-big-worker-1
  initContainers:
  - env:
    - name: VK_TASK_INDEX
      value: "1"
    - name: VC_TASK_INDEX
      value: "1"
    - name: VC_BIG_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_HOSTS
          name: j-svc
    - name: VC_BIG_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BIG_WORKER_NUM
          name: j-svc
    image: a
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
