# SPDX-License-Identifier: Apache-2.0
# The built-in controller has run c for 2 March, and pruned its Job. The adopted CronJob d needs that run at 03:00.
backfills: null
cronJobs:
- metadata:
    creationTimestamp: "2026-03-01T12:00:00Z"
    generation: 1
    name: c
    namespace: default
    resourceVersion: "7"
    uid: cronjob-000001
  spec:
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 1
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
    successfulJobsHistoryLimit: 3
    suspend: false
  status:
    lastScheduleTime: "2026-03-02T02:00:00Z"
    lastSuccessfulTime: "2026-03-02T02:01:00Z"
- metadata:
    annotations:
      drover.dev/after: cronjob/c
      drover.dev/ledger: 1 cronjob- Atb7yo0 K5inbn83p H1 R1 ;
      drover.dev/scheduled-by: drover
    creationTimestamp: "2026-03-01T12:00:00Z"
    generation: 1
    name: d
    namespace: default
    resourceVersion: "3"
    uid: cronjob-000002
  spec:
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 1
    jobTemplate:
      metadata: {}
      spec:
        template:
          metadata: {}
          spec:
            containers:
            - name: main
              resources: {}
    schedule: 0 3 * * *
    successfulJobsHistoryLimit: 3
    suspend: true
  status: {}
histories:
- lastRun:
    outcome: started
    result: Complete
    scheduledTime: "2026-03-02T02:00:00Z"
  ledger: 1 cronjob- Atb91k0 K9356yuc5 I1 R1 S1772416800 ; tb91k0SRCT1o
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
    resourceVersion: "3"
    uid: history0
jobs: null
now: "2026-03-02T02:03:00Z"
