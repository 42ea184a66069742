# SPDX-License-Identifier: Apache-2.0
# Generated from internal/apis/volcano by `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: queues.scheduling.volcano.sh
spec:
  group: scheduling.volcano.sh
  names:
    kind: Queue
    listKind: QueueList
    plural: queues
    shortNames:
    - q
    - queue-v1beta1
    singular: queue
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.parent
      name: PARENT
      type: string
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: Queue is a share of the cluster that Jobs use, with others above
          and below it.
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
            description: What it may use.
            properties:
              affinity:
                description: Groups of nodes that its pods may or should use.
                properties:
                  nodeGroupAffinity:
                    description: Groups to be near.
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: That is a wish.
                        items:
                          type: string
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: That is a condition.
                        items:
                          type: string
                        type: array
                    type: object
                  nodeGroupAntiAffinity:
                    description: Groups to stay away from.
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: That is a wish.
                        items:
                          type: string
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: That is a condition.
                        items:
                          type: string
                        type: array
                    type: object
                type: object
              capability:
                additionalProperties:
                  anyOf:
                  - type: integer
                  - type: string
                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                  x-kubernetes-int-or-string: true
                description: The most that it may use.
                type: object
              dequeueStrategy:
                default: traverse
                description: Which of its groups comes first.
                enum:
                - fifo
                - traverse
                type: string
              deserved:
                additionalProperties:
                  anyOf:
                  - type: integer
                  - type: string
                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                  x-kubernetes-int-or-string: true
                description: What it should have when others want the rest.
                type: object
              extendClusters:
                description: Other clusters that its Jobs may run in.
                items:
                  description: Cluster is another cluster that Jobs of a queue may
                    run in.
                  properties:
                    capacity:
                      additionalProperties:
                        anyOf:
                        - type: integer
                        - type: string
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      description: What it has.
                      type: object
                    name:
                      description: Name of the cluster.
                      type: string
                    weight:
                      description: Share beside the others.
                      format: int32
                      type: integer
                  type: object
                type: array
              guarantee:
                description: What is kept free for it.
                properties:
                  resource:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: How much.
                    type: object
                type: object
              parent:
                description: The queue above it; "root" is above all.
                type: string
              priority:
                description: Which queue comes first.
                format: int32
                minimum: 0
                type: integer
              reclaimable:
                description: Whether other queues may take back what it uses beyond
                  its share.
                type: boolean
              type:
                description: Kind of queue; free text.
                type: string
              weight:
                default: 1
                description: Share of the cluster beside the other queues.
                format: int32
                maximum: 65535
                minimum: 1
                type: integer
            type: object
          status:
            description: How it fares.
            properties:
              allocated:
                additionalProperties:
                  anyOf:
                  - type: integer
                  - type: string
                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                  x-kubernetes-int-or-string: true
                description: What its pods use.
                type: object
              completed:
                description: Groups that have ended.
                format: int32
                type: integer
              inqueue:
                description: Groups that may be placed.
                format: int32
                type: integer
              pending:
                description: Groups that wait for room.
                format: int32
                type: integer
              reservation:
                description: What is kept free.
                properties:
                  nodes:
                    description: On which nodes.
                    items:
                      type: string
                    type: array
                  resource:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: How much.
                    type: object
                type: object
              running:
                description: Groups that run.
                format: int32
                type: integer
              state:
                description: Whether it takes Jobs.
                enum:
                - Open
                - Closed
                - Closing
                - Unknown
                type: string
              unknown:
                description: Groups of which some pods run and others cannot be placed.
                format: int32
                type: integer
            type: object
        type: object
    served: true
    storage: true
    subresources:
      status: {}
