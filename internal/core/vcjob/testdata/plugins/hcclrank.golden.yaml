--- # Pod j-boss-0
hccl/rankIndex: "0"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-boss-1
hccl/rankIndex: "1"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-hand-0
hccl/rankIndex: "2"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-hand-1
hccl/rankIndex: "3"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-given-0
hccl/rankIndex: "7"
spec:
  containers:
  - env:
    - name: RANK
      value: "3"
    image: a
    name: c
    resources: {}
  schedulerName: volcano
--- # Pod j-told-0
hccl/rankIndex: "5"
spec:
  containers:
  - image: a
    name: c
    resources: {}
  - env:
    - name: RANK
      value: "5"
    image: a
    name: d
    resources: {}
  schedulerName: volcano
--- # Pod j-other-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
  schedulerName: volcano
