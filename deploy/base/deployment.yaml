# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: drover-controller
  labels:
    app.kubernetes.io/name: drover-controller
spec:
  replicas: 2 # a leader and a standby
  selector:
    matchLabels:
      app.kubernetes.io/name: drover-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: drover-controller
    spec:
      serviceAccountName: drover-controller
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: drover-controller
      containers:
      - name: drover-controller
        image: drover-controller:latest
        terminationMessagePolicy: FallbackToLogsOnError
        args:
        - --manage=marked
        - --controllers=job,cronjob
        - --leader-elect-namespace=$(POD_NAMESPACE)
        - --metrics-bind-address=:8080
        - --opt-in-webhook-bind-address=:9443
        - --opt-in-webhook-service=$(POD_NAMESPACE)/drover-controller
        - --opt-in-webhook-secret=$(POD_NAMESPACE)/drover-opt-in
        - --opt-in-webhook-owner=drover-controller-opt-in
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        ports:
        - name: metrics
          containerPort: 8080
        - name: opt-in
          containerPort: 9443
        livenessProbe:
          httpGet:
            path: /healthz
            port: metrics
          periodSeconds: 20
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
