{{- if include "zeroscale.enabled" . -}}
{{- $this := list . "activator" -}}
{{- $env := dict
  "ZEROSCALE_TOKEN_FILE" "/var/run/secrets/zeroscale.dev/token"
  "ZEROSCALE_TRUSTED_PROXIES" (join "," .Values.trustedRanges)
  "ZEROSCALE_DRAIN_SETTLE" "15s"
  "ZEROSCALE_DRAIN_WAIT" "300s"
  "ZEROSCALE_MESH" "disabled"
  "PROBE_TIMEOUT" "10s" -}}
{{- if .Values.ingress.enabled -}}
{{- /* An empty list of proxies would mean all; no peer has the address 0.0.0.0. */ -}}
{{- $env = mergeOverwrite $env (dict
  "ZEROSCALE_KUBERNETES_INGRESS" "true"
  "ZEROSCALE_INGRESS_RESERVE_HOSTS" (dig "reserveHosts" false .Values.ingress | toString)
  "ZEROSCALE_INGRESS_HTTPS_REDIRECT" (dig "httpsRedirect" true .Values.ingress | toString)
  "ZEROSCALE_ACCESS_LOG" (toString .Values.ingress.accessLog)
  "ZEROSCALE_TRUSTED_PROXIES" (join "," .Values.ingress.trustedProxies | default "0.0.0.0/32")
  "ZEROSCALE_TRUSTED_CALLERS" (concat .Values.trustedRanges (.Values.ingress.trustedProxies | default list) | join ",")
  "ZEROSCALE_PROXY_PROTOCOL_FROM" (join "," .Values.ingress.proxyProtocolFrom)
  "ZEROSCALE_INGRESS_HEADER_TIMEOUT" .Values.ingress.headerTimeout
  "ZEROSCALE_INGRESS_IDLE_TIMEOUT" .Values.ingress.idleTimeout) -}}
{{- end -}}
{{ include "zeroscale.deployment" $this }}
      terminationGracePeriodSeconds: {{ dig "terminationGracePeriodSeconds" 920 .Values.activator | int }}
      # The leading autoscaler sets it once the pod's ports are open, and withdraws it from a silent pod.
      readinessGates: [{conditionType: zeroscale.dev/InService}]
      containers:
        # Holds the listening sockets, so that a crash refuses no connection.
        - name: socket-keeper
          {{- include "zeroscale.container" $this | nindent 10 }}
          args: [--keep-sockets]
          resources:
            requests: {cpu: 1m, memory: 8Mi}
            limits: {memory: 1Gi}
        - name: activator
          {{- include "zeroscale.container" $this | nindent 10 }}
          env:
            {{- include "zeroscale.env" (list .Values.activator.env $env) | nindent 12 }}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          ports:
            - {name: announce, containerPort: 8082}
            - {name: metrics, containerPort: 9090}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson .Values.activator.resources }}
          volumeMounts:
            - {name: token, mountPath: /var/run/secrets/zeroscale.dev, readOnly: true}
      volumes:
        - name: token
          projected:
            sources:
              - serviceAccountToken: {audience: zeroscale.dev, expirationSeconds: 86400, path: token}
{{- end }}
