//! Writes the NetworkPolicies that open the services' activator ports to their callers. The chart opens none of them.

use futures::{StreamExt, stream};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::Patch;
use kube_api::cache::Key;
use kube_api::client::calls::{ERRORS, code, patch_params};
use kube_api::client::errors::message;
use kube_api::hash::hash;
use kube_api::name::Name;
use kube_api::names::ACTIVATOR;
use kube_api::watch::{RETRY, Watch};
use kube_state::context::Context;
use kube_state::network::copies::{ANY_NAMESPACE, PREFIX, exists, name_for};
use kube_state::network::ranges::SHARED;
use kube_state::network::wanted::{self, Form, Ports};
use kube_state::objects::COPY_LABEL;
use kube_watch::cluster::scaled::Scaled;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Gathers changes, because each write makes every node's plugin reload.
const PAUSE: Duration = Duration::from_millis(200);
const WRITES_MAX: usize = 8;

/// The UID of the chart's policy for the activators, if there should be copies. They must
/// go with it: by themselves they would close the activators' other ports.
fn owner(context: &Context) -> Option<String> {
    let chart = context.caches.policies.get(&Name::new(context.cluster.namespace.as_str(), ACTIVATOR));
    context.setup.options.callers.as_ref().and(chart).map(|policy| policy.uid.clone())
}

/// Whether a policy exists for every routed service, so that an activator with closed ports can serve.
pub(super) fn are_complete(context: &Context) -> bool {
    let is_shared = |scaled: &Scaled| {
        let is_in_range = scaled.routes().all(|route| SHARED.contains(&route.activator_port));
        is_in_range && scaled.status.restricted_addresses.is_empty() && exists(context, ANY_NAMESPACE)
    };
    let scaled = &context.cluster.scaled;
    let mut routed =
        scaled.names().into_iter().filter_map(|name| scaled.get(&name)).filter(|it| it.status.path.is_some());
    owner(context).is_none() || routed.all(|it| exists(context, &it.name.namespace) || is_shared(&it))
}

/// Cilium ignores `endPort` before 1.16, and the version that a cloud provider runs is not known.
fn runs_cilium(context: &Context) -> bool {
    !context.cluster.pods.find(Key::label("kube-system", Some(("k8s-app", "cilium")))).is_empty()
}

pub(super) async fn run(context: Arc<Context>) {
    let cluster = &context.cluster;
    let options = &context.setup.options;
    let changes = cluster.subscribe();
    let policies = Watch::of::<NetworkPolicy>(cluster.watch_client.clone()).in_namespace(&cluster.namespace);
    let watching = context.caches.copies.follow(policies, |name, _| {
        // No service has an empty name, so this marks just the namespace.
        changes.add(&Name::new(name.name.strip_prefix(PREFIX).unwrap_or_default(), ""));
    });
    let writing = async {
        // Without the tenants' policies, every port would be opened to everybody.
        tokio::join!(context.synced(), context.caches.policies.synced(), context.caches.copies.synced());
        let mut form =
            Form { default: options.callers.as_deref().unwrap_or_default(), has_ranges: !options.omits_port_ranges };
        let mut due = BTreeSet::<Arc<str>>::new();
        let mut last_basis = None;
        let mut last_closed = BTreeSet::new();
        loop {
            let now = Instant::now();
            let ledger = || context.findings.ports.lock();
            for name in changes.take() {
                let ports = ports(&context, &name);
                if ledger().set(&name, ports, now) || name.name.is_empty() {
                    due.insert(name.namespace);
                }
            }
            form.has_ranges &= !runs_cilium(&context);
            let owner = owner(&context);
            let has_shared = form.has_ranges && exists(&context, ANY_NAMESPACE);
            let basis = Some((owner.clone(), form.has_ranges, has_shared));
            if last_basis != basis {
                last_basis = basis;
                due.extend(ledger().namespaces().chain([ANY_NAMESPACE.into()]));
            }
            let closed = ledger().closed(now);
            if last_closed != closed {
                last_closed = closed;
                due.insert(ANY_NAMESPACE.into());
            }
            if context.is_leading() {
                let wanted = |namespace: &str| {
                    let spec = match namespace {
                        ANY_NAMESPACE => wanted::of_shared(&last_closed, form),
                        _ => ledger().of_namespace(namespace, form, has_shared),
                    };
                    spec.zip(owner.clone())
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
fn ports(context: &Context, name: &Name) -> Ports {
    let Some(scaled) = context.cluster.scaled.get(name).filter(|it| it.route().is_some()) else { return Ports::new() };
    let callers = kube_state::network::access(context, &scaled, &context.cluster.pods_of(&scaled)).callers;
    scaled.routes().map(|route| route.activator_port).zip(callers).collect()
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
        let scaled = &context.cluster.scaled;
        let concerned = match &*namespace {
            ANY_NAMESPACE => scaled.names(),
            _ => scaled.find(Key::namespace(&namespace)).iter().map(|it| it.name.clone()).collect(),
        };
        concerned.iter().for_each(|name| context.queue.passes.add(name));
    }
    errors.extend(new.map(|error| (namespace.clone(), error)));
    result.is_err().then_some(namespace)
}
