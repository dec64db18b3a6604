//! Writes one NetworkPolicy for each tenant namespace, which opens its services' activator ports to their callers.
//!
//! The chart opens none of these ports, so a new one is closed until it has been evaluated.

use super::access::Peers;
use super::labels_of;
use super::rules::with_labels;
use crate::cluster::Name;
use crate::cluster::cache::{Key, RETRY};
use crate::cluster::calls::{ERRORS, code, patch_params};
use crate::cluster::errors::message;
use crate::controller::context::Context;
use crate::controller::objects::COPY_LABEL;
use crate::hash::hash;
use crate::names::ACTIVATOR;
use futures::{StreamExt, stream};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer as Peer};
use kube::Api;
use kube::api::Patch;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PREFIX: &str = "zeroscale-callers-";
/// Gathers changes, because each write makes every node's plugin reload.
const PAUSE: Duration = Duration::from_millis(200);
const WRITES_MAX: usize = 8;

/// The callers of each activator port of one service.
type Ports = Vec<(u16, Peers)>;

fn name_for(context: &Context, namespace: &str) -> Name {
    Name::new(context.cluster.namespace.as_str(), format!("{PREFIX}{namespace}"))
}

/// The UID of the chart's policy for the activators, if there should be copies. They must
/// go with it: by themselves they would close the activators' other ports.
fn owner(context: &Context) -> Option<String> {
    let chart = context.caches.policies.get(&Name::new(context.cluster.namespace.as_str(), ACTIVATOR));
    context.setup.options.callers.as_ref().and(chart).map(|policy| policy.uid.clone())
}

/// Whether every namespace with a routed service has a copy, so that an activator with closed ports can serve.
pub(in crate::controller) fn are_complete(context: &Context) -> bool {
    let scaled = &context.cluster.scaled;
    let mut routed =
        scaled.names().into_iter().filter(|name| scaled.get(name).is_some_and(|it| it.status.path.is_some()));
    owner(context).is_none()
        || routed.all(|name| context.caches.copies.get(&name_for(context, &name.namespace)).is_some())
}

pub(in crate::controller) async fn run(context: Arc<Context>) {
    let cluster = &context.cluster;
    let default = context.setup.options.callers.as_deref().unwrap_or_default();
    let changes = cluster.subscribe();
    let api = Api::namespaced(cluster.watch_client.clone(), &cluster.namespace);
    let watching = context.caches.copies.follow(api, "NetworkPolicy", |name, _| {
        // No service has an empty name, so this marks just the namespace.
        changes.add(&Name::new(name.name.strip_prefix(PREFIX).unwrap_or_default(), ""));
    });
    let writing = async {
        // Without the tenants' policies, every port would be opened to everybody.
        tokio::join!(context.synced(), context.caches.policies.synced(), context.caches.copies.synced());
        let mut all = HashMap::<Arc<str>, BTreeMap<Arc<str>, Ports>>::new();
        let mut due = BTreeSet::new();
        let mut last_owner = None;
        loop {
            for name in changes.take() {
                let services = all.entry(name.namespace.clone()).or_default();
                let new = ports(&context, &name);
                if services.remove(&name.name) != new || name.name.is_empty() {
                    due.insert(name.namespace);
                }
                services.extend(new.map(|ports| (name.name, ports)));
            }
            all.retain(|_, services| !services.is_empty());
            let owner = owner(&context);
            if std::mem::replace(&mut last_owner, owner.clone()) != owner {
                due.extend(all.keys().cloned());
            }
            if context.is_leading() {
                let wanted = |namespace: &Arc<str>| {
                    let (services, owner) = all.get(namespace).zip(owner.clone())?;
                    Some((spec(services.values().flatten(), default), owner))
                };
                let writes: Vec<_> = due.iter().map(|it| write(&context, it.clone(), wanted(it))).collect();
                let failed: Vec<_> = stream::iter(writes).buffer_unordered(WRITES_MAX).collect().await;
                due = failed.into_iter().flatten().collect();
                sleep(if due.is_empty() { PAUSE } else { RETRY / 2 }).await;
            }
            let _ = timeout(if due.is_empty() { Duration::MAX } else { PAUSE }, changes.wait()).await;
        }
    };
    tokio::join!(watching, writing);
}

/// Evaluated apart from the passes: a copy must follow its policy also while the service's pass fails or waits.
fn ports(context: &Context, name: &Name) -> Option<Ports> {
    let scaled = context.cluster.scaled.get(name).filter(|scaled| scaled.route().is_some())?;
    let callers = super::access(context, &scaled, &context.cluster.pods_of(&scaled)).callers;
    Some(scaled.routes().map(|route| route.activator_port).zip(callers).collect())
}

/// Ports with the same callers share a rule. The autoscalers are always among them: they probe
/// the port, and a rule without peers would admit everybody.
pub(super) fn spec<'a>(ports: impl Iterator<Item = &'a (u16, Peers)>, default: &[Peer]) -> Value {
    let autoscalers = Peer { pod_selector: Some(with_labels(labels_of("autoscaler"))), ..Peer::default() };
    let mut rules = BTreeMap::<String, (Value, BTreeSet<u16>)>::new();
    for (port, callers) in ports {
        let from = match callers.as_deref().or(Some(default).filter(|default| !default.is_empty())) {
            Some(peers) => json!({"from": peers.iter().chain([&autoscalers]).collect::<Vec<_>>()}),
            None => json!({}),
        };
        rules.entry(from.to_string()).or_insert((from, BTreeSet::new())).1.insert(*port);
    }
    let rules = rules.into_values().map(|(mut rule, ports)| {
        rule["ports"] = ports.iter().map(|port| json!({"port": port, "protocol": "TCP"})).collect();
        rule
    });
    json!({"ingress": rules.collect::<Value>(), "podSelector": with_labels(labels_of("activator")), "policyTypes": ["Ingress"]})
}

/// Returns the namespace if that has failed, and keeps the error for its services' status.
async fn write(context: &Context, namespace: Arc<str>, wanted: Option<(Value, String)>) -> Option<Arc<str>> {
    let name = name_for(context, &namespace);
    let stored = context.caches.copies.get(&name);
    let result = match wanted {
        _ if stored.as_ref().map(|stored| &stored.0) == wanted.as_ref().map(hash).as_ref() => Ok(()),
        None => context.delete::<NetworkPolicy>(&name).await,
        Some((spec, owner)) => {
            let owner =
                json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "name": ACTIVATOR, "uid": owner});
            let metadata = json!({"name": name.name, "labels": {COPY_LABEL: namespace}, "ownerReferences": [owner]});
            let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec});
            let api = context.api::<NetworkPolicy>(&name);
            api.patch(&name.name, &patch_params().force(), &Patch::Apply(policy)).await.map(drop)
        }
    };
    if let Err(error) = &result {
        metrics::counter!(ERRORS).increment(1);
        tracing::warn!(policy = %name, error = message(error), "cannot write the NetworkPolicy");
    }
    let denied = result.as_ref().err().filter(|error| matches!(code(error), Some(400 | 403 | 413 | 422)));
    let new = denied.map(|error| format!("cannot write NetworkPolicy {name}: {}", message(error)));
    let mut errors = context.findings.denied_copies.lock();
    if errors.remove(&namespace) != new {
        context
            .cluster
            .scaled
            .find(Key::namespace(&namespace))
            .iter()
            .for_each(|it| context.queue.passes.add(&it.name));
    }
    errors.extend(new.map(|error| (namespace.clone(), error)));
    result.is_err().then_some(namespace)
}
