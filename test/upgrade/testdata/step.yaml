apiVersion: batch/v1
kind: CronJob
metadata:
  name: publish
  annotations: {drover.dev/after: cronjob/report}
spec:
  schedule: "0 6 * * *"
  timeZone: Etc/UTC
  suspend: true
  successfulJobsHistoryLimit: 0
  jobTemplate:
    spec:
      template:
        metadata: {labels: {backfill: publish}}
        spec:
          restartPolicy: Never
          volumes: [{name: state, hostPath: {path: $WORK}}]
          containers:
          - name: main
            image: busybox
            volumeMounts: [{name: state, mountPath: /state}]
            command: [sh, -c, "echo $DROVER_SCHEDULED_TIME >>/state/published"]
