# A nightly pipeline: extract, a fan-out over four shards, and merge. Each step waits for the previous one's run of the same night, and
# works in a directory named after that night. To run it for a past date:
#
#   drover backfill merge --with-upstream --dates 2026-03-01 --wait
#   drover tree cronjob/merge --for 2026-03-01
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: orders
spec:
  accessModes: [ReadWriteOnce] # with several nodes, use ReadWriteMany
  resources:
    requests: {storage: 100Mi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: extract
  annotations:
    drover.dev/dst: once # 02:00 is skipped in spring and repeated in autumn; this runs once on both nights
    drover.dev/run-env: "true" # sets $DROVER_SCHEDULED_DATE, which drover.dev/after implies
spec:
  schedule: "0 2 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    metadata:
      annotations:
        drover.dev/group: orders-db # one Job at a time reads the database, also during a backfill
    spec:
      template:
        spec:
          restartPolicy: Never
          volumes: [{name: data, persistentVolumeClaim: {claimName: orders}}]
          containers:
          - name: main
            image: busybox
            volumeMounts: [{name: data, mountPath: /data}]
            command:
            - sh
            - -ec
            - |
              mkdir -p "/data/$DROVER_SCHEDULED_DATE"
              seq 1000 >"/data/$DROVER_SCHEDULED_DATE/orders"
              echo "extracted 1000 orders of $DROVER_SCHEDULED_DATE"
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: transform
  annotations:
    drover.dev/after: cronjob/extract
    drover.dev/dst: once
spec:
  schedule: "0 2 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    spec:
      completionMode: Indexed
      completions: 4
      parallelism: 4
      backoffLimitPerIndex: 1 # a shard that fails does not stop the others, and "drover retry --failed" repeats only that one
      template:
        spec:
          restartPolicy: Never
          volumes: [{name: data, persistentVolumeClaim: {claimName: orders}}]
          containers:
          - name: main
            image: busybox
            volumeMounts: [{name: data, mountPath: /data}]
            command:
            - sh
            - -ec
            - |
              cd "/data/$DROVER_SCHEDULED_DATE"
              awk -v shard="$JOB_COMPLETION_INDEX" 'NR % 4 == shard { sum += $1 } END { print sum }' orders >"sum-$JOB_COMPLETION_INDEX"
              echo "summed shard $JOB_COMPLETION_INDEX of $DROVER_SCHEDULED_DATE"
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: merge
  annotations:
    drover.dev/after: cronjob/transform
    drover.dev/dst: once
spec:
  schedule: "0 2 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          volumes: [{name: data, persistentVolumeClaim: {claimName: orders}}]
          containers:
          - name: main
            image: busybox
            volumeMounts: [{name: data, mountPath: /data}]
            command:
            - sh
            - -ec
            - |
              cd "/data/$DROVER_SCHEDULED_DATE"
              total=$(awk '{ sum += $1 } END { print sum }' sum-0 sum-1 sum-2 sum-3)
              echo "total of $DROVER_SCHEDULED_DATE: $total"
