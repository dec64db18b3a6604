{{/* Takes a component's name. The programs find each other by these labels. */}}
{{- define "zeroscale.labels" -}}
{app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/* Turns a value into a string. Helm would print a large number as 1e+06. */}}
{{- define "zeroscale.string" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* The rest take (list $ COMPONENT). */}}
{{- define "zeroscale.metadata" -}}
metadata:
  name: zeroscale-{{ last . }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels: {{ include "zeroscale.labels" (last .) }}
{{- end }}

{{- define "zeroscale.image" -}}
{{- $root := first . -}}
{{ $root.Values.image.repository }}/{{ last . }}:{{ include "zeroscale.string" ($root.Values.image.tag | default $root.Chart.AppVersion) }}
{{- end }}

{{/* A Deployment up to its containers. */}}
{{- define "zeroscale.deployment" -}}
{{- $values := index (first .).Values (last .) -}}
{{- $labels := include "zeroscale.labels" (last .) -}}
apiVersion: apps/v1
kind: Deployment
{{ include "zeroscale.metadata" . }}
spec:
  replicas: {{ $values.replicas }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        kubectl.kubernetes.io/default-container: {{ last . }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        {{- range $key, $value := $values.podAnnotations }}
        {{ $key | quote }}: {{ include "zeroscale.string" $value | quote }}
        {{- end }}
    spec:
      serviceAccountName: zeroscale-{{ last . }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ $labels }}
      {{- include "zeroscale.pod" . }}
{{- end }}

{{/* The fields of a pod's spec that the uninstall hook has too. */}}
{{- define "zeroscale.pod" }}
      {{- $values := index (first .).Values (last .) }}
      # Service links would set ZEROSCALE_* variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      {{- range $key := list "priorityClassName" "nodeSelector" "tolerations" }}
      {{- with index $values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with (first .).Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
{{- end }}

{{- define "zeroscale.container" -}}
image: {{ include "zeroscale.image" . | quote }}
imagePullPolicy: {{ (first .).Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Takes (list USER_VARIABLES DEFAULTS). */}}
{{- define "zeroscale.env" -}}
- {name: ZEROSCALE_PLATFORM, value: kubernetes}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
- {name: SYSTEM_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
{{- range $name, $value := mergeOverwrite (last .) (first .) }}
- {name: {{ quote $name }}, value: {{ include "zeroscale.string" $value | quote }}}
{{- end }}
{{- end }}
