{{- if include "zeroscale.enabled" . -}}
# Grants nothing until it is bound. Triggers read only from their ScaledService's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "zeroscale.clusterMetadata" (list . "credentials") }}
rules:
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [get]}
  - {apiGroups: [keda.sh], resources: [triggerauthentications], verbs: [get]}
  # The variables that ...FromEnv keys name.
  {{- range .Values.scaleTargets }}
  - {apiGroups: [{{ quote .apiGroup }}], resources: {{ toJson .resources }}, verbs: [get]}
  {{- end }}
{{- $credentials := .Values.triggers.credentials }}
{{- range $namespace := ternary (list "") $credentials.namespaces $credentials.allNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if $namespace }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
{{ include "zeroscale.clusterMetadata" (list $ "credentials") }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: zeroscale-credentials}
subjects:
  - {kind: ServiceAccount, name: zeroscale-autoscaler, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
