# SPDX-License-Identifier: Apache-2.0
# Add to overlays/volcano to let drover-controller create missing Volcano CRDs. They remain after uninstalling.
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
      value: --install-crds
