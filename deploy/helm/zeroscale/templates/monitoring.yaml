{{- if include "zeroscale.enabled" . -}}
{{- if dig "podMonitor" "enabled" false .Values.AsMap }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "zeroscale.metadata" (list . "monitoring" .Values.podMonitor.labels) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: zeroscale}
  podMetricsEndpoints:
    - {port: metrics, interval: {{ .Values.podMonitor.interval | default "30s" }}}
{{- end }}
{{- if dig "prometheusRule" "enabled" false .Values.AsMap }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "zeroscale.metadata" (list . "monitoring" .Values.prometheusRule.labels) }}
spec:
  {{- .Files.Get "alerts.yaml" | trim | nindent 2 }}
{{- end }}
{{- end }}
