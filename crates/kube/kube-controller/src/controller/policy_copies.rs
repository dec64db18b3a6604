//! Writes the NetworkPolicies that open the services' activator ports to their callers. The chart opens none of them.
//!
//! Each such policy is a *copy*: it admits to an activator port whoever the tenant's own policies admit to the pods.
//! There is one copy for each namespace. A shared copy, under [`ANY_NAMESPACE`], opens a range of ports to the default
//! callers.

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
use kube_checks::context::Context;
use kube_checks::network::copies::{ANY_NAMESPACE, PREFIX, exists, name_for};
use kube_checks::network::wanted::{self, Form, Ports};
use kube_checks::objects::COPY_LABEL;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// The pause in which changes gather, because each write makes every node's network plugin reload.
const PAUSE: Duration = Duration::from_millis(200);
/// The most copies that are written at a time.
const WRITES_MAX: usize = 8;
/// Stands in for a service's name when the copy itself has changed. No service has an empty name.
const WHOLE_NAMESPACE: &str = "";

/// Returns the UID of the chart's policy for the activators, or `None` if there should be no copies. That policy owns
/// the copies, so that they are deleted with it. By themselves they would close the activators' other ports.
fn owner(context: &Context) -> Option<String> {
    let chart = context.caches.policies.get(&Name::new(context.cluster.namespace.as_str(), ACTIVATOR))?;
    let are_copies_on = context.config.callers.is_some();
    are_copies_on.then(|| chart.uid.clone())
}

/// Whether Cilium runs, which rules out port ranges. It ignores `endPort` before 1.16, and the version that a cloud
/// provider runs is not known.
fn runs_cilium(context: &Context) -> bool {
    !context.cluster.pods.find(Key::label("kube-system", Some(("k8s-app", "cilium")))).is_empty()
}

pub(super) async fn run(context: Arc<Context>) {
    let cluster = &context.cluster;
    let changes = cluster.subscribe();
    let policies = Watch::of::<NetworkPolicy>(cluster.watch_client.clone()).in_namespace(&cluster.namespace);
    let watching = context.caches.copies.follow(policies, |name, _| {
        // The watch has only copies, each of which is named after its namespace.
        let namespace = name.name.strip_prefix(PREFIX).unwrap_or_default();
        changes.add(&Name::new(namespace, WHOLE_NAMESPACE));
    });
    let writing = async {
        // A copy that was made before the tenants' policies are read would open every port to everybody.
        tokio::join!(context.synced(), context.caches.policies.synced(), context.caches.copies.synced());
        let mut copies = Copies::new(&context);
        loop {
            copies.update_ledger(changes.take());
            copies.update_basis();
            if context.is_leading() {
                copies.write_stale().await;
                let has_failed = !copies.stale.is_empty();
                sleep(if has_failed { RETRY / 2 } else { PAUSE }).await;
            }
            if copies.stale.is_empty() {
                changes.wait().await;
            } else {
                // A write has failed, or this replica is a standby that may soon lead.
                let _ = timeout(PAUSE, changes.wait()).await;
            }
        }
    };
    tokio::join!(watching, writing);
}

/// What all copies depend on.
#[derive(PartialEq)]
struct Basis {
    owner: Option<String>,
    /// Whether the network plugin understands port ranges.
    has_ranges: bool,
    has_shared_copy: bool,
}

struct Copies<'a> {
    context: &'a Context,
    /// The default callers, and whether a copy may use port ranges.
    form: Form<'a>,
    /// `None` before the first search for stale copies.
    basis: Option<Basis>,
    /// The ports that the shared copy leaves out of its range.
    closed_ports: BTreeSet<u16>,
    /// The namespaces whose copy may need a write.
    stale: BTreeSet<Arc<str>>,
}

impl<'a> Copies<'a> {
    fn new(context: &'a Context) -> Copies<'a> {
        let options = &context.config;
        let form =
            Form { default: options.callers.as_deref().unwrap_or_default(), has_ranges: !options.omits_port_ranges };
        Copies { context, form, basis: None, closed_ports: BTreeSet::new(), stale: BTreeSet::new() }
    }

    /// Records the services' ports and callers in the ledger, from which the copies are made.
    fn update_ledger(&mut self, changed_services: impl IntoIterator<Item = Name>) {
        let ledger = &self.context.findings.ports;
        let now = Instant::now();
        for name in changed_services {
            let ports = ports(self.context, &name);
            let has_changed = ledger.lock().set(&name, ports, now);
            if has_changed || &*name.name == WHOLE_NAMESPACE {
                self.stale.insert(name.namespace);
            }
        }
        let closed_ports = ledger.lock().closed(now);
        if self.closed_ports != closed_ports {
            self.closed_ports = closed_ports;
            self.stale.insert(ANY_NAMESPACE.into());
        }
    }

    /// Makes every copy stale if the basis has changed.
    fn update_basis(&mut self) {
        let context = self.context;
        // Once Cilium has been seen, ranges stay off for the life of this process.
        self.form.has_ranges &= !runs_cilium(context);
        let has_ranges = self.form.has_ranges;
        let has_shared_copy = has_ranges && exists(context, ANY_NAMESPACE);
        let basis = Some(Basis { owner: owner(context), has_ranges, has_shared_copy });
        if self.basis != basis {
            self.basis = basis;
            self.stale.extend(context.findings.ports.lock().namespaces());
            self.stale.insert(ANY_NAMESPACE.into());
        }
    }

    /// Writes the stale copies. A namespace whose write fails stays stale.
    async fn write_stale(&mut self) {
        let context = self.context;
        let mut writes = Vec::new();
        for namespace in self.stale.clone() {
            let wanted = self.desired_copy(&namespace);
            writes.push(async move {
                let result = write(context, &namespace, wanted).await;
                (namespace, result)
            });
        }
        let mut results = stream::iter(writes).buffer_unordered(WRITES_MAX);
        while let Some((namespace, result)) = results.next().await {
            report(context, &namespace, &result);
            if result.is_ok() {
                self.stale.remove(&namespace);
            }
        }
    }

    /// Returns the spec of the namespace's copy and its owner's UID, or `None` if there should be no copy.
    fn desired_copy(&self, namespace: &str) -> Option<(Value, String)> {
        let basis = self.basis.as_ref()?;
        let spec = match namespace {
            ANY_NAMESPACE => wanted::of_shared(&self.closed_ports, self.form),
            _ => self.context.findings.ports.lock().of_namespace(namespace, self.form, basis.has_shared_copy),
        };
        spec.zip(basis.owner.clone())
    }
}

/// Returns the service's activator ports with their callers. This is not left to the service's pass, because a copy
/// must follow the tenant's policy also while that pass fails or waits.
fn ports(context: &Context, name: &Name) -> Ports {
    let Some(scaled) = context.cluster.scaled.get(name).filter(|scaled| scaled.route().is_some()) else {
        return Ports::new();
    };
    let callers = kube_checks::network::access(context, &scaled, &context.cluster.pods_of(&scaled)).callers;
    scaled.routes().map(|route| route.activator_port).zip(callers).collect()
}

/// Applies or deletes the namespace's copy, unless it is as wanted already.
async fn write(context: &Context, namespace: &str, wanted: Option<(Value, String)>) -> kube::Result<()> {
    let name = name_for(context, namespace);
    let stored = context.caches.copies.get(&name);
    let stored_hash = stored.as_ref().map(|stored| &stored.0);
    let wanted_hash = wanted.as_ref().map(hash);
    if stored_hash == wanted_hash.as_ref() {
        return Ok(());
    }
    let Some((spec, owner)) = wanted else { return context.delete::<NetworkPolicy>(&name).await };
    let owner = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "name": ACTIVATOR, "uid": owner});
    let policy = json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name.name, "labels": {COPY_LABEL: namespace}, "ownerReferences": [owner]},
        "spec": spec,
    });
    let api = context.api::<NetworkPolicy>(&name);
    api.patch(&name.name, &patch_params().force(), &Patch::Apply(policy)).await.map(drop)
}

/// Logs a failed write. A denial is also kept for the status of the namespace's services.
fn report(context: &Context, namespace: &Arc<str>, result: &kube::Result<()>) {
    let mut denial = None;
    if let Err(error) = result {
        let name = name_for(context, namespace);
        metrics::counter!(ERRORS).increment(1);
        tracing::warn!(policy = %name, error = message(error), "cannot write the NetworkPolicy");
        if matches!(code(error), Some(400 | 403 | 413 | 422)) {
            denial = Some(format!("cannot write NetworkPolicy {name}: {}", message(error)));
        }
    }
    let previous = match &denial {
        Some(text) => context.findings.denied_copies.lock().insert(namespace.clone(), text.clone()),
        None => context.findings.denied_copies.lock().remove(namespace),
    };
    if previous != denial {
        let concerned = match &**namespace {
            ANY_NAMESPACE => context.cluster.scaled.names(),
            _ => context.cluster.scaled.names_with(Key::namespace(namespace)),
        };
        for name in &concerned {
            context.queue.passes.add(name);
        }
    }
}
