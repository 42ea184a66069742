--- # ConfigMap of svc
data:
  VC_BOSS_HOSTS: j-boss-0.j
  VC_BOSS_NUM: "1"
  VC_OTHER_HOSTS: j-other-0.j
  VC_OTHER_NUM: "1"
  VC_WORKER_HOSTS: j-worker-0.j
  VC_WORKER_NUM: "1"
  boss.host: j-boss-0.j
  other.host: j-other-0.j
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
--- # Service of ray, left as it is when it is there
metadata:
  name: j-head-svc
  namespace: ns
spec:
  ports:
  - name: gcs
    port: 2345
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
    volcano.sh/task-spec: boss
  type: ClusterIP
status:
  loadBalancer: {}
--- # Pod j-boss-0
hccl/rankIndex: ""
spec:
  containers:
  - command:
    - sh
    - -c
    - ray start --head --block --dashboard-host=0.0.0.0 --port=2345 --dashboard-port=8265
      --ray-client-server-port=10001
    env:
    - name: VC_BOSS_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_HOSTS
          name: j-svc
    - name: VC_BOSS_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_NUM
          name: j-svc
    - name: VC_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_HOSTS
          name: j-svc
    - name: VC_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_NUM
          name: j-svc
    - name: VC_OTHER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_HOSTS
          name: j-svc
    - name: VC_OTHER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_NUM
          name: j-svc
    image: a
    name: ray
    ports:
    - containerPort: 8265
      name: dashboard
    - containerPort: 2345
      name: gcs
    - containerPort: 10001
      name: client-server
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  - command:
    - side
    env:
    - name: VC_BOSS_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_HOSTS
          name: j-svc
    - name: VC_BOSS_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_NUM
          name: j-svc
    - name: VC_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_HOSTS
          name: j-svc
    - name: VC_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_NUM
          name: j-svc
    - name: VC_OTHER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_HOSTS
          name: j-svc
    - name: VC_OTHER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_NUM
          name: j-svc
    image: a
    name: side
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-boss-0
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
    - ray start --block --address=j-boss-0.j:2345
    env:
    - name: VC_BOSS_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_HOSTS
          name: j-svc
    - name: VC_BOSS_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_NUM
          name: j-svc
    - name: VC_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_HOSTS
          name: j-svc
    - name: VC_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_NUM
          name: j-svc
    - name: VC_OTHER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_HOSTS
          name: j-svc
    - name: VC_OTHER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_NUM
          name: j-svc
    image: a
    name: ray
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
--- # Pod j-other-0
hccl/rankIndex: ""
spec:
  containers:
  - command:
    - old
    env:
    - name: VC_BOSS_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_HOSTS
          name: j-svc
    - name: VC_BOSS_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_BOSS_NUM
          name: j-svc
    - name: VC_WORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_HOSTS
          name: j-svc
    - name: VC_WORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_WORKER_NUM
          name: j-svc
    - name: VC_OTHER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_HOSTS
          name: j-svc
    - name: VC_OTHER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_OTHER_NUM
          name: j-svc
    image: a
    name: ray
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
