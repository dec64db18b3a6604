{{- if include "zeroscale.enabled" . -}}
{{- range $component := list "activator" "autoscaler" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "zeroscale.clusterMetadata" (list $ $component) }}
rules:
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [list, watch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  {{- if $.Values.ingress.enabled }}
  # Only TLS Secrets and those that basic auth names are read, but RBAC cannot select them.
  - {apiGroups: [""], resources: [namespaces, secrets, services], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [get, list, watch]}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses, gateways, httproutes, grpcroutes, referencegrants]
    verbs: [get, list, watch]
  {{- end }}
  {{- if eq $component "autoscaler" }}
  {{- if $.Values.ingress.enabled }}
  - {apiGroups: [networking.k8s.io], resources: [ingresses/status], verbs: [patch]}
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gatewayclasses/status, gateways/status, httproutes/status, grpcroutes/status]
    verbs: [patch]
  {{- end }}
  # The finalizer and the status.
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [patch]}
  - {apiGroups: [zeroscale.dev], resources: [scaledservices/status], verbs: [update]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  {{- if dig "deletionCost" "enabled" true $.Values.AsMap }}
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
  # Lowering and restoring a dozing pod's requests, unless a VerticalPodAutoscaler manages them.
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [""], resources: [pods/resize], verbs: [patch]}
  - {apiGroups: [autoscaling.k8s.io], resources: [verticalpodautoscalers], verbs: [list]}
  {{- end }}
  # Replacing pods whose sidecar does not start, or whose node is lost.
  - {apiGroups: [""], resources: [pods], verbs: [delete]}
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  # Who may call each workload.
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [list, watch]}
  - {apiGroups: [""], resources: [namespaces], verbs: [list, watch]}
  {{- if dig "admissionPolicy" "enabled" true $.Values.AsMap }}
  # Marking a terminating namespace as drained, which the admission policy limits it to.
  - {apiGroups: [""], resources: [namespaces], verbs: [patch]}
  {{- end }}
  # Fitting the sidecar's resources.
  - {apiGroups: [""], resources: [limitranges, resourcequotas], verbs: [list, watch]}
  # Warning of budgets that would block drains.
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
  # Changed templates, and why pods cannot be created.
  - {apiGroups: [apps], resources: [deployments, statefulsets], verbs: [list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  # Adopting a Service and routing it.
  - {apiGroups: [""], resources: [services], verbs: [list, watch, patch]}
  - {apiGroups: [""], resources: [endpoints], verbs: [list, watch, create, update, delete]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch, create, patch, delete]}
  # OpenShift demands these of whoever writes a pod's address there. Elsewhere they grant nothing.
  - {apiGroups: [""], resources: [endpoints/restricted], verbs: [create]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices/restricted], verbs: [create]}
  # Who else routes to a Service.
  - {apiGroups: [networking.k8s.io], resources: [ingresses, ingressclasses], verbs: [list, watch]}
  - {apiGroups: [route.openshift.io], resources: [routes], verbs: [list, watch]}
  - {apiGroups: [elbv2.k8s.aws, eks.amazonaws.com], resources: [targetgroupbindings], verbs: [list, watch]}
  - {apiGroups: [traefik.io, traefik.containo.us], resources: [ingressroutes, traefikservices], verbs: [list, watch]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
  - {apiGroups: [metrics.k8s.io], resources: [pods], verbs: [list]}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [zeroscale-webhook]
    verbs: [get, update]
  {{- range $target := $.Values.scaleTargets }}
  {{- range .resources }}
  - {apiGroups: [{{ quote $target.apiGroup }}], resources: [{{ printf "%s/scale" . | quote }}], verbs: [get, patch]}
  {{- end }}
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
{{ include "zeroscale.clusterMetadata" (list $ $component) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: zeroscale-{{ $component }}}
subjects:
  - {kind: ServiceAccount, name: zeroscale-{{ $component }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "zeroscale.metadata" (list . "autoscaler") }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [zeroscale-autoscaler], verbs: [get, update]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [zeroscale-webhook], verbs: [get, update]}
  # The conditions that take a replica out of service and let an activator drain.
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  {{- if .Values.networkPolicy.enabled }}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [create, patch, delete]}
  {{- end }}
  {{- if .Values.ingress.enabled }}
  # One for each Gateway.
  - {apiGroups: [""], resources: [services], verbs: [create, delete]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "zeroscale.metadata" (list . "activator") }}
rules:
  # Our own addresses, which routes must not lead to.
  - {apiGroups: [""], resources: [services], verbs: [list, watch]}
{{- range $component := list "activator" "autoscaler" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "zeroscale.metadata" (list $ $component) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: zeroscale-{{ $component }}}
subjects:
  - {kind: ServiceAccount, name: zeroscale-{{ $component }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
---
# Bind it to those who may run `zeroscale status|why|record|ui --kube`.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "zeroscale.metadata" (list . "diagnostics") }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [zeroscale-autoscaler], verbs: [get]}
  - {apiGroups: [""], resources: [pods/portforward], verbs: [get, create]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
{{- range $role, $verbs := dict "view" "get, list, watch" "edit" "create, update, patch, delete, deletecollection" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "zeroscale.clusterMetadata" (list $ $role (dict (printf "rbac.authorization.k8s.io/aggregate-to-%s" $role) "true")) }}
rules:
  - {apiGroups: [zeroscale.dev], resources: [scaledservices], verbs: [{{ $verbs }}]}
{{- end }}
{{- end }}
