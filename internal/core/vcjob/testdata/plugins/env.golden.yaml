--- # Pod j-a-b-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MINE
      value: x
    - name: VK_TASK_INDEX
      value: "0"
    - name: VC_TASK_INDEX
      value: "0"
    image: a
    name: c
    resources: {}
  - env:
    - name: VK_TASK_INDEX
      value: "0"
    - name: VC_TASK_INDEX
      value: "0"
    image: a
    name: d
    resources: {}
  initContainers:
  - env:
    - name: VK_TASK_INDEX
      value: "0"
    - name: VC_TASK_INDEX
      value: "0"
    image: a
    name: first
    resources: {}
  schedulerName: volcano
--- # Pod j-a-b-1
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MINE
      value: x
    - name: VK_TASK_INDEX
      value: "1"
    - name: VC_TASK_INDEX
      value: "1"
    image: a
    name: c
    resources: {}
  - env:
    - name: VK_TASK_INDEX
      value: "1"
    - name: VC_TASK_INDEX
      value: "1"
    image: a
    name: d
    resources: {}
  initContainers:
  - env:
    - name: VK_TASK_INDEX
      value: "1"
    - name: VC_TASK_INDEX
      value: "1"
    image: a
    name: first
    resources: {}
  schedulerName: volcano
