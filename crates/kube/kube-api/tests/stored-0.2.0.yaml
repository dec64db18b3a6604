apiVersion: zeroscale.dev/v1alpha1
kind: ScaledService
metadata:
  annotations:
    kubectl.kubernetes.io/last-applied-configuration: |
      {"apiVersion":"zeroscale.dev/v1alpha1","kind":"ScaledService","metadata":{"annotations":{},"name":"web","namespace":"a"},"spec":{"containerConcurrency":10,"scaleTargetRef":{"name":"web"},"scaling":{"maxScale":5,"minScale":0,"window":"10s"},"service":{"name":"web"}}}
    zeroscale.dev/profile: request=103ms,start=3.02s
  creationTimestamp: "2026-12-28T02:15:34Z"
  finalizers:
  - zeroscale.dev/restore
  generation: 1
  name: web
  namespace: a
spec:
  containerConcurrency: 10
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: web
  scaledBy: zeroscale
  scaling:
    activationScale: 1
    grace: 30s
    maxScale: 5
    metric: concurrency
    minScale: 0
    panicThresholdPercentage: 200
    panicWindowPercentage: 10
    retention: 0s
    scaleDownDelay: 0s
    targetBurstCapacity: 211
    targetUtilizationPercentage: 70
    window: 10s
  service:
    name: web
  sidecar: true
  timeouts:
    idle: 0s
    responseStart: 0s
    start: 600s
    stop: 30s
    total: 300s
    wait: 300s
status:
  appAddress: pod
  binding:
    activatorPort: 24628
    originalReplicas: 1
    port:
      name: ""
      targetPort: 8080
    resource: deployments
    selector: app=web
    service: web
    target:
      apiVersion: apps/v1
      kind: Deployment
      name: web
  conditions:
  - lastTransitionTime: "2026-12-28T02:15:36Z"
    message: Requests to the Service scale the workload
    observedGeneration: 1
    reason: Managed
    status: "True"
    type: Ready
  - lastTransitionTime: "2026-12-28T02:16:41Z"
    message: Scaled to zero until the next request
    observedGeneration: 1
    reason: Idle
    status: "False"
    type: Active
  - lastTransitionTime: "2026-12-28T02:16:41Z"
    message: There are no pods
    observedGeneration: 1
    reason: NoPods
    status: Unknown
    type: SidecarInjected
  - lastTransitionTime: "2026-12-28T02:15:34Z"
    message: No conflict is known
    observedGeneration: 1
    reason: NoWarnings
    status: "True"
    type: Compatible
  lastDecision:
    desiredReplicas: 0
    reason: idle
    time: "2026-12-28T02:16:41Z"
  observedGeneration: 1
  path: activator
  readyReplicas: 0
  template:
    hash: 70b699be60838bf9
