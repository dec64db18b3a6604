apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: zeroscale-knative-ingress
rules:
  - apiGroups: [networking.internal.knative.dev]
    resources: [ingresses]
    verbs: [list, watch]
  - apiGroups: [networking.internal.knative.dev]
    resources: [ingresses/status]
    verbs: [patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # Only Secrets of type kubernetes.io/tls are read, but RBAC cannot express that.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: zeroscale-knative-ingress
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: zeroscale-knative-ingress
subjects:
  - kind: ServiceAccount
    name: activator
    namespace: knative-serving
