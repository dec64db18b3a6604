//! Translates a `networking.k8s.io/v1` Ingress.

mod spec;

use super::annotations::Annotations;
use super::canary::Usage;
use super::sources::{Id, Kind, Lookup, host_key};
use super::{ListenerId, Origin, Placement, Problem, Translation, users};
use crate::cluster::Name;
use crate::cluster::cache::{Entry, Key};
use crate::names;
use k8s_openapi::api::networking::v1::{Ingress, IngressSpec};
use kube::ResourceExt;
use routes::internal::{Guards, Route};
use routes::{Host, Target};
use serde_json::json;
use spec::{Parser, Spec};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

/// Deprecated, but it takes precedence over `ingressClassName`.
pub(super) const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

#[derive(PartialEq)]
pub(super) struct IngressInfo {
    origin: Origin,
    /// `None` for another class.
    spec: Option<Arc<Spec>>,
    /// `None` if no annotation concerns us.
    annotated: Option<Box<Annotated>>,
}

/// Its rules are parsed again when it is translated, because Secrets and other Ingresses change them.
#[derive(PartialEq)]
struct Annotated {
    id: Id,
    annotations: Annotations,
    source: IngressSpec,
}

impl Entry for IngressInfo {
    type Object = Ingress;

    fn new(name: Name, mut ingress: Ingress, previous: Option<&IngressInfo>) -> IngressInfo {
        let (source, origin) =
            (ingress.spec.take().unwrap_or_default(), Origin::new(&ingress.metadata, json!(ingress.status)));
        let class = ingress.annotations().get(CLASS_ANNOTATION).or(source.ingress_class_name.as_ref());
        if class.is_none_or(|class| class != names::INGRESS_CLASS) {
            return IngressInfo { origin, spec: None, annotated: None };
        }
        let (id, annotations) = (Kind::Ingress.id(&name), Annotations::read(ingress.annotations(), &name.namespace));
        let spec = Parser::new(&id, &annotations, None, &BTreeSet::new()).parse(&source);
        let spec =
            previous.and_then(|old| old.spec.clone()).filter(|old| **old == spec).unwrap_or_else(|| Arc::new(spec));
        let annotated =
            (annotations != Annotations::default()).then(|| Box::new(Annotated { id, annotations, source }));
        IngressInfo { origin, spec: Some(spec), annotated }
    }

    fn keys(&self) -> Vec<Key> {
        let Annotations { canary, use_regex, closes_hosts, .. } = self.annotations();
        let spec = self.spec.iter().filter(|_| canary.is_some() || *use_regex || *closes_hosts);
        spec.flat_map(|spec| spec.hosts()).map(host_key).collect()
    }
}

impl IngressInfo {
    fn annotations(&self) -> &Annotations {
        static NONE: LazyLock<Annotations> = LazyLock::new(Annotations::default);
        self.annotated.as_ref().map_or(&NONE, |annotated| &annotated.annotations)
    }

    pub(super) fn translate(&self, id: &Id, lookup: &mut Lookup<'_>) -> Translation {
        let mut result =
            Translation { origin: self.origin.clone(), influence: self.keys().into(), ..Translation::default() };
        let Some(mut spec) = self.spec.clone() else { return Translation { foreign: true, ..result } };
        if let Some(Annotated { annotations, source, .. }) = self.annotated.as_deref() {
            let load = |source: &_| users::read(source, id, lookup, &mut result.invalid);
            let guards = annotations.guards.as_ref().map(|guards| guards.with_users(load));
            // In ingress-nginx, one Ingress with regular expressions makes them of all paths of its host.
            let is_regex = |peer: &Arc<IngressInfo>| peer.is_beside(id) && peer.annotations().use_regex;
            let hosts = spec.hosts().filter(|host| lookup.influences(host).iter().any(is_regex)).cloned().collect();
            spec = Arc::new(Parser::new(id, annotations, guards, &hosts).parse(source));
            result.invalid.extend_from_slice(&annotations.problems);
        }
        result.invalid.extend_from_slice(&spec.invalid);
        for (listener, hosts, template) in &spec.routes {
            let route = template.resolve(id, lookup, &mut result);
            if self.annotations().canary.is_some() {
                let before = if let Some(Usage::Offers(paths)) = result.canaries.as_deref() { *paths } else { 0 };
                result.canaries = Some(Box::new(Usage::Offers(before + route.rules.len() * hosts.len())));
                continue;
            }
            for host in hosts {
                let route = self.beside_others(id, (listener, host), route.clone(), lookup, &mut result);
                result.served.placements.push(Placement { listener: listener.clone(), host: host.clone(), route });
            }
        }
        for (index, (hosts, secret)) in spec.tls.iter().enumerate() {
            // Without a Secret, the hosts rely on another Ingress's certificate.
            let (pair, problem) = secret.as_ref().map(|secret| lookup.certificate(secret)).unwrap_or_default();
            result.unresolved.extend(problem.map(|problem| problem.at(&format!("spec.tls[{index}].secretName"))));
            result.served.certificates.extend(hosts.iter().cloned().zip(pair.into_iter().cycle()));
        }
        result
    }

    fn is_beside(&self, other: &Id) -> bool {
        self.annotated.as_ref().is_some_and(|annotated| annotated.id.name.namespace == other.name.namespace)
    }

    /// The route as the host's other Ingresses leave it: closed, or shared with canaries.
    fn beside_others(
        &self,
        id: &Id,
        (listener, host): (&ListenerId, &Host),
        mut route: Arc<Route>,
        lookup: &mut Lookup<'_>,
        result: &mut Translation,
    ) -> Arc<Route> {
        let mut peers = lookup.influences(host);
        peers.sort_by_key(|peer| peer.origin.created);
        let mut is_split = BTreeSet::new();
        for (peer, other) in peers.iter().filter_map(|peer| Some((peer, peer.annotated.as_deref()?))) {
            let Some(canary) = other.annotations.canary.as_ref() else {
                // A newer Ingress of another namespace must not take the host down.
                let counts = peer.is_beside(id) || peer.origin.created <= self.origin.created;
                let has_rule = peer.spec.iter().flat_map(|it| it.at(&ListenerId::Ingress, host)).next().is_some();
                if other.annotations.closes_hosts && counts && has_rule && !self.annotations().closes_hosts {
                    let cause = "it has an access check for the whole host, which is not supported";
                    result.invalid.insert(0, Problem::closing(&other.id.to_string(), cause));
                    let closed = Guards::closed();
                    Arc::make_mut(&mut route).rules.iter_mut().for_each(|rule| rule.guards = Some(closed.clone()));
                }
                continue;
            };
            for template in peer.spec.iter().filter(|_| peer.is_beside(id)).flat_map(|spec| spec.at(listener, host)) {
                let mut own = Translation::default();
                for offer in &template.resolve(&other.id, lookup, &mut own).rules {
                    let path = offer.matches[0].path_text();
                    let found = route.rules.iter().position(|rule| rule.matches[0].path_text() == path);
                    let Some(index) = found.filter(|_| is_split.insert(path.to_owned())) else { continue };
                    let problem = canary_problem(&other.annotations, self.annotations(), id);
                    let is_safe = problem.is_none() || !other.annotations.controls_access();
                    for backend in offer.backends.iter().filter(|it| is_safe && it.target != Target::Unresolved) {
                        let rules = canary.split(&route.rules[index], backend);
                        Arc::make_mut(&mut route).rules.splice(index..=index, rules);
                    }
                    if let Usage::Takes(all) =
                        &mut **result.canaries.get_or_insert_with(|| Box::new(Usage::Takes(Vec::new())))
                    {
                        all.push((other.id.name.clone(), problem));
                    }
                }
                result.served.upstreams.append(&mut own.served.upstreams);
            }
        }
        route
    }
}

/// A canary's requests are treated as its main Ingress says.
fn canary_problem(canary: &Annotations, main: &Annotations, main_id: &Id) -> Option<Problem> {
    (!canary.adds_nothing_to(main)).then(|| match canary.controls_access() {
        true => Problem::new("CanaryNotServed", format!("its access checks differ from those of {main_id}")),
        false => Problem::new(
            "AnnotationIgnored",
            format!("only the canary's own annotations count; the rest are those of {main_id}"),
        ),
    })
}
