//! Adds the sidecar to the pods of scaled workloads.

use super::{Mutation, Webhook, decode};
use kube_api::cache::{Entry, Key};
use kube_api::inject::{Injection, Secrets, resources};
use kube_api::name::Name;
use kube_api::names::INJECTED_ANNOTATION;
use kube_api::resource::Labels;
use kube_api::resource::status::ScaledPort;
use kube_checks::context::Context;
use kube_checks::objects::ServiceInfo;
use kube_checks::{network, one_copy, ports, refusals};
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use tower::BoxError;

impl Webhook {
    /// Returns `None` for a pod that belongs to no scaled Service, or that is meant to end, as a Job's is.
    pub(super) fn pod(&self, name: Name, object: &Value) -> Result<Option<Mutation>, BoxError> {
        let context = &self.context;
        let pod = PodInfo::new(name, decode(object)?, None);
        if pod.runs_once {
            return Ok(None);
        }
        let Some((scaled, port)) = scaled_service_of(context, &pod) else { return Ok(None) };
        let mut object = avoiding(object.clone(), context.cluster.suspect_nodes());
        if pod.sidecar.is_some() || !wants_sidecar(context, &scaled) {
            return Ok(Some(Mutation { object, warning: None }));
        }
        match self.inject(&object, &scaled, &port) {
            Ok(mut injected) => {
                injected["metadata"]["annotations"][INJECTED_ANNOTATION] = "true".into();
                Ok(Some(Mutation { object: injected, warning: None }))
            }
            Err(obstacle) => {
                let warning = Some(format!("Zeroscale added no sidecar: {obstacle}"));
                object["metadata"]["annotations"][INJECTED_ANNOTATION] = obstacle.into();
                Ok(Some(Mutation { object, warning }))
            }
        }
    }

    /// Returns the pod with the sidecar as its first container, or why it cannot have one.
    fn inject(&self, pod: &Value, scaled: &Scaled, port: &ScaledPort) -> Result<Value, String> {
        let context = &self.context;
        let resources = match &scaled.settings.sidecar_resources {
            Some(resources) => resources.clone(),
            None => {
                let namespace = Key::label(&scaled.name.namespace, None);
                let ranges = context.caches.limit_ranges.find(namespace);
                let quotas = context.caches.quotas.find(namespace);
                resources::fit(
                    &context.config.injector.resources,
                    (&pod["spec"], pods_to_come(context, scaled)),
                    &ranges,
                    &quotas,
                )?
            }
        };
        let secrets = Secrets::random()?;
        let services = services_leading_to(context, scaled, pod);
        let service_ports = services.iter().flat_map(|service| service.ports());
        let workload = context.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
        let injection = Injection {
            service: &scaled.name.name,
            settings: &scaled.settings,
            port,
            targets: service_ports.map(|port| ScaledPort::from(port).target_port).collect(),
            resources: &resources,
            secrets,
            is_awaited: one_copy::is_awaited(scaled, workload.as_deref()),
        };

        let mut injected = context.config.injector.inject(pod, &injection)?;
        // Only now is the sidecar's port known, because it avoids those of the app.
        let as_injected = PodInfo::new(scaled.name.clone(), decode(&injected)?, None);
        if let Some(closed) = network::blocked_sidecar(context, scaled, as_injected, &port.target_port) {
            return Err(format!("at the pod's creation, {}", closed.cause));
        }
        if let Some(changes) = &context.config.security_context {
            json_patch::merge(&mut injected["spec"]["containers"][0]["securityContext"], changes);
        }
        for name in &context.config.pull_secrets {
            let secret = json!({"name": name});
            let is_listed = pod["spec"]["imagePullSecrets"].as_array().is_some_and(|listed| listed.contains(&secret));
            if !is_listed {
                push(&mut injected["spec"]["imagePullSecrets"], secret);
            }
        }
        Ok(injected)
    }
}

/// Returns the pod's ScaledService, and the port that the sidecar stands in front of.
fn scaled_service_of(context: &Context, pod: &PodInfo) -> Option<(Arc<Scaled>, ScaledPort)> {
    for scaled in context.cluster.services_of(pod) {
        if let Some(route) = scaled.route() {
            return Some((scaled.clone(), route.port.clone()));
        }
    }
    // A workload that is applied with its ScaledService creates pods before the two are bound.
    let scaled = context.cluster.scaled.find(pod.workload_key()?).pop()?;
    let ports = refusals::check(context, &scaled).ok()?;
    let (_, main_port) = ports.into_iter().next()?;
    Some((scaled, main_port))
}

fn wants_sidecar(context: &Context, scaled: &Scaled) -> bool {
    let is_leaving = scaled.deleting || context.cluster.is_uninstalling();
    if !scaled.wants_sidecar() || is_leaving {
        return false;
    }
    // If the Service no longer has the bound port, the app may not listen there. The sidecar would wait for that port,
    // and keep the pod from being ready.
    let is_route_lost = scaled.route().is_some_and(|route| {
        let service = context.caches.service(&scaled.name, &route.service);
        service.is_some_and(|service| ports::served_by(route, &service).is_none())
    });
    // A sidecar that has failed is tried again only after something that affects the injection has changed.
    let fallback = scaled.status.sidecar_fallback.as_ref();
    let has_failed_before = fallback.is_some_and(|fallback| fallback.hash == context.injection_hash(scaled));
    !is_route_lost && !has_failed_before
}

/// Returns for how many more pods a quota must leave room: up to the replicas at the adoption, or to `minScale`.
fn pods_to_come(context: &Context, scaled: &Scaled) -> i64 {
    let original = scaled.status.binding.as_ref().map_or(1, |binding| binding.original_replicas);
    let usual = original.max(scaled.settings.revision.bounds.min_scale.into());
    let live = context.cluster.pods_of(scaled).iter().filter(|pod| !pod.terminating).count() as i64;
    (usual - live).max(1)
}

/// Returns the Services that the spec names, and those that select the pod.
fn services_leading_to(context: &Context, scaled: &Scaled, pod: &Value) -> Vec<Arc<ServiceInfo>> {
    let labels: Labels = serde_json::from_value(pod["metadata"]["labels"].clone()).unwrap_or_default();
    let named = scaled.wanted_ports.iter().filter_map(|wanted| context.caches.service(&scaled.name, &wanted.name));
    named.chain(context.caches.services_selecting(&scaled.name, &labels)).collect()
}

/// Makes the scheduler avoid `nodes`, which may be lost. It would otherwise keep using a lost node for up to a minute.
fn avoiding(mut pod: Value, nodes: BTreeSet<String>) -> Value {
    if !nodes.is_empty() {
        // The API allows one value in a requirement for a field.
        let other = |node| json!({"key": "metadata.name", "operator": "NotIn", "values": [node]});
        let term = json!({"weight": 100, "preference": {"matchFields": nodes.iter().map(other).collect::<Value>()}});
        let terms = &mut pod["spec"]["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
        if !terms.as_array().is_some_and(|terms| terms.contains(&term)) {
            push(terms, term);
        }
    }
    pod
}

/// Appends to a list that may be missing.
fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
