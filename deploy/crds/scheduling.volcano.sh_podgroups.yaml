# SPDX-License-Identifier: Apache-2.0
# Generated from internal/apis/volcano by `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: podgroups.scheduling.volcano.sh
spec:
  group: scheduling.volcano.sh
  names:
    kind: PodGroup
    listKind: PodGroupList
    plural: podgroups
    shortNames:
    - pg
    - podgroup-v1beta1
    singular: podgroup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: STATUS
      type: string
    - jsonPath: .spec.minMember
      name: minMember
      type: integer
    - jsonPath: .status.running
      name: RUNNINGS
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: AGE
      type: date
    - jsonPath: .spec.queue
      name: QUEUE
      priority: 1
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: PodGroup is a set of pods that are scheduled all together or
          not at all. Its status is written like the rest of it.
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
            description: What the group needs.
            properties:
              minMember:
                description: How many pods must be placed together.
                format: int32
                minimum: 0
                type: integer
              minResources:
                additionalProperties:
                  anyOf:
                  - type: integer
                  - type: string
                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                  x-kubernetes-int-or-string: true
                description: What the pods that must be placed together use in sum.
                type: object
              minTaskMember:
                additionalProperties:
                  format: int32
                  type: integer
                description: How many pods of each task must be among them.
                type: object
              networkTopology:
                description: How close to each other the pods must be placed.
                properties:
                  highestTierAllowed:
                    description: The highest tier of the network that the pods may
                      be spread over.
                    minimum: 0
                    type: integer
                  highestTierName:
                    description: The same, by the name of the tier.
                    maxLength: 253
                    type: string
                  mode:
                    default: hard
                    description: Whether that is a condition or a wish.
                    enum:
                    - hard
                    - soft
                    type: string
                type: object
                x-kubernetes-validations:
                - message: must not specify 'highestTierAllowed' and 'highestTierName'
                    in networkTopology simultaneously
                  rule: '!(has(self.highestTierAllowed) && has(self.highestTierName))'
              priorityClassName:
                description: Priority of the group in its queue.
                type: string
              queue:
                default: default
                description: Queue whose capacity they use.
                type: string
              subGroupPolicy:
                description: Groups within the group.
                items:
                  description: SubGroupPolicySpec splits pods of a group into groups
                    of their own.
                  properties:
                    labelSelector:
                      description: Which pods the policy is about.
                      properties:
                        matchExpressions:
                          description: matchExpressions is a list of label selector
                            requirements. The requirements are ANDed.
                          items:
                            description: |-
                              A label selector requirement is a selector that contains values, a key, and an operator that
                              relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector
                                  applies to.
                                type: string
                              operator:
                                description: |-
                                  operator represents a key's relationship to a set of values.
                                  Valid operators are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: |-
                                  values is an array of string values. If the operator is In or NotIn,
                                  the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                  the values array must be empty. This array is replaced during a strategic
                                  merge patch.
                                items:
                                  type: string
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                          x-kubernetes-list-type: atomic
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: |-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                            map is equivalent to an element of matchExpressions, whose key field is "key", the
                            operator is "In", and the values array contains only "value". The requirements are ANDed.
                          type: object
                      type: object
                      x-kubernetes-map-type: atomic
                    matchLabelKeys:
                      description: Pods with equal values of these labels form a subgroup.
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    minSubGroups:
                      default: 0
                      description: How many subgroups must be placed.
                      format: int32
                      minimum: 0
                      type: integer
                    name:
                      description: Name of the policy; for the tasks of a Job, that
                        of the task.
                      type: string
                    networkTopology:
                      description: How close to each other the pods of one subgroup
                        must be placed.
                      properties:
                        highestTierAllowed:
                          description: The highest tier of the network that the pods
                            may be spread over.
                          minimum: 0
                          type: integer
                        highestTierName:
                          description: The same, by the name of the tier.
                          maxLength: 253
                          type: string
                        mode:
                          default: hard
                          description: Whether that is a condition or a wish.
                          enum:
                          - hard
                          - soft
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: must not specify 'highestTierAllowed' and 'highestTierName'
                          in networkTopology simultaneously
                        rule: '!(has(self.highestTierAllowed) && has(self.highestTierName))'
                    subGroupSize:
                      default: 1
                      description: How many pods a subgroup has.
                      format: int32
                      minimum: 1
                      type: integer
                  type: object
                type: array
            type: object
          status:
            description: How it fares.
            properties:
              conditions:
                description: What the scheduler has found out.
                items:
                  description: PodGroupCondition is something that the scheduler has
                    found out.
                  properties:
                    lastTransitionTime:
                      description: Since when.
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      type: string
                    reason:
                      description: 'Why, in a word: PodFailed, PodDeleted, NotEnoughResources,
                        NotEnoughTasks, NotEnoughPodsOfTask.'
                      type: string
                    status:
                      description: Whether it holds.
                      type: string
                    transitionID:
                      description: The scheduling session that has found it out.
                      type: string
                    type:
                      description: What it is about.
                      enum:
                      - Unschedulable
                      - Scheduled
                      type: string
                  type: object
                type: array
              failed:
                description: Pods that have failed.
                format: int32
                type: integer
              phase:
                description: Where it is.
                enum:
                - Pending
                - Running
                - Unknown
                - Inqueue
                - Completed
                type: string
              running:
                description: Pods that run.
                format: int32
                type: integer
              succeeded:
                description: Pods that have succeeded.
                format: int32
                type: integer
            type: object
        type: object
    served: true
    storage: true
    subresources: {}
