{{/* Takes a component's name. The programs find each other by these labels. */}}
{{- define "zeroscale.labels" -}}
{app.kubernetes.io/name: zeroscale, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/* Turns a value into a string. Helm would print a large number as 1e+06. */}}
{{- define "zeroscale.string" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* `helm upgrade --reuse-values` brings no defaults for newer values, so each is read with one. */}}
{{- define "zeroscale.enabled" -}}
{{ if dig "enabled" true .Values.AsMap }}true{{ end }}
{{- end }}

{{- define "zeroscale.copiesPolicies" -}}
{{ if and .Values.networkPolicy.enabled (dig "perService" true .Values.networkPolicy) }}true{{ end }}
{{- end }}

{{/* Empty without the doze agents. */}}
{{- define "zeroscale.agentNamespace" -}}
{{ if dig "doze" "agent" "enabled" false .Values.AsMap }}{{ .Values.doze.agent.namespace | default .Release.Namespace }}{{ end }}
{{- end }}

{{/* Takes a list of maps, of which later ones win. */}}
{{- define "zeroscale.strings" -}}
{{- $all := dict -}}
{{- range . }}{{ range $key, $value := . }}{{ $_ := set $all $key (include "zeroscale.string" $value) }}{{ end }}{{ end -}}
{{ toYaml $all }}
{{- end }}

{{/* Takes a component's values. */}}
{{- define "zeroscale.nodeSelector" -}}
{{ mergeOverwrite (dict "kubernetes.io/os" "linux") (.nodeSelector | default dict) | toJson }}
{{- end }}

{{/* The rest take (list $ COMPONENT), and these two also maps of further labels. None can change a selector's. */}}
{{- define "zeroscale.objectLabels" -}}
{{- $root := first . -}}
{{- $release := dict
  "app.kubernetes.io/instance" $root.Release.Name
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-") -}}
{{- $selected := include "zeroscale.labels" (index . 1) | fromYaml -}}
labels:
  {{- include "zeroscale.strings" (concat (list $release $root.Values.commonLabels) (slice . 2) (list $selected)) | nindent 2 }}
{{- end }}

{{- define "zeroscale.metadata" -}}
metadata:
  name: zeroscale-{{ index . 1 }}
  namespace: {{ (first .).Release.Namespace | quote }}
  {{- include "zeroscale.objectLabels" . | nindent 2 }}
{{- end }}

{{/* Of an object without a namespace. */}}
{{- define "zeroscale.clusterMetadata" -}}
metadata:
  name: zeroscale-{{ index . 1 }}
  {{- include "zeroscale.objectLabels" . | nindent 2 }}
{{- end }}

{{- define "zeroscale.image" -}}
{{- $root := first . -}}
{{ $root.Values.image.repository }}/{{ last . }}:{{ include "zeroscale.string" ($root.Values.image.tag | default $root.Chart.AppVersion) }}
{{- with dig "digest" (last .) "" $root.Values.image }}@{{ . }}{{ end }}
{{- end }}

{{/* A Deployment up to its containers. */}}
{{- define "zeroscale.deployment" -}}
{{- $root := first . -}}
{{- $values := index $root.Values (last .) -}}
{{- $labels := include "zeroscale.labels" (last .) -}}
{{- $isClosed := and (eq (last .) "activator") (include "zeroscale.copiesPolicies" $root) -}}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" (last .) "prometheus.io/scrape" "true" "prometheus.io/port" "9090" -}}
{{- /* Only pods of the same template count, or a rollout could leave all new ones on one node. */ -}}
{{- $own := dict "labelSelector" (dict "matchLabels" (fromYaml $labels)) "matchLabelKeys" (list "pod-template-hash") -}}
{{- $spread := list -}}
{{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" -}}
{{- $spread = append $spread (dict "maxSkew" 1 "topologyKey" . "whenUnsatisfiable" "ScheduleAnyway") -}}
{{- end -}}
{{- /* The scheduler skips all spread constraints on nodes without a zone. */ -}}
{{- $apart := list (dict "weight" 100 "podAffinityTerm" (merge (dict "topologyKey" "kubernetes.io/hostname") $own)) -}}
{{- /* A leader that is lost with an activator cannot unlist it. The scheduler applies the term in both directions. */ -}}
{{- if eq (last .) "autoscaler" -}}
{{- $activators := dict "matchLabels" (include "zeroscale.labels" "activator" | fromYaml) -}}
{{- $apart = append $apart (dict "weight" 30 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $activators)) -}}
{{- end -}}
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
      {{- include "zeroscale.objectLabels" (concat . (list $values.podLabels ($isClosed | empty | ternary dict (dict "zeroscale.dev/service-ports" "closed")))) | nindent 6 }}
      annotations:
        {{- include "zeroscale.strings" (list $annotations $values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: zeroscale-{{ last . }}
      affinity: {{ $values.affinity | default (dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" $apart)) | toJson }}
      topologySpreadConstraints:
        {{- range $values.topologySpreadConstraints | default $spread }}
        - {{ hasKey . "labelSelector" | ternary . (merge (deepCopy .) $own) | toJson }}
        {{- end }}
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
      {{- with $values.priorityClassName | default (dig "priorityClass" "create" true (first .).Values.AsMap | ternary "zeroscale" "") }}
      priorityClassName: {{ quote . }}
      {{- end }}
      nodeSelector: {{ include "zeroscale.nodeSelector" $values }}
      tolerations:
        {{- range $values.tolerations }}
        - {{ toJson . }}
        {{- end }}
        # Kubernetes' default would leave one replica alone for five minutes.
        {{- range list "unreachable" "not-ready" }}
        - {key: node.kubernetes.io/{{ . }}, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        {{- end }}
      {{- with (first .).Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
{{- end }}

{{/* It also takes a map that is merged into the securityContext. */}}
{{- define "zeroscale.container" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
{{- range slice . 2 }}{{ range $key, $value := . }}{{ $_ := set $context $key $value }}{{ end }}{{ end -}}
image: {{ include "zeroscale.image" (slice . 0 2) | quote }}
imagePullPolicy: {{ (first .).Values.image.pullPolicy }}
securityContext: {{ toJson $context }}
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

{{/* What the webhooks for pods and Services share. */}}
{{- define "zeroscale.webhook" }}
    admissionReviewVersions: [v1]
    sideEffects: None
    # Requests are served without the webhook, so it never blocks the cluster.
    failurePolicy: Ignore
    timeoutSeconds: 5
    clientConfig:
      {{- with dig "webhook" "host" "" .Values.AsMap }}
      url: {{ printf "https://%s/" . | quote }}
      {{- else }}
      service: {name: zeroscale-webhook, namespace: {{ quote .Release.Namespace }}}
      {{- end }}
{{- end }}

{{/* Takes further expressions. */}}
{{- define "zeroscale.injectedNamespaces" }}
    namespaceSelector:
      matchLabels: {zeroscale.dev/inject: enabled}
      {{- with . }}
      matchExpressions: {{ toJson . }}
      {{- end }}
{{- end }}
