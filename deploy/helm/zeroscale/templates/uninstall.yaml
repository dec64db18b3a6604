{{- if include "zeroscale.enabled" . -}}
{{- /* While this Job runs, the autoscalers restore every workload. It ends when they have. */ -}}
{{- /* A lookup finds nothing in `helm template`, whose output would run the Job whenever it is applied. */ -}}
{{- if lookup "v1" "Namespace" "" "kube-system" -}}
{{- $hook := `{helm.sh/hook: pre-delete, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"` -}}
apiVersion: v1
kind: ServiceAccount
{{ include "zeroscale.metadata" (list . "uninstall") }}
  annotations: {{ $hook }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
{{ include "zeroscale.clusterMetadata" (list . "uninstall") }}
  annotations: {{ $hook }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: zeroscale-view}
subjects:
  - {kind: ServiceAccount, name: zeroscale-uninstall, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
{{ include "zeroscale.metadata" (list . "uninstall") }}
  annotations: {{ $hook }}, helm.sh/hook-weight: "1", helm.sh/hook-output-log-policy: hook-failed}
spec:
  backoffLimit: 0
  # Also ends a pod that never starts, after which the autoscalers take the workloads over again.
  activeDeadlineSeconds: 290
  template:
    metadata:
      {{- include "zeroscale.objectLabels" (list . "uninstall" .Values.autoscaler.podLabels) | nindent 6 }}
    spec:
      serviceAccountName: zeroscale-uninstall
      restartPolicy: Never
      {{- include "zeroscale.pod" (list . "autoscaler") }}
      containers:
        - name: await-release
          {{- include "zeroscale.container" (list . "autoscaler") | nindent 10 }}
          args: [--await-release]
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.autoscaler.resources }}
{{- end }}
{{- end }}
