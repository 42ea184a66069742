apiVersion: batch/v1
kind: Job
metadata: {name: stuck, annotations: {drover.dev/notify: job}}
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      volumes: [{name: state, emptyDir: {}}]
      containers:
        - name: c
          image: busybox
          command: [sh, -c, "echo waiting for a lock; touch /state/logged; exec sleep 900"]
          volumeMounts: [{name: state, mountPath: /state}]
          readinessProbe: {exec: {command: [test, -e, /state/logged]}, periodSeconds: 1, timeoutSeconds: 30}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: slow, annotations: {drover.dev/notify: cron, drover.dev/notify-after: 1s}}
spec:
  schedule: "@every 1s"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template: {spec: {restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{name: c, image: busybox, command: [sleep, "900"]}]}}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: CronJob
metadata: {name: slow, annotations: {drover.dev/notify: volcano-cron, drover.dev/notify-after: 1s}}
spec:
  schedule: "@every 1s"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      tasks:
        - name: t
          replicas: 1
          template: {spec: {restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{name: c, image: busybox, command: [sleep, "900"]}]}}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: train, annotations: {drover.dev/notify: volcano}}
spec:
  policies: [{event: PodFailed, action: AbortJob}]
  tasks:
    - name: t
      replicas: 1
      template: {spec: {restartPolicy: Never, containers: [{name: c, image: busybox, command: [sh, -c, "echo loss is NaN; exit 4"]}]}}
---
apiVersion: flow.volcano.sh/v1alpha1
kind: JobTemplate
metadata: {name: load}
spec:
  tasks:
    - name: t
      replicas: 1
      template: {spec: {restartPolicy: Never, containers: [{name: c, image: busybox, command: [sh, -c, "echo no such table; exit 5"]}]}}
---
apiVersion: flow.volcano.sh/v1alpha1
kind: JobFlow
metadata: {name: etl, annotations: {drover.dev/notify: flow}}
spec: {jobRetainPolicy: retain, flows: [{name: load}]}
