//! Names and ports that the programs and the Helm chart agree on.

use std::ops::RangeInclusive;

/// The namespace of the documented install.
pub const DEFAULT_NAMESPACE: &str = "zeroscale-system";
/// The activators' service account and headless Service.
pub const ACTIVATOR: &str = "zeroscale-activator";
/// The autoscalers' service account, headless Service and Lease.
pub const AUTOSCALER: &str = "zeroscale-autoscaler";
/// The service account of the chart's pre-delete hook.
pub const UNINSTALL: &str = "zeroscale-uninstall";
/// The webhook's Service, Secret and MutatingWebhookConfiguration.
pub const WEBHOOK: &str = "zeroscale-webhook";
/// The Service that all Ingresses share.
pub const INGRESS: &str = "zeroscale-ingress";
/// The class of our Ingresses.
pub const INGRESS_CLASS: &str = "zeroscale";
/// Deprecated, but it takes precedence over `ingressClassName`.
pub const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";
/// The `controllerName` of our GatewayClasses.
pub const GATEWAY_CONTROLLER: &str = "zeroscale.dev/gateway";
/// The variable that makes both programs watch Ingresses and the Gateway API.
pub const INGRESS_VARIABLE: &str = "ZEROSCALE_KUBERNETES_INGRESS";
/// The injected container.
pub const SIDECAR: &str = "queue-proxy";
/// The audience of the tokens that pods present.
pub const AUDIENCE: &str = "zeroscale.dev";
/// Our name as a field manager and as the manager of EndpointSlices.
pub const MANAGER: &str = "zeroscale.dev";

/// Keeps a ScaledService until its workload is restored.
pub const FINALIZER: &str = "zeroscale.dev/restore";
/// Label of a Service whose selector was removed.
pub const ADOPTED_LABEL: &str = "zeroscale.dev/adopted";
/// On a namespace, with the value `enabled`.
pub const INJECT_LABEL: &str = "zeroscale.dev/inject";
/// Annotation with that selector, as JSON.
pub const SELECTOR_ANNOTATION: &str = "zeroscale.dev/selector";
/// Annotation of an injected pod: the settings that its sidecar was given.
pub const SIDECAR_ANNOTATION: &str = "zeroscale.dev/sidecar";
/// Annotation of an injected pod: its grace period in seconds, before and after the injection.
pub(crate) const GRACE_ANNOTATION: &str = "zeroscale.dev/grace-period";
/// Annotation of a pod that the webhook has seen: `true`, or why it got no sidecar.
pub const INJECTED_ANNOTATION: &str = "zeroscale.dev/injected";
/// Annotation of a pod whose readiness probe has a field that the sidecar does not know.
pub const KUBELET_PROBES_ANNOTATION: &str = "zeroscale.dev/kubelet-probes";
/// The name of the sidecar's port for requests.
pub const SIDECAR_PORT_NAME: &str = "zeroscale";
/// Annotation of a ScaledService, and of a Knative Metric's status: the learned request duration and start time.
pub const PROFILE_ANNOTATION: &str = "zeroscale.dev/profile";
/// Annotation of a ScaledService: what a backup must keep of its status.
pub const RECORD_ANNOTATION: &str = "zeroscale.dev/record";
/// On an Ingress, HTTPRoute or GRPCRoute: its guards.
pub const GUARDS_ANNOTATION: &str = "zeroscale.dev/guards";
/// Annotation of a dozing pod: its original requests, and how far the doze has come.
pub const DOZE_ANNOTATION: &str = "zeroscale.dev/doze";
/// Annotation of any pod: the ScaledServices that stay awake while it runs.
pub const NEEDS_ANNOTATION: &str = "zeroscale.dev/needs";
/// Annotation of a ScaledService: the time until which it stays awake.
pub const AWAKE_UNTIL_ANNOTATION: &str = "zeroscale.dev/awake-until";
/// Annotation of a workload: the replicas of a manifest that the webhook did not let through, and when.
pub const OVERRULED_ANNOTATION: &str = "zeroscale.dev/overruled";
/// Annotation of any object: the manifest that a client-side `kubectl apply` has last applied.
pub const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Annotation of a terminating namespace whose injected pods are gone.
pub const DRAINED_ANNOTATION: &str = "zeroscale.dev/drained";
/// Label of the objects that hold addresses, which are wrong wherever they are restored.
pub const NO_BACKUP_LABEL: &str = "velero.io/exclude-from-backup";
/// The service account of the node agents.
pub const DOZE_AGENT: &str = "zeroscale-doze-agent";
/// Where they serve their reports.
pub const DOZE_AGENT_PORT: u16 = 9090;
/// Annotation of a Gateway's Service: the Gateway's namespace and name.
pub const GATEWAY_ANNOTATION: &str = "zeroscale.dev/gateway";

/// Condition of our own pods, and the activators' readiness gate: the leader lets the pod have traffic.
pub const IN_SERVICE: &str = "zeroscale.dev/InService";
/// Condition of a terminating activator: no EndpointSlice sends it new connections any more.
pub const UNLISTED: &str = "zeroscale.dev/Unlisted";
/// The sidecar's variable with the secret that activators must send.
pub const PEER_SECRET: &str = "ZEROSCALE_PEER_SECRET";
/// Label of an EndpointSlice: the name of its Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// Label of an EndpointSlice: who writes it.
pub const MANAGER_LABEL: &str = "endpointslice.kubernetes.io/managed-by";
/// The label that all our pods have.
pub const NAME_LABEL: (&str, &str) = ("app.kubernetes.io/name", "zeroscale");
/// The label that tells them apart.
pub const COMPONENT_LABEL: &str = "app.kubernetes.io/component";

/// Where a sidecar takes requests, unless the app needs that port.
pub const SIDECAR_PORT: u16 = 8012;
/// Where an activator takes announcements.
pub const ANNOUNCE_PORT: u16 = 8082;
/// Where an autoscaler takes stats.
pub const STATS_PORT: u16 = 8081;
/// Where an autoscaler serves the webhook.
pub const WEBHOOK_PORT: u16 = 8443;
/// Where an autoscaler serves status, why and record, on loopback only.
pub const DIAGNOSTICS_PORT: u16 = 9091;
/// Where an activator serves Ingresses in clear text.
pub const INGRESS_HTTP_PORT: u16 = 8080;
/// Where an activator serves Ingresses over TLS.
pub const INGRESS_HTTPS_PORT: u16 = 8443;
/// Activator ports, one per port of a Gateway.
pub const GATEWAY_PORTS: RangeInclusive<u16> = 10_000..=19_999;
/// Activator ports, one per service. Linux's ephemeral ports begin above them.
pub const SERVICE_PORTS: RangeInclusive<u16> = 20_000..=32_767;

/// Knative's Service of all activators.
pub const KNATIVE_ACTIVATORS: &str = "activator-service";
/// The class of our KIngresses.
pub const KNATIVE_INGRESS_CLASS: &str = "zeroscale.ingress.networking.knative.dev";
/// The Service of the KIngresses' private ports. [`INGRESS`] is that of the public ones.
pub const PRIVATE_INGRESS: &str = "zeroscale-ingress-internal";
/// Where an activator serves cluster-local KIngress rules in clear text.
pub const PRIVATE_HTTP_PORT: u16 = 8081;
/// Where it serves them over TLS.
pub const PRIVATE_HTTPS_PORT: u16 = 8444;

/// Whether new pods get a sidecar in a namespace with these labels.
pub fn injects(labels: &std::collections::BTreeMap<String, String>) -> bool {
    labels.get(INJECT_LABEL).is_some_and(|value| value == "enabled")
}
