--- # Secret of ssh
metadata:
  name: j-ssh
  namespace: ns
stringData:
  authorized_keys: ssh-rsa AAAA me
  config: |
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null
    Host j-t-0
      HostName j-t-0.j
      Port 2222
    Host j-t-1
      HostName j-t-1.j
      Port 2222
  id_rsa: MINE
  id_rsa.pub: ssh-rsa AAAA me
--- # Pod j-t-0
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /home/user/.ssh/config
      name: own
    - mountPath: /home/user/.ssh/id_rsa
      name: j-ssh
      subPath: .ssh/id_rsa
    - mountPath: /home/user/.ssh/id_rsa.pub
      name: j-ssh
      subPath: .ssh/id_rsa.pub
    - mountPath: /home/user/.ssh/authorized_keys
      name: j-ssh
      subPath: .ssh/authorized_keys
  schedulerName: volcano
  volumes:
  - emptyDir: {}
    name: own
  - name: j-ssh
    secret:
      defaultMode: 420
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
--- # Pod j-t-1
hccl/rankIndex: ""
spec:
  containers:
  - image: a
    name: c
    resources: {}
    volumeMounts:
    - mountPath: /home/user/.ssh/config
      name: own
    - mountPath: /home/user/.ssh/id_rsa
      name: j-ssh
      subPath: .ssh/id_rsa
    - mountPath: /home/user/.ssh/id_rsa.pub
      name: j-ssh
      subPath: .ssh/id_rsa.pub
    - mountPath: /home/user/.ssh/authorized_keys
      name: j-ssh
      subPath: .ssh/authorized_keys
  schedulerName: volcano
  volumes:
  - emptyDir: {}
    name: own
  - name: j-ssh
    secret:
      defaultMode: 420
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
