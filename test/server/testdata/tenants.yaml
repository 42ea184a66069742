# SPDX-License-Identifier: Apache-2.0
# The users are ServiceAccounts of the namespace default.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: drover-system}}
- {apiVersion: v1, kind: Namespace, metadata: {name: team-a}}
- {apiVersion: v1, kind: Namespace, metadata: {name: team-b}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: editor}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: viewer}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: jobs-only}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: other}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: test-editor}
  rules: [{apiGroups: ["*"], resources: ["*"], verbs: ["*"]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: test-viewer}
  rules: [{apiGroups: ["*"], resources: ["*"], verbs: [get, list, watch]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: test-jobs-only}
  rules: [{apiGroups: [batch], resources: [jobs], verbs: [get, list]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: editor, namespace: team-a}
  roleRef: {kind: ClusterRole, name: test-editor}
  subjects: [{kind: ServiceAccount, name: editor, namespace: default}, {kind: Group, name: "oidc:team-a"}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: viewer, namespace: team-a}
  roleRef: {kind: ClusterRole, name: test-viewer}
  subjects: [{kind: ServiceAccount, name: viewer, namespace: default}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: jobs-only, namespace: team-a}
  roleRef: {kind: ClusterRole, name: test-jobs-only}
  subjects: [{kind: ServiceAccount, name: jobs-only, namespace: default}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: other, namespace: team-b}
  roleRef: {kind: ClusterRole, name: test-editor}
  subjects: [{kind: ServiceAccount, name: other, namespace: default}]
# The other tenant may see the queues, but not the PodGroups of team-a in them.
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: test-queues}
  rules: [{apiGroups: [scheduling.volcano.sh], resources: [queues], verbs: [list]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: test-queues}
  roleRef: {kind: ClusterRole, name: test-queues}
  subjects: [{kind: Group, name: system:authenticated}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: test-impersonate}
  rules: [{apiGroups: [""], resources: [users, groups], resourceNames: ["oidc:ada", "oidc:team-a"], verbs: [impersonate]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: test-impersonate}
  roleRef: {kind: ClusterRole, name: test-impersonate}
  subjects: [{kind: ServiceAccount, name: drover-server, namespace: drover-system}]
# The permissions that docs/server.md lists for a run, its pods and their logs.
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: documented}}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: documented, namespace: team-a}
  rules:
  - {apiGroups: [batch], resources: [jobs], verbs: [get, list]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: documented, namespace: team-a}
  roleRef: {kind: Role, name: documented}
  subjects: [{kind: ServiceAccount, name: documented, namespace: default}]
