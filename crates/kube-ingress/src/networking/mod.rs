//! Translates a `networking.k8s.io/v1` Ingress.

mod canaries;
mod neighbours;
mod paths;
mod spec;

use crate::annotations::Annotations;
use crate::canary::Usage;
use crate::id::{Id, Kind};
use crate::sources::{Lookup, host_key, ingresses_key};
use crate::{ListenerId, Origin, Placement, Problem, Reason, Translation, users};
use k8s_openapi::api::networking::v1::{Ingress, IngressSpec};
use kube::ResourceExt;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::names::{self, CLASS_ANNOTATION};
use neighbours::Neighbours;
use paths::Fitter;
use routes::Host;
use routes::guards::{Guards, HttpsRedirect};
use routes::rule::Route;
use serde_json::json;
use spec::{HostRules, Parser, PathType, Spec};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

#[derive(PartialEq)]
pub struct IngressInfo {
    id: Id,
    origin: Origin,
    /// `None` for another class.
    spec: Option<Arc<Spec>>,
    /// `None` if no annotation concerns us.
    annotated: Option<Box<Annotated>>,
}

/// Its rules are parsed again when it is translated, because Secrets and other Ingresses change them.
#[derive(PartialEq)]
struct Annotated {
    annotations: Annotations,
    source: IngressSpec,
}

impl Entry for IngressInfo {
    type Object = Ingress;

    fn new(name: Name, mut ingress: Ingress, previous: Option<&IngressInfo>) -> IngressInfo {
        let id = Kind::Ingress.id(&name);
        let source = ingress.spec.take().unwrap_or_default();
        let origin = Origin::new(&ingress.metadata, json!(ingress.status));
        let class = ingress.annotations().get(CLASS_ANNOTATION).or(source.ingress_class_name.as_ref());
        if class.is_none_or(|class| class != names::INGRESS_CLASS) {
            return IngressInfo { id, origin, spec: None, annotated: None };
        }
        let annotations = Annotations::read(ingress.annotations(), &name.namespace);
        let spec = Parser::new(&id, &annotations, None, &BTreeSet::new()).parse(&source);
        let spec =
            previous.and_then(|old| old.spec.clone()).filter(|old| **old == spec).unwrap_or_else(|| Arc::new(spec));
        let annotated = (annotations != Annotations::default()).then(|| Box::new(Annotated { annotations, source }));
        IngressInfo { id, origin, spec: Some(spec), annotated }
    }

    fn keys(&self) -> Vec<Key> {
        let own = self.annotations();
        let is_influential = own.canary.is_some() || own.may_ask_for_regex() || own.controls_access();
        let mut keys = Vec::new();
        for host in self.spec.iter().flat_map(|spec| spec.hosts()).collect::<BTreeSet<_>>() {
            keys.push(ingresses_key(host));
            keys.extend(is_influential.then(|| host_key(host)));
        }
        keys
    }
}

impl IngressInfo {
    fn annotations(&self) -> &Annotations {
        static NONE: LazyLock<Annotations> = LazyLock::new(Annotations::default);
        self.annotated.as_ref().map_or(&NONE, |annotated| &annotated.annotations)
    }

    /// Oldest first, then by namespace and name.
    fn precedence(&self) -> impl Ord {
        (self.origin.created, &self.id)
    }

    fn paths(&self, host: &Host) -> impl Iterator<Item = (&str, PathType)> {
        self.spec.iter().flat_map(|spec| spec.paths(host))
    }

    fn is_beside(&self, other: &Id) -> bool {
        self.id.name.namespace == other.name.namespace
    }

    pub(super) fn translate(&self, lookup: &mut Lookup<'_>) -> Translation {
        let id = &self.id;
        let mut result =
            Translation { origin: self.origin.clone(), influence: self.keys().into(), ..Translation::default() };
        let Some(mut spec) = self.spec.clone() else { return Translation { foreign: true, ..result } };
        if let Some(Annotated { annotations, source }) = self.annotated.as_deref() {
            let load = |source: &_| users::read(source, id, lookup, &mut result.invalid);
            let guards = annotations.guards.as_ref().map(|guards| guards.with_users(load));
            let hosts = spec.hosts().filter(|host| Neighbours::new(self, host, lookup).is_regex()).cloned().collect();
            spec = Arc::new(Parser::new(id, annotations, guards, &hosts).parse(source));
            result.invalid.extend_from_slice(&annotations.problems);
        }
        result.invalid.extend_from_slice(&spec.invalid);
        result.served.is_catch_all = spec.is_catch_all();
        for rules in &spec.routes {
            let route = rules.template.resolve(id, lookup, &mut result);
            if self.annotations().canary.is_some() {
                let before = if let Some(Usage::Offers(paths)) = result.canaries.as_deref() { *paths } else { 0 };
                result.canaries = Some(Box::new(Usage::Offers(before + route.rules.len() * rules.hosts.len())));
                continue;
            }
            for host in &rules.hosts {
                let route = self.beside_others(rules, host, route.clone(), lookup, &mut result);
                let listener = rules.listener.clone();
                result.served.placements.push(Placement { listener, host: host.clone(), route });
            }
        }
        for (index, (hosts, secret)) in spec.tls.iter().enumerate() {
            // Without a Secret, the hosts rely on another Ingress's certificate.
            let (pair, problem) = secret.as_ref().map(|secret| lookup.certificate(secret)).unwrap_or_default();
            result.unresolved.extend(problem.map(|problem| problem.at(&format!("spec.tls[{index}].secretName"))));
            result.served.certificates.extend(hosts.iter().cloned().zip(pair.into_iter().cycle()));
            result.served.tls_hosts.extend(hosts.iter().map(|host| (host.clone(), secret.is_some())));
        }
        result
    }

    /// The route as the host's other Ingresses leave it.
    fn beside_others(
        &self,
        rules: &HostRules,
        host: &Host,
        mut route: Arc<Route>,
        lookup: &mut Lookup<'_>,
        result: &mut Translation,
    ) -> Arc<Route> {
        let neighbours = Neighbours::new(self, host, lookup);
        if rules.listener == ListenerId::Ingress {
            let mut fitter = Fitter::new(self.annotations(), &neighbours);
            let fitted = fitter.fit(&route.rules, &rules.types);
            if fitted != route.rules {
                Arc::make_mut(&mut route).rules = fitted;
            }
            result.warnings.append(&mut fitter.problems);
        }
        if neighbours.has_tls() {
            keep_passwords_encrypted(&mut route, result);
        }
        if let Some(other) = self.closing_peer(host, lookup) {
            let cause = "it has an access check for the whole host, which is not supported";
            result.invalid.insert(0, Problem::closing(&other.id.to_string(), cause));
            let closed = Guards::closed();
            Arc::make_mut(&mut route).rules.iter_mut().for_each(|rule| rule.guards = Some(closed.clone()));
        }
        canaries::split(self, (&rules.listener, host), &mut route, lookup, result);
        route
    }

    /// Another Ingress whose unsupported access check applies to the whole host.
    fn closing_peer(&self, host: &Host, lookup: &mut Lookup<'_>) -> Option<Arc<IngressInfo>> {
        if self.annotations().closes_hosts {
            return None;
        }
        let closes = |peer: &Arc<IngressInfo>| {
            // A newer Ingress of another namespace must not take the host down.
            let counts = peer.is_beside(&self.id) || peer.origin.created <= self.origin.created;
            let has_rule = peer.spec.iter().flat_map(|it| it.at(&ListenerId::Ingress, host)).next().is_some();
            peer.annotations().closes_hosts && peer.annotations().canary.is_none() && counts && has_rule
        };
        lookup.influences(host).into_iter().filter(closes).min_by(|a, b| a.precedence().cmp(&b.precedence()))
    }
}

/// For a host that is listed under `tls`: redirects the rules with auth even while its certificate is missing.
fn keep_passwords_encrypted(route: &mut Arc<Route>, result: &mut Translation) {
    let mut replaced = None::<(Arc<Guards>, Arc<Guards>)>;
    for index in 0..route.rules.len() {
        let Some(guards) = route.rules[index].guards.clone() else { continue };
        let needs_redirect = match guards.https_redirect {
            Some(HttpsRedirect::Always) => false,
            Some(HttpsRedirect::WithCertificate) => guards.basic_auth.is_some() || guards.external_auth.is_some(),
            Some(HttpsRedirect::Never) => {
                let text = "the redirect to HTTPS is turned off, so the password is also asked for over plain HTTP";
                result.warnings.push(Problem::new(Reason::ClearTextPassword, text));
                false
            }
            None => guards.basic_auth.is_some(),
        };
        if needs_redirect {
            // Rules that shared their guards still do, and with them the passwords that were verified.
            replaced.take_if(|(old, _)| !Arc::ptr_eq(old, &guards));
            let redirecting =
                || Arc::new(Guards { https_redirect: Some(HttpsRedirect::Always), ..Guards::clone(&guards) });
            let (_, new) = replaced.get_or_insert_with(|| (guards.clone(), redirecting()));
            Arc::make_mut(route).rules[index].guards = Some(new.clone());
        }
    }
}
