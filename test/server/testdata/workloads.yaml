# SPDX-License-Identifier: Apache-2.0
# Every name and output of team-a contains "private".
apiVersion: batch/v1
kind: CronJob
metadata: {name: private-cron, namespace: team-a}
spec:
  schedule: "0 0 29 2 *"
  suspend: true
  jobTemplate:
    metadata: {labels: {team: data}}
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: main, image: none, command: [sh, -c, "echo private-output; exit 3"]}]
      backoffLimit: 0
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: private-gang, namespace: team-a}
spec:
  tasks:
  - name: main
    replicas: 1
    template:
      spec:
        restartPolicy: Never
        containers: [{name: main, image: none, command: ["true"], resources: {requests: {cpu: "10000"}}}]
