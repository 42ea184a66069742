--- # ConfigMap of svc
data:
  VC_BOARD_HOSTS: j-board-0.j
  VC_BOARD_NUM: "1"
  VC_CHIEF_HOSTS: j-chief-0.j
  VC_CHIEF_NUM: "1"
  VC_PS_HOSTS: store.j
  VC_PS_NUM: "1"
  VC_RUNNER_HOSTS: j-runner-0.j,j-runner-1.j
  VC_RUNNER_NUM: "2"
  board.host: j-board-0.j
  chief.host: j-chief-0.j
  ps.host: store.j
  runner.host: |-
    j-runner-0.j
    j-runner-1.j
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
--- # Pod j-ps-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["store.j:2223","store.j:2223"],"worker":["j-runner-0.j:2223","j-runner-1.j:2223"],"chief":["j-chief-0.j:2223"]},"task":{"type":"ps","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: store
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
--- # Pod j-ps-1
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["store.j:2223","store.j:2223"],"worker":["j-runner-0.j:2223","j-runner-1.j:2223"],"chief":["j-chief-0.j:2223"]},"task":{"type":"ps","index":1}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: store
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
--- # Pod j-runner-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["store.j:2223","store.j:2223"],"worker":["j-runner-0.j:2223","j-runner-1.j:2223"],"chief":["j-chief-0.j:2223"]},"task":{"type":"worker","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-runner-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-runner-1
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["store.j:2223","store.j:2223"],"worker":["j-runner-0.j:2223","j-runner-1.j:2223"],"chief":["j-chief-0.j:2223"]},"task":{"type":"worker","index":1}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-runner-1
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-chief-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["store.j:2223","store.j:2223"],"worker":["j-runner-0.j:2223","j-runner-1.j:2223"],"chief":["j-chief-0.j:2223"]},"task":{"type":"chief","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-chief-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-board-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: TF_CONFIG
      value: '{"cluster":{"ps":["store.j:2223","store.j:2223"],"worker":["j-runner-0.j:2223","j-runner-1.j:2223"],"chief":["j-chief-0.j:2223"]},"task":{"type":"board","index":0}}'
    image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-board-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
