# SPDX-License-Identifier: Apache-2.0
# For log excerpts in notifications.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-pod-logs
rules:
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller-pod-logs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller-pod-logs
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# Undelivered notifications.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: drover-controller-notify-state
  namespace: drover-system
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [drover-notify-state]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: drover-controller-notify-state
  namespace: drover-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: drover-controller-notify-state
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
