# {{ if and (include "zeroscale.enabled" .) (dig "crds" "install" true .Values.AsMap) }}
# Generated from crates/kube/kube-api/src/resource by: UPDATE_GENERATED=1 cargo test --test crd
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  # {{ include "zeroscale.objectLabels" (list . "crd") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
  name: scaledservices.zeroscale.dev
spec:
  group: zeroscale.dev
  names:
    kind: ScaledService
    plural: scaledservices
    shortNames:
    - zs
    singular: scaledservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.scaleTargetRef.name
      name: Target
      type: string
    - jsonPath: .status.lastDecision.desiredReplicas
      name: Desired
      type: integer
    - jsonPath: .status.readyReplicas
      name: Pods
      type: integer
    - jsonPath: .status.path
      name: Path
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].reason
      name: Reason
      type: string
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Scales a workload, down to zero, by its requests, resource usage or triggers.
        properties:
          spec:
            description: The workload, its Service, and how to scale it.
            properties:
              acknowledge:
                description: >-
                  Risks that you accept, or have dealt with. The message of a refusal or a
                  warning prints the entry.
                items:
                  maxLength: 63
                  type: string
                maxItems: 32
                type: array
              additionalPorts:
                description: >-
                  Further HTTP ports, of the same Service or of others, whose requests wake the
                  workload and are counted.
                items:
                  description: A port of a Service in the same namespace.
                  properties:
                    port:
                      description: Number or name of its port. Needed only if there are several.
                      nullable: true
                      x-kubernetes-int-or-string: true
                    service:
                      description: "Name of the Service. Default: service.name."
                      maxLength: 63
                      nullable: true
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                  type: object
                maxItems: 16
                type: array
              affinity:
                description: Sends requests with the same header or cookie to the same pod.
                nullable: true
                properties:
                  cookie:
                    description: The name of a cookie.
                    nullable: true
                    type: string
                  header:
                    description: The name of a request header.
                    nullable: true
                    type: string
                  sticky:
                    description: |-
                      Gives the client a tag of its pod, so that a session which the app issues stays there. Needs neither header nor
                      cookie.
                    type: boolean
                type: object
              appAddress:
                description: |-
                  Where the sidecar connects to the app: with pod, from and to the pod's address, and with loopback, from and to
                  127.0.0.1. The app may then take every caller for a local one. Default: from the pod's address to 127.0.0.6.
                enum:
                - pod
                - loopback
                - null
                nullable: true
                type: string
              containerConcurrency:
                default: 0
                description: >-
                  Most requests that one pod gets at a time. 0 means no limit. For a hard limit,
                  also set holdSlot.
                format: int32
                maximum: 1000000.0
                minimum: 0.0
                type: integer
              cooldownPeriod:
                description: "Seconds that all triggers must be inactive before the last pod is removed. Default: 300."
                maximum: 2147483647.0
                minimum: 0.0
                nullable: true
                type: integer
              endpoints:
                description: |-
                  Where the Service's Endpoints object leads. Requests that go to the pods are not counted and wake nothing.
                  Default: activators if an ingress or load balancer may read the object, and else pods.
                enum:
                - pods
                - activators
                - null
                nullable: true
                type: string
              fallback:
                description: The pods to run while a trigger keeps failing. Without it the current pods stay.
                nullable: true
                properties:
                  behavior:
                    description: >-
                      static (the default), currentReplicas, currentReplicasIfHigher or
                      currentReplicasIfLower.
                    nullable: true
                    type: string
                  failureThreshold:
                    description: The fallback applies after more than this many failed polls in a row.
                    maximum: 1000000.0
                    minimum: 0.0
                    type: integer
                  replicas:
                    description: The pods that the failing trigger asks for.
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                required:
                - failureThreshold
                - replicas
                type: object
              forwardedFor:
                description: |-
                  With pass, the app gets a trusted caller's X-Forwarded-For unchanged, or else the caller's address. With append,
                  each of our proxies adds its peer. Default: pass.
                enum:
                - pass
                - append
                - null
                nullable: true
                type: string
              holdSlot:
                description: |-
                  With true, the app is not told of a client's disconnect, and the request keeps its slot until the app has
                  responded. Unset, that applies only to writes under a containerConcurrency; with false, to no request.
                nullable: true
                type: boolean
              needs:
                description: Other ScaledServices that wake with this one, and keep a pod while it runs.
                items:
                  description: One ScaledService of the same namespace by its name, or several by their labels.
                  properties:
                    name:
                      description: Name of the ScaledService.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      type: string
                    ready:
                      description: "Starts this workload only once they are ready, and stops them only after it. Default: they start together."
                      type: boolean
                    selector:
                      description: >-
                        Selects ScaledServices by their own labels. {} selects all others of the
                        namespace.
                      properties:
                        matchExpressions:
                          items:
                            properties:
                              key:
                                maxLength: 317
                                type: string
                              operator:
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                items:
                                  maxLength: 63
                                  type: string
                                maxItems: 256
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          maxItems: 32
                          type: array
                        matchLabels:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          maxProperties: 32
                          type: object
                      type: object
                  type: object
                  x-kubernetes-validations:
                  - message: set either name or selector
                    rule: has(self.name) != has(self.selector)
                maxItems: 256
                type: array
              paused:
                description: Leaves the replicas as they are, whatever the load.
                nullable: true
                type: boolean
              pausedReplicas:
                description: Holds the replicas at this number, whatever the load. At 0, requests get 503.
                maximum: 100000.0
                minimum: 0.0
                nullable: true
                type: integer
              pollingInterval:
                description: "Seconds between two polls of a trigger. Default: 30."
                maximum: 86400.0
                minimum: 1.0
                nullable: true
                type: integer
              scaleTargetRef:
                description: The workload to scale. It must have a scale subresource with a selector.
                properties:
                  apiVersion:
                    default: apps/v1
                    description: API group and version of the workload.
                    maxLength: 317
                    pattern: ^([a-z0-9][-a-z0-9.]*/)?[a-z][a-z0-9]*$
                    type: string
                  kind:
                    default: Deployment
                    description: Kind of the workload.
                    maxLength: 63
                    minLength: 1
                    type: string
                  name:
                    description: Name of the workload.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              scaledBy:
                default: zeroscale
                description: >-
                  Who writes the replicas. With keda, a ScaledObject does, and Zeroscale only
                  holds and counts requests.
                enum:
                - zeroscale
                - keda
                type: string
              scaling:
                default:
                  activationScale: 1
                  grace: 30s
                  metric: concurrency
                  minScale: 0
                  panicThresholdPercentage: 200.0
                  panicWindowPercentage: 10.0
                  targetBurstCapacity: 211
                  targetUtilizationPercentage: 70.0
                description: How the number of pods is decided.
                properties:
                  activationScale:
                    default: 1
                    description: Pods to start when the service wakes.
                    format: int32
                    maximum: 100000.0
                    minimum: 1.0
                    type: integer
                  behavior:
                    description: >-
                      How fast CPU, memory and triggers may change the number of pods, as in a
                      HorizontalPodAutoscaler.
                    nullable: true
                    properties:
                      scaleDown:
                        description: Rules for removing pods.
                        nullable: true
                        properties:
                          policies:
                            description: The largest changes per period.
                            items:
                              properties:
                                periodSeconds:
                                  description: The length of the period.
                                  maximum: 1800.0
                                  minimum: 1.0
                                  type: integer
                                type:
                                  description: Pods or Percent.
                                  type: string
                                value:
                                  description: The size of the change.
                                  format: int32
                                  maximum: 1000000.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - periodSeconds
                              - type
                              - value
                              type: object
                            type: array
                          selectPolicy:
                            description: Max (the default), Min or Disabled.
                            nullable: true
                            type: string
                          stabilizationWindowSeconds:
                            description: How long a recommendation must hold before it applies.
                            maximum: 3600.0
                            minimum: 0.0
                            nullable: true
                            type: integer
                          tolerance:
                            description: The relative deviation from the target that changes nothing. Defaults to 0.1.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                      scaleUp:
                        description: Rules for adding pods.
                        nullable: true
                        properties:
                          policies:
                            description: The largest changes per period.
                            items:
                              properties:
                                periodSeconds:
                                  description: The length of the period.
                                  maximum: 1800.0
                                  minimum: 1.0
                                  type: integer
                                type:
                                  description: Pods or Percent.
                                  type: string
                                value:
                                  description: The size of the change.
                                  format: int32
                                  maximum: 1000000.0
                                  minimum: 1.0
                                  type: integer
                              required:
                              - periodSeconds
                              - type
                              - value
                              type: object
                            type: array
                          selectPolicy:
                            description: Max (the default), Min or Disabled.
                            nullable: true
                            type: string
                          stabilizationWindowSeconds:
                            description: How long a recommendation must hold before it applies.
                            maximum: 3600.0
                            minimum: 0.0
                            nullable: true
                            type: integer
                          tolerance:
                            description: The relative deviation from the target that changes nothing. Defaults to 0.1.
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                    type: object
                  doze:
                    description: >-
                      Keeps the last pod of an idle service, with its memory paged out and its
                      requests lowered.
                    properties:
                      for:
                        description: >-
                          How long the last pod then stays with its memory paged out, so that it responds
                          at once; 0 = off.
                        maxLength: 32
                        pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                        type: string
                      warm:
                        description: "Paths to GET once the pod is paged out, so that they stay fast. Default: the readiness probe's."
                        items:
                          maxLength: 2048
                          pattern: ^/
                          type: string
                        maxItems: 16
                        type: array
                    required:
                    - for
                    type: object
                  grace:
                    default: 30s
                    description: How long the activators must be in the path before the last pod is removed.
                    maxLength: 32
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  learnCapacity:
                    description: >-
                      Adds pods when responses slow down and most clients give up. Only without
                      containerConcurrency.
                    type: boolean
                  maxScale:
                    description: |-
                      Most pods. 0 means no limit. With 1, a wake-up also waits until the last pod has stopped. Default: a
                      StatefulSet's members; else 10 if the workload had several replicas or another field asks for several, and else 1.
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    nullable: true
                    type: integer
                  metric:
                    default: concurrency
                    description: >-
                      What load is measured in. With cpu and memory, requests only wake the workload
                      and keep it from zero.
                    enum:
                    - concurrency
                    - rps
                    - cpu
                    - memory
                    type: string
                  metrics:
                    description: >-
                      Further CPU and memory targets, as in a HorizontalPodAutoscaler. The largest
                      demand wins.
                    items:
                      description: A target for CPU or memory.
                      properties:
                        containerResource:
                          description: The usage of one container.
                          nullable: true
                          properties:
                            container:
                              description: The container's name, in a containerResource.
                              maxLength: 63
                              minLength: 1
                              nullable: true
                              type: string
                            name:
                              description: The resource.
                              enum:
                              - cpu
                              - memory
                              type: string
                            target:
                              description: The usage to aim for.
                              properties:
                                averageUtilization:
                                  description: Percent of the request.
                                  format: int32
                                  maximum: 2147483647.0
                                  minimum: 1.0
                                  nullable: true
                                  type: integer
                                averageValue:
                                  description: Usage per pod, such as 500m or 200Mi.
                                  x-kubernetes-preserve-unknown-fields: true
                                type:
                                  description: Which of the two other fields is set.
                                  enum:
                                  - Utilization
                                  - AverageValue
                                  type: string
                              required:
                              - type
                              type: object
                          required:
                          - name
                          - target
                          type: object
                        resource:
                          description: The usage of the whole pod, without Zeroscale's sidecar.
                          nullable: true
                          properties:
                            container:
                              description: The container's name, in a containerResource.
                              maxLength: 63
                              minLength: 1
                              nullable: true
                              type: string
                            name:
                              description: The resource.
                              enum:
                              - cpu
                              - memory
                              type: string
                            target:
                              description: The usage to aim for.
                              properties:
                                averageUtilization:
                                  description: Percent of the request.
                                  format: int32
                                  maximum: 2147483647.0
                                  minimum: 1.0
                                  nullable: true
                                  type: integer
                                averageValue:
                                  description: Usage per pod, such as 500m or 200Mi.
                                  x-kubernetes-preserve-unknown-fields: true
                                type:
                                  description: Which of the two other fields is set.
                                  enum:
                                  - Utilization
                                  - AverageValue
                                  type: string
                              required:
                              - type
                              type: object
                          required:
                          - name
                          - target
                          type: object
                        type:
                          description: Which of the two other fields is set.
                          enum:
                          - Resource
                          - ContainerResource
                          type: string
                      required:
                      - type
                      type: object
                    maxItems: 16
                    type: array
                  minScale:
                    default: 0
                    description: Pods that always run.
                    format: int32
                    maximum: 100000.0
                    minimum: 0.0
                    type: integer
                  panicThresholdPercentage:
                    default: 200.0
                    description: Load over the panic window, relative to ready capacity, that starts panic mode.
                    format: double
                    maximum: 1000.0
                    minimum: 110.0
                    type: number
                  panicWindowPercentage:
                    default: 10.0
                    description: Length of the panic window, as a share of the window.
                    format: double
                    maximum: 100.0
                    minimum: 1.0
                    type: number
                  quietAfter:
                    description: |-
                      Open WebSockets and streams stop keeping the service awake once none has moved data for this long.
                      It keeps the activators in the path.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  retention:
                    description: "How long the last pod stays after the service became idle. Default: 0s."
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  scaleDownDelay:
                    description: "How long a lower load must last before pods are removed. Default: 0s."
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  target:
                    description: |-
                      Load that one pod can carry. Default: containerConcurrency, else 100; 200 for rps.
                      For cpu, the percentage of the request to aim for (default 80); for memory, MiB per pod.
                    format: double
                    maximum: 1000000000.0
                    minimum: 0.01
                    nullable: true
                    type: number
                  targetBurstCapacity:
                    default: 211
                    description: "Spare capacity needed before requests bypass the activators. 0: as soon as a pod is ready. -1: never."
                    format: int32
                    maximum: 1000000000.0
                    minimum: -1.0
                    type: integer
                  targetUtilizationPercentage:
                    default: 70.0
                    description: Share of the target to aim for, with concurrency and rps.
                    format: double
                    maximum: 100.0
                    minimum: 1.0
                    type: number
                  window:
                    description: "Time over which load is averaged, 6s to 1h. Default: 60s."
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 6s and 1h
                      rule: duration(self) >= duration('6s') && duration(self) <= duration('1h')
                type: object
                x-kubernetes-validations:
                - message: minScale must not exceed maxScale
                  rule: "!has(self.maxScale) || self.maxScale == 0 || self.minScale <= self.maxScale"
                - message: activationScale must not exceed maxScale
                  rule: "!has(self.maxScale) || self.maxScale == 0 || self.activationScale <= self.maxScale"
              service:
                description: >-
                  The Service that callers use. Without one the workload is a worker, scaled by
                  triggers, metrics or dependants.
                nullable: true
                properties:
                  name:
                    description: Name of the Service.
                    maxLength: 63
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  port:
                    description: >-
                      Number or name of the Service port to scale by. Needed only if there are
                      several, besides those for metrics.
                    nullable: true
                    x-kubernetes-int-or-string: true
                required:
                - name
                type: object
              sidecar:
                default: true
                description: >-
                  Whether to inject the sidecar. Without it every request passes through an
                  activator.
                type: boolean
              sidecarResources:
                description: "The sidecar's requests and limits. Default: the chart's, fitted to the namespace's LimitRanges and quotas."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              staticResponses:
                description: Responses to GET and HEAD that neither wake the service nor keep it awake.
                items:
                  description: A response to GET and HEAD that neither wakes the service nor keeps it awake.
                  properties:
                    body:
                      description: At most 16 KiB.
                      nullable: true
                      type: string
                    contentType:
                      description: "Default: plain text."
                      nullable: true
                      type: string
                    path:
                      description: The exact path, without a query.
                      type: string
                    status:
                      description: "Default: 200."
                      maximum: 65535.0
                      minimum: 0.0
                      nullable: true
                      type: integer
                  required:
                  - path
                  type: object
                maxItems: 64
                type: array
              timeouts:
                default:
                  idle: 0s
                  responseStart: 0s
                  start: 600s
                  stop: 30s
                  wait: 300s
                description: Timeouts of requests and pods.
                properties:
                  idle:
                    default: 0s
                    description: Silence within a response. 0s turns it off.
                    maxLength: 32
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  progress:
                    description: |-
                      How long a request may wait for the app while no data moves in either direction.
                      Default: 300s, unless total is set. 0s turns it off.
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  responseStart:
                    default: 0s
                    description: Until the first byte of the response. 0s turns it off.
                    maxLength: 32
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  start:
                    default: 600s
                    description: How long a scheduled pod may take to become ready.
                    maxLength: 32
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  stop:
                    default: 30s
                    description: Time for the app to exit after its last request.
                    maxLength: 32
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  total:
                    description: "The whole request, once a pod has it. Default: none."
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  upgrade:
                    description: "Lifetime of an upgraded connection. Default: total. 0s turns it off."
                    maxLength: 32
                    nullable: true
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                  wait:
                    default: 300s
                    description: How long a request may wait for a pod.
                    maxLength: 32
                    pattern: ^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$
                    type: string
                type: object
              triggers:
                description: >-
                  Event sources, in the form of KEDA's triggers. Any of them wakes the workload,
                  and the largest demand wins.
                items:
                  description: An event source to scale on, in the form of a KEDA trigger.
                  properties:
                    authenticationRef:
                      description: Where the credentials are.
                      nullable: true
                      properties:
                        kind:
                          description: >-
                            Secret or TriggerAuthentication. By default a TriggerAuthentication if one has
                            this name.
                          nullable: true
                          type: string
                        name:
                          description: Name of an object in the service's namespace.
                          type: string
                      required:
                      - name
                      type: object
                    metadata:
                      default: {}
                      description: The settings of this type, under KEDA's keys.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    metricType:
                      description: >-
                        AverageValue (the default) or Value; for cpu and memory, Utilization or
                        AverageValue.
                      nullable: true
                      type: string
                    name:
                      description: Identifies the trigger in status, logs and `why`. Defaults to its type.
                      nullable: true
                      type: string
                    type:
                      description: >-
                        One of prometheus, redis, redis-streams, cron, metrics-api, external,
                        external-push, cpu and memory.
                      type: string
                    useCachedMetrics:
                      description: Accepted for compatibility. Decisions always use the latest poll.
                      nullable: true
                      type: boolean
                  required:
                  - type
                  type: object
                maxItems: 32
                type: array
              waitingPage:
                description: A page that browsers get while the service starts. Other clients are held.
                nullable: true
                properties:
                  message:
                    description: A paragraph, as plain text.
                    nullable: true
                    type: string
                  title:
                    description: The heading, as plain text.
                    nullable: true
                    type: string
                type: object
            required:
            - scaleTargetRef
            type: object
            x-kubernetes-validations:
            - message: scaling.target must not exceed containerConcurrency
              rule: >-
                self.containerConcurrency == 0 || self.scaling.metric != 'concurrency' ||
                !has(self.scaling.target) || self.scaling.target <= double(self.containerConcurrency)
          status:
            description: The observed state.
            nullable: true
            properties:
              additionalRoutes:
                description: What spec.additionalPorts resolved to.
                items:
                  description: The Service that leads to a workload.
                  properties:
                    activatorPort:
                      description: The port on which the activators take this service's requests.
                      format: int32
                      maximum: 65535.0
                      minimum: 1.0
                      type: integer
                    port:
                      description: The Service port that is scaled by.
                      properties:
                        appProtocol:
                          description: The app's protocol.
                          nullable: true
                          type: string
                        name:
                          description: Its name, which may be empty.
                          type: string
                        number:
                          description: Its number.
                          format: int64
                          nullable: true
                          type: integer
                        targetPort:
                          description: The app's port.
                          x-kubernetes-int-or-string: true
                      required:
                      - name
                      - targetPort
                      type: object
                    service:
                      description: Name of the Service.
                      type: string
                  required:
                  - activatorPort
                  - port
                  - service
                  type: object
                type: array
              adoptedPods:
                description: >-
                  Set while pods from before the adoption may have connections that are not
                  counted.
                nullable: true
                properties:
                  count:
                    description: How many there were.
                    format: int64
                    type: integer
                  createdUntil:
                    description: When the newest of them was created.
                    type: string
                required:
                - count
                - createdUntil
                type: object
              appAddress:
                description: >-
                  Always pod. Without it, a rollback would make loopback the default of
                  spec.appAddress.
                enum:
                - pod
                - loopback
                - null
                nullable: true
                type: string
              awakeFor:
                description: >-
                  What a sleep would harm, while that keeps the workload awake. The condition
                  Compatible has the remedy.
                nullable: true
                type: string
              binding:
                description: >-
                  What the last valid spec resolved to. Activators serve from it, and deletion
                  restores from it.
                nullable: true
                properties:
                  activatorPort:
                    description: The port on which the activators take this service's requests.
                    format: int32
                    maximum: 65535.0
                    minimum: 1.0
                    type: integer
                  originalReplicas:
                    description: The workload's replicas before it was taken over.
                    format: int64
                    type: integer
                  port:
                    description: The Service port that is scaled by.
                    properties:
                      appProtocol:
                        description: The app's protocol.
                        nullable: true
                        type: string
                      name:
                        description: Its name, which may be empty.
                        type: string
                      number:
                        description: Its number.
                        format: int64
                        nullable: true
                        type: integer
                      targetPort:
                        description: The app's port.
                        x-kubernetes-int-or-string: true
                    required:
                    - name
                    - targetPort
                    type: object
                  resource:
                    description: The workload's resource name in API paths.
                    pattern: ^[-a-z0-9]+$
                    type: string
                  selector:
                    description: Label selector of the workload's pods.
                    type: string
                  service:
                    description: Name of the Service.
                    type: string
                  target:
                    description: The workload.
                    properties:
                      apiVersion:
                        default: apps/v1
                        description: API group and version of the workload.
                        maxLength: 317
                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[a-z][a-z0-9]*$
                        type: string
                      kind:
                        default: Deployment
                        description: Kind of the workload.
                        maxLength: 63
                        minLength: 1
                        type: string
                      name:
                        description: Name of the workload.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                required:
                - originalReplicas
                - resource
                - selector
                - target
                type: object
              clientAffinity:
                description: "Set if a Service has sessionAffinity: ClientIP, which the activators then carry out."
                type: boolean
              closed:
                description: >-
                  Set while the object or its Service has guards, which only a route can enforce.
                  All requests get 503.
                type: boolean
              conditions:
                default: []
                description: Ready, Active, SidecarInjected, SignalsHealthy, Compatible and Paused.
                items:
                  description: One aspect of the state.
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: The cause, for people.
                      type: string
                    observedGeneration:
                      description: The generation that this condition describes.
                      format: int64
                      type: integer
                    reason:
                      description: The cause, for programs.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    type:
                      description: The aspect.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - observedGeneration
                  - reason
                  - status
                  - type
                  type: object
                type: array
              defaults:
                description: >-
                  The edition of the spec's defaults. The controller migrates an object that has
                  less than 3.
                format: int64
                nullable: true
                type: integer
              doze:
                description: Set while the last pod dozes.
                nullable: true
                properties:
                  afterMiB:
                    description: Its memory after the warm-up.
                    format: int64
                    nullable: true
                    type: integer
                  beforeMiB:
                    description: The app's memory before it was paged out.
                    format: int64
                    nullable: true
                    type: integer
                  givenBack:
                    additionalProperties:
                      type: string
                    description: By how much its CPU and memory requests are lowered.
                    type: object
                  problems:
                    additionalProperties:
                      type: string
                    description: "Why less came back than could have: a message for each reason code."
                    type: object
                  since:
                    description: When it began.
                    type: string
                required:
                - since
                type: object
              keepsReplicas:
                description: >-
                  Set while the workload has replicas that Zeroscale means to keep. A zero is
                  then somebody else's.
                type: boolean
              keptAwake:
                description: >-
                  Set while a workload with needs must run whatever its load, for example to try
                  a new template.
                type: boolean
              lastDecision:
                description: The last change of the desired number of pods.
                nullable: true
                properties:
                  desiredReplicas:
                    description: The new number.
                    format: int64
                    type: integer
                  reason:
                    description: The cause in a word. `zeroscale why --kube` has the details.
                    type: string
                  time:
                    description: When it was decided.
                    type: string
                required:
                - desiredReplicas
                - reason
                - time
                type: object
              lastPod:
                description: >-
                  What NetworkPolicies saw of the last pod, by which they are applied at zero.
                  Set if the namespace has any.
                nullable: true
                properties:
                  labels:
                    additionalProperties:
                      type: string
                    default: {}
                    description: The pod's labels.
                    type: object
                  ports:
                    additionalProperties:
                      type: integer
                    default: {}
                    description: Its named ports.
                    type: object
                type: object
              members:
                description: >-
                  The pods that a StatefulSet runs with, unless the spec leaves their number to
                  the load.
                format: int64
                nullable: true
                type: integer
              needs:
                description: >-
                  What the last valid spec.needs resolved to. These stay needed while an entry is
                  invalid.
                items:
                  properties:
                    name:
                      description: Name of the ScaledService.
                      type: string
                    ready:
                      description: Whether the workload waits for it.
                      type: boolean
                  required:
                  - name
                  type: object
                type: array
              observedGeneration:
                default: 0
                description: The generation that this status describes.
                format: int64
                type: integer
              path:
                description: Where the Service's EndpointSlices point.
                enum:
                - activator
                - direct
                nullable: true
                type: string
              readyReplicas:
                default: 0
                description: Pods that take requests.
                format: int64
                type: integer
              restrictedAddresses:
                description: |-
                  The Services' cluster IPs, if a NetworkPolicy restricts their callers. Other namespaces' routes and
                  triggers cannot reach them or the pods.
                items:
                  type: string
                type: array
              restrictedPorts:
                description: >-
                  The activator ports whose callers a NetworkPolicy restricts. An activator
                  refuses its own node there.
                items:
                  properties:
                    activatorPort:
                      description: Its number.
                      format: int32
                      maximum: 65535.0
                      minimum: 1.0
                      type: integer
                    ranges:
                      description: The addresses that the policies admit.
                      items:
                        properties:
                          cidr:
                            description: As in a NetworkPolicy's ipBlock.
                            type: string
                          except:
                            description: The parts of it that are left out.
                            items:
                              type: string
                            type: array
                        required:
                        - cidr
                        type: object
                      type: array
                  required:
                  - activatorPort
                  type: object
                type: array
              serviceSelector:
                additionalProperties:
                  type: string
                description: The Service's selector, if it picks only some of the workload's pods.
                type: object
              sharedClaim:
                description: The volume claim for whose sake the workload gets only one pod at a time.
                nullable: true
                type: string
              sidecarBlocked:
                description: >-
                  Set while a NetworkPolicy closes only the sidecar's port. The activators then
                  connect to the app's port.
                type: boolean
              sidecarFallback:
                description: Set while new pods get no sidecar, because pods with one did not start.
                nullable: true
                properties:
                  afterCrash:
                    description: >-
                      Set if the cause is a crash of the app. The fallback then ends if the app also
                      crashes without the sidecar.
                    type: boolean
                  cause:
                    description: What went wrong.
                    type: string
                  hash:
                    description: >-
                      Identifies the spec, pod template and chart values that it went wrong with. A
                      change of any ends the fallback.
                    type: string
                  until:
                    description: When the sidecar is tried again.
                    type: string
                required:
                - cause
                - hash
                - until
                type: object
              sidecarProven:
                description: >-
                  Identifies the spec, pod template and chart values with which a pod has been
                  ready beside its sidecar.
                nullable: true
                type: string
              sleepAnnounced:
                description: >-
                  When a step to zero was announced for pods without a sidecar. Activators hold
                  new requests for those pods.
                nullable: true
                type: string
              state:
                description: "The conditions in a word: Awake, Dozing, Asleep, Starting, Paused, Failing, Pending or Refused."
                type: string
              stopped:
                description: Set while the workload stays at a zero that somebody else has set.
                type: boolean
              template:
                description: What is known of the last pod template.
                nullable: true
                properties:
                  failingSince:
                    description: When its first failing pod was created.
                    nullable: true
                    type: string
                  failure:
                    description: Why its pod did not start.
                    nullable: true
                    type: string
                  givenUpAt:
                    description: When the last attempt was given up. The next follows after a back-off.
                    nullable: true
                    type: string
                  hash:
                    description: Identifies the template.
                    type: string
                  revision:
                    description: That pod's pod-template-hash or controller-revision-hash.
                    nullable: true
                    type: string
                  untried:
                    description: Set until a pod with it has become available or has failed.
                    type: boolean
                required:
                - hash
                type: object
              templateLabels:
                additionalProperties:
                  type: string
                description: >-
                  The pod template's labels for the keys of the saved selector, which follows the
                  template when these change.
                type: object
              uid:
                description: >-
                  The UID of the object that it describes. The binding in a status that was
                  copied from another does not count.
                nullable: true
                type: string
              unbound:
                description: >-
                  Set while a refused spec names Services that have no selector. They lead
                  straight to the pods.
                nullable: true
                properties:
                  selector:
                    description: Label selector of its pods.
                    type: string
                  services:
                    description: Their names.
                    items:
                      type: string
                    type: array
                  target:
                    description: The workload that they lead to.
                    properties:
                      apiVersion:
                        default: apps/v1
                        description: API group and version of the workload.
                        maxLength: 317
                        pattern: ^([a-z0-9][-a-z0-9.]*/)?[a-z][a-z0-9]*$
                        type: string
                      kind:
                        default: Deployment
                        description: Kind of the workload.
                        maxLength: 63
                        minLength: 1
                        type: string
                      name:
                        description: Name of the workload.
                        maxLength: 253
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                required:
                - selector
                - services
                - target
                type: object
            type: object
        required:
        - spec
        title: ScaledService
        type: object
    served: true
    storage: true
    subresources:
      status: {}
# {{ end }}
