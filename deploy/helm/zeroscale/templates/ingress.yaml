{{- if include "zeroscale.enabled" . -}}
{{- if .Values.ingress.enabled }}
# Each Gateway gets a Service like this one.
apiVersion: v1
kind: Service
{{ include "zeroscale.metadata" (list . "ingress") }}
  {{- with .Values.ingress.service.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ include "zeroscale.string" $value | quote }}
    {{- end }}
  {{- end }}
spec:
  {{- omit .Values.ingress.service "annotations" | toYaml | nindent 2 }}
  selector: {{ include "zeroscale.labels" "activator" }}
  ports:
    - {name: http, port: 80, targetPort: 8080}
    - {name: https, port: 443, targetPort: 8443}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: zeroscale
  {{- include "zeroscale.objectLabels" (list . "ingress") | nindent 2 }}
  annotations:
    ingressclass.kubernetes.io/is-default-class: {{ quote .Values.ingress.defaultClass }}
spec:
  controller: zeroscale.dev/ingress
{{- if .Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1/GatewayClass" }}
{{- /* Helm would refuse to take over a class that the user has created. */}}
{{- $class := lookup "gateway.networking.k8s.io/v1" "GatewayClass" "" "zeroscale" }}
{{- if or (not $class) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $class) .Release.Name) }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: zeroscale
  {{- include "zeroscale.objectLabels" (list . "ingress") | nindent 2 }}
spec:
  controllerName: zeroscale.dev/gateway
{{- end }}
{{- end }}
{{- end }}
{{- end }}
