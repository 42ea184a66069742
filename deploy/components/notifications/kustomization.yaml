# SPDX-License-Identifier: Apache-2.0
# Sends notifications to the targets in a Secret that you create:
#
#   kubectl -n drover-system create secret generic drover-notify --from-file=notify.yaml
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- rbac.yaml
patches:
- target:
    kind: Deployment
    name: drover-controller
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --notify-config=/etc/drover/notify/notify.yaml
    - op: add
      path: /spec/template/spec/containers/0/volumeMounts
      value: [{name: notify, mountPath: /etc/drover/notify, readOnly: true}]
    - op: add
      path: /spec/template/spec/volumes
      value: [{name: notify, secret: {secretName: drover-notify}}]
