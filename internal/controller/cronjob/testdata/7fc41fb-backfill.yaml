# SPDX-License-Identifier: Apache-2.0
# The run of 2 March succeeded, 3 March failed, 4 March was missed and 5 March succeeded. A backfill ran 18 and 19 February.
# A second one has 24 February to 1 March: the first day succeeded, the second failed, two are active and two pending.
cronJobs:
- metadata:
    annotations:
      drover.dev/backfill: '{"uid":"cronjob-000001","id":2,"maxParallel":2,"pending":"1772244000
        86400","active":"1772071200 86400","failed":"1771984800","succeeded":1,"covered":[[1771380000,1771466400],[1771898400,1772330400]]}'
      drover.dev/ledger: 1 cronjob- Atbelk0 K9356yuc5 ; tb91k0SRCT1o 1uo0SRFT1o 1uo0O
        1uo0SRCT1o
    creationTimestamp: "2026-03-01T12:00:00Z"
    generation: 3
    name: c
    namespace: default
    resourceVersion: "40"
    uid: cronjob-000001
  spec:
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 0
    jobTemplate:
      metadata: {}
      spec:
        template:
          metadata: {}
          spec:
            containers:
            - name: main
              resources: {}
    schedule: 0 2 * * *
    successfulJobsHistoryLimit: 0
    suspend: false
  status:
    lastScheduleTime: "2026-03-05T02:00:00Z"
    lastSuccessfulTime: "2026-03-05T02:10:00Z"
jobs:
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-26T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:10:00Z"
    generation: 1
    labels:
      drover.dev/backfill: "2"
    name: c-b2-29534520
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: c
      uid: cronjob-000001
    resourceVersion: "35"
    uid: job-100009
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: job-100009
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: job-100009
          batch.kubernetes.io/job-name: c-b2-29534520
      spec:
        containers:
        - env:
          - name: DROVER_SCHEDULED_TIME
            value: "2026-02-26T02:00:00Z"
          name: main
          resources: {}
        restartPolicy: Never
  status: {}
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-27T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:13:00Z"
    generation: 1
    labels:
      drover.dev/backfill: "2"
    name: c-b2-29535960
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: c
      uid: cronjob-000001
    resourceVersion: "39"
    uid: job-100010
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: job-100010
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: job-100010
          batch.kubernetes.io/job-name: c-b2-29535960
      spec:
        containers:
        - env:
          - name: DROVER_SCHEDULED_TIME
            value: "2026-02-27T02:00:00Z"
          name: main
          resources: {}
        restartPolicy: Never
  status: {}
now: "2026-03-05T02:15:00Z"
