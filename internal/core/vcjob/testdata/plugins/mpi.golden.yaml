--- # ConfigMap of svc
data:
  VC_MPIMASTER_HOSTS: j-mpimaster-0.j
  VC_MPIMASTER_NUM: "1"
  VC_MPIWORKER_HOSTS: j-mpiworker-0.j,j-mpiworker-1.j
  VC_MPIWORKER_NUM: "2"
  VC_OTHER_HOSTS: j-other-0.j
  VC_OTHER_NUM: "1"
  mpimaster.host: j-mpimaster-0.j
  mpiworker.host: |-
    j-mpiworker-0.j
    j-mpiworker-1.j
  other.host: j-other-0.j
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
--- # Secret of ssh
metadata:
  name: j-ssh
  namespace: ns
stringData:
  authorized_keys: PUBLIC
  config: |
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null
    Host j-mpimaster-0
      HostName j-mpimaster-0.j
      Port 22
    Host j-mpiworker-0
      HostName j-mpiworker-0.j
      Port 22
    Host j-mpiworker-1
      HostName j-mpiworker-1.j
      Port 22
    Host j-other-0
      HostName j-other-0.j
      Port 22
  id_rsa: PRIVATE
  id_rsa.pub: PUBLIC
--- # Pod j-mpimaster-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: VC_MPIMASTER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_HOSTS
          name: j-svc
    - name: VC_MPIMASTER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_NUM
          name: j-svc
    - name: VC_MPIWORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_HOSTS
          name: j-svc
    - name: VC_MPIWORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_NUM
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
    - name: MPI_HOST
      value: j-mpiworker-0.j,j-mpiworker-1.j
    image: a
    name: c
    ports:
    - containerPort: 2022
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
  hostname: j-mpimaster-0
  initContainers:
  - env:
    - name: VC_MPIMASTER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_HOSTS
          name: j-svc
    - name: VC_MPIMASTER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_NUM
          name: j-svc
    - name: VC_MPIWORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_HOSTS
          name: j-svc
    - name: VC_MPIWORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_NUM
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
    - name: MPI_HOST
      value: j-mpiworker-0.j,j-mpiworker-1.j
    image: a
    name: first
    ports:
    - containerPort: 2022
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
--- # Pod j-mpiworker-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: VC_MPIMASTER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_HOSTS
          name: j-svc
    - name: VC_MPIMASTER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_NUM
          name: j-svc
    - name: VC_MPIWORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_HOSTS
          name: j-svc
    - name: VC_MPIWORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_NUM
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
    name: c
    ports:
    - containerPort: 2022
      name: sshd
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
  hostname: j-mpiworker-0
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
--- # Pod j-mpiworker-1
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: VC_MPIMASTER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_HOSTS
          name: j-svc
    - name: VC_MPIMASTER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_NUM
          name: j-svc
    - name: VC_MPIWORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_HOSTS
          name: j-svc
    - name: VC_MPIWORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_NUM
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
    name: c
    ports:
    - containerPort: 2022
      name: sshd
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
  hostname: j-mpiworker-1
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
--- # Pod j-other-0
hccl/rankIndex: ""
spec:
  containers:
  - env:
    - name: VC_MPIMASTER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_HOSTS
          name: j-svc
    - name: VC_MPIMASTER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIMASTER_NUM
          name: j-svc
    - name: VC_MPIWORKER_HOSTS
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_HOSTS
          name: j-svc
    - name: VC_MPIWORKER_NUM
      valueFrom:
        configMapKeyRef:
          key: VC_MPIWORKER_NUM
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
    name: c
    ports:
    - containerPort: 2022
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
  hostname: j-other-0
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
