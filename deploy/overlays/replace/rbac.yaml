# SPDX-License-Identifier: Apache-2.0
# The check that the built-in Job and CronJob controllers are disabled.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: drover-controller-canary
  namespace: drover-system
rules:
- apiGroups: [batch]
  resources: [jobs, cronjobs]
  verbs: [create]
- apiGroups: [batch]
  resources: [jobs, cronjobs]
  resourceNames: [drover-canary]
  verbs: [get, list, watch, delete]
- apiGroups: [batch]
  resources: [cronjobs/status]
  resourceNames: [drover-canary]
  verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: drover-controller-canary
  namespace: drover-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: drover-controller-canary
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
