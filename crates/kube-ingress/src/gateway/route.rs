//! Attaches an HTTPRoute or GRPCRoute to the listeners of its parents.

use super::api::{Object, Reference, RouteSpec};
use super::{Gateway, Listener, rule};
use crate::annotations::own;
use crate::backend::Template;
use crate::id::{Id, Kind};
use crate::sources::Lookup;
use crate::{ListenerId, Origin, Placement, Problem, Reason, Served, Translation, users};
use kube::core::{Selector, SelectorExt};
use kube_api::cache::Entry;
use kube_api::name::Name;
use kube_api::names;
use routes::Host;
use routes::guards::Guards;
use routes::host::covers as covers_host;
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
    /// Set if no part of it can be served.
    rejected: Option<Problem>,
}

impl Entry for RouteInfo {
    type Object = Object<RouteSpec>;
    const OPTIONAL: bool = true;

    fn new(name: Name, route: Self::Object, previous: Option<&RouteInfo>) -> RouteInfo {
        let Object { kind, metadata, spec, status } = route;
        let id = if kind == Kind::GrpcRoute.name() { Kind::GrpcRoute } else { Kind::HttpRoute }.id(&name);
        let mut template = Template::new(&id);
        let mut invalid = Vec::new();
        let annotations = metadata.annotations.clone().unwrap_or_default();
        let misplaced = own::of_nginx(&annotations).map(|key| own::ignored_on(&id, key));
        let guards = own::guards(&annotations, &name.namespace);
        let (guards, closing) = match guards {
            Ok(guards) => ((guards != Guards::default()).then(|| Arc::new(guards)), None),
            Err(problem) => (Some(Guards::closed()), Some(problem)),
        };
        for (index, source) in spec.rules.iter().enumerate() {
            let field = format!("spec.rules[{index}]");
            if let Err(error) = rule::add(&mut template, &id, &field, source, guards.as_ref()) {
                invalid.push(Problem::new(Reason::UnsupportedValue, error).at(&field));
            }
        }
        let hosts: Result<Box<[Host]>, String> = match spec.hostnames.as_slice() {
            [] => Ok([Host::Any].into()),
            names => names.iter().map(|name| name.parse()).collect(),
        };
        let entries = status["parents"].as_array().into_iter().flatten();
        let ours: Vec<_> = entries.filter(|entry| entry["controllerName"] == names::GATEWAY_CONTROLLER).collect();
        RouteInfo {
            origin: Origin::new(&metadata, json!({"parents": ours})),
            parents: spec.parent_refs.into_iter().filter(|parent| parent.is(Kind::Gateway)).map(Arc::new).collect(),
            rejected: match &hosts {
                Err(error) => Some(Problem::new(Reason::UnsupportedValue, error).at("spec.hostnames")),
                // Its rules must stay, or another route could serve their requests.
                Ok(_) if template.controls_access() => None,
                Ok(_) if invalid.len() == spec.rules.len() => invalid.first().cloned(),
                Ok(_) => None,
            },
            hosts: hosts.unwrap_or_default(),
            // After a status write, the activator still holds the previous copy.
            template: previous.map(|old| &old.template).filter(|old| **old == template).cloned().unwrap_or(template),
            invalid: closing.into_iter().chain(invalid).collect(),
            warnings: misplaced.into_iter().chain(own::unknown(&annotations)).collect(),
        }
    }
}

impl RouteInfo {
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
            let accepted = self.attach(id, parent, gateway, lookup).map(|attached| {
                places.extend(attached.into_iter().map(|(index, host)| (name.clone(), index, host)));
            });
            result.parents.push((parent.clone(), accepted));
        }
        if result.parents.is_empty() {
            return Translation { foreign: true, ..result };
        }
        result.parents.shrink_to_fit();
        result.invalid.clone_from(&self.invalid);
        result.warnings = self.warnings.to_vec();
        let route = self.template.resolve(id, lookup, &mut result);
        let route = route.with_users(|source| users::read(source, id, lookup, &mut result.invalid));
        if places.is_empty() {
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
        let none =
            |reason, field, text| Err(Problem::new(reason, format!("no listener of Gateway {name} {text}")).at(field));
        let mut listeners: Vec<_> = gateway.listeners.iter().enumerate().collect();
        listeners.retain(|(_, listener)| {
            parent.section_name.as_deref().is_none_or(|section| section == listener.name)
                && parent.port.is_none_or(|port| port == listener.port)
        });
        if listeners.is_empty() {
            return none(Reason::NoMatchingParent, "spec.parentRefs", "has this sectionName and port");
        }
        listeners.retain(|(_, listener)| allows(listener, &name, id, lookup));
        if listeners.is_empty() {
            return none(Reason::NotAllowedByListeners, "spec.parentRefs", "allows this kind from this namespace");
        }
        let mut attached = Vec::new();
        for (index, listener) in listeners {
            attached.extend(self.hosts.iter().filter_map(|host| Some((index, intersection(host, &listener.host)?))));
        }
        if attached.is_empty() {
            return none(Reason::NoMatchingListenerHostname, "spec.hostnames", "serves any of these hosts");
        }
        Ok(attached)
    }
}

fn allows(listener: &Listener, gateway: &Name, route: &Id, lookup: &mut Lookup<'_>) -> bool {
    listener.kinds.contains(&route.kind)
        && match listener.namespaces.from.as_str() {
            "All" => true,
            "Same" | "" => gateway.namespace == route.name.namespace,
            "Selector" => {
                let selector = listener.namespaces.selector.clone().and_then(|labels| Selector::try_from(labels).ok());
                let both = selector.zip(lookup.namespace(&route.name));
                both.is_some_and(|(selector, namespace)| selector.matches(&namespace.labels))
            }
            _ => false,
        }
}

/// The narrower of two patterns, if one contains the other.
fn intersection(a: &Host, b: &Host) -> Option<Host> {
    [(a, b), (b, a)].into_iter().find(|(outer, inner)| covers_host(outer, inner)).map(|(_, inner)| inner.clone())
}
