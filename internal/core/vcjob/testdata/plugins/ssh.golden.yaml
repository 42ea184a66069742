--- # Secret of ssh
metadata:
  name: j-ssh
  namespace: ns
stringData:
  authorized_keys: PUBLIC
  config: |
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null
    Host j-boss-0
      HostName j-boss-0.j
      Port 22
    Host me
      HostName me.there
      Port 22
  id_rsa: PRIVATE
  id_rsa.pub: PUBLIC
--- # Pod j-boss-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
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
  initContainers:
  - image: a
    name: first
    resources: {}
    volumeMounts:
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
  volumes:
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
--- # Pod j-fixed-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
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
  hostname: me
  schedulerName: volcano
  subdomain: there
  volumes:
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
--- # Pod j-fixed-1
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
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
  hostname: me
  schedulerName: volcano
  subdomain: there
  volumes:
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
--- # Pod j-fixed-2
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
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
  hostname: me
  schedulerName: volcano
  subdomain: there
  volumes:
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
