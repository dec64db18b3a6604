//! Attaches an HTTPRoute or GRPCRoute to the listeners of its parents.

use super::api::{self, Object, Reference, RouteSpec};
use super::unknown::{self, Decoded};
use super::{Gateway, Listener, rule};
use crate::annotations::own;
use crate::id::{Id, Kind};
use crate::sources::Lookup;
use crate::template::Template;
use crate::{ListenerId, Origin, Placement, Problem, Reason, Served, Translation, users};
use kube::core::{Selector, SelectorExt};
use kube_api::cache::Entry;
use kube_api::name::Name;
use kube_api::names;
use routes::Host;
use routes::guards::Guards;
use routes::host::covers as covers_host;
use routes::pattern::PatternBudget;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(PartialEq)]
pub struct RouteInfo {
    origin: Origin,
    parents: Box<[Arc<Reference>]>,
    hosts: Box<[Host]>,
    template: Template,
    invalid: Vec<Problem>,
    warnings: Box<[Problem]>,
    /// Set if no part of the route can be served.
    rejected: Option<Problem>,
}

impl Entry for RouteInfo {
    type Object = Decoded<RouteSpec>;
    const OPTIONAL: bool = true;

    fn new(name: Name, Decoded { object, unknown }: Self::Object, previous: Option<&RouteInfo>) -> RouteInfo {
        let Object { kind, metadata, spec, status } = object;
        let kind = if kind == Kind::GrpcRoute.name() { Kind::GrpcRoute } else { Kind::HttpRoute };
        let id = kind.id(&name);
        let mut template = Template::new(&id);
        let mut invalid = Vec::new();
        let annotations = metadata.annotations.clone().unwrap_or_default();
        let mut warnings = Vec::from_iter(own::unknown(&annotations));
        let misplaced = own::of_nginx(&annotations).map(|key| own::misplaced_on(&id, key));
        let (guards, guards_problem) = match own::guards(&annotations, &name.namespace) {
            Ok(guards) if misplaced.is_some() && !guards.controls_access() => (Some(Guards::closed()), misplaced),
            Ok(guards) if guards == Guards::default() => (None, None),
            Ok(guards) => (Some(Arc::new(guards)), None),
            Err(problem) => (Some(Guards::closed()), Some(problem)),
        };
        let mut not_understood = unknown.outside("spec.rules[").map(unknown::refusal);
        if api::is_on(spec.use_default_gateways.as_deref()) {
            not_understood = Some("spec.useDefaultGateways: is not supported".to_owned());
        }
        let guards = if not_understood.is_some() { Some(Guards::closed()) } else { guards };
        let not_understood = not_understood.map(|message| Problem::new(Reason::UnsupportedValue, message));
        let patterns = &mut PatternBudget::default();
        for (index, source) in spec.rules.iter().enumerate() {
            let field = format!("spec.rules[{index}]");
            let prefix = format!("{field}.");
            let unknown = Vec::from_iter(unknown.after(&prefix));
            let written = rule::Written { field: &field, source, unknown: &unknown };
            match rule::add(&mut template, &id, written, guards.as_ref(), patterns) {
                Ok(warning) => warnings.extend(warning),
                Err(error) => invalid.push(Problem::new(Reason::UnsupportedValue, error).at(&field)),
            }
        }
        let hosts: Result<Box<[Host]>, String> = match spec.hostnames.as_slice() {
            [] => Ok([Host::Any].into()),
            names => names.iter().map(|name| name.parse()).collect(),
        };
        // A route with an access check stays even without a valid rule, or another route could serve its requests.
        let has_nothing_to_serve = invalid.len() == spec.rules.len() && !template.controls_access();
        let rejected = match &hosts {
            Err(error) => Some(Problem::new(Reason::UnsupportedValue, error).at("spec.hostnames")),
            Ok(_) if has_nothing_to_serve => invalid.first().cloned(),
            Ok(_) => None,
        };
        // An unchanged template keeps its `Arc`, so that the activator and the cache go on sharing the route.
        if let Some(previous) = previous
            && previous.template == template
        {
            template = previous.template.clone();
        }
        RouteInfo {
            origin: Origin::new(&metadata, our_part(&status)),
            parents: spec.parent_refs.into_iter().filter(|parent| parent.is(Kind::Gateway)).map(Arc::new).collect(),
            rejected,
            hosts: hosts.unwrap_or_default(),
            template,
            invalid: not_understood.into_iter().chain(guards_problem).chain(invalid).collect(),
            warnings: warnings.into(),
        }
    }
}

/// Returns a route's status without the entries of other controllers.
fn our_part(status: &serde_json::Value) -> serde_json::Value {
    let entries = status["parents"].as_array().into_iter().flatten();
    json!({"parents": Vec::from_iter(entries.filter(|entry| entry["controllerName"] == names::GATEWAY_CONTROLLER))})
}

impl RouteInfo {
    /// Places the route on the listeners that accept it. `gateway` returns a Gateway if it is ours.
    pub(crate) fn translate<'a>(
        &self,
        id: &Id,
        gateway: impl Fn(&Name) -> Option<&'a Gateway>,
        lookup: &mut Lookup<'_>,
    ) -> Translation {
        let mut result = Translation { origin: self.origin.clone(), ..Translation::default() };
        // Two parents can select the same listener.
        let mut places = BTreeSet::new();
        for parent in &self.parents {
            let name = parent.name_from(&id.name);
            lookup.depend_on(Kind::Gateway, &name);
            let Some(gateway) = gateway(&name) else { continue };
            match self.attach(id, parent, gateway, lookup) {
                Ok(listeners) => {
                    places.extend(listeners.into_iter().map(|(index, host)| (name.clone(), index, host)));
                    result.parents.push((parent.clone(), Ok(())));
                }
                Err(problem) => result.parents.push((parent.clone(), Err(problem))),
            }
        }
        // A route that names none of our Gateways is another controller's.
        if result.parents.is_empty() {
            return Translation { foreign: true, ..result };
        }
        result.parents.shrink_to_fit();
        result.invalid.clone_from(&self.invalid);
        result.warnings = self.warnings.to_vec();
        let route = self.template.resolve(id, lookup, &mut result);
        let route = route.with_users(|source| users::read(source, id, lookup, &mut result.invalid));
        if places.is_empty() {
            // The backends were resolved only for the status, so nothing waits for their DNS names.
            lookup.awaited.clear();
            result.served = Served::default();
        }
        result.served.placements.extend(places.into_iter().map(|(gateway, index, host)| Placement {
            listener: ListenerId::Gateway(gateway, index),
            host,
            route: route.clone(),
        }));
        result
    }

    /// The listeners that take the route, by index, and for which hosts.
    fn attach(
        &self,
        id: &Id,
        parent: &Reference,
        gateway: &Gateway,
        lookup: &mut Lookup<'_>,
    ) -> Result<Vec<(usize, Host)>, Problem> {
        if let Some(problem) = &self.rejected {
            return Err(problem.clone());
        }
        let name = parent.name_from(&id.name);
        let no_listener =
            |reason, field, text| Err(Problem::new(reason, format!("no listener of Gateway {name} {text}")).at(field));
        let mut listeners: Vec<_> = gateway.listeners.iter().enumerate().collect();
        listeners.retain(|(_, listener)| {
            parent.section_name.as_deref().is_none_or(|section| section == listener.name)
                && parent.port.is_none_or(|port| port == listener.port)
        });
        if listeners.is_empty() {
            return no_listener(Reason::NoMatchingParent, "spec.parentRefs", "has this sectionName and port");
        }
        listeners.retain(|(_, listener)| allows(listener, &name, id, lookup));
        if listeners.is_empty() {
            return no_listener(
                Reason::NotAllowedByListeners,
                "spec.parentRefs",
                "allows this kind from this namespace",
            );
        }
        let mut attached = Vec::new();
        for (index, listener) in listeners {
            attached.extend(self.hosts.iter().filter_map(|host| Some((index, intersection(host, &listener.host)?))));
        }
        if attached.is_empty() {
            return no_listener(Reason::NoMatchingListenerHostname, "spec.hostnames", "serves any of these hosts");
        }
        Ok(attached)
    }
}

fn allows(listener: &Listener, gateway: &Name, route: &Id, lookup: &mut Lookup<'_>) -> bool {
    if !listener.kinds.contains(&route.kind) {
        return false;
    }
    match listener.namespaces.from.as_str() {
        "All" => true,
        "Same" | "" => gateway.namespace == route.name.namespace,
        "Selector" => {
            let Some(Ok(selector)) = listener.namespaces.selector.clone().map(Selector::try_from) else { return false };
            lookup.namespace(&route.name).is_some_and(|namespace| selector.matches(&namespace.labels))
        }
        _ => false,
    }
}

/// The narrower of two patterns, if one contains the other.
fn intersection(a: &Host, b: &Host) -> Option<Host> {
    if covers_host(a, b) { Some(b.clone()) } else { covers_host(b, a).then(|| a.clone()) }
}
