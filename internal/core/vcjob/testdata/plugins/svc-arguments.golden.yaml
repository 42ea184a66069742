--- # ConfigMap of svc
data:
  VC_A_B_HOSTS: j-a-b-0.j
  VC_A_B_NUM: "1"
  VC_FIXED_HOSTS: me.there
  VC_FIXED_NUM: "1"
  VC_NONE_HOSTS: ""
  VC_NONE_NUM: "0"
  a_b.host: j-a-b-0.j
  fixed.host: me.there
  none.host: ""
metadata:
  name: j-svc
  namespace: ns
--- # Service of svc, left as it is when it is there
metadata:
  name: j
  namespace: ns
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    volcano.sh/job-name: j
    volcano.sh/job-namespace: ns
status:
  loadBalancer: {}
--- # Pod j-a-b-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: j-a-b-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-fixed-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: me
  schedulerName: volcano
  subdomain: there
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
--- # Pod j-fixed-1
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
  hostname: me
  schedulerName: volcano
  subdomain: there
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
