# SPDX-License-Identifier: Apache-2.0
# The Volcano controllers and webhooks: namespaced resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-volcano
rules:
- apiGroups: [batch.volcano.sh]
  resources: [jobs]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [batch.volcano.sh]
  resources: [cronjobs]
  verbs: [get, list, watch, patch]
- apiGroups: [batch.volcano.sh]
  resources: [jobs/status, cronjobs/status]
  verbs: [update, patch]
- apiGroups: [batch.volcano.sh]
  resources: [jobs/finalizers, cronjobs/finalizers]
  verbs: [update]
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
- apiGroups: [bus.volcano.sh]
  resources: [commands]
  verbs: [list, watch, delete]
- apiGroups: [scheduling.volcano.sh]
  resources: [podgroups]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [scheduling.volcano.sh]
  resources: [podgroups/finalizers]
  verbs: [update]
- apiGroups: [flow.volcano.sh]
  resources: [jobflows, jobtemplates]
  verbs: [get, list, watch]
- apiGroups: [flow.volcano.sh]
  resources: [jobflows/status, jobtemplates/status]
  verbs: [update, patch]
- apiGroups: [flow.volcano.sh]
  resources: [jobflows/finalizers]
  verbs: [update]
# The PodGroup of a plain pod is owned by the pod or its controller.
- apiGroups: [apps]
  resources: [replicasets, statefulsets]
  verbs: [get, list, watch]
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [get]
- apiGroups: [apps]
  resources: [replicasets/finalizers, statefulsets/finalizers, daemonsets/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [pods/finalizers, replicationcontrollers/finalizers]
  verbs: [update]
# A gang is admitted only if it fits the quota, and preempts only if it can use its volumes.
- apiGroups: [""]
  resources: [resourcequotas, limitranges, persistentvolumeclaims]
  verbs: [list, watch]
# For the plugins and volumes of Volcano Jobs.
- apiGroups: [""]
  resources: [configmaps, secrets, services]
  verbs: [get, create, update, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, create, update, delete]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, create]
# Pod templates are validated with a dry run.
- apiGroups: [""]
  resources: [podtemplates]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller-volcano
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller-volcano
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# The Volcano controllers: cluster-scoped resources.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-queues
rules:
- apiGroups: [scheduling.volcano.sh]
  resources: [queues]
  verbs: [get, list, watch, create, patch]
- apiGroups: [scheduling.volcano.sh]
  resources: [queues/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [list, watch]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller-queues
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller-queues
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# Registration of the Volcano webhooks and admission policies.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-admission
rules:
# RBAC cannot restrict create by name.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations,
    mutatingadmissionpolicies, mutatingadmissionpolicybindings, validatingadmissionpolicies, validatingadmissionpolicybindings]
  verbs: [get, create]
# Setting an owner reference requires delete.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
  resourceNames: [drover-volcano]
  verbs: [update, delete]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingadmissionpolicies, mutatingadmissionpolicybindings, validatingadmissionpolicies, validatingadmissionpolicybindings]
  resourceNames: [drover-volcano-podgroup-queue, drover-volcano-pod-disruption]
  verbs: [update, delete]
# This role owns the objects that the webhook server creates, so uninstalling deletes them.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [drover-controller-admission]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller-admission
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller-admission
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# Their serving certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: drover-controller-webhook
  namespace: drover-system
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [drover-webhook]
  verbs: [get, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: drover-controller-webhook
  namespace: drover-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: drover-controller-webhook
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# The check that Volcano's Job controller is disabled.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: drover-controller-volcano-canary
  namespace: drover-system
rules:
- apiGroups: [bus.volcano.sh]
  resources: [commands]
  verbs: [create]
- apiGroups: [bus.volcano.sh]
  resources: [commands]
  resourceNames: [drover-canary]
  verbs: [get, list, watch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: drover-controller-volcano-canary
  namespace: drover-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: drover-controller-volcano-canary
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
