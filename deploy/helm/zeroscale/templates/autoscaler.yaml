{{- $this := list . "autoscaler" -}}
{{- $sidecarEnv := dict -}}
{{- range $name, $value := .Values.sidecar.env -}}
{{- $_ := set $sidecarEnv $name (include "zeroscale.string" $value) -}}
{{- end -}}
{{- $injector := dict
  "image" (include "zeroscale.image" (list . "queue-proxy"))
  "imagePullPolicy" .Values.image.pullPolicy
  "namespace" .Release.Namespace
  "clusterDomain" .Values.clusterDomain
  "announce" .Values.announcements.enabled
  "trustedRanges" .Values.trustedRanges
  "resources" .Values.sidecar.resources
  "env" $sidecarEnv -}}
{{- $env := dict "ZEROSCALE_INJECTOR" (toJson $injector) "ZEROSCALE_LOG_FORMAT" "json" -}}
{{- if .Values.ingress.enabled -}}
{{- $_ := set $env "ZEROSCALE_KUBERNETES_INGRESS" "true" -}}
{{- end -}}
{{ include "zeroscale.deployment" $this }}
      containers:
        - name: autoscaler
          {{- include "zeroscale.container" $this | nindent 10 }}
          env:
            {{- include "zeroscale.env" (list .Values.autoscaler.env $env) | nindent 12 }}
          ports:
            - {name: stats, containerPort: 8081}
            - {name: webhook, containerPort: 8443}
            - {name: metrics, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Serves the webhook until kube-proxy has dropped this pod.
            preStop: {sleep: {seconds: 3}}
          resources: {{ toJson .Values.autoscaler.resources }}
