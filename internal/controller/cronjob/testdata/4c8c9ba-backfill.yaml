# SPDX-License-Identifier: Apache-2.0
# The run of 2 March succeeded, 3 March failed, 4 March was missed and 5 March succeeded. A backfill ran 18 and 19 February.
# A second one has 24 February to 1 March: the first day succeeded, the second failed, two are active and two pending.
backfills:
- metadata:
    creationTimestamp: "2026-03-05T02:10:00Z"
    generation: 1
    name: c-b2-un2zw
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: c
      uid: cronjob-000001
    resourceVersion: "11"
    uid: backfill6
  spec:
    cronJobRef:
      apiGroup: batch
      name: c
    from: "2026-02-24T02:00:00Z"
    maxParallel: 2
    to: "2026-03-01T02:00:00Z"
  status:
    active: 2
    activeTimes: 1772071200 86400
    conditions:
    - lastTransitionTime: "2026-03-05T02:10:00Z"
      message: 6 scheduled times selected, 0 skipped because they have run or may
        have
      observedGeneration: 1
      reason: Accepted
      status: "True"
      type: Accepted
    - lastTransitionTime: "2026-03-05T02:10:00Z"
      message: 1 succeeded, 1 failed, 2 active, 2 pending
      observedGeneration: 1
      reason: Running
      status: "False"
      type: Finished
    cronJobUID: cronjob-000001
    failed: 1
    failedTimes: "1771984800"
    id: 2
    observedGeneration: 1
    pending: 2
    pendingTimes: 1772244000 86400
    phase: Running
    skipped: 0
    started:
      from: "2026-02-24T02:00:00Z"
      to: "2026-02-27T02:00:00Z"
    startedTimes: 1771898400 86400*3
    succeeded: 1
cronJobs:
- metadata:
    annotations:
      drover.dev/ledger: 1 cronjob- Atbelk0 K9356yuc5 ; tb91k0SRCT1o 1uo0SRFT1o 1uo0O
        1uo0SRCT1o
    creationTimestamp: "2026-03-01T12:00:00Z"
    generation: 1
    name: c
    namespace: default
    resourceVersion: "28"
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
    lastSuccessfulTime: "2026-03-05T02:12:00Z"
histories:
- backfills:
  - id: 1
    name: c-b1-un2zw
    started:
      from: "2026-02-18T02:00:00Z"
      to: "2026-02-19T02:00:00Z"
  - id: 2
    name: c-b2-un2zw
    started:
      from: "2026-02-24T02:00:00Z"
      to: "2026-02-27T02:00:00Z"
  metadata:
    generation: 1
    name: c
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: c
      uid: cronjob-000001
    resourceVersion: "7"
    uid: history0
jobs:
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-26T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:12:00Z"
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
    resourceVersion: "29"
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
          - name: DROVER_SCHEDULED_DATE
            value: "2026-02-26"
          - name: DROVER_PREVIOUS_SCHEDULED_TIME
            value: "2026-02-25T02:00:00Z"
          name: main
          resources: {}
        restartPolicy: Never
  status: {}
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-27T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:15:00Z"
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
    resourceVersion: "32"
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
          - name: DROVER_SCHEDULED_DATE
            value: "2026-02-27"
          - name: DROVER_PREVIOUS_SCHEDULED_TIME
            value: "2026-02-26T02:00:00Z"
          name: main
          resources: {}
        restartPolicy: Never
  status: {}
now: "2026-03-05T02:17:00Z"
