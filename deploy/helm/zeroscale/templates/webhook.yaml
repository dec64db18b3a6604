{{- if include "zeroscale.enabled" . -}}
{{- $service := dig "webhook" "service" dict .Values.AsMap -}}
{{- /* What AKS has added to an earlier release's selectors stays, because Helm 4 could not take it back. */ -}}
{{- $added := dict -}}
{{- range (lookup "admissionregistration.k8s.io/v1" "MutatingWebhookConfiguration" "" "zeroscale-webhook").webhooks -}}
{{- $_ := set $added .name (dig "namespaceSelector" "matchExpressions" list .) -}}
{{- end -}}
# The autoscalers fill in this Secret and the caBundles below, and rotate them.
apiVersion: v1
kind: Secret
{{ include "zeroscale.metadata" (list . "webhook") }}
---
apiVersion: v1
kind: Service
{{ include "zeroscale.metadata" (list . "webhook") }}
  {{- with $service.annotations }}
  annotations:
    {{- include "zeroscale.strings" (list .) | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  selector: {{ include "zeroscale.labels" "autoscaler" }}
  ports:
    - {name: https, port: 443, targetPort: 8443}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
{{ include "zeroscale.clusterMetadata" (list . "webhook") }}
  annotations:
    # AKS would rewrite the namespaceSelectors, and each upgrade with Helm 4 would conflict with that.
    admissions.enforcer/disabled: "true"
webhooks:
  # The API server calls a webhook once. If that call meets an autoscaler that hangs, the next entries try again.
  {{- range $index, $name := list "pods.zeroscale.dev" "pods-2.zeroscale.dev" "pods-3.zeroscale.dev" }}
  - name: {{ $name }}
    {{- include "zeroscale.webhook" $ }}
    {{- include "zeroscale.injectedNamespaces" (get $added $name) }}
    {{- if $index }}
    matchConditions:
      - name: not-injected
        expression: '!("zeroscale.dev/injected" in object.metadata.?annotations.orValue({}))'
    {{- end }}
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE], scope: Namespaced}
  {{- end }}
  - name: services.zeroscale.dev
    {{- include "zeroscale.webhook" . }}
    objectSelector:
      matchLabels: {zeroscale.dev/adopted: "true"}
    matchConditions:
      - name: not-the-controller
        expression: request.userInfo.username != "system:serviceaccount:{{ .Release.Namespace }}:zeroscale-autoscaler"
    rules:
      - {apiGroups: [""], apiVersions: [v1], resources: [services], operations: [UPDATE], scope: Namespaced}
  # A manifest that lowers the replicas, or leaves them out, would stop pods that are needed.
  # One that raises them from zero could start a second copy of an app beside the one that is stopping.
  # A new retention policy could delete the claims of pods that are just being scaled away.
  # At zero, a partition would not hold a rollout back, and a further zero would stop nothing.
  - name: workloads.zeroscale.dev
    {{- include "zeroscale.webhook" . }}
    # Only where it can change pods anyway.
    {{- include "zeroscale.injectedNamespaces" (get $added "workloads.zeroscale.dev") }}
    matchConditions:
      - name: risky-replicas
        expression: >-
          object.spec.?replicas.orValue(0) < oldObject.spec.?replicas.orValue(0)
          || oldObject.spec.?replicas.orValue(0) == 0
          || object.spec.?persistentVolumeClaimRetentionPolicy != oldObject.spec.?persistentVolumeClaimRetentionPolicy
    rules:
      - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets], operations: [UPDATE], scope: Namespaced}
  - name: scales.zeroscale.dev
    {{- include "zeroscale.webhook" . }}
    {{- include "zeroscale.injectedNamespaces" (get $added "scales.zeroscale.dev") }}
    matchConditions:
      - name: not-the-controller
        expression: request.userInfo.username != "system:serviceaccount:{{ .Release.Namespace }}:zeroscale-autoscaler"
      - name: zero-over-zero
        expression: "[object, oldObject].all(it, it.?spec.?replicas.orValue(0) == 0)"
    rules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [deployments/scale, statefulsets/scale]
        operations: [UPDATE]
        scope: Namespaced
{{- end }}
