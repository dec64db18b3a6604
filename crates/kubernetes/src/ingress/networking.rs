//! Translates a `networking.k8s.io/v1` Ingress.

use super::backend::{BackendRef, Parsed, Template};
use super::sources::{Id, Kind, Lookup};
use super::{ListenerId, Origin, Placement, Problem, Translation};
use crate::api::PortRef;
use crate::cluster::Name;
use crate::cluster::cache::Entry;
use crate::names;
use k8s_openapi::api::networking::v1::{Ingress, IngressBackend, IngressRule, IngressSpec};
use kube::ResourceExt;
use routes::{Filters, Host, Match, PathMatch, Rule};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Deprecated, but it takes precedence over `ingressClassName`.
const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

#[derive(PartialEq)]
pub(super) struct IngressInfo {
    origin: Origin,
    /// `None` for another class.
    spec: Option<Arc<Spec>>,
}

#[derive(Default, PartialEq)]
struct Spec {
    routes: Vec<(ListenerId, Vec<Host>, Template)>,
    /// Each entry's hosts and Secret.
    tls: Vec<(Vec<Host>, Option<Name>)>,
    invalid: Vec<Problem>,
}

impl Entry for IngressInfo {
    type Object = Ingress;

    fn new(name: Name, mut ingress: Ingress, previous: Option<&IngressInfo>) -> IngressInfo {
        let spec = ingress.spec.take().unwrap_or_default();
        let class = ingress.annotations().get(CLASS_ANNOTATION).or(spec.ingress_class_name.as_ref());
        let spec = class.is_some_and(|class| class == names::INGRESS_CLASS).then(|| {
            let spec = Spec::parse(&Kind::Ingress.id(&name), &spec);
            previous.and_then(|old| old.spec.clone()).filter(|old| **old == spec).unwrap_or_else(|| Arc::new(spec))
        });
        IngressInfo { origin: Origin::new(&ingress.metadata, json!(ingress.status)), spec }
    }
}

impl IngressInfo {
    pub(super) fn translate(&self, id: &Id, lookup: &mut Lookup<'_>) -> Translation {
        let mut result = Translation { origin: self.origin.clone(), ..Translation::default() };
        let Some(spec) = &self.spec else { return Translation { foreign: true, ..result } };
        result.invalid.clone_from(&spec.invalid);
        for (listener, hosts, template) in &spec.routes {
            let route = template.resolve(id, lookup, &mut result);
            let place = |host| Placement { listener: listener.clone(), host, route: route.clone() };
            result.served.placements.extend(hosts.iter().cloned().map(place));
        }
        for (index, (hosts, secret)) in spec.tls.iter().enumerate() {
            // Without a Secret, the hosts rely on another Ingress's certificate.
            let (pair, problem) = secret.as_ref().map(|secret| lookup.certificate(secret)).unwrap_or_default();
            result.unresolved.extend(problem.map(|problem| problem.at(&format!("spec.tls[{index}].secretName"))));
            result.served.certificates.extend(hosts.iter().cloned().zip(pair.into_iter().cycle()));
        }
        result
    }
}

impl Spec {
    fn parse(id: &Id, source: &IngressSpec) -> Spec {
        let mut spec = Spec::default();
        let mut named = BTreeSet::new();
        for (index, rule) in source.rules.iter().flatten().enumerate() {
            named.extend(spec.add_rule(id, &format!("spec.rules[{index}]"), rule));
        }
        if named.is_empty() {
            named.insert(Host::Any);
        }
        for (index, tls) in source.tls.iter().flatten().enumerate() {
            let hosts = match tls.hosts.as_deref().unwrap_or_default() {
                [] => named.iter().cloned().collect(),
                hosts => hosts.iter().filter_map(|host| spec.host(&format!("spec.tls[{index}].hosts"), host)).collect(),
            };
            spec.tls.push((hosts, tls.secret_name.as_deref().map(|name| Name::new(id.name.namespace.clone(), name))));
        }
        if let Some(backend) = &source.default_backend {
            let mut template = Template::new(id);
            spec.add_path(id, &mut template, "spec.defaultBackend", PathMatch::default(), backend);
            named.insert(Host::Any);
            spec.routes.push((ListenerId::DefaultBackend, named.into_iter().collect(), template));
        }
        spec.routes.shrink_to_fit();
        spec
    }

    /// Returns the rule's host, if it is valid.
    fn add_rule(&mut self, id: &Id, field: &str, rule: &IngressRule) -> Option<Host> {
        let host = self.host(&format!("{field}.host"), rule.host.as_deref().unwrap_or("*"))?;
        if host == Host::Any {
            let text = "has no host, so it gets the requests for any host that match no other rule";
            self.invalid.push(Problem::new("NoHost", text).at(field));
        }
        let mut template = Template::new(id);
        for (index, path) in rule.http.iter().flat_map(|http| &http.paths).enumerate() {
            let text = path.path.as_deref().unwrap_or("/").into();
            let condition = if path.path_type == "Exact" { PathMatch::Exact(text) } else { PathMatch::Prefix(text) };
            self.add_path(id, &mut template, &format!("{field}.http.paths[{index}]"), condition, &path.backend);
        }
        self.routes.push((ListenerId::Ingress, vec![host.clone()], template));
        Some(host)
    }

    fn add_path(&mut self, id: &Id, template: &mut Template, field: &str, path: PathMatch, to: &IngressBackend) {
        let rule = Rule { matches: vec![Match { path, ..Match::default() }], ..Rule::default() };
        if let Err(error) = template.push(rule, vec![(field.to_owned(), backend(id, to), 1, Filters::default())]) {
            self.invalid.push(Problem::new("UnsupportedValue", format!("{field}.{error}")));
        }
    }

    fn host(&mut self, field: &str, text: &str) -> Option<Host> {
        let parsed = text.parse().map_err(|error| self.invalid.push(Problem::new("UnsupportedValue", error).at(field)));
        parsed.ok().map(|host| if let Host::Subdomains(domain) = host { Host::OneLabel(domain) } else { host })
    }
}

fn backend(id: &Id, backend: &IngressBackend) -> Parsed {
    let service =
        backend.service.as_ref().ok_or_else(|| Problem::new("InvalidKind", "the backend must be a Service"))?;
    let port = service.port.clone().unwrap_or_default();
    let port = port.name.map_or(PortRef::Number(port.number.unwrap_or_default().into()), PortRef::Name);
    Ok(BackendRef::new(Name::new(id.name.namespace.clone(), service.name.as_str()), port, false))
}
