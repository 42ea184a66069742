# SPDX-License-Identifier: Apache-2.0
# Generated from internal/apis/volcano by `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: jobflows.flow.volcano.sh
spec:
  group: flow.volcano.sh
  names:
    kind: JobFlow
    listKind: JobFlowList
    plural: jobflows
    shortNames:
    - jf
    singular: jobflow
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.state.phase
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: JobFlow runs Jobs one after the other, each when those that it
          depends on have completed.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: Which Jobs, in which order.
            properties:
              flows:
                description: The Jobs.
                items:
                  description: Flow is one Job of a flow, made from the JobTemplate
                    of the same name.
                  properties:
                    dependsOn:
                      description: What must be there first.
                      properties:
                        probe:
                          description: What the targets must answer instead of having
                            completed.
                          properties:
                            httpGetList:
                              description: Requests that must be answered.
                              items:
                                description: HTTPGet is a request that a task must
                                  answer.
                                properties:
                                  httpHeader:
                                    description: HTTPHeader describes a custom header
                                      to be used in HTTP probes
                                    properties:
                                      name:
                                        description: |-
                                          The header field name.
                                          This will be canonicalized upon output, so case-variant names will be understood as the same header.
                                        type: string
                                      value:
                                        description: The header field value
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                  path:
                                    type: string
                                  port:
                                    type: integer
                                  taskName:
                                    type: string
                                type: object
                              type: array
                            taskStatusList:
                              description: Tasks that must be in a phase.
                              items:
                                description: TaskStatus is a phase that a task must
                                  be in.
                                properties:
                                  phase:
                                    type: string
                                  taskName:
                                    type: string
                                type: object
                              type: array
                            tcpSocketList:
                              description: Ports that must take connections.
                              items:
                                description: TCPSocket is a port of a task that must
                                  take connections.
                                properties:
                                  port:
                                    type: integer
                                  taskName:
                                    type: string
                                required:
                                - port
                                type: object
                              type: array
                          type: object
                        targets:
                          description: Names of entries whose Jobs must have completed.
                          items:
                            type: string
                          type: array
                      type: object
                    name:
                      description: Name of the JobTemplate.
                      minLength: 1
                      type: string
                    patch:
                      description: What differs from the template.
                      properties:
                        jobSpec:
                          description: Fields that take the place of the template's.
                          properties:
                            maxRetry:
                              description: 'The Job fails with this restart: 3 allows
                                two restarts, and the third ends it. Resuming counts
                                as well. 0 means 3.'
                              format: int32
                              minimum: 0
                              type: integer
                            minAvailable:
                              description: |-
                                How many pods must be there together before the Job counts as running; they are scheduled all or none. 0 means the sum of
                                the tasks' minAvailable. It can be changed later.
                              format: int32
                              minimum: 0
                              type: integer
                            minSuccess:
                              description: The Job is complete as soon as this many
                                pods have succeeded.
                              format: int32
                              minimum: 1
                              type: integer
                            networkTopology:
                              description: How close to each other the pods must be
                                placed.
                              properties:
                                highestTierAllowed:
                                  description: The highest tier of the network that
                                    the pods may be spread over.
                                  minimum: 0
                                  type: integer
                                highestTierName:
                                  description: The same, by the name of the tier.
                                  maxLength: 253
                                  type: string
                                mode:
                                  description: Whether that is a condition or a wish.
                                  enum:
                                  - hard
                                  - soft
                                  type: string
                              type: object
                            plugins:
                              additionalProperties:
                                items:
                                  type: string
                                type: array
                              description: Plugins by name, with arguments in the
                                form of command line flags.
                              type: object
                            policies:
                              description: What to do on which event. The policies
                                of a task come before these.
                              items:
                                description: LifecyclePolicy says what to do on an
                                  event, or when a container ends with an exit code.
                                  Both exclude each other.
                                properties:
                                  action:
                                    description: What to do.
                                    type: string
                                  event:
                                    description: On which event.
                                    enum:
                                    - '*'
                                    - PodPending
                                    - PodRunning
                                    - PodFailed
                                    - PodEvicted
                                    - Unknown
                                    - TaskCompleted
                                    - OutOfSync
                                    - CommandIssued
                                    - JobUpdated
                                    - TaskFailed
                                    type: string
                                  events:
                                    description: On which events; the one above is
                                      added to them.
                                    items:
                                      description: Event is something that happens
                                        to a pod, a task or a Job.
                                      enum:
                                      - '*'
                                      - PodPending
                                      - PodRunning
                                      - PodFailed
                                      - PodEvicted
                                      - Unknown
                                      - TaskCompleted
                                      - OutOfSync
                                      - CommandIssued
                                      - JobUpdated
                                      - TaskFailed
                                      type: string
                                    type: array
                                  exitCode:
                                    description: On which exit code of a container
                                      of a failed pod; never 0.
                                    format: int32
                                    type: integer
                                  timeout:
                                    description: How long to wait before the action
                                      is carried out, if what has caused it still
                                      holds then. PodPending needs it.
                                    type: string
                                type: object
                              type: array
                            priorityClassName:
                              description: Priority class of the Job's PodGroup, and
                                of pods whose template names none. It can be changed
                                later.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                            queue:
                              description: Queue whose capacity the pods use.
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                            runningEstimate:
                              description: How long the Job is expected to run. For
                                schedulers; nothing here depends on it.
                              type: string
                            schedulerName:
                              description: Scheduler of the pods whose template names
                                none. Admission fills in "volcano".
                              maxLength: 63
                              type: string
                            tasks:
                              description: The tasks, each a number of pods from one
                                template.
                              items:
                                description: TaskSpec is a number of pods from one
                                  template, with indexes from 0.
                                properties:
                                  dependsOn:
                                    description: Tasks that must be ready before the
                                      pods of this one are made.
                                    properties:
                                      iteration:
                                        description: '"any": one of them suffices;
                                          otherwise all.'
                                        type: string
                                      name:
                                        description: Names of tasks.
                                        items:
                                          type: string
                                        type: array
                                    type: object
                                  maxRetry:
                                    description: |-
                                      The event TaskFailed is raised when the containers of the task's pods were restarted so often, all together. 0 means 3,
                                      -1 never.
                                    format: int32
                                    minimum: 0
                                    type: integer
                                  minAvailable:
                                    description: How many of them the Job needs; without
                                      it, all. It can be changed later.
                                    format: int32
                                    minimum: 0
                                    type: integer
                                  name:
                                    description: Name, unique in the Job. Without
                                      one, "default" and the position of the task.
                                    maxLength: 63
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                    type: string
                                  partitionPolicy:
                                    description: Splits the pods into groups of equal
                                      size by their index.
                                    properties:
                                      minPartitions:
                                        description: How many partitions the Job needs;
                                          0 means all pods of the task.
                                        format: int32
                                        minimum: 0
                                        type: integer
                                      networkTopology:
                                        description: How close to each other the pods
                                          of one partition must be placed.
                                        properties:
                                          highestTierAllowed:
                                            description: The highest tier of the network
                                              that the pods may be spread over.
                                            minimum: 0
                                            type: integer
                                          highestTierName:
                                            description: The same, by the name of
                                              the tier.
                                            maxLength: 253
                                            type: string
                                          mode:
                                            description: Whether that is a condition
                                              or a wish.
                                            enum:
                                            - hard
                                            - soft
                                            type: string
                                        type: object
                                      partitionSize:
                                        description: How many pods each has.
                                        format: int32
                                        minimum: 1
                                        type: integer
                                      totalPartitions:
                                        description: How many partitions.
                                        format: int32
                                        minimum: 1
                                        type: integer
                                    type: object
                                  policies:
                                    description: What to do on events of this task;
                                      asked before the policies of the Job.
                                    items:
                                      description: LifecyclePolicy says what to do
                                        on an event, or when a container ends with
                                        an exit code. Both exclude each other.
                                      properties:
                                        action:
                                          description: What to do.
                                          type: string
                                        event:
                                          description: On which event.
                                          enum:
                                          - '*'
                                          - PodPending
                                          - PodRunning
                                          - PodFailed
                                          - PodEvicted
                                          - Unknown
                                          - TaskCompleted
                                          - OutOfSync
                                          - CommandIssued
                                          - JobUpdated
                                          - TaskFailed
                                          type: string
                                        events:
                                          description: On which events; the one above
                                            is added to them.
                                          items:
                                            description: Event is something that happens
                                              to a pod, a task or a Job.
                                            enum:
                                            - '*'
                                            - PodPending
                                            - PodRunning
                                            - PodFailed
                                            - PodEvicted
                                            - Unknown
                                            - TaskCompleted
                                            - OutOfSync
                                            - CommandIssued
                                            - JobUpdated
                                            - TaskFailed
                                            type: string
                                          type: array
                                        exitCode:
                                          description: On which exit code of a container
                                            of a failed pod; never 0.
                                          format: int32
                                          type: integer
                                        timeout:
                                          description: How long to wait before the
                                            action is carried out, if what has caused
                                            it still holds then. PodPending needs
                                            it.
                                          type: string
                                      type: object
                                    type: array
                                  replicas:
                                    description: How many pods. It can be changed
                                      later.
                                    format: int32
                                    minimum: 0
                                    type: integer
                                  template:
                                    description: null
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  topologyPolicy:
                                    description: How CPUs are to be aligned with NUMA
                                      nodes.
                                    enum:
                                    - none
                                    - best-effort
                                    - restricted
                                    - single-numa-node
                                    type: string
                                type: object
                              type: array
                            ttlSecondsAfterFinished:
                              description: How many seconds a Job that has ended is
                                kept. Without it, until somebody deletes it.
                              format: int32
                              minimum: 0
                              type: integer
                            volumes:
                              description: Volumes that every container of every task
                                gets.
                              items:
                                description: VolumeSpec is a claim that every container
                                  of a Job mounts.
                                properties:
                                  mountPath:
                                    description: Where; no colon.
                                    minLength: 1
                                    pattern: ^[^:]*$
                                    type: string
                                  volumeClaim:
                                    properties:
                                      accessModes:
                                        items:
                                          type: string
                                        type: array
                                      dataSource:
                                        properties:
                                          apiGroup:
                                            type: string
                                          kind:
                                            type: string
                                          name:
                                            type: string
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      dataSourceRef:
                                        properties:
                                          apiGroup:
                                            type: string
                                          kind:
                                            type: string
                                          name:
                                            type: string
                                          namespace:
                                            type: string
                                        type: object
                                      resources:
                                        properties:
                                          limits:
                                            additionalProperties:
                                              anyOf:
                                              - type: integer
                                              - type: string
                                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                              x-kubernetes-int-or-string: true
                                            type: object
                                          requests:
                                            additionalProperties:
                                              anyOf:
                                              - type: integer
                                              - type: string
                                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                              x-kubernetes-int-or-string: true
                                            type: object
                                        type: object
                                      selector:
                                        properties:
                                          matchExpressions:
                                            items:
                                              properties:
                                                key:
                                                  type: string
                                                operator:
                                                  type: string
                                                values:
                                                  items:
                                                    type: string
                                                  type: array
                                              type: object
                                            type: array
                                          matchLabels:
                                            additionalProperties:
                                              type: string
                                            type: object
                                        type: object
                                        x-kubernetes-map-type: atomic
                                      storageClassName:
                                        type: string
                                      volumeAttributesClassName:
                                        type: string
                                      volumeMode:
                                        type: string
                                      volumeName:
                                        type: string
                                    type: object
                                  volumeClaimName:
                                    description: A claim that is there already. The
                                      name of the claim that is made from volumeClaim
                                      is noted here.
                                    maxLength: 253
                                    type: string
                                type: object
                              type: array
                          type: object
                      type: object
                  required:
                  - name
                  type: object
                type: array
              jobRetainPolicy:
                description: What becomes of them afterwards.
                enum:
                - retain
                - delete
                type: string
            type: object
          status:
            description: How they fare; written by the controller.
            properties:
              completedJobs:
                items:
                  type: string
                type: array
              conditions:
                additionalProperties:
                  description: Condition is one Job of a flow in a few words.
                  properties:
                    createTime:
                      format: date-time
                      type: string
                    phase:
                      description: JobPhase is where a Job is in its life.
                      enum:
                      - Pending
                      - Aborting
                      - Aborted
                      - Running
                      - Restarting
                      - Completing
                      - Completed
                      - Terminating
                      - Terminated
                      - Failed
                      type: string
                    runningDuration:
                      type: string
                    taskStatusCount:
                      additionalProperties:
                        description: TaskState counts the pods of one task.
                        properties:
                          phase:
                            additionalProperties:
                              format: int32
                              type: integer
                            description: Pods that are not being deleted, by their
                              phase.
                            type: object
                        type: object
                      type: object
                  type: object
                description: Each Job, by its name.
                type: object
              failedJobs:
                items:
                  type: string
                type: array
              jobStatusList:
                description: The life of each Job.
                items:
                  description: JobStatus is the life of one Job of a flow.
                  properties:
                    endTimestamp:
                      format: date-time
                      type: string
                    name:
                      type: string
                    restartCount:
                      format: int32
                      type: integer
                    runningHistories:
                      items:
                        description: RunningHistory is one phase of a Job of a flow.
                        properties:
                          endTimestamp:
                            format: date-time
                            type: string
                          startTimestamp:
                            format: date-time
                            type: string
                          state:
                            description: JobPhase is where a Job is in its life.
                            enum:
                            - Pending
                            - Aborting
                            - Aborted
                            - Running
                            - Restarting
                            - Completing
                            - Completed
                            - Terminating
                            - Terminated
                            - Failed
                            type: string
                        type: object
                      type: array
                    startTimestamp:
                      format: date-time
                      type: string
                    state:
                      description: JobPhase is where a Job is in its life.
                      enum:
                      - Pending
                      - Aborting
                      - Aborted
                      - Running
                      - Restarting
                      - Completing
                      - Completed
                      - Terminating
                      - Terminated
                      - Failed
                      type: string
                  type: object
                type: array
              pendingJobs:
                items:
                  type: string
                type: array
              runningJobs:
                items:
                  type: string
                type: array
              state:
                description: The flow itself.
                properties:
                  phase:
                    description: Phase is where a flow is in its life.
                    enum:
                    - Succeed
                    - Terminating
                    - Failed
                    - Running
                    - Pending
                    type: string
                type: object
              terminatedJobs:
                items:
                  type: string
                type: array
              unKnowJobs:
                description: The name is misspelt in the API.
                items:
                  type: string
                type: array
            type: object
        type: object
    served: true
    storage: true
    subresources:
      status: {}
