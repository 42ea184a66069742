# SPDX-License-Identifier: Apache-2.0
# drover-controller alongside the built-in controllers. It reconciles only Jobs and CronJobs that opted in.
#
#   kubectl apply -k deploy/base
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: drover-system
resources:
- namespace.yaml
- serviceaccount.yaml
- rbac.yaml
- opt-in.yaml
- deployment.yaml
- service.yaml
- poddisruptionbudget.yaml
