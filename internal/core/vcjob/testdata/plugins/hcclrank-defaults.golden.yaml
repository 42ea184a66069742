--- # Pod j-master-0
hccl/rankIndex: "0"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-worker-0
hccl/rankIndex: "1"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-worker-1
hccl/rankIndex: "2"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
