{{- if include "zeroscale.enabled" . -}}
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
{{- $_ := set $env "ZEROSCALE_LEADER_LEASE_DURATION" (dig "leaderElection" "leaseDuration" "15s" .Values.AsMap) -}}
{{- $_ := set $env "ZEROSCALE_LEADER_RENEW_DEADLINE" (dig "leaderElection" "renewDeadline" "10s" .Values.AsMap) -}}
{{- $_ := set $env "ZEROSCALE_LEADER_RETRY_PERIOD" (dig "leaderElection" "retryPeriod" "2s" .Values.AsMap) -}}
{{- with .Values.sidecar.imagePullSecrets | default .Values.image.pullSecrets -}}
{{- $_ := set $env "ZEROSCALE_SIDECAR_PULL_SECRETS" (join "," .) -}}
{{- end -}}
{{- with .Values.sidecar.securityContext -}}
{{- $_ := set $env "ZEROSCALE_SIDECAR_SECURITY_CONTEXT" (toJson .) -}}
{{- end -}}
{{- if include "zeroscale.copiesPolicies" . -}}
{{- $_ := set $env "ZEROSCALE_DEFAULT_CALLERS" (.Values.networkPolicy.callers | default list | toJson) -}}
{{- end -}}
{{- if not (dig "portRanges" true .Values.networkPolicy) -}}
{{- $_ := set $env "ZEROSCALE_PORT_RANGES" "false" -}}
{{- end -}}
{{- if dig "doze" "doNotDisrupt" false .Values.AsMap -}}
{{- $_ := set $env "ZEROSCALE_DOZE_DO_NOT_DISRUPT" "true" -}}
{{- end -}}
{{- if not (dig "deletionCost" "enabled" true .Values.AsMap) -}}
{{- $_ := set $env "ZEROSCALE_DELETION_COST" "false" -}}
{{- end -}}
{{- with include "zeroscale.agentNamespace" . -}}
{{- $_ := set $env "ZEROSCALE_DOZE_AGENT_NAMESPACE" . -}}
{{- $_ := set $env "ZEROSCALE_DOZE_NODE_PERCENTAGE" (dig "nodeMemoryPercentage" 25 $.Values.doze) -}}
{{- end -}}
{{- if .Values.ingress.enabled -}}
{{- $_ := set $env "ZEROSCALE_KUBERNETES_INGRESS" "true" -}}
{{- $_ := set $env "ZEROSCALE_INGRESS_HTTPS_REDIRECT" (dig "httpsRedirect" true .Values.ingress | toString) -}}
{{- $_ := set $env "ZEROSCALE_INGRESS_RESERVE_HOSTS" (dig "reserveHosts" false .Values.ingress | toString) -}}
{{- end -}}
{{- $tlsSecret := and .Values.keda.enabled .Values.keda.tls.secretName -}}
{{- if .Values.keda.enabled -}}
{{- $_ := set $env "ZEROSCALE_KEDA_LISTEN" "[::]:9092" -}}
{{- if .Values.keda.tls.verifyClients -}}
{{- $_ := required "keda.tls.verifyClients needs keda.tls.secretName" .Values.keda.tls.secretName -}}
{{- $_ := set $env "ZEROSCALE_KEDA_TLS_CLIENT_CA" "/etc/keda-tls/ca.crt" -}}
{{- end -}}
{{- end -}}
{{- if $tlsSecret -}}
{{- $_ := set $env "ZEROSCALE_KEDA_TLS_CERT" "/etc/keda-tls/tls.crt" -}}
{{- $_ := set $env "ZEROSCALE_KEDA_TLS_KEY" "/etc/keda-tls/tls.key" -}}
{{- end -}}
{{ include "zeroscale.deployment" $this }}
      {{- if hasKey .Values.autoscaler "terminationGracePeriodSeconds" }}
      terminationGracePeriodSeconds: {{ int .Values.autoscaler.terminationGracePeriodSeconds }}
      {{- end }}
      {{- with $tlsSecret }}
      volumes:
        - {name: keda-tls, secret: {secretName: {{ quote . }}}}
      {{- end }}
      containers:
        - name: autoscaler
          {{- include "zeroscale.container" $this | nindent 10 }}
          env:
            {{- include "zeroscale.env" (list .Values.autoscaler.env $env) | nindent 12 }}
          ports:
            - {name: stats, containerPort: 8081}
            - {name: webhook, containerPort: 8443}
            - {name: metrics, containerPort: 9090}
            {{- if .Values.keda.enabled }}
            - {name: keda, containerPort: 9092}
            {{- end }}
          {{- if $tlsSecret }}
          volumeMounts:
            - {name: keda-tls, mountPath: /etc/keda-tls, readOnly: true}
          {{- end }}
          readinessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
            # A replica that hangs leaves the webhook's Service before a pod's last call.
            failureThreshold: 2
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Serves the webhook until kube-proxy has dropped this pod.
            preStop: {sleep: {seconds: 3}}
          resources: {{ toJson .Values.autoscaler.resources }}
{{- end }}
