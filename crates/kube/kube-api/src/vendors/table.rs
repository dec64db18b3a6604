//! What each vendor's ingress, load balancer or mesh needs.
//!
//! The first row that applies to a subject wins, so a row without an effect says that its subject is harmless.
//!
//! The rows follow this code of each vendor:
//!
//! | vendor | source |
//! | --- | --- |
//! | `gke` | ingress-gce: `IsGCEIngress`, `GatherEndpointPorts` |
//! | `aws` | AWS Load Balancer Controller: `buildTargetGroupBindingNetworking` |
//! | `azure` | Application Gateway Ingress Controller: `resolveBackendPort` |
//! | `openshift` | OpenShift router: `endpointsForAlias` |
//! | `istio` | Istio: `injectRequired`, `enablement_selector.go` |
//! | `linkerd` | Linkerd: `pkg/inject/report.go` |
//! | `kuma` | Kuma: `needToInject` |
//! | `consul` | consul-k8s: `consul_dataplane_sidecar.go` |

use super::facts::Case;
use super::router::Resource;
use super::row::Setting::{EndpointsLeadToActivators, PinnedPath, SlicesNameNoPods};
use super::row::Subject::{Callers, Pods, Router, Service};
use super::row::{Conflict, Release, Row};
use crate::names::INGRESS_CLASS;
use crate::resource::condition::Reason;

pub(crate) const INGRESS: &Resource = &Resource {
    group: "networking.k8s.io",
    version: "v1",
    kind: "Ingress",
    plural: "ingresses",
    references: &["defaultBackend.service", "rules.*.http.paths.*.backend.service"],
    field: "ingressClassName",
};
const ROUTE: &Resource = &Resource {
    group: "route.openshift.io",
    version: "v1",
    kind: "Route",
    plural: "routes",
    references: &["to", "alternateBackends.*"],
    field: "port.targetPort",
};
const BINDING: &Resource = &Resource {
    group: "elbv2.k8s.aws",
    version: "v1beta1",
    kind: "TargetGroupBinding",
    plural: "targetgroupbindings",
    references: &["serviceRef"],
    field: "targetType",
};
const AUTO_MODE_BINDING: &Resource = &Resource { group: "eks.amazonaws.com", version: "v1", ..*BINDING };
const INGRESS_ROUTE: &Resource = &Resource {
    group: "traefik.io",
    version: "v1alpha1",
    kind: "IngressRoute",
    plural: "ingressroutes",
    references: &["routes.*.services.*"],
    field: "",
};
const TRAEFIK_SERVICE: &Resource = &Resource {
    kind: "TraefikService",
    plural: "traefikservices",
    references: &["weighted.services.*", "mirroring", "mirroring.mirrors.*"],
    ..*INGRESS_ROUTE
};
const OLD_INGRESS_ROUTE: &Resource = &Resource { group: "traefik.containo.us", ..*INGRESS_ROUTE };
const OLD_TRAEFIK_SERVICE: &Resource = &Resource { group: "traefik.containo.us", ..*TRAEFIK_SERVICE };

const NEG: &str = "cloud.google.com/neg";
const NEG_STATUS: &str = "cloud.google.com/neg-status";
const ALB_TARGET_TYPE: &str = "alb.ingress.kubernetes.io/target-type";
const AUTO_MODE_ALB: &str = "eks.amazonaws.com/alb";
const AZURE: &str = "azure/application-gateway";
/// The label that puts a namespace in Istio's ambient mode. It concerns every Service that its pods call.
pub const AMBIENT: (&str, &str) = ("istio.io/dataplane-mode", "ambient");

const GKE: &Conflict = &Conflict {
    reason: Reason::PodTargets,
    problem: "has a GKE load balancer that sends to pods, and its firewall rule may open only the Service's targetPort",
    remedy: "add a firewall rule that opens TCP 20000-32767 to the load balancer and its health checks, and put the \
             health check's path in spec.staticResponses",
};
const AWS: &Conflict = &Conflict {
    reason: Reason::PodTargets,
    problem: "has an AWS load balancer with IP targets, whose security group rules open only the Service's targetPort",
    remedy: "open TCP 20000-32767 to the load balancer in the nodes' security group, and put the health check's path \
             in spec.staticResponses",
};
const MESH: &Conflict = &Conflict {
    reason: Reason::ServiceMesh,
    problem: "is in a service mesh, but the activators call its pods in clear text and without the caller's identity",
    remedy: "take it out of the mesh, or admit such requests and use no subsets or identity-based policies for it",
};

pub static TABLE: &[Row] = &[
    Row { subjects: &[Router(INGRESS)], applies: |case| case.class() == Some(INGRESS_CLASS), ..Row::HARMLESS },
    Row {
        vendor: "gke",
        subjects: &[Router(INGRESS)],
        // Only a Service with node ports can be served without endpoint groups.
        applies: |case| is_gke_ingress(case) && (has_endpoint_groups(case) || case.service_type() == "ClusterIP"),
        settings: &[PinnedPath],
        conflict: Some(GKE),
        ..Row::HARMLESS
    },
    Row { subjects: &[Router(INGRESS)], applies: is_gke_ingress, ..Row::HARMLESS },
    Row {
        vendor: "gke",
        subjects: &[Service],
        applies: |case| {
            // The endpoint groups of a LoadBalancer hold nodes.
            let has_status = case.service_annotation(NEG_STATUS).is_some() && case.service_type() != "LoadBalancer";
            has_status || case.service_annotation(NEG).is_some_and(|value| value.contains("exposed_ports"))
        },
        settings: &[PinnedPath],
        conflict: Some(GKE),
        ..Row::HARMLESS
    },
    Row {
        vendor: "aws",
        subjects: &[Router(INGRESS)],
        applies: |case| match case.service_annotation(ALB_TARGET_TYPE).or(case.annotation(ALB_TARGET_TYPE)) {
            Some(target_type) => target_type == "ip",
            None => case.controller_is(&[AUTO_MODE_ALB]),
        },
        // The controller reads Endpoints before 2.14.
        settings: &[PinnedPath, EndpointsLeadToActivators],
        conflict: Some(AWS),
        ..Row::HARMLESS
    },
    // Where IP targets are the controller's default, its TargetGroupBinding shows that.
    Row {
        subjects: &[Router(INGRESS)],
        applies: |case| case.class() == Some("alb") || case.controller_is(&["ingress.k8s.aws/alb", AUTO_MODE_ALB]),
        ..Row::HARMLESS
    },
    Row {
        vendor: "aws",
        subjects: &[Router(BINDING), Router(AUTO_MODE_BINDING)],
        applies: |case| case.field() == "ip" || (case.field().is_null() && case.service_type() == "ClusterIP"),
        settings: &[PinnedPath, EndpointsLeadToActivators],
        conflict: Some(AWS),
        ..Row::HARMLESS
    },
    Row {
        vendor: "aws",
        subjects: &[Service],
        applies: has_nlb_with_ip_targets,
        settings: &[PinnedPath, EndpointsLeadToActivators],
        conflict: Some(AWS),
        ..Row::HARMLESS
    },
    Row {
        vendor: "azure",
        subjects: &[Router(INGRESS)],
        applies: |case| {
            let is_azure = case.class() == Some(AZURE) || case.controller_is(&[AZURE]);
            is_azure && case.facts.ports.iter().any(|port| !port.has_named_target)
        },
        conflict: Some(&Conflict {
            reason: Reason::NumericTargetPort,
            problem: "is served by Application Gateway, which sends to a numeric targetPort of the pods themselves, \
                      where requests are not counted and wake nothing",
            remedy: "give the Service a named targetPort",
        }),
        ..Row::HARMLESS
    },
    Row {
        vendor: "openshift",
        subjects: &[Router(ROUTE)],
        applies: |case| {
            let is_taken_over =
                |number| case.facts.ports.iter().any(|port| port.target.is_none_or(|own| own == number));
            case.field().as_i64().is_some_and(is_taken_over)
        },
        conflict: Some(&Conflict {
            reason: Reason::NumericTargetPort,
            problem: "has a number in spec.port.targetPort, which no endpoint has once the Service is taken over",
            remedy: "put the name of the Service's port there, or remove spec.port",
        }),
        ..Row::HARMLESS
    },
    // These have read EndpointSlices since before Kubernetes 1.30.
    Row {
        subjects: &[Router(INGRESS)],
        applies: |case| {
            case.controller_is(&[
                "k8s.io/ingress-nginx",
                "ingress-controllers.konghq.com/kong",
                "haproxy.org/ingress-controller",
                "openshift.io/ingress-to-route",
            ])
        },
        ..Row::HARMLESS
    },
    Row {
        subjects: &[Router(INGRESS), Router(INGRESS_ROUTE), Router(TRAEFIK_SERVICE)],
        applies: |case| !case.is_ingress() || case.controller_is(&["traefik.io/ingress-controller"]),
        since: Some(Release { images: &["traefik", "mirrored-library-traefik"], version: (3, 1) }),
        ..Row::HARMLESS
    },
    // Traefik 2, and any controller that is not known to read EndpointSlices.
    Row {
        subjects: &[
            Router(INGRESS),
            Router(INGRESS_ROUTE),
            Router(TRAEFIK_SERVICE),
            Router(OLD_INGRESS_ROUTE),
            Router(OLD_TRAEFIK_SERVICE),
        ],
        settings: &[EndpointsLeadToActivators],
        ..Row::HARMLESS
    },
    Row {
        vendor: "istio",
        subjects: &[Pods],
        applies: |case| gets_istio_sidecar(case) || is_ambient(case),
        proxies: &["istio-proxy"],
        conflict: Some(MESH),
        ..Row::HARMLESS
    },
    Row {
        vendor: "linkerd",
        subjects: &[Pods],
        applies: |case| {
            let key = "linkerd.io/inject";
            let mode = case.pods().and_then(|pods| pods.annotation(key).or(case.facts.namespace.annotation(key)));
            matches!(mode, Some("enabled" | "ingress"))
        },
        proxies: &["linkerd-proxy"],
        conflict: Some(MESH),
        ..Row::HARMLESS
    },
    Row {
        vendor: "kuma",
        subjects: &[Pods],
        applies: |case| {
            let key = "kuma.io/sidecar-injection";
            let mode = case.pods().and_then(|pods| pods.label(key).or(case.facts.namespace.label(key)));
            matches!(mode, Some("enabled" | "true"))
        },
        proxies: &["kuma-sidecar"],
        conflict: Some(MESH),
        ..Row::HARMLESS
    },
    Row {
        vendor: "consul",
        subjects: &[Pods],
        applies: |case| {
            case.pods().and_then(|pods| pods.annotation("consul.hashicorp.com/connect-inject")) == Some("true")
        },
        proxies: &["consul-dataplane", "envoy-sidecar"],
        conflict: Some(MESH),
        ..Row::HARMLESS
    },
    // The caller's node chooses the endpoint, so this concerns Services outside the mesh too.
    Row {
        vendor: "istio",
        subjects: &[Callers],
        applies: |case| is_ambient(case) || (case.facts.any_namespace)(AMBIENT.0, AMBIENT.1),
        settings: &[SlicesNameNoPods],
        ..Row::HARMLESS
    },
];

/// GKE ignores `spec.ingressClassName`, and takes an Ingress without any class.
fn is_gke_ingress(it: &Case<'_>) -> bool {
    let is_on_gke = || it.service_annotation(NEG).or(it.service_annotation(NEG_STATUS)).is_some();
    matches!(it.class_annotation(), Some("gce" | "gce-internal" | "gce-regional-external"))
        || (it.class().is_none() && is_on_gke())
}

/// GKE gives every new Service the `neg` annotation, so that says something only beside an Ingress.
fn has_endpoint_groups(it: &Case<'_>) -> bool {
    it.service_annotation(NEG_STATUS).is_some() || it.service_annotation(NEG).is_some_and(|neg| neg.contains("true"))
}

fn has_nlb_with_ip_targets(it: &Case<'_>) -> bool {
    let has_ip_targets = match it.service_annotation("service.beta.kubernetes.io/aws-load-balancer-nlb-target-type") {
        _ if it.service_annotation("service.beta.kubernetes.io/aws-load-balancer-type") == Some("nlb-ip") => true,
        Some(target_type) => target_type == "ip",
        None => it.facts.spec.load_balancer_class.as_deref() == Some("eks.amazonaws.com/nlb"),
    };
    has_ip_targets && it.service_type() == "LoadBalancer"
}

fn gets_istio_sidecar(it: &Case<'_>) -> bool {
    let Some(pods) = it.pods() else { return false };
    let namespace = it.facts.namespace;
    let key = "sidecar.istio.io/inject";
    match namespace.label("istio-injection") {
        _ if pods.label(key).or(pods.annotation(key)) == Some("false") => false,
        Some(mode) => mode == "enabled",
        None => {
            namespace.label("istio.io/rev").or(pods.label("istio.io/rev")).is_some() || pods.label(key) == Some("true")
        }
    }
}

fn is_ambient(it: &Case<'_>) -> bool {
    let (key, ambient) = AMBIENT;
    it.pods().is_some_and(|pods| match pods.label(key) {
        Some("none") => false,
        own => own == Some(ambient) || it.facts.namespace.label(key) == Some(ambient),
    })
}
