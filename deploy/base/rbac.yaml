# SPDX-License-Identifier: Apache-2.0
# The Job controller.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller
rules:
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, delete]
# No request deletes a status. OwnerReferencesPermissionEnforcement asks for that verb when a Job is marked for pruning.
- apiGroups: [batch]
  resources: [jobs/status]
  verbs: [update, patch, delete]
# For owner references with blockOwnerDeletion.
- apiGroups: [batch]
  resources: [jobs/finalizers]
  verbs: [update]
# For prepare-uninstall.
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [list]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, delete, patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
# For kube-scheduler's gang scheduling.
- apiGroups: [scheduling.k8s.io]
  resources: [workloads, podgroups]
  verbs: [get, list, watch, create, patch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# The CronJob controller.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-cronjobs
rules:
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get, list, watch, patch]
- apiGroups: [batch]
  resources: [cronjobs/status]
  verbs: [update, patch]
- apiGroups: [batch]
  resources: [cronjobs/finalizers]
  verbs: [update]
- apiGroups: [batch]
  resources: [jobs]
  verbs: [create]
# Run history and backfills. Setting an owner reference requires delete.
- apiGroups: [drover.dev]
  resources: [cronjobhistories]
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [drover.dev]
  resources: [backfills]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [drover.dev]
  resources: [backfills/status]
  verbs: [update]
# To find the namespaces that opted in.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller-cronjobs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller-cronjobs
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# Leader election and startup checks.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: drover-controller-lease
  namespace: drover-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
# A dry run at startup checks that the API server keeps spec.managedBy.
- apiGroups: [batch]
  resources: [jobs]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: drover-controller-lease
  namespace: drover-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: drover-controller-lease
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
