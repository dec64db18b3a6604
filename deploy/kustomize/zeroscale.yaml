---
# Source: zeroscale/templates/components.yaml
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: zeroscale
  labels:
    app.kubernetes.io/component: priority
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
value: 1000000
description: Every scaled service depends on these pods, so its own must not preempt them.

---
# Source: zeroscale/templates/components.yaml
# First in this file and by name, so that an upgrade never leaves the old activators' ports closed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zeroscale-activation-ports
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activation-ports
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: activator}
    # Only for activators from before networkPolicy.perService, until they are replaced.
    # The others' ports are opened by the autoscalers' policies, zeroscale-callers-*.
    matchExpressions: [{key: zeroscale.dev/service-ports, operator: DoesNotExist}]
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 20000, endPort: 32767}]
---
# Source: zeroscale/templates/components.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: activator}
  policyTypes: [Ingress]
  ingress:
    # Every call on this port needs a pod's token.
    - ports: [{port: 8082}]
    - ports: [{port: 9090}]
      from: [{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"monitoring"}}}]
    # The autoscalers probe, and ask which pods are unreachable.
    - ports: [{port: 9090}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: autoscaler}
---
# Source: zeroscale/templates/components.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: autoscaler}
  policyTypes: [Ingress]
  ingress:
    # Every call on this port needs a pod's token.
    - ports: [{port: 8081}]
      from: [{namespaceSelector: {}}]
    - ports: [{port: 9090}]
      from: [{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"monitoring"}}}]
    # No selector can name the API server.
    - ports: [{port: 8443}]
---
# Source: zeroscale/templates/components.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: activator}
---
# Source: zeroscale/templates/components.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: autoscaler}
---
# Source: zeroscale/templates/components.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
---
# Source: zeroscale/templates/components.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
---
# Source: zeroscale/templates/webhook.yaml
# The autoscalers fill in this Secret and the caBundles below, and rotate them.
apiVersion: v1
kind: Secret
metadata:
  name: zeroscale-webhook
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: webhook
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
---
# Source: zeroscale/templates/crd.yaml
# 
# Generated from crates/kube/kube-api/src/resource by: UPDATE_GENERATED=1 cargo test --test crd
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  # 
  labels:
    app.kubernetes.io/component: crd
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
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
# 

---
# Source: zeroscale/templates/credentials.yaml
# Grants nothing until it is bound. Triggers read only from their ScaledService's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zeroscale-credentials
  labels:
    app.kubernetes.io/component: credentials
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
rules:
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [get]}
  - {apiGroups: [keda.sh], resources: [triggerauthentications], verbs: [get]}
  # The variables that ...FromEnv keys name.
  - {apiGroups: ["apps"], resources: ["deployments","statefulsets","replicasets"], verbs: [get]}

---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zeroscale-activator
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
rules:
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [list, watch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zeroscale-autoscaler
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
rules:
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [list, watch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  # The finalizer and the status.
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [patch]}
  - {apiGroups: [zeroscale.dev], resources: [scaledservices/status], verbs: [update]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
  # Lowering and restoring a dozing pod's requests, unless a VerticalPodAutoscaler manages them.
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [""], resources: [pods/resize], verbs: [patch]}
  - {apiGroups: [autoscaling.k8s.io], resources: [verticalpodautoscalers], verbs: [list]}
  # Replacing pods whose sidecar does not start, or whose node is lost.
  - {apiGroups: [""], resources: [pods], verbs: [delete]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  # Who may call each workload.
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch]}
  - {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}
  # Marking a terminating namespace as drained, which the admission policy limits it to.
  - {apiGroups: [""], resources: [namespaces], verbs: [patch]}
  # Fitting the sidecar's resources.
  - {apiGroups: [""], resources: [limitranges, resourcequotas], verbs: [list, watch]}
  # Warning of budgets that would block drains.
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
  # Changed templates, and why pods cannot be created.
  - {apiGroups: [apps], resources: [deployments, statefulsets], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  # Adopting a Service and routing it.
  - {apiGroups: [""], resources: [services], verbs: [list, watch, patch]}
  - {apiGroups: [""], resources: [endpoints], verbs: [list, watch, create, update, delete]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch, create, patch, delete]}
  # OpenShift demands these of whoever writes a pod's address there. Elsewhere they grant nothing.
  - {apiGroups: [""], resources: [endpoints/restricted], verbs: [create]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices/restricted], verbs: [create]}
  # Who else routes to a Service.
  - {apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [list, watch]}
  - {apiGroups: [route.openshift.io], resources: [routes], verbs: [list, watch]}
  - {apiGroups: [elbv2.k8s.aws, eks.amazonaws.com], resources: [targetgroupbindings], verbs: [list, watch]}
  - {apiGroups: [traefik.io, traefik.containo.us], resources: [ingressroutes, traefikservices], verbs: [list, watch]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
  - {apiGroups: [metrics.k8s.io], resources: [pods], verbs: [list]}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [zeroscale-webhook]
    verbs: [get, update]
  - {apiGroups: ["apps"], resources: ["deployments/scale"], verbs: [get, patch]}
  - {apiGroups: ["apps"], resources: ["statefulsets/scale"], verbs: [get, patch]}
  - {apiGroups: ["apps"], resources: ["replicasets/scale"], verbs: [get, patch]}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zeroscale-edit
  labels:
    app.kubernetes.io/component: edit
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [create, update, patch, delete, deletecollection]}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zeroscale-view
  labels:
    app.kubernetes.io/component: view
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [get, list, watch]}

---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zeroscale-activator
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: zeroscale-activator}
subjects:
  - {kind: ServiceAccount, name: zeroscale-activator, namespace: "zeroscale-system"}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zeroscale-autoscaler
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: zeroscale-autoscaler}
subjects:
  - {kind: ServiceAccount, name: zeroscale-autoscaler, namespace: "zeroscale-system"}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [zeroscale-autoscaler], verbs: [get, update]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [zeroscale-webhook], verbs: [get, update]}
  # The conditions that take a replica out of service and let an activator drain.
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [create, patch, delete]}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
rules:
  # Our own addresses, which routes must not lead to.
  - {apiGroups: [""], resources: [services], verbs: [list, watch]}
---
# Source: zeroscale/templates/rbac.yaml
# Bind it to those who may run `zeroscale status|why|record|ui --kube`.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zeroscale-diagnostics
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: diagnostics
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [zeroscale-autoscaler], verbs: [get]}
  - {apiGroups: [""], resources: [pods/portforward], verbs: [get, create]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: zeroscale-activator}
subjects:
  - {kind: ServiceAccount, name: zeroscale-activator, namespace: "zeroscale-system"}
---
# Source: zeroscale/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: zeroscale-autoscaler}
subjects:
  - {kind: ServiceAccount, name: zeroscale-autoscaler, namespace: "zeroscale-system"}
---
# Source: zeroscale/templates/components.yaml
# Headless: sidecars call every replica, also one that is starting or draining.
apiVersion: v1
kind: Service
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: activator}
  ports:
    - {name: grpc, port: 8082}
    - {name: metrics, port: 9090}
---
# Source: zeroscale/templates/components.yaml
# Headless: sidecars call every replica, also one that is starting or draining.
apiVersion: v1
kind: Service
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: autoscaler}
  ports:
    - {name: grpc, port: 8081}
    - {name: metrics, port: 9090}
---
# Source: zeroscale/templates/webhook.yaml
apiVersion: v1
kind: Service
metadata:
  name: zeroscale-webhook
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: webhook
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: autoscaler}
  ports:
    - {name: https, port: 443, targetPort: 8443}
---
# Source: zeroscale/templates/activator.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: zeroscale-activator
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: activator
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: activator}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: activator
        app.kubernetes.io/instance: zeroscale
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: zeroscale
        app.kubernetes.io/version: 0.8.0
        helm.sh/chart: zeroscale-0.8.0
        zeroscale.dev/service-ports: closed
      annotations:
        kubectl.kubernetes.io/default-container: activator
        prometheus.io/port: "9090"
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: zeroscale-activator
      affinity: {"podAntiAffinity":{"preferredDuringSchedulingIgnoredDuringExecution":[{"podAffinityTerm":{"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"activator","app.kubernetes.io/name":"zeroscale"}},"matchLabelKeys":["pod-template-hash"],"topologyKey":"kubernetes.io/hostname"},"weight":100}]}}
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"activator","app.kubernetes.io/name":"zeroscale"}},"matchLabelKeys":["pod-template-hash"],"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"activator","app.kubernetes.io/name":"zeroscale"}},"matchLabelKeys":["pod-template-hash"],"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
      # Service links would set ZEROSCALE_* variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      priorityClassName: "zeroscale"
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations:
        # Kubernetes' default would leave one replica alone for five minutes.
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      terminationGracePeriodSeconds: 920
      # The leading autoscaler sets it once the pod's ports are open, and withdraws it from a silent pod.
      readinessGates: [{conditionType: zeroscale.dev/InService}]
      containers:
        # Holds the listening sockets, so that a crash refuses no connection.
        - name: socket-keeper
          image: "localhost/zeroscale/activator:0.8.0"
          imagePullPolicy: IfNotPresent
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          args: [--keep-sockets]
          resources:
            requests: {cpu: 1m, memory: 8Mi}
            limits: {memory: 1Gi}
        - name: activator
          image: "localhost/zeroscale/activator:0.8.0"
          imagePullPolicy: IfNotPresent
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          env:
            - {name: ZEROSCALE_PLATFORM, value: kubernetes}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: SYSTEM_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: "PROBE_TIMEOUT", value: "10s"}
            - {name: "ZEROSCALE_DRAIN_SETTLE", value: "15s"}
            - {name: "ZEROSCALE_DRAIN_WAIT", value: "300s"}
            - {name: "ZEROSCALE_MESH", value: "disabled"}
            - {name: "ZEROSCALE_TOKEN_FILE", value: "/var/run/secrets/zeroscale.dev/token"}
            - {name: "ZEROSCALE_TRUSTED_PROXIES", value: "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,fc00::/7"}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          ports:
            - {name: announce, containerPort: 8082}
            - {name: metrics, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"50m","memory":"256Mi"}}
          volumeMounts:
            - {name: token, mountPath: /var/run/secrets/zeroscale.dev, readOnly: true}
      volumes:
        - name: token
          projected:
            sources:
              - serviceAccountToken: {audience: zeroscale.dev, expirationSeconds: 86400, path: token}

---
# Source: zeroscale/templates/autoscaler.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: zeroscale-autoscaler
  namespace: "zeroscale-system"
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: autoscaler}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: autoscaler
        app.kubernetes.io/instance: zeroscale
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: zeroscale
        app.kubernetes.io/version: 0.8.0
        helm.sh/chart: zeroscale-0.8.0
      annotations:
        kubectl.kubernetes.io/default-container: autoscaler
        prometheus.io/port: "9090"
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: zeroscale-autoscaler
      affinity: {"podAntiAffinity":{"preferredDuringSchedulingIgnoredDuringExecution":[{"podAffinityTerm":{"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"autoscaler","app.kubernetes.io/name":"zeroscale"}},"matchLabelKeys":["pod-template-hash"],"topologyKey":"kubernetes.io/hostname"},"weight":100},{"podAffinityTerm":{"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"activator","app.kubernetes.io/name":"zeroscale"}},"topologyKey":"kubernetes.io/hostname"},"weight":30}]}}
      topologySpreadConstraints:
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"autoscaler","app.kubernetes.io/name":"zeroscale"}},"matchLabelKeys":["pod-template-hash"],"maxSkew":1,"topologyKey":"kubernetes.io/hostname","whenUnsatisfiable":"ScheduleAnyway"}
        - {"labelSelector":{"matchLabels":{"app.kubernetes.io/component":"autoscaler","app.kubernetes.io/name":"zeroscale"}},"matchLabelKeys":["pod-template-hash"],"maxSkew":1,"topologyKey":"topology.kubernetes.io/zone","whenUnsatisfiable":"ScheduleAnyway"}
      # Service links would set ZEROSCALE_* variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      priorityClassName: "zeroscale"
      nodeSelector: {"kubernetes.io/os":"linux"}
      tolerations:
        # Kubernetes' default would leave one replica alone for five minutes.
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      containers:
        - name: autoscaler
          image: "localhost/zeroscale/autoscaler:0.8.0"
          imagePullPolicy: IfNotPresent
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          env:
            - {name: ZEROSCALE_PLATFORM, value: kubernetes}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: SYSTEM_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: "ZEROSCALE_DEFAULT_CALLERS", value: "[]"}
            - {name: "ZEROSCALE_INJECTOR", value: "{\"announce\":true,\"clusterDomain\":\"cluster.local\",\"env\":{},\"image\":\"localhost/zeroscale/queue-proxy:0.8.0\",\"imagePullPolicy\":\"IfNotPresent\",\"namespace\":\"zeroscale-system\",\"resources\":{\"limits\":{\"memory\":\"256Mi\"},\"requests\":{\"cpu\":\"10m\",\"memory\":\"16Mi\"}},\"trustedRanges\":[\"10.0.0.0/8\",\"172.16.0.0/12\",\"192.168.0.0/16\",\"100.64.0.0/10\",\"fc00::/7\"]}"}
            - {name: "ZEROSCALE_LEADER_LEASE_DURATION", value: "15s"}
            - {name: "ZEROSCALE_LEADER_RENEW_DEADLINE", value: "10s"}
            - {name: "ZEROSCALE_LEADER_RETRY_PERIOD", value: "2s"}
            - {name: "ZEROSCALE_LOG_FORMAT", value: "json"}
          ports:
            - {name: stats, containerPort: 8081}
            - {name: webhook, containerPort: 8443}
            - {name: metrics, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
            # A replica that hangs leaves the webhook's Service before a pod's last call.
            failureThreshold: 2
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Serves the webhook until kube-proxy has dropped this pod.
            preStop: {sleep: {seconds: 3}}
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"25m","memory":"128Mi"}}

---
# Source: zeroscale/templates/webhook.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: zeroscale-webhook
  labels:
    app.kubernetes.io/component: webhook
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
  annotations:
    # AKS would rewrite the namespaceSelectors, and each upgrade with Helm 4 would conflict with that.
    admissions.enforcer/disabled: "true"
webhooks:
  # The API server calls a webhook once. If that call meets an autoscaler that hangs, the next entries try again.
  - name: pods.zeroscale.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {name: zeroscale-webhook, namespace: "zeroscale-system"}
    namespaceSelector:
      matchLabels: {zeroscale.dev/inject: enabled}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  - name: pods-2.zeroscale.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {name: zeroscale-webhook, namespace: "zeroscale-system"}
    namespaceSelector:
      matchLabels: {zeroscale.dev/inject: enabled}
    matchConditions:
      - name: not-injected
        expression: '!("zeroscale.dev/injected" in object.metadata.?annotations.orValue({}))'
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  - name: pods-3.zeroscale.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {name: zeroscale-webhook, namespace: "zeroscale-system"}
    namespaceSelector:
      matchLabels: {zeroscale.dev/inject: enabled}
    matchConditions:
      - name: not-injected
        expression: '!("zeroscale.dev/injected" in object.metadata.?annotations.orValue({}))'
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  - name: services.zeroscale.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {name: zeroscale-webhook, namespace: "zeroscale-system"}
    objectSelector:
      matchLabels: {zeroscale.dev/adopted: "true"}
    matchConditions:
      - name: not-the-controller
        expression: request.userInfo.username != "system:serviceaccount:zeroscale-system:zeroscale-autoscaler"
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [services], operations: [UPDATE], scope: Namespaced}
  # A manifest that lowers the replicas, or leaves them out, would stop pods that are needed.
  # One that raises them from zero could start a second copy of an app beside the one that is stopping.
  # A new retention policy could delete the claims of pods that are just being scaled away.
  # At zero, a partition would not hold a rollout back, and a further zero would stop nothing.
  - name: workloads.zeroscale.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {name: zeroscale-webhook, namespace: "zeroscale-system"}
    # Only where it can change pods anyway.
    namespaceSelector:
      matchLabels: {zeroscale.dev/inject: enabled}
    matchConditions:
      - name: risky-replicas
        expression: >-
          object.spec.?replicas.orValue(0) < oldObject.spec.?replicas.orValue(0)
          || oldObject.spec.?replicas.orValue(0) == 0
          || object.spec.?persistentVolumeClaimRetentionPolicy != oldObject.spec.?persistentVolumeClaimRetentionPolicy
    rules:
      - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets], operations: [UPDATE], scope: Namespaced}
  - name: scales.zeroscale.dev
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      service: {name: zeroscale-webhook, namespace: "zeroscale-system"}
    namespaceSelector:
      matchLabels: {zeroscale.dev/inject: enabled}
    matchConditions:
      - name: not-the-controller
        expression: request.userInfo.username != "system:serviceaccount:zeroscale-system:zeroscale-autoscaler"
      - name: zero-over-zero
        expression: "[object, oldObject].all(it, it.?spec.?replicas.orValue(0) == 0)"
    rules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [deployments/scale, statefulsets/scale]
        operations: [UPDATE]
        scope: Namespaced

---
# Source: zeroscale/templates/admission-policy.yaml
# RBAC cannot limit fields, and a patch of any pod or of the webhook would amount to cluster-admin.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: zeroscale-autoscaler
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  failurePolicy: Fail
  matchConditions:
    - name: is-the-autoscaler
      expression: request.userInfo.username == "system:serviceaccount:zeroscale-system:zeroscale-autoscaler"
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [pods, pods/resize, pods/status, services, endpoints, namespaces]}
      - {apiGroups: ["admissionregistration.k8s.io"], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [mutatingwebhookconfigurations]}
      - {apiGroups: ["discovery.k8s.io"], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [endpointslices]}
      - {apiGroups: ["gateway.networking.k8s.io"], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [gatewayclasses/status, gateways/status, httproutes/status, grpcroutes/status]}
      - {apiGroups: ["networking.k8s.io"], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [networkpolicies, ingresses/status]}
      - {apiGroups: ["zeroscale.dev"], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [scaledservices]}
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: new, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
    - {name: both, expression: "[variables.old, variables.new].filter(it, it != null)"}
    - name: isGateways
      expression: >-
        variables.resource == "services" && request.namespace == "zeroscale-system"
        && variables.both.all(it, "zeroscale.dev/gateway" in it.metadata.?annotations.orValue({}))
    # Any other object is somebody else's.
    - name: isOurs
      expression: variables.isGateways || variables.resource in ["endpoints", "endpointslices", "networkpolicies"]
    - {name: isResize, expression: 'request.?subResource.orValue("") == "resize"'}
    - name: dozes
      expression: variables.both.exists(it, "zeroscale.dev/doze" in it.metadata.?annotations.orValue({}))
    - name: ourKeys
      expression: >-
        variables.resource == "services" ? ["zeroscale.dev/adopted", "zeroscale.dev/selector"]
        : variables.resource == "pods" ? ["controller.kubernetes.io/pod-deletion-cost", "zeroscale.dev/doze"]
          + (variables.dozes ? ["karpenter.sh/do-not-disrupt"] : [])
        : variables.resource == "namespaces" ? ["zeroscale.dev/drained"]
        : variables.resource == "scaledservices" ? ["zeroscale.dev/profile", "zeroscale.dev/record"] : []
  validations:
    - message: of another's object, only Zeroscale's own labels, annotations and finalizer may change
      expression: >-
        variables.isOurs || request.operation != "UPDATE" || (
          ["labels", "annotations"].all(map, variables.both.all(one, variables.both.all(other,
            one.metadata[?map].orValue({}).all(key,
              key in variables.ourKeys || other.metadata[?map][?key] == one.metadata[?map][?key]))))
          && variables.new.metadata.?ownerReferences == variables.old.metadata.?ownerReferences
          && variables.both.all(one, variables.both.all(other, one.metadata.?finalizers.orValue([]).all(name,
            name in other.metadata.?finalizers.orValue([])
            || (name == "zeroscale.dev/restore" && variables.resource == "scaledservices")))))
    - message: the spec and the addresses of a pod, and the spec of a ScaledService, must not change
      expression: >-
        !(variables.resource in ["pods", "scaledservices"]) || request.operation != "UPDATE" || variables.isResize
        || (variables.new.spec == variables.old.spec && variables.new.?status.?podIPs == variables.old.?status.?podIPs)
    - message: only a namespace that is being deleted may be changed
      expression: variables.resource != "namespaces" || has(variables.old.metadata.deletionTimestamp)
    - message: only a dozing pod may be resized, and only in the requests that its containers have
      expression: >-
        !variables.isResize || (
          "zeroscale.dev/doze" in variables.old.metadata.?annotations.orValue({})
          && variables.new.spec.?initContainers == variables.old.spec.?initContainers
          && variables.new.spec.?resources == variables.old.spec.?resources
          && variables.new.spec.containers.all(new, variables.old.spec.containers.exists(old,
            old.name == new.name && old.?resizePolicy == new.?resizePolicy
            && old.?resources.?limits == new.?resources.?limits
            && new.?resources.?requests.orValue({}).all(key, key in old.?resources.?requests.orValue({})))))
    - message: only a pod that is not ready and has a controller may be deleted
      expression: >-
        variables.resource != "pods" || request.operation != "DELETE" || (
          variables.old.metadata.?ownerReferences.orValue([]).exists(it, it.?controller.orValue(false))
          && !variables.old.?status.?conditions.orValue([]).exists(it, it.type == "Ready" && it.status == "True"))
    - message: of a Service only the selector may change, and a Gateway's must lead to the activators
      expression: >-
        variables.resource != "services" || (variables.isGateways
          ? variables.new == null || (!has(variables.new.spec.externalIPs)
            && variables.new.spec.?selector[?"app.kubernetes.io/component"].orValue("") == "activator")
          : request.operation == "UPDATE" && variables.both.all(one, variables.both.all(other,
            one.spec.all(key, key == "selector" || other.spec[?key] == one.spec[?key]))))
    - message: only Zeroscale's EndpointSlices may be written, and beside them only Kubernetes' own deleted
      expression: >-
        variables.resource != "endpointslices" || variables.both.all(it,
          it.metadata.?labels[?"endpointslice.kubernetes.io/managed-by"].orValue("") in (request.operation == "DELETE"
            ? ["zeroscale.dev", "endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"]
            : ["zeroscale.dev"]))
    - message: an Endpoints object must be marked as Zeroscale's, and must not be mirrored
      expression: >-
        variables.resource != "endpoints" || variables.new == null
        || ["zeroscale.dev/endpoints", "endpointslice.kubernetes.io/skip-mirror"].all(key,
          key in variables.new.metadata.?labels.orValue({}))
    - message: only the NetworkPolicies zeroscale-callers-* may be written, for the services' ports
      expression: >-
        variables.resource != "networkpolicies" || variables.both.all(it,
          it.metadata.name.startsWith("zeroscale-callers-") && it.spec.policyTypes == ["Ingress"]
          && it.spec.?ingress.orValue([]).all(rule, has(rule.ports) && rule.ports.all(port, port.port >= 20000)))
    - message: of the webhook configuration only the caBundle may change
      expression: >-
        variables.resource != "mutatingwebhookconfigurations" || (
          variables.new.webhooks.map(it, it.name) == variables.old.webhooks.map(it, it.name)
          && variables.both.all(one, variables.both.all(other, one.webhooks.all(hook, other.webhooks.all(same,
            hook.name != same.name || (
              hook.all(key, key == "clientConfig" || same[?key] == hook[?key])
              && hook.clientConfig.all(key, key == "caBundle" || same.clientConfig[?key] == hook.clientConfig[?key])))))))
---
# Source: zeroscale/templates/admission-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: zeroscale-autoscaler
  labels:
    app.kubernetes.io/component: autoscaler
    app.kubernetes.io/instance: zeroscale
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: zeroscale
    app.kubernetes.io/version: 0.8.0
    helm.sh/chart: zeroscale-0.8.0
spec:
  policyName: zeroscale-autoscaler
  validationActions: [Deny]
