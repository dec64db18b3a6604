//! Translates Knative's `Ingress` (KIngress).

mod api;
pub mod parse;
pub mod ports;

pub use ports::ports;

use crate::gateway::api::Object;
use crate::id::Id;
use crate::sources::Lookup;
use crate::{ListenerId, Origin, Placement, Translation};
use http::StatusCode;
use http::uri::{Authority, Scheme};
use http_proxy::message::head::bare_host;
use kube_api::cache::Entry;
use kube_api::name::Name;
use kube_api::names::{self, INGRESS_HTTP_PORT, INGRESS_HTTPS_PORT, PRIVATE_HTTP_PORT, PRIVATE_HTTPS_PORT};
use model::service::Protocol;
use parse::{Parsed, PathRule, Split};
use routes::rule::{Route, Rule};
use routes::{Backend, Redirect, Target};
use serde_json::Value;
use std::sync::Arc;

pub const CLASS_ANNOTATION: &str = "networking.knative.dev/ingress.class";
/// Certificate authorities fetch the paths with this prefix in clear text, before a certificate exists.
pub(crate) const ACME_PATHS: &str = "/.well-known/acme-challenge/";
/// The fields of the status that we write.
pub(crate) const STATUS_FIELDS: [&str; 4] =
    ["conditions", "observedGeneration", "privateLoadBalancer", "publicLoadBalancer"];

#[derive(PartialEq)]
pub struct KnativeIngress {
    origin: Origin,
    /// `None` for another class.
    spec: Option<Parsed>,
}

impl Entry for KnativeIngress {
    type Object = Object<Value>;
    const OPTIONAL: bool = true;

    fn new(name: Name, mut ingress: Self::Object, _: Option<&KnativeIngress>) -> KnativeIngress {
        let class = ingress.metadata.annotations.as_ref().and_then(|all| all.get(CLASS_ANNOTATION));
        let is_ours = class.is_some_and(|class| class == names::KNATIVE_INGRESS_CLASS);
        if let Some(fields) = ingress.status.as_object_mut() {
            fields.retain(|field, _| STATUS_FIELDS.contains(&field.as_str()));
        }
        let spec = is_ours.then(|| Parsed::new(&name, ingress.spec));
        KnativeIngress { origin: Origin::new(&ingress.metadata, ingress.status), spec }
    }
}

impl KnativeIngress {
    pub(super) fn translate(&self, id: &Id, lookup: &mut Lookup<'_>) -> Translation {
        let mut result = Translation { origin: self.origin.clone(), ..Translation::default() };
        let Some(spec) = &self.spec else { return Translation { foreign: true, ..result } };
        result.invalid.clone_from(&spec.invalid);
        let route = |rules| Arc::new(Route { name: id.to_string().into(), rules, probe_hash: spec.hash.clone() });
        for rule in &spec.rules {
            let served = route(rule.paths.iter().map(|path| resolve(path, id, lookup, &mut result)).collect());
            // Public hosts are reachable from inside the cluster too.
            let mut ports = vec![(PRIVATE_HTTP_PORT, served.clone()), (PRIVATE_HTTPS_PORT, served.clone())];
            if rule.public {
                let in_clear_text =
                    if spec.redirected { route(served.rules.iter().map(to_https).collect()) } else { served.clone() };
                ports.extend([(INGRESS_HTTP_PORT, in_clear_text), (INGRESS_HTTPS_PORT, served)]);
            }
            for (port, route) in ports {
                let place = |host| Placement { listener: ListenerId::Knative(port), host, route: route.clone() };
                result.served.placements.extend(rule.hosts.iter().cloned().map(place));
            }
        }
        for (field, hosts, secret) in &spec.tls {
            lookup.add_certificate(field, hosts, secret, &mut result);
        }
        result
    }
}

/// Returns the path's rule with its backends resolved, and adds its upstreams and problems to `into`.
pub(crate) fn resolve(path: &PathRule, id: &Id, lookup: &mut Lookup<'_>, into: &mut Translation) -> Rule {
    let mut rule = path.rule.clone();
    for (index, (backend, split)) in rule.backends.iter_mut().zip(&path.splits).enumerate() {
        if backend.weight == 0 {
            continue;
        }
        let is_resolved = resolve_locally(backend, split, rule.filters.host.as_ref(), lookup);
        if is_resolved {
            continue;
        }
        match split.service.resolve(id, lookup) {
            Ok(target) => {
                backend.target = target;
                into.served.upstreams.push(split.service.clone());
            }
            Err(problem) => into.unresolved.push(problem.at(&format!("{}.splits[{index}]", path.field))),
        }
    }
    rule
}

/// Resolves a backend that is a revision, or a Service that leads back to our private port. Returns false for
/// any other backend. `host` is what the rule rewrites the host to.
pub(crate) fn resolve_locally(
    backend: &mut Backend,
    split: &Split,
    host: Option<&Authority>,
    lookup: &mut Lookup<'_>,
) -> bool {
    let name = &split.service.service;
    let Some(service) = lookup.service(name) else { return false };
    let private_prefix = format!("{}.{}.svc.", names::PRIVATE_INGRESS, lookup.sources.namespace);
    if lookup.local.is_some_and(|local| local.revisions.contains(name)) {
        // With `system-internal-tls` the split names the port `https`, which says nothing about the app.
        let is_h2c = service.ports.iter().any(|port| port.name == "http2");
        backend.filters.protocol = Some(if is_h2c { Protocol::H2c } else { Protocol::Http1 });
        backend.target = Target::Revision(name.clone());
    } else if service.external_name.as_ref().is_some_and(|external| external.starts_with(&private_prefix)) {
        let host = host.map(|host| bare_host(host.as_str()).into());
        backend.target = Target::Port { number: PRIVATE_HTTP_PORT, host };
    } else {
        return false;
    }
    backend.filters.host.clone_from(&split.original_host);
    true
}

/// Returns a rule that redirects the same requests to HTTPS. A rule for [`ACME_PATHS`] is returned unchanged.
pub(crate) fn to_https(rule: &Rule) -> Rule {
    if rule.matches.iter().any(|condition| condition.path.text().starts_with(ACME_PATHS)) {
        return rule.clone();
    }
    let status = StatusCode::MOVED_PERMANENTLY;
    let scheme = Some(Scheme::HTTPS);
    let redirect = Redirect { status, scheme, host: None, port: None, path: None };
    Rule { matches: rule.matches.clone(), redirect: Some(redirect), ..Rule::default() }
}
