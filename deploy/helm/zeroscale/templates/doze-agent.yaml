{{- if include "zeroscale.enabled" . -}}
{{- with $namespace := include "zeroscale.agentNamespace" . -}}
{{- $this := list $ "doze-agent" -}}
{{- $values := $.Values.doze.agent -}}
{{- $labels := include "zeroscale.labels" "doze-agent" -}}
{{- $metadata := printf "%s\n  namespace: %q" (include "zeroscale.clusterMetadata" $this) $namespace -}}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "zeroscale.clusterMetadata" $this }}
rules:
  # Only those of the agent's node are read, but RBAC cannot select them.
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
{{ include "zeroscale.clusterMetadata" $this }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: zeroscale-doze-agent}
subjects:
  - {kind: ServiceAccount, name: zeroscale-doze-agent, namespace: {{ quote $namespace }}}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ $metadata }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote $.Release.Namespace }}}
          podSelector:
            matchLabels: {{ include "zeroscale.labels" "autoscaler" }}
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
{{ $metadata }}
spec:
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      {{- include "zeroscale.objectLabels" $this | nindent 6 }}
    spec:
      serviceAccountName: zeroscale-doze-agent
      enableServiceLinks: false
      securityContext:
        # User 0 owns the cgroups' files, so no capability is needed.
        runAsUser: 0
        seccompProfile: {type: RuntimeDefault}
      {{- if dig "priorityClass" "create" true $.Values.AsMap }}
      priorityClassName: zeroscale
      {{- end }}
      nodeSelector: {{ include "zeroscale.nodeSelector" $values }}
      tolerations: {{ $values.tolerations | default list | toJson }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      volumes:
        - name: cgroups
          hostPath: {path: {{ $values.cgroupPath | default "/sys/fs/cgroup" | quote }}, type: Directory}
      containers:
        - name: agent
          {{- include "zeroscale.container" (list $ "autoscaler" ($values.securityContext | default dict)) | nindent 10 }}
          args: [--doze-agent]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ZEROSCALE_DOZE_CGROUP_ROOT, value: /cgroups}
            - {name: ZEROSCALE_DOZE_OVERRIDE_NO_SWAP, value: {{ $values.overrideNoSwap | default false | quote }}}
          ports:
            - {name: reports, containerPort: 9090}
          volumeMounts:
            - {name: cgroups, mountPath: /cgroups}
          readinessProbe:
            httpGet: {path: /healthz, port: reports}
            periodSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ $values.resources | default dict | toJson }}
{{- end }}
{{- end }}
