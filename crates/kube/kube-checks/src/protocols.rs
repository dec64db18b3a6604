//! Refuses a port that seems not to speak clear-text HTTP, and warns of one that may not.

use crate::Warning;
use crate::context::Context;
use crate::objects::ServiceInfo;
use crate::risks::CLEAR_HTTP;
use k8s_openapi::api::core::v1::ServicePort;
use kube_api::resource::condition::Reason;
use kube_api::resource::evidence::{DECLARE_HTTP, Evidence};
use kube_api::resource::spec::{PortRef, ServiceRef};
use kube_api::resource::status::ScaledPort;
use kube_api::resource::{self, Invalid, Labels};
use kube_api::vendors::router::Port;
use kube_api::workload::target_number;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use std::sync::Arc;

/// The ends of the annotations by which ingress controllers and load balancers learn their upstream's protocol.
const PROTOCOL_ANNOTATIONS: [&str; 3] = ["backend-protocol", "/service.serversscheme", "konghq.com/protocol"];

const ONLY_HTTP: &str = "only clear-text HTTP can be proxied, and callers that speak TLS or another protocol fail";

/// What the Service, the workload and the objects that route to the port say about it.
pub(crate) fn evidence(context: &Context, scaled: &Scaled, service: &ServiceInfo, port: &ServicePort) -> Evidence {
    let workload = context.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
    let own = Evidence::of(port, workload.as_deref());
    match annotated_as_tls(context, service, port) {
        Some(cause) if !matches!(own, Evidence::Other { .. }) => {
            Evidence::Other { cause, remedy: "remove that annotation" }
        }
        _ => own,
    }
}

/// Says which annotation has an ingress controller or a load balancer speak TLS to the port.
fn annotated_as_tls(context: &Context, service: &ServiceInfo, port: &ServicePort) -> Option<String> {
    let cause = |key: &str, object: String| format!("gets TLS by the annotation {key} of {object}");
    // A Service's annotation does not say which of several ports it is for.
    if service.ports().count() == 1
        && let Some(key) = tls_annotation(&service.annotations)
    {
        return Some(cause(key, "the Service".to_owned()));
    }
    let name = port.name.clone().unwrap_or_default();
    let ports = [Port { number: Some(port.port.into()), name, target: None, has_named_target: false }];
    let routers = context.caches.routers.iter().flat_map(|(_, cache)| cache.find(service.key()));
    let mut routers = routers.filter(|router| router.leads_to(&service.name, &ports));
    routers
        .find_map(|router| Some(cause(tls_annotation(router.annotations())?, router.describe(&service.name.namespace))))
}

fn tls_annotation(annotations: &Labels) -> Option<&str> {
    let asks_for_tls = |key: &str, value: &str| {
        let names_protocol = PROTOCOL_ANNOTATIONS.iter().any(|end| key.ends_with(end));
        (names_protocol && resource::is_encrypted(value)) || (key.ends_with("/ssl-passthrough") && value == "true")
    };
    annotations.iter().find(|(key, value)| asks_for_tls(key, value)).map(|(key, _)| key.as_str())
}

/// Refuses to take over the port that `wanted` has come to mean.
pub(crate) fn refusal(
    wanted: &ServiceRef,
    service: &ServiceInfo,
    port: &ServicePort,
    evidence: &Evidence,
) -> Option<Invalid> {
    let problem = match evidence {
        Evidence::Other { .. } => problem(service, port, evidence)?,
        // A spec that names a Service with one port has named that port. But a name that is nothing else than `tcp` is
        // how charts mark another protocol.
        Evidence::NamedTcp(name) if wanted.port.is_none() && (name == "tcp" || service.ports().count() > 1) => {
            let number = port.port;
            let subject = subject(service, port);
            format!(
                "{subject} is named {name}; {ONLY_HTTP}; if it speaks clear-text HTTP, name it with `port: {number}`"
            )
        }
        Evidence::Http | Evidence::None | Evidence::NamedTcp(_) => return None,
    };
    Some(Invalid::new(Reason::InvalidPort, "spec.service.port", problem))
}

/// Refuses a port on which a running pod has not spoken clear-text HTTP.
pub(crate) fn refusal_by_greeting(
    context: &Context,
    scaled: &Scaled,
    service: &ServiceInfo,
    port: &ServicePort,
) -> Option<Invalid> {
    let target = ScaledPort::from(port).target_port;
    let all = context.progress.lock();
    let greeting = all.get(&scaled.name)?.greetings.iter().find(|greeting| greeting.target == target)?;
    let protocol = greeting.other_protocol.filter(|_| !scaled.spec.acknowledges(CLEAR_HTTP))?;
    let remedy = format!("if its callers speak clear-text HTTP, set {}", scaled.spec.acknowledging(CLEAR_HTTP));
    let problem = format!("a pod has responded in {protocol} on {}; {ONLY_HTTP}; {remedy}", subject(service, port));
    Some(Invalid::new(Reason::InvalidPort, "spec.service.port", problem))
}

/// Returns the app's ports that the spec would take over anew, each with a pod that can say what it speaks there.
pub fn to_ask(context: &Context, scaled: &Scaled) -> Vec<(PortRef, Arc<PodInfo>)> {
    let workload = context.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
    let of_port = |wanted: &ServiceRef| {
        let service = context.caches.service(&scaled.name, &wanted.name)?;
        let target = resource::scaled_port(wanted, &service.spec, None, String::new).ok()?.target_port;
        // The kubelet's probe has shown it already.
        let number = target_number(workload.as_deref(), &target);
        let is_probed =
            workload.as_ref().zip(number).is_some_and(|(info, number)| info.probes.clear_ports.contains(&number));
        if is_probed || scaled.routes().any(|route| route.port.target_port == target) {
            return None;
        }
        // A mesh's proxy would respond in the app's place.
        let pods = context.pods_behind(&service).into_iter().filter(|pod| pod.is_serving() && pod.mesh.is_none());
        Some((target, pods.max_by_key(|pod| pod.created)?))
    };
    let is_asked = !scaled.deleting && !scaled.spec.acknowledges(CLEAR_HTTP);
    scaled.wanted_ports.iter().filter(|_| is_asked).filter_map(of_port).collect()
}

/// For the ports that have been taken over. A binding that is older than its evidence stays.
pub(crate) fn warnings(context: &Context, scaled: &Scaled, service: &ServiceInfo) -> Vec<Warning> {
    let routes = scaled.routes().filter(|route| *route.service == *service.name.name);
    let ports = routes.filter_map(|route| resource::followed_port(&route.port, &service.spec));
    let problems = ports.filter_map(|port| problem(service, port, &evidence(context, scaled, service, port)));
    problems.map(|problem| (Reason::InvalidPort, problem)).collect()
}

fn problem(service: &ServiceInfo, port: &ServicePort, evidence: &Evidence) -> Option<String> {
    let (cause, remedy) = match evidence {
        Evidence::Other { cause, remedy } => (cause.clone(), *remedy),
        Evidence::NamedTcp(name) => (format!("is named {name}"), DECLARE_HTTP),
        Evidence::Http | Evidence::None => return None,
    };
    Some(format!("{} {cause}; {ONLY_HTTP}; if it speaks clear-text HTTP, {remedy}", subject(service, port)))
}

fn subject(service: &ServiceInfo, port: &ServicePort) -> String {
    format!("port {} of Service {}", port.port, service.name.name)
}
