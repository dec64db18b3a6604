{{- if include "zeroscale.enabled" . -}}
{{- if dig "admissionPolicy" "enabled" true .Values.AsMap }}
# RBAC cannot limit fields, and a patch of any pod or of the webhook would amount to cluster-admin.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{ include "zeroscale.clusterMetadata" (list . "autoscaler") }}
spec:
  failurePolicy: Fail
  matchConditions:
    - name: is-the-autoscaler
      expression: request.userInfo.username == "system:serviceaccount:{{ .Release.Namespace }}:zeroscale-autoscaler"
  matchConstraints:
    resourceRules:
      {{- range $group, $resources := dict
        "" "pods, pods/resize, pods/status, services, endpoints, namespaces"
        "admissionregistration.k8s.io" "mutatingwebhookconfigurations"
        "discovery.k8s.io" "endpointslices"
        "networking.k8s.io" "networkpolicies, ingresses/status"
        "gateway.networking.k8s.io" "gatewayclasses/status, gateways/status, httproutes/status, grpcroutes/status"
        "zeroscale.dev" "scaledservices" }}
      - {apiGroups: [{{ quote $group }}], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [{{ $resources }}]}
      {{- end }}
  variables:
    - {name: resource, expression: request.resource.resource}
    - {name: new, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
    - {name: both, expression: "[variables.old, variables.new].filter(it, it != null)"}
    - name: isGateways
      expression: >-
        variables.resource == "services" && request.namespace == {{ quote .Release.Namespace }}
        && variables.both.all(it, "zeroscale.dev/gateway" in it.metadata.?annotations.orValue({}))
    # Any other object is somebody else's.
    - name: isOurs
      expression: variables.isGateways || variables.resource in ["endpoints", "endpointslices", "networkpolicies"]
    - {name: isResize, expression: 'request.?subResource.orValue("") == "resize"'}
    - name: dozes
      expression: variables.both.exists(it, "zeroscale.dev/doze" in it.metadata.?annotations.orValue({}))
    - name: ourKeys
      expression: >-
        variables.resource == "services" ? ["zeroscale.dev/adopted", "zeroscale.dev/selector"]
        : variables.resource == "pods" ? ["controller.kubernetes.io/pod-deletion-cost", "zeroscale.dev/doze"]
          + (variables.dozes ? ["karpenter.sh/do-not-disrupt"] : [])
        : variables.resource == "namespaces" ? ["zeroscale.dev/drained"]
        : variables.resource == "scaledservices" ? ["zeroscale.dev/profile", "zeroscale.dev/record"] : []
  validations:
    - message: of another's object, only Zeroscale's own labels, annotations and finalizer may change
      expression: >-
        variables.isOurs || request.operation != "UPDATE" || (
          ["labels", "annotations"].all(map, variables.both.all(one, variables.both.all(other,
            one.metadata[?map].orValue({}).all(key,
              key in variables.ourKeys || other.metadata[?map][?key] == one.metadata[?map][?key]))))
          && variables.new.metadata.?ownerReferences == variables.old.metadata.?ownerReferences
          && variables.both.all(one, variables.both.all(other, one.metadata.?finalizers.orValue([]).all(name,
            name in other.metadata.?finalizers.orValue([])
            || (name == "zeroscale.dev/restore" && variables.resource == "scaledservices")))))
    - message: the spec and the addresses of a pod, and the spec of a ScaledService, must not change
      expression: >-
        !(variables.resource in ["pods", "scaledservices"]) || request.operation != "UPDATE" || variables.isResize
        || (variables.new.spec == variables.old.spec && variables.new.?status.?podIPs == variables.old.?status.?podIPs)
    - message: only a namespace that is being deleted may be changed
      expression: variables.resource != "namespaces" || has(variables.old.metadata.deletionTimestamp)
    - message: only a dozing pod may be resized, and only in the requests that its containers have
      expression: >-
        !variables.isResize || (
          "zeroscale.dev/doze" in variables.old.metadata.?annotations.orValue({})
          && variables.new.spec.?initContainers == variables.old.spec.?initContainers
          && variables.new.spec.?resources == variables.old.spec.?resources
          && variables.new.spec.containers.all(new, variables.old.spec.containers.exists(old,
            old.name == new.name && old.?resizePolicy == new.?resizePolicy
            && old.?resources.?limits == new.?resources.?limits
            && new.?resources.?requests.orValue({}).all(key, key in old.?resources.?requests.orValue({})))))
    - message: only a pod that is not ready and has a controller may be deleted
      expression: >-
        variables.resource != "pods" || request.operation != "DELETE" || (
          variables.old.metadata.?ownerReferences.orValue([]).exists(it, it.?controller.orValue(false))
          && !variables.old.?status.?conditions.orValue([]).exists(it, it.type == "Ready" && it.status == "True"))
    - message: of a Service only the selector may change, and a Gateway's must lead to the activators
      expression: >-
        variables.resource != "services" || (variables.isGateways
          ? variables.new == null || (!has(variables.new.spec.externalIPs)
            && variables.new.spec.?selector[?"app.kubernetes.io/component"].orValue("") == "activator")
          : request.operation == "UPDATE" && variables.both.all(one, variables.both.all(other,
            one.spec.all(key, key == "selector" || other.spec[?key] == one.spec[?key]))))
    - message: only Zeroscale's EndpointSlices may be written, and beside them only Kubernetes' own deleted
      expression: >-
        variables.resource != "endpointslices" || variables.both.all(it,
          it.metadata.?labels[?"endpointslice.kubernetes.io/managed-by"].orValue("") in (request.operation == "DELETE"
            ? ["zeroscale.dev", "endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"]
            : ["zeroscale.dev"]))
    - message: an Endpoints object must be marked as Zeroscale's, and must not be mirrored
      expression: >-
        variables.resource != "endpoints" || variables.new == null
        || ["zeroscale.dev/endpoints", "endpointslice.kubernetes.io/skip-mirror"].all(key,
          key in variables.new.metadata.?labels.orValue({}))
    - message: only the NetworkPolicies zeroscale-callers-* may be written, for the services' ports
      expression: >-
        variables.resource != "networkpolicies" || variables.both.all(it,
          it.metadata.name.startsWith("zeroscale-callers-") && it.spec.policyTypes == ["Ingress"]
          && it.spec.?ingress.orValue([]).all(rule, has(rule.ports) && rule.ports.all(port, port.port >= 20000)))
    - message: of the webhook configuration only the caBundle may change
      expression: >-
        variables.resource != "mutatingwebhookconfigurations" || (
          variables.new.webhooks.map(it, it.name) == variables.old.webhooks.map(it, it.name)
          && variables.both.all(one, variables.both.all(other, one.webhooks.all(hook, other.webhooks.all(same,
            hook.name != same.name || (
              hook.all(key, key == "clientConfig" || same[?key] == hook[?key])
              && hook.clientConfig.all(key, key == "caBundle" || same.clientConfig[?key] == hook.clientConfig[?key])))))))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{ include "zeroscale.clusterMetadata" (list . "autoscaler") }}
spec:
  policyName: zeroscale-autoscaler
  validationActions: [Deny]
{{- end }}
{{- end }}
