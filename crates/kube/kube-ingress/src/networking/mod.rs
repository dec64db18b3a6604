//! Translates a `networking.k8s.io/v1` Ingress.
//!
//! [`spec`] parses one Ingress by itself. ingress-nginx merges all Ingresses of a host, which we call [`neighbours`],
//! so [`paths`], [`https`] and [`canaries`] then adjust each route to the [`host_facts`].

mod canaries;
pub(crate) mod host_facts;
mod https;
mod neighbours;
mod paths;
mod spec;

use crate::annotations::Annotations;
use crate::id::{Id, Kind};
use crate::sources::{Lookup, influential_key, ingresses_key, tls_key};
use crate::{ListenerId, Origin, Placement, Problem, TlsHost, Translation, users};
use host_facts::{HostFacts, TlsSection};
use k8s_openapi::api::networking::v1::{Ingress, IngressSpec};
use kube::ResourceExt;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::names::{self, CLASS_ANNOTATION};
use neighbours::Neighbours;
use paths::Fitter;
use routes::Host;
use routes::guards::Guards;
use routes::pattern::PatternBudget;
use routes::rule::Route;
use serde_json::json;
use spec::{HostRules, Parser, PathType, Spec, TlsEntry};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

#[derive(PartialEq)]
pub struct IngressInfo {
    id: Id,
    origin: Origin,
    /// `None` for an Ingress of another class.
    spec: Option<Arc<Spec>>,
    /// `None` if no annotation concerns us.
    annotated: Option<Box<Annotated>>,
}

/// What is needed to parse an annotated Ingress again at each translation. The effect of its annotations depends on
/// Secrets and on other Ingresses, which may have changed.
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
        // Guards and the hosts with regular expressions depend on other objects, so only `parse_again` has them.
        let spec = Parser::new(&id, &annotations, None, &BTreeSet::new()).parse(&source);
        // An unchanged spec keeps its `Arc`, so that the activator and the cache go on sharing its routes.
        let spec = match previous.and_then(|old| old.spec.as_ref()) {
            Some(old) if **old == spec => old.clone(),
            _ => Arc::new(spec),
        };
        let annotated = (annotations != Annotations::default()).then(|| Box::new(Annotated { annotations, source }));
        IngressInfo { id, origin, spec: Some(spec), annotated }
    }

    /// Returns the keys under which [`Lookup`] finds this Ingress by host. An Ingress is *influential* if it can change
    /// how the host's other Ingresses are served.
    fn keys(&self) -> Vec<Key> {
        let own = self.annotations();
        let is_influential =
            own.canary.is_some() || own.may_ask_for_regex() || own.controls_access() || own.snippets.server.is_some();
        let mut keys = Vec::new();
        for host in self.spec.iter().flat_map(|spec| spec.hosts()).collect::<BTreeSet<_>>() {
            keys.push(ingresses_key(host));
            if self.tls_section(host) != TlsSection::Absent {
                keys.push(tls_key(host));
            }
            if is_influential {
                keys.push(influential_key(host));
            }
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

    fn rules_at<'s>(&'s self, listener: &ListenerId, host: &Host) -> impl Iterator<Item = &'s HostRules> {
        self.spec.iter().flat_map(|spec| spec.at(listener, host))
    }

    fn has_rules_at(&self, listener: &ListenerId, host: &Host) -> bool {
        self.rules_at(listener, host).next().is_some()
    }

    fn tls_section(&self, host: &Host) -> TlsSection {
        match &self.spec {
            Some(spec) if spec.lists_under_tls(host) => TlsSection::ListsHost,
            Some(spec) if !spec.tls.is_empty() => TlsSection::ForOtherHosts,
            _ => TlsSection::Absent,
        }
    }

    pub(super) fn translate(&self, lookup: &mut Lookup<'_>) -> Translation {
        let mut result = Translation { origin: self.origin.clone(), ..Translation::default() };
        let Some(mut spec) = self.spec.clone() else { return Translation { foreign: true, ..result } };
        if let Some(annotated) = &self.annotated {
            spec = Arc::new(self.parse_again(annotated, &spec, lookup, &mut result.invalid));
        }
        result.invalid.extend_from_slice(&spec.invalid);
        result.served.is_catch_all = spec.is_catch_all();
        let patterns = &mut PatternBudget::default();
        for rules in &spec.routes {
            let route = rules.template.resolve(&self.id, lookup, &mut result);
            // A canary has no routes of its own. Its main Ingress takes its backends.
            if self.annotations().canary.is_some() {
                result.canaries.get_or_insert_default().offered_paths += route.rules.len() * rules.hosts.len();
                continue;
            }
            for host in &rules.hosts {
                let route = self.adjust_to_neighbours(rules, host, route.clone(), patterns, lookup, &mut result);
                result.served.placements.push(Placement {
                    listener: rules.listener.clone(),
                    host: host.clone(),
                    route,
                });
            }
        }
        for (index, TlsEntry { hosts, secret }) in spec.tls.iter().enumerate() {
            // Without a Secret, the hosts rely on another Ingress's certificate.
            if let Some(secret) = secret {
                lookup.add_certificate(&format!("spec.tls[{index}]"), hosts, secret, &mut result);
            }
            result
                .served
                .tls_hosts
                .extend(hosts.iter().map(|host| TlsHost { host: host.clone(), has_secret: secret.is_some() }));
        }
        result
    }

    /// Parses the rules with what only other objects can tell: the users of basic auth, and the hosts whose paths are
    /// regular expressions.
    fn parse_again(
        &self,
        annotated: &Annotated,
        spec: &Spec,
        lookup: &mut Lookup<'_>,
        problems: &mut Vec<Problem>,
    ) -> Spec {
        let Annotated { annotations, source } = annotated;
        let read_users = |source: &_| users::read(source, &self.id, lookup, problems);
        let guards = annotations.guards.as_ref().map(|guards| guards.with_users(read_users));
        problems.extend_from_slice(&annotations.problems);
        let regex_hosts =
            spec.hosts().filter(|host| Neighbours::new(self, host, lookup).is_regex_for_us()).cloned().collect();
        Parser::new(&self.id, annotations, guards, &regex_hosts).parse(source)
    }

    /// Adjusts a route to the host's other Ingresses.
    fn adjust_to_neighbours(
        &self,
        rules: &HostRules,
        host: &Host,
        mut route: Arc<Route>,
        patterns: &mut PatternBudget,
        lookup: &mut Lookup<'_>,
        result: &mut Translation,
    ) -> Arc<Route> {
        let neighbours = Neighbours::new(self, host, lookup);
        if rules.listener == ListenerId::Ingress {
            let mut fitter = Fitter::new(self.annotations(), &neighbours, patterns);
            let fitted = fitter.fit(&route.rules, &rules.types);
            if fitted != route.rules {
                Arc::make_mut(&mut route).rules = fitted;
            }
            result.warnings.append(&mut fitter.problems);
        }
        https::set_redirects(self, host, &neighbours, &mut route, lookup, result);
        self.apply_host_settings(&neighbours.facts, &mut route, result);
        // Canaries come last, because their rules are copies of the finished main rules.
        canaries::split(self, &neighbours.facts, &rules.listener, host, &mut route, lookup, result);
        route
    }

    /// Applies the host's server snippet, and closes the route if another Ingress closes the whole host.
    fn apply_host_settings(&self, facts: &HostFacts, route: &mut Arc<Route>, result: &mut Translation) {
        // ingress-nginx uses only a host's first server snippet.
        if let Some(snippet) =
            facts.server_snippets.over(self).and_then(|peer| peer.annotations().snippets.server.as_ref())
        {
            for rule in &mut Arc::make_mut(route).rules {
                snippet.pass_down(&self.annotations().snippets.location, rule);
            }
        }
        // An Ingress that closes its hosts is closed already, for a reason of its own.
        if !self.annotations().closes_hosts
            && let Some(other) = facts.closers.over(self)
        {
            let cause = "it has an access check for the whole host, which is not supported";
            result.invalid.insert(0, Problem::closing(&other.id.to_string(), cause));
            let closed = Guards::closed();
            for rule in &mut Arc::make_mut(route).rules {
                rule.guards = Some(closed.clone());
            }
        }
    }
}
