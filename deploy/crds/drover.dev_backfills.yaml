# SPDX-License-Identifier: Apache-2.0
# Generated from internal/apis by `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: backfills.drover.dev
spec:
  group: drover.dev
  names:
    categories:
    - drover
    kind: Backfill
    listKind: BackfillList
    plural: backfills
    singular: backfill
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cronJobRef.name
      name: CronJob
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .status.succeeded
      name: Succeeded
      type: integer
    - jsonPath: .status.failed
      name: Failed
      type: integer
    - jsonPath: .status.active
      name: Active
      type: integer
    - jsonPath: .status.pending
      name: Pending
      type: integer
    - jsonPath: .status.skipped
      name: Skipped
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.from
      name: From
      priority: 1
      type: string
    - jsonPath: .spec.to
      name: To
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Accepted")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Backfill runs past scheduled times of a CronJob, oldest first,
          and records the progress.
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
            description: BackfillSpec selects the scheduled times to run.
            properties:
              cancel:
                description: Drop the pending runs. Active Jobs continue. This cannot
                  be undone.
                type: boolean
              cronJobRef:
                description: The CronJob, in the same namespace.
                properties:
                  apiGroup:
                    default: batch
                    description: API group of the CronJob.
                    enum:
                    - batch
                    - batch.volcano.sh
                    type: string
                  name:
                    description: Name of the CronJob.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
                x-kubernetes-validations:
                - message: 'cannot change: create a Backfill with another name'
                  rule: self == oldSelf
              from:
                description: 'Start of the range, inclusive: an RFC 3339 time such
                  as 2026-03-01T06:00:00Z, or a date, which means its midnight in
                  UTC.'
                maxLength: 40
                type: string
              ignoreAfter:
                description: Do not wait for the upstreams in the CronJob's annotation
                  drover.dev/after.
                type: boolean
              ignoreCalendar:
                description: Also run the times on the dates in the annotation drover.dev/skip-dates.
                type: boolean
              maxParallel:
                default: 1
                description: Number of Jobs to run concurrently.
                format: int32
                maximum: 100
                minimum: 1
                type: integer
              rerun:
                default: false
                description: Also run the times that have run, or may have. Times
                  that a Backfill of this name has started are never repeated.
                type: boolean
              times:
                description: |-
                  Run only these times of the range, in the format of status.pendingTimes. They run even if they ran before, unless they
                  succeeded or can still finish.
                maxLength: 131072
                type: string
              to:
                description: End of the range, inclusive, in the same format. The
                  range may hold at most 10000 scheduled times.
                maxLength: 40
                type: string
            required:
            - cronJobRef
            - from
            - to
            type: object
          status:
            description: BackfillStatus is the progress of a Backfill.
            properties:
              active:
                description: Number of runs whose Job has not finished.
                format: int32
                type: integer
              activeTimes:
                description: Scheduled times of the active runs, in the format of
                  pendingTimes.
                maxLength: 2048
                type: string
              canceled:
                description: Number of runs that were dropped by spec.cancel.
                format: int32
                type: integer
              conditions:
                description: The conditions Accepted and Finished.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              cronJobUID:
                description: UID of the CronJob, set when the backfill starts.
                maxLength: 64
                type: string
              failed:
                description: Number of runs that failed, whose Job was deleted before
                  it finished, or whose upstream did not succeed.
                format: int32
                type: integer
              failedTimes:
                description: Scheduled times of the failed and the unknown runs, in
                  the format of pendingTimes.
                maxLength: 131072
                type: string
              id:
                description: Number of this backfill among those of the CronJob, set
                  when it starts. Its Jobs have it in the label drover.dev/backfill.
                format: int32
                maximum: 46655
                minimum: 1
                type: integer
              observedGeneration:
                description: Generation of the spec that this status reflects.
                format: int64
                type: integer
              pending:
                description: Number of runs that have not started.
                format: int32
                type: integer
              pendingTimes:
                description: Scheduled times of the pending runs, as the seconds from
                  each to the next, starting at 1970. "*N" repeats a step.
                maxLength: 131072
                type: string
              phase:
                description: BackfillPhase summarizes the state of a Backfill.
                enum:
                - Pending
                - Invalid
                - Running
                - Succeeded
                - Failed
                - Canceled
                - Skipped
                - Unknown
                type: string
              skipped:
                description: Number of scheduled times in the range that get no Job,
                  because they have run or may have.
                format: int32
                type: integer
              started:
                description: First and last scheduled time that this backfill has
                  started.
                properties:
                  from:
                    format: date-time
                    type: string
                  to:
                    format: date-time
                    type: string
                required:
                - from
                - to
                type: object
              startedTimes:
                description: Scheduled times that got a Job, in the format of pendingTimes.
                  Those that are neither active nor failed have succeeded.
                maxLength: 131072
                type: string
              succeeded:
                description: Number of runs that succeeded.
                format: int32
                type: integer
              unknown:
                description: Number of runs whose Job disappeared before Drover saw
                  its result.
                format: int32
                type: integer
              unknownTimes:
                description: The times in failedTimes whose result is unknown, in
                  the same format.
                maxLength: 131072
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'spec.from, spec.to and spec.rerun cannot change once the backfill
            has started: create a Backfill with another name'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.id) || (self.spec.from
            == oldSelf.spec.from && self.spec.to == oldSelf.spec.to && self.spec.rerun
            == oldSelf.spec.rerun)'
        - message: 'spec.times cannot change once the backfill has started: create
            a Backfill with another name'
          rule: '!has(oldSelf.status) || !has(oldSelf.status.id) || (has(self.spec.times)
            ? has(oldSelf.spec.times) && self.spec.times == oldSelf.spec.times : !has(oldSelf.spec.times))'
    served: true
    storage: true
    subresources:
      status: {}
