# SPDX-License-Identifier: Apache-2.0
# 2 March succeeded. On 3 March a retry of extract succeeded, and load failed. On 4 March extract failed, and load was skipped.
# On 5 March extract runs, and load waits. A deleted backfill of extract succeeded for 18 February and failed for the 19th.
# A backfill of both steps from 24 February to 1 March is in progress; extract has failed for the 25th.
backfills:
- metadata:
    creationTimestamp: "2026-03-05T02:03:00Z"
    generation: 1
    name: extract-b2-un2zw
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: extract
      uid: cronjob-000001
    resourceVersion: "20"
    uid: backfill6
  spec:
    cronJobRef:
      apiGroup: batch
      name: extract
    from: "2026-02-24T02:00:00Z"
    maxParallel: 2
    times: 1771898400 86400*5
    to: "2026-03-01T02:00:00Z"
  status:
    active: 2
    activeTimes: 1772157600 86400
    conditions:
    - lastTransitionTime: "2026-03-05T02:03:00Z"
      message: 6 scheduled times selected, 0 skipped because they have run or may
        have
      observedGeneration: 1
      reason: Accepted
      status: "True"
      type: Accepted
    - lastTransitionTime: "2026-03-05T02:03:00Z"
      message: 2 succeeded, 1 failed, 2 active, 1 pending
      observedGeneration: 1
      reason: Running
      status: "False"
      type: Finished
    cronJobUID: cronjob-000001
    failed: 1
    failedTimes: "1771984800"
    id: 2
    observedGeneration: 1
    pending: 1
    pendingTimes: "1772330400"
    phase: Running
    skipped: 0
    started:
      from: "2026-02-24T02:00:00Z"
      to: "2026-02-28T02:00:00Z"
    startedTimes: 1771898400 86400*4
    succeeded: 2
- metadata:
    creationTimestamp: "2026-03-05T02:03:00Z"
    generation: 1
    name: load-b1-l591h
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: load
      uid: cronjob-000002
    resourceVersion: "21"
    uid: backfill7
  spec:
    cronJobRef:
      apiGroup: batch
      name: load
    from: "2026-02-24T02:00:00Z"
    maxParallel: 2
    times: 1771898400 86400*5
    to: "2026-03-01T02:00:00Z"
  status:
    active: 1
    activeTimes: "1772071200"
    conditions:
    - lastTransitionTime: "2026-03-05T02:03:00Z"
      message: 6 scheduled times selected, 0 skipped because they have run or may
        have
      observedGeneration: 1
      reason: Accepted
      status: "True"
      type: Accepted
    - lastTransitionTime: "2026-03-05T02:03:00Z"
      message: '1 succeeded, 1 failed, 1 active, 3 pending; waiting: cronjob/extract
        has not finished'
      observedGeneration: 1
      reason: Running
      status: "False"
      type: Finished
    cronJobUID: cronjob-000002
    failed: 1
    failedTimes: "1771984800"
    id: 1
    observedGeneration: 1
    pending: 3
    pendingTimes: 1772157600 86400*2
    phase: Running
    skipped: 0
    started:
      from: "2026-02-24T02:00:00Z"
      to: "2026-02-26T02:00:00Z"
    startedTimes: 1771898400 172800
    succeeded: 1
cronJobs:
- metadata:
    annotations:
      drover.dev/ledger: 1 cronjob- Atbelk0 K55hfknj8 R1 S1771380000,518400,172800,345600,86400
        X1771466400,518400*2,86400 ; tb91k0SRCT1o 1uo0SRFT1o 1uo0SRFT1o 1uo0S
    creationTimestamp: "2026-03-01T12:00:00Z"
    generation: 1
    name: extract
    namespace: default
    resourceVersion: "67"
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
    timeZone: UTC
  status:
    active:
    - apiVersion: batch/v1
      kind: Job
      name: extract-29544600
      namespace: default
      resourceVersion: "40"
      uid: job-100009
    lastScheduleTime: "2026-03-05T02:00:00Z"
    lastSuccessfulTime: "2026-03-05T02:08:00Z"
- metadata:
    annotations:
      drover.dev/after: cronjob/extract
      drover.dev/ledger: 1 cronjob- Atbelk0 K55hfknj8 R1 S1771898400,518400 X1772503200
        ; tb91k0SL1aaoRCT1o:waited 1uo0SL2klcRFT1o:waited 1uo0B:cronjob%2Fextract+failed
        1uo0W:cronjob%2Fextract+unfinished
    creationTimestamp: "2026-03-01T12:00:00Z"
    generation: 1
    name: load
    namespace: default
    resourceVersion: "59"
    uid: cronjob-000002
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
    timeZone: UTC
  status:
    lastScheduleTime: "2026-03-03T02:00:00Z"
    lastSuccessfulTime: "2026-03-05T02:06:00Z"
histories:
- backfills:
  - id: 1
    name: extract-b1-un2zw
    started:
      from: "2026-02-18T02:00:00Z"
      to: "2026-02-19T02:00:00Z"
  - id: 2
    name: extract-b2-un2zw
    started:
      from: "2026-02-24T02:00:00Z"
      to: "2026-02-28T02:00:00Z"
    times: 1771898400 86400*4
  metadata:
    generation: 1
    name: extract
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: extract
      uid: cronjob-000001
    resourceVersion: "11"
    uid: history0
- backfills:
  - id: 1
    name: load-b1-l591h
    started:
      from: "2026-02-24T02:00:00Z"
      to: "2026-02-26T02:00:00Z"
    times: 1771898400 172800
  metadata:
    generation: 1
    name: load
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: load
      uid: cronjob-000002
    resourceVersion: "10"
    uid: history5
jobs:
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-03-05T02:00:00Z"
    creationTimestamp: "2026-03-05T02:00:00Z"
    generation: 1
    name: extract-29544600
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: extract
      uid: cronjob-000001
    resourceVersion: "40"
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
          batch.kubernetes.io/job-name: extract-29544600
      spec:
        containers:
        - name: main
          resources: {}
        restartPolicy: Never
  status: {}
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-27T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:07:00Z"
    generation: 1
    labels:
      drover.dev/backfill: "2"
    name: extract-b2-29535960
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: extract
      uid: cronjob-000001
    resourceVersion: "63"
    uid: job-100016
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: job-100016
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: job-100016
          batch.kubernetes.io/job-name: extract-b2-29535960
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
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-28T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:08:00Z"
    generation: 1
    labels:
      drover.dev/backfill: "2"
    name: extract-b2-29537400
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: extract
      uid: cronjob-000001
    resourceVersion: "68"
    uid: job-100018
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: job-100018
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: job-100018
          batch.kubernetes.io/job-name: extract-b2-29537400
      spec:
        containers:
        - env:
          - name: DROVER_SCHEDULED_TIME
            value: "2026-02-28T02:00:00Z"
          - name: DROVER_SCHEDULED_DATE
            value: "2026-02-28"
          - name: DROVER_PREVIOUS_SCHEDULED_TIME
            value: "2026-02-27T02:00:00Z"
          name: main
          resources: {}
        restartPolicy: Never
  status: {}
- metadata:
    annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: "2026-02-26T02:00:00Z"
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2026-03-05T02:08:00Z"
    generation: 1
    labels:
      drover.dev/backfill: "1"
    name: load-b1-29534520
    namespace: default
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: load
      uid: cronjob-000002
    resourceVersion: "66"
    uid: job-100017
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: job-100017
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: job-100017
          batch.kubernetes.io/job-name: load-b1-29534520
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
now: "2026-03-05T02:10:00Z"
