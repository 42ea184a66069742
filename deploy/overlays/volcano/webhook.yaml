# SPDX-License-Identifier: Apache-2.0
# drover-controller creates and renews the certificate, and registers the webhooks itself.
apiVersion: v1
kind: Service
metadata:
  name: drover-webhook
spec:
  selector:
    app.kubernetes.io/name: drover-controller
  ports:
  - name: webhook
    port: 443
    targetPort: webhook
