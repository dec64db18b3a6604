# If false, the chart renders nothing, as under a parent chart's `condition`. To remove an installation, use `helm
# uninstall`.
enabled: true

# Labels of every object and pod.
commonLabels: {}

crds:
  # Installs the CustomResourceDefinition. If false, apply templates/crd.yaml yourself before each install and
  # upgrade.
  install: true

image:
  # Images are REPOSITORY/activator, /autoscaler and /queue-proxy. The default
  # matches the archives of deploy/images.
  repository: localhost/zeroscale
  # If empty, the tag is the chart's appVersion.
  tag: ""
  # Pins each image, as in `{activator: "sha256:...", autoscaler: ..., queue-proxy: ...}`.
  digest: {}
  # The pull policy of all three images.
  pullPolicy: IfNotPresent
  # Names of Secrets in the release's namespace.
  pullSecrets: []

# The cluster's DNS domain.
clusterDomain: cluster.local

# Sidecars report their readiness to the activators, ahead of the kubelet.
announcements:
  enabled: true

# Must cover the pods and nodes. Forwarding headers are trusted from these addresses, and sidecars accept the
# activators only from them. The kubelet may also call from a link-local address.
trustedRanges: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, "fc00::/7"]

# The resources whose scale subresource may be written.
scaleTargets:
  - apiGroup: apps
    resources: [deployments, statefulsets, replicasets]

# Marks the idlest pods before a scale-in. If this is off, the autoscalers may not patch pods, and no pod dozes.
deletionCost:
  enabled: true

# For services with scaling.doze. Without the agent, a dozing pod gives back only its CPU request.
doze:
  # The most memory requests that a node's dozing pods give back, as a percentage
  # of its allocatable memory. They never give back more than its swap.
  nodeMemoryPercentage: 25
  # Keeps Karpenter from consolidating a dozing pod, which looks smaller than its replacement would be.
  doNotDisrupt: false
  # A DaemonSet that pages dozing pods out. It runs as user 0 and can write the node's cgroups.
  agent:
    enabled: false
    # An existing namespace whose Pod Security level allows hostPath. If empty, it is the release's.
    namespace: ""
    # Lets dozing pods use swap although the kubelet has NoSwap, its default.
    overrideNoSwap: false
    # The pods' cgroups must be below it, as they are below /sys/fs/cgroup/kubepods.slice on most nodes.
    cgroupPath: /sys/fs/cgroup
    # Its keys replace those of the container's own. Under SELinux, use `{seLinuxOptions: {type: spc_t}}`.
    securityContext: {}
    # The agent's requests and limits.
    resources:
      requests: {cpu: 10m, memory: 16Mi}
      limits: {memory: 128Mi}
    # The Linux nodes that run an agent.
    nodeSelector: {}
    # The agent's tolerations.
    tolerations: []

# For an API server that cannot reach pods, as on EKS with an overlay network.
webhook:
  # The name or address at which the API server reaches the Service zeroscale-webhook, with a port unless that is 443.
  # See docs/kubernetes/platforms.md#an-api-server-that-cannot-reach-pods.
  host: ""
  service:
    # The type of that Service.
    type: ClusterIP
    # The annotations of that Service.
    annotations: {}

# A ValidatingAdmissionPolicy that limits the autoscalers' writes to the fields that they own.
admissionPolicy:
  enabled: true

# The times of the autoscalers' Lease, which must decrease in this order. See
# docs/kubernetes/failures.md#a-slow-api-server.
leaderElection:
  # How long a standby waits for a leader that has crashed. Nothing scales or wakes meanwhile.
  leaseDuration: 15s
  # How long a leader goes on without a renewal. A read and a write of the Lease should fit into it.
  renewDeadline: 10s
  # The time between two renewals, and between a standby's reads.
  retryPeriod: 2s

# The PriorityClass zeroscale, which both programs have unless they name another.
priorityClass:
  create: true
  # The value of that PriorityClass.
  value: 1000000

# A PodMonitor for the Prometheus Operator, which scrapes both programs.
podMonitor:
  enabled: false
  # Labels for the operator's selector.
  labels: {}
  # The time between scrapes.
  interval: 30s
# A PrometheusRule with the alerts. See docs/reference/alerts.md.
prometheusRule:
  enabled: false
  # Labels for the operator's selector.
  labels: {}

triggers:
  credentials:
    # Existing namespaces in which the autoscalers may read triggers' credentials. See
    # docs/kubernetes/security.md#permissions-for-triggers.
    namespaces: []
    # Allows that in every namespace.
    allNamespaces: false

# The autoscalers serve KEDA's external scaler at zeroscale-keda.NAMESPACE.svc:9092.
keda:
  enabled: false
  tls:
    # A Secret with tls.crt and tls.key in the release's namespace. If empty, the scaler uses clear text.
    secretName: ""
    # Requires a client certificate from the authority in that Secret's ca.crt.
    verifyClients: false

ingress:
  # The activators serve Ingresses of class zeroscale and the Gateway API. This lets both programs read the Secrets of
  # all namespaces.
  enabled: false
  # New Ingresses without a class get the class zeroscale.
  defaultClass: false
  # Redirects the hosts of an Ingress with a tls section to HTTPS, if they are listed there or have a certificate.
  httpsRedirect: true
  # Only the namespace of a host's oldest Ingress may have rules for it.
  reserveHosts: false
  # The type of the Service zeroscale-ingress. Clients outside the cluster need LoadBalancer or NodePort. Beside it
  # you may set externalTrafficPolicy, ipFamilyPolicy, loadBalancerClass and loadBalancerSourceRanges. The Gateways'
  # Services copy all but the annotations.
  service:
    type: ClusterIP
    # The annotations of that Service.
    annotations: {}
  # Logs one JSON line for each request.
  accessLog: true
  # The addresses whose forwarding headers the ingress trusts. trustedRanges does not apply, since outside clients can
  # arrive from a node's address. A scaled Service trusts both lists, or only this one with `forwardedFor: append`.
  trustedProxies: []
  # The addresses of load balancers that send the PROXY protocol.
  proxyProtocolFrom: []
  # The time to send a request's head.
  headerTimeout: 10s
  # The time that a connection stays open without a request. Keep it above your load balancer's. See
  # docs/reference/timeouts.md#client-connections.
  idleTimeout: 75s

activator:
  # The number of activators. See docs/tasks/sizing.md.
  replicas: 2
  # An activator's requests and limits.
  resources:
    requests: {cpu: 50m, memory: 256Mi}
    limits: {memory: 1Gi}
  # Further variables, such as ZEROSCALE_HELD_MAX.
  env: {}
  # Covers 300 s for the leader to rewrite the slices, ZEROSCALE_DRAIN_SETTLE (15 s),
  # and the default wait and request timeouts.
  terminationGracePeriodSeconds: 920
  # Further labels of the pods.
  podLabels: {}
  # Further annotations of the pods.
  podAnnotations: {}
  # Replaces the PriorityClass zeroscale.
  priorityClassName: ""
  # The Linux nodes that may run the pods.
  nodeSelector: {}
  # Beside these, a pod tolerates a lost node for 30 s.
  tolerations: []
  # If empty, replicas prefer different nodes.
  affinity: {}
  # If empty, replicas prefer different nodes and zones. An entry without a labelSelector gets the pods' own.
  topologySpreadConstraints: []

autoscaler:
  # The number of autoscalers. One leads, and the others stand by.
  replicas: 2
  # An autoscaler's requests and limits.
  resources:
    requests: {cpu: 25m, memory: 128Mi}
    limits: {memory: 1Gi}
  # Further variables.
  env: {}
  # As for the activators.
  podLabels: {}
  # As for the activators.
  podAnnotations: {}
  # As for the activators.
  priorityClassName: ""
  # As for the activators.
  nodeSelector: {}
  # As for the activators.
  tolerations: []
  # If empty, replicas prefer different nodes, and nodes without an activator.
  affinity: {}
  # As for the activators.
  topologySpreadConstraints: []

sidecar:
  # Names of Secrets that injected pods get, from their own namespace. If empty, image.pullSecrets applies.
  imagePullSecrets: []
  # The sidecar's requests and limits. The CPU request rises to a tenth of the pod's, and all are fitted to the namespace.
  resources:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 256Mi}
  # Merged into the sidecar's own, which meets the restricted Pod Security Standard.
  securityContext: {}
  # Further variables of each sidecar.
  env: {}

networkPolicy:
  # NetworkPolicies for Zeroscale's own ports. See docs/kubernetes/security.md#ports.
  enabled: true
  # Copies each workload's NetworkPolicies onto its activator ports. If false, `callers` applies to all services.
  perService: true
  # Opens the services' ports as ranges, since EKS keeps only 24 entries. Turn it off for a network plugin that
  # ignores endPort. Ranges are never used where kube-system runs Cilium, as under GKE Dataplane V2.
  portRanges: true
  # NetworkPolicy peers that may call a service whose own policies name no callers. If empty, everybody may call one that has no policy.
  callers: []
  # Peers that may reach Ingresses and Gateways. If empty, everybody may.
  ingressClients: []
  # Peers that may call the external scaler, which shows the load of every service.
  keda:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: keda}
  # Peers that may read /metrics.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
