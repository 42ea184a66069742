# SPDX-License-Identifier: Apache-2.0
# Namespace opt-in. drover-controller fills in the webhook, so it needs no permission to create webhook configurations.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: drover-opt-in
---
# Registration of the webhook.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: drover-controller-opt-in
rules:
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [drover-opt-in]
  verbs: [get, update]
# This role owns the objects that the webhook server creates, so uninstalling deletes them.
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  resourceNames: [drover-controller-opt-in]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: drover-controller-opt-in
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: drover-controller-opt-in
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
---
# Its serving certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: drover-controller-opt-in-secret
  namespace: drover-system
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [drover-opt-in]
  verbs: [get, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: drover-controller-opt-in-secret
  namespace: drover-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: drover-controller-opt-in-secret
subjects:
- kind: ServiceAccount
  name: drover-controller
  namespace: drover-system
