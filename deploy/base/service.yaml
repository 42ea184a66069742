# SPDX-License-Identifier: Apache-2.0
apiVersion: v1
kind: Service
metadata:
  name: drover-controller
  labels:
    app.kubernetes.io/name: drover-controller
spec:
  selector:
    app.kubernetes.io/name: drover-controller
  ports:
  - name: metrics
    port: 8080
    targetPort: metrics
  - name: opt-in
    port: 443
    targetPort: opt-in
