--- # ConfigMap of svc
data:
  VC_BOSS_HOSTS: j-boss-0.j
  VC_BOSS_NUM: "1"
  VC_HAND_HOSTS: j-hand-0.j
  VC_HAND_NUM: "1"
  VC_JUDGE_HOSTS: j-judge-0.j
  VC_JUDGE_NUM: "1"
  VC_STORE_HOSTS: j-store-0.j
  VC_STORE_NUM: "1"
  boss.host: j-boss-0.j
  hand.host: j-hand-0.j
  judge.host: j-judge-0.j
  store.host: j-store-0.j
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
--- # Pod j-store-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["j-store-0.j:2222"],"worker":["j-hand-0.j:2222"],"chief":["j-boss-0.j:2222"],"evaluator":["j-judge-0.j:2222"]},"task":{"type":"ps","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-store-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-hand-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["j-store-0.j:2222"],"worker":["j-hand-0.j:2222"],"chief":["j-boss-0.j:2222"],"evaluator":["j-judge-0.j:2222"]},"task":{"type":"worker","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["j-store-0.j:2222"],"worker":["j-hand-0.j:2222"],"chief":["j-boss-0.j:2222"],"evaluator":["j-judge-0.j:2222"]},"task":{"type":"worker","index":0}}'
    image: a
    name: d
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-hand-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-boss-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["j-store-0.j:2222"],"worker":["j-hand-0.j:2222"],"chief":["j-boss-0.j:2222"],"evaluator":["j-judge-0.j:2222"]},"task":{"type":"chief","index":0}}'
    image: a
    name: c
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
--- # Pod j-judge-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["j-store-0.j:2222"],"worker":["j-hand-0.j:2222"],"chief":["j-boss-0.j:2222"],"evaluator":["j-judge-0.j:2222"]},"task":{"type":"evaluator","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-judge-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
