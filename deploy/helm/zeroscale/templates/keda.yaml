{{- if include "zeroscale.enabled" . -}}
{{- if .Values.keda.enabled -}}
# Every replica has all stats, so KEDA may call any that is ready.
apiVersion: v1
kind: Service
{{ include "zeroscale.metadata" (list . "keda") }}
spec:
  selector: {{ include "zeroscale.labels" "autoscaler" }}
  ports:
    - {name: grpc, port: 9092, targetPort: keda}
{{- end }}
{{- end }}
