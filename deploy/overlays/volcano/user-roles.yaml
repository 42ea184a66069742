# SPDX-License-Identifier: Apache-2.0
# Extends the built-in view, edit and admin roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [batch.volcano.sh]
  resources: [jobs, cronjobs]
  verbs: [get, list, watch]
- apiGroups: [flow.volcano.sh]
  resources: [jobflows, jobtemplates]
  verbs: [get, list, watch]
- apiGroups: [scheduling.volcano.sh]
  resources: [podgroups, queues]
  verbs: [get, list, watch]
- apiGroups: [bus.volcano.sh]
  resources: [commands]
  verbs: [get, list, watch]
---
# Extends edit and admin. It omits Commands, which can close any queue, and PodGroups, whose status bypasses a queue's limits.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups: [batch.volcano.sh]
  resources: [jobs, cronjobs]
  verbs: [create, update, patch, delete, deletecollection]
- apiGroups: [flow.volcano.sh]
  resources: [jobflows, jobtemplates]
  verbs: [create, update, patch, delete, deletecollection]
