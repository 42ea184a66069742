--- # ConfigMap of svc
data:
  VC_MASTER_HOSTS: j-master-0.j
  VC_MASTER_NUM: "1"
  VC_WORKER_HOSTS: j-worker-0.j,j-worker-1.j
  VC_WORKER_NUM: "2"
  master.host: j-master-0.j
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
--- # Secret of ssh
metadata:
  name: j-ssh
  namespace: ns
stringData:
  authorized_keys: PUBLIC
  config: |
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null
    Host j-master-0
      HostName j-master-0.j
      Port 22
    Host j-worker-0
      HostName j-worker-0.j
      Port 22
    Host j-worker-1
      HostName j-worker-1.j
      Port 22
  id_rsa: PRIVATE
  id_rsa.pub: PUBLIC
--- # Pod j-master-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: MPI_HOST
      value: j-worker-0.j,j-worker-1.j
    image: a
    name: c
    ports:
    - containerPort: 22
      name: mpijob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
    - mountPath: /root/.ssh/id_rsa
      name: j-ssh
      subPath: .ssh/id_rsa
    - mountPath: /root/.ssh/id_rsa.pub
      name: j-ssh
      subPath: .ssh/id_rsa.pub
    - mountPath: /root/.ssh/authorized_keys
      name: j-ssh
      subPath: .ssh/authorized_keys
    - mountPath: /root/.ssh/config
      name: j-ssh
      subPath: .ssh/config
  hostname: j-master-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
  - name: j-ssh
    secret:
      defaultMode: 384
      items:
      - key: id_rsa
        path: .ssh/id_rsa
      - key: id_rsa.pub
        path: .ssh/id_rsa.pub
      - key: authorized_keys
        path: .ssh/authorized_keys
      - key: config
        path: .ssh/config
      secretName: j-ssh
--- # Pod j-worker-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    ports:
    - containerPort: 22
      name: mpijob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
    - mountPath: /root/.ssh/id_rsa
      name: j-ssh
      subPath: .ssh/id_rsa
    - mountPath: /root/.ssh/id_rsa.pub
      name: j-ssh
      subPath: .ssh/id_rsa.pub
    - mountPath: /root/.ssh/authorized_keys
      name: j-ssh
      subPath: .ssh/authorized_keys
    - mountPath: /root/.ssh/config
      name: j-ssh
      subPath: .ssh/config
  hostname: j-worker-0
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
  - name: j-ssh
    secret:
      defaultMode: 384
      items:
      - key: id_rsa
        path: .ssh/id_rsa
      - key: id_rsa.pub
        path: .ssh/id_rsa.pub
      - key: authorized_keys
        path: .ssh/authorized_keys
      - key: config
        path: .ssh/config
      secretName: j-ssh
--- # Pod j-worker-1
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    ports:
    - containerPort: 22
      name: mpijob-port
    resources: {}
    volumeMounts:
    - mountPath: /etc/volcano
      name: j-svc
    - mountPath: /root/.ssh/id_rsa
      name: j-ssh
      subPath: .ssh/id_rsa
    - mountPath: /root/.ssh/id_rsa.pub
      name: j-ssh
      subPath: .ssh/id_rsa.pub
    - mountPath: /root/.ssh/authorized_keys
      name: j-ssh
      subPath: .ssh/authorized_keys
    - mountPath: /root/.ssh/config
      name: j-ssh
      subPath: .ssh/config
  hostname: j-worker-1
  schedulerName: volcano
  subdomain: j
  volumes:
  - configMap:
      name: j-svc
    name: j-svc
  - name: j-ssh
    secret:
      defaultMode: 384
      items:
      - key: id_rsa
        path: .ssh/id_rsa
      - key: id_rsa.pub
        path: .ssh/id_rsa.pub
      - key: authorized_keys
        path: .ssh/authorized_keys
      - key: config
        path: .ssh/config
      secretName: j-ssh
