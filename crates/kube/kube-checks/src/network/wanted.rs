//! The NetworkPolicies that should open the activator ports. No I/O.
//!
//! One opens the shared range, less the ports that must stay closed. Each tenant namespace has one for its other ports.

use super::access::Peers;
use super::labels_of;
use super::ranges::{self, SHARED};
use super::rules::with_labels;
use k8s_openapi::api::networking::v1::NetworkPolicyPeer as Peer;
use kube_api::name::Name;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a restricted port stays closed and unused after its service has given it up. A stale proxy may still
/// send requests to it, and an activator that is cut off from the API server may still serve it.
/// The time is kept only in memory, so a restart of the autoscalers ends it early.
const RETIRED_FOR: Duration = Duration::from_secs(600);

/// The callers of each activator port of one service.
pub type Ports = Vec<(u16, Peers)>;

/// The ports of all services.
#[derive(Default)]
pub struct Ledger {
    by_namespace: HashMap<Arc<str>, BTreeMap<Arc<str>, Ports>>,
    /// Since when.
    retired: HashMap<u16, Instant>,
}

/// How the policies are written.
#[derive(Clone, Copy)]
pub struct Form<'a> {
    /// The callers of a service whose policies name none. Empty is everybody.
    pub default: &'a [Peer],
    /// The network plugin knows `endPort`.
    pub has_ranges: bool,
}

impl Ledger {
    /// Returns whether that is a change.
    pub fn set(&mut self, service: &Name, ports: Ports, now: Instant) -> bool {
        let services = self.by_namespace.entry(service.namespace.clone()).or_default();
        let old = services.remove(&service.name).unwrap_or_default();
        let has_changed = old != ports;
        self.retired.extend(old.iter().filter(|(_, callers)| callers.is_some()).map(|(port, _)| (*port, now)));
        for (port, _) in &ports {
            self.retired.remove(port);
        }
        if !ports.is_empty() {
            services.insert(service.name.clone(), ports);
        } else if services.is_empty() {
            self.by_namespace.remove(&service.namespace);
        }
        has_changed
    }

    pub fn namespaces(&self) -> impl Iterator<Item = Arc<str>> {
        self.by_namespace.keys().cloned()
    }

    /// The ports of the services in all other namespaces.
    pub(super) fn foreign_to(&self, namespace: &str) -> HashSet<u16> {
        let others = self.by_namespace.iter().filter(|(name, _)| name.as_ref() != namespace);
        others.flat_map(|(_, services)| services.values().flatten()).map(|(port, _)| *port).collect()
    }

    pub(super) fn is_retired(&self, port: u16, now: Instant) -> bool {
        self.retired.get(&port).is_some_and(|since| now - *since < RETIRED_FOR)
    }

    /// The ports of the shared range that the default callers must not reach.
    pub fn closed(&self, now: Instant) -> BTreeSet<u16> {
        let all = self.by_namespace.values().flat_map(BTreeMap::values).flatten();
        let restricted = all.filter(|(_, callers)| callers.is_some()).map(|(port, _)| *port);
        let retired = self.retired.keys().copied().filter(|port| self.is_retired(*port, now));
        restricted.chain(retired).filter(|port| SHARED.contains(port)).collect()
    }

    /// The spec of a namespace's policy, unless it needs none. `has_shared`: the shared range's policy exists.
    pub fn of_namespace(&self, namespace: &str, form: Form<'_>, has_shared: bool) -> Option<Value> {
        let all = self.by_namespace.get(namespace)?.values().flatten();
        let is_shared = |port: &u16, callers: &Peers| has_shared && callers.is_none() && SHARED.contains(port);
        let own: Vec<_> = all.filter(|(port, callers)| !is_shared(port, callers)).collect();
        (!own.is_empty()).then(|| spec(own.into_iter().map(|(port, callers)| ([*port], callers)), form))
    }
}

/// The spec of the shared range's policy.
pub fn of_shared(closed: &BTreeSet<u16>, form: Form<'_>) -> Option<Value> {
    let open = SHARED.filter(|port| !closed.contains(port));
    // A rule without ports would open all.
    (form.has_ranges && closed.len() < SHARED.len()).then(|| spec([(open, &None)].into_iter(), form))
}

/// Ports with the same callers share a rule. The autoscalers are always among them: they probe
/// the port, and a rule without peers would admit everybody.
fn spec<'a>(all: impl Iterator<Item = (impl IntoIterator<Item = u16>, &'a Peers)>, form: Form<'_>) -> Value {
    let autoscalers = Peer { pod_selector: Some(with_labels(labels_of("autoscaler"))), ..Peer::default() };
    let mut rules = BTreeMap::<String, (Value, BTreeSet<u16>)>::new();
    for (ports, callers) in all {
        let from = match callers.as_deref().or(Some(form.default).filter(|default| !default.is_empty())) {
            Some(peers) => json!({"from": peers.iter().chain([&autoscalers]).collect::<Vec<_>>()}),
            None => json!({}),
        };
        rules.entry(from.to_string()).or_insert((from, BTreeSet::new())).1.extend(ports);
    }
    let rules = rules.into_values().map(|(mut rule, ports)| {
        rule["ports"] = ranges::entries(&ports, form.has_ranges);
        rule
    });
    json!({"ingress": rules.collect::<Value>(), "podSelector": with_labels(labels_of("activator")), "policyTypes": ["Ingress"]})
}
