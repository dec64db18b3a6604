image:
  # Images are REPOSITORY/activator, /autoscaler and /queue-proxy. The default
  # matches the archives of deploy/images.
  repository: localhost/zeroscale
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets in the release's namespace.
  pullSecrets: []

clusterDomain: cluster.local

# Sidecars report their readiness to the activators, ahead of the kubelet.
announcements:
  enabled: true

# Must cover the pods and nodes. X-Forwarded-* is believed from these addresses,
# and sidecars accept probes and the activators' headers from them.
trustedRanges: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, "fc00::/7"]

# The resources whose scale subresource may be written.
scaleTargets:
  - apiGroup: apps
    resources: [deployments, statefulsets, replicasets]

triggers:
  # Where the autoscalers may read triggers' credentials: get (not list) on Secrets,
  # ConfigMaps, TriggerAuthentications and the scaleTargets. The namespaces must
  # exist. A RoleBinding of your own to the ClusterRole zeroscale-credentials does the same.
  credentials:
    namespaces: []
    allNamespaces: false

# The autoscalers serve KEDA's external scaler at zeroscale-keda.NAMESPACE.svc:9092.
keda:
  enabled: false
  tls:
    # A Secret with tls.crt and tls.key in the release's namespace. Empty: clear text.
    secretName: ""
    # Requires a client certificate from the authority in that Secret's ca.crt.
    verifyClients: false

# The activators serve Ingresses of class zeroscale and the Gateway API.
ingress:
  # Lets both programs read the Secrets of all namespaces.
  enabled: false
  # New Ingresses without a class get ours.
  defaultClass: false
  # The Service zeroscale-ingress. It also takes externalTrafficPolicy,
  # ipFamilyPolicy, loadBalancerClass and loadBalancerSourceRanges. The Gateways'
  # Services copy all but the annotations.
  service:
    type: ClusterIP
    annotations: {}
  accessLog: true
  # Addresses whose X-Forwarded-* the activators believe. It replaces
  # trustedRanges there, since outside clients can arrive from a node's address.
  trustedProxies: []
  # Load balancers that send the PROXY protocol.
  proxyProtocolFrom: []
  headerTimeout: 10s
  idleTimeout: 75s

activator:
  replicas: 2
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 1Gi}
  # Further variables, such as ZEROSCALE_HELD_MAX.
  env: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

autoscaler:
  replicas: 2
  resources:
    requests: {cpu: 25m, memory: 64Mi}
    limits: {memory: 1Gi}
  env: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

sidecar:
  # Names of Secrets that injected pods get, from their own namespace. Default: image.pullSecrets.
  imagePullSecrets: []
  # They are fitted to each namespace's LimitRanges and quotas.
  resources:
    requests: {cpu: 10m, memory: 16Mi}
    limits: {memory: 256Mi}
  env: {}

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may send requests through the activators. Empty: all.
  callers: []
  # Peers that may reach Ingresses and Gateways. Empty: all.
  ingressClients: []
  # Peers that may call the external scaler, which shows the load of every service.
  keda:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: keda}
  # Peers that may read /metrics.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
