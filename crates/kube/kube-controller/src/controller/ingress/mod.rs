//! The leader's part of the ingress: the Gateways' Services, statuses and Events.

mod merge;
mod services;
mod status;

use super::events::{event, record};
use super::{CONCURRENCY, backoff};
use futures::{StreamExt, stream};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DynamicObject, Patch};
use kube::runtime::events::EventType;
use kube::{Api, Resource};
use kube_api::cache::Key;
use kube_api::client::calls::{ERRORS, PASS_DEADLINE, code, found, patch_params};
use kube_api::client::errors;
use kube_api::client::transport::within;
use kube_api::name::Name;
use kube_api::names;
use kube_api::watch::RETRY;
use kube_checks::context::Context;
use kube_ingress::id::{Id, Kind};
use kube_ingress::sources::Sources;
use kube_ingress::table::{Table, Update};
use kube_ingress::{ListenerId, Problem, fingerprint};
use kube_watch::blocking;
use serde_json::json;
use status::Report;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// Objects that are written before the table is updated again.
const BATCH: usize = 64;
/// The pause between two rounds of writes. It bounds how often a Gateway's count of routes is written.
const PAUSE: Duration = Duration::from_millis(100);
/// How often Events are published again. They expire after an hour, and an Ingress has no other place for its problems.
const REPEAT_EVENTS: Duration = Duration::from_secs(1800);
/// Most Events for one version of an object.
const EVENTS_MAX: usize = 8;

pub(super) async fn run(context: Arc<Context>, sources: Arc<Sources>) {
    sources.synced().await;
    let mut table = Table::default();
    // Only the leader has a writer.
    let mut writer = None::<Writer>;
    let mut writer_since = Instant::now();
    let mut ticks = interval(RETRY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let has_backlog = writer.as_ref().is_some_and(|writer| !writer.queue.is_empty());
        let is_retry_tick = tokio::select! {
            _ = ticks.tick() => true,
            () = sources.changes.wait() => false,
            () = std::future::ready(()), if has_backlog => false,
        };
        // This thread also writes the scaled Services' endpoints, which must not wait for a route.
        let shared = sources.clone();
        let mut update;
        (update, table) = blocking::run(move || (table.update(&shared, None), table)).await;
        if !context.is_leading() {
            writer = None;
        } else if writer.is_none() || writer_since.elapsed() > REPEAT_EVENTS {
            // A new writer publishes all Events again. Marking the shared Service as changed makes the writer check
            // every object.
            writer = Some(Writer::default());
            writer_since = Instant::now();
            update.touched.insert(Kind::Service.id(&shared_service(&sources)));
            update.rerouted = true;
        }
        if let Some(writer) = &mut writer {
            writer.enqueue(&sources, &table, update, is_retry_tick);
            writer.write_batch(&context, &sources, &table).await;
        }
        sleep(PAUSE).await;
    }
}

/// Returns the name of the Service that all Ingresses share.
fn shared_service(sources: &Sources) -> Name {
    Name::new(sources.namespace.clone(), names::INGRESS)
}

/// What the leader remembers between rounds. Each collection has an object at most once.
#[derive(Default)]
struct Writer {
    queue: HashSet<Id>,
    failures: Failures,
    /// A hash of the problems that were last published as Events.
    warned: HashMap<Id, Key>,
    /// The number of routes on each listener.
    attached: HashMap<ListenerId, usize>,
    conflicts: HashMap<Id, Vec<Problem>>,
    services: services::Services,
}

impl Writer {
    fn enqueue(&mut self, sources: &Sources, table: &Table, update: Update, is_retry_tick: bool) {
        if is_retry_tick {
            self.failures.queue_due(&mut self.queue);
        }
        if update.touched.contains(&Kind::Service.id(&shared_service(sources))) {
            self.queue.extend(sources.classes.names().iter().map(|name| Kind::GatewayClass.id(name)));
            self.queue.extend(table.gateways().map(|(name, _)| Kind::Gateway.id(name)));
            self.queue.extend(table.routes().map(|(id, _)| id.clone()));
        }
        if update.rerouted {
            self.queue.extend(replace(&mut self.conflicts, table.conflicts(sources.options)));
            for listener in replace(&mut self.attached, table.attached()) {
                if let ListenerId::Gateway(name, _) = listener {
                    self.queue.insert(Kind::Gateway.id(&name));
                }
            }
        }
        self.queue.extend(update.touched);
    }

    async fn write_batch(&mut self, context: &Context, sources: &Sources, table: &Table) {
        // Gateways go first, because their traffic waits for their Services.
        let mut reports = self.next_gateways(context, sources, table).await;
        if let Err(error) = services::delete_unused(context, sources, table).await {
            failed("the Service of a deleted Gateway", &error);
        }
        reports.extend(self.next_others(sources, table));
        let writes = stream::iter(reports)
            .map(|(id, report)| async move { (within(PASS_DEADLINE, write(context, &id, report)).await, id) });
        let mut writes = writes.buffer_unordered(CONCURRENCY);
        while let Some((result, id)) = writes.next().await {
            if let Err(error) = result {
                failed(&id.to_string(), &error);
                self.warned.remove(&id);
                self.failures.add(id);
            }
        }
        self.failures.forget_recovered(&self.queue);
    }

    /// Takes a batch of Gateways from the queue, writes their Services, and returns the reports that are to be written.
    async fn next_gateways(&mut self, context: &Context, sources: &Sources, table: &Table) -> Vec<(Id, Report)> {
        let mut reports = Vec::new();
        for id in self.queue.extract_if(|id| id.kind == Kind::Gateway).take(BATCH).collect::<Vec<_>>() {
            let error = self.services.apply(context, sources, &id.name, table.gateway(&id.name)).await.err();
            if error.is_some() {
                self.failures.add(id.clone());
            }
            let report =
                table.gateway(&id.name).map(|gateway| status::gateway(&id.name, gateway, &self.attached, error));
            reports.extend(unpublished(&mut self.warned, id, report));
        }
        reports
    }

    /// Takes objects of the other kinds from the queue, until there is a batch of reports to write.
    fn next_others(&mut self, sources: &Sources, table: &Table) -> Vec<(Id, Report)> {
        let shared = sources.services.get(&shared_service(sources));
        let addresses = shared.and_then(|shared| Some(shared.entrance.as_ref()?.addresses.clone())).unwrap_or_default();
        let others = self.queue.extract_if(|id| id.kind != Kind::Gateway).filter_map(|id| {
            let conflict = self.conflicts.get(&id).map_or(&[][..], Vec::as_slice);
            let report = match id.kind {
                Kind::GatewayClass => sources.classes.get(&id.name).and_then(|class| status::class(&class)),
                Kind::Ingress => table.route(&id).and_then(|ingress| status::ingress(ingress, conflict, &addresses)),
                _ => table.route(&id).map(|route| status::route(route, conflict)),
            };
            unpublished(&mut self.warned, id, report)
        });
        others.take(BATCH).collect()
    }
}

/// The objects whose last write has failed.
#[derive(Default)]
struct Failures(HashMap<Id, Failure>);

struct Failure {
    since: Instant,
    /// `None` once the object is queued again.
    retry_at: Option<Instant>,
}

impl Failures {
    fn add(&mut self, id: Id) {
        let failure = self.0.entry(id).or_insert(Failure { since: Instant::now(), retry_at: None });
        failure.retry_at = Some(Instant::now() + backoff(failure.since));
    }

    fn queue_due(&mut self, queue: &mut HashSet<Id>) {
        for (id, failure) in &mut self.0 {
            if failure.retry_at.is_some_and(|at| at <= Instant::now()) {
                failure.retry_at = None;
                queue.insert(id.clone());
            }
        }
    }

    /// Forgets the objects that have left the queue without failing again.
    fn forget_recovered(&mut self, queue: &HashSet<Id>) {
        self.0.retain(|id, failure| failure.retry_at.is_some() || queue.contains(id));
    }
}

/// Replaces `old`, and returns the keys whose values have changed.
fn replace<K: Clone + Eq + std::hash::Hash, V: PartialEq>(old: &mut HashMap<K, V>, new: HashMap<K, V>) -> Vec<K> {
    let changed = old.keys().chain(new.keys()).filter(|key| old.get(key) != new.get(key)).cloned().collect();
    *old = new;
    changed
}

/// Returns the report without the Events that were already published, or `None` if it changes nothing. Notes the
/// report's problems in `warned` as published.
fn unpublished(warned: &mut HashMap<Id, Key>, id: Id, report: Option<Report>) -> Option<(Id, Report)> {
    let last_published = warned.remove(&id);
    let mut report = report?;
    if !report.problems.is_empty() {
        let key = Key::new((&report.origin.uid, report.origin.generation, &report.problems));
        warned.insert(id.clone(), key);
        if last_published == Some(key) {
            report.problems.clear();
        } else {
            report.problems.dedup();
            report.problems.truncate(EVENTS_MAX);
        }
    }
    let has_new_events = !report.problems.is_empty();
    let needs_write = has_new_events || report.origin.status != Some(fingerprint(report.status.clone()));
    needs_write.then_some((id, report))
}

/// Writes the report's status and publishes its problems as Events. It reads the object first, because the cache does
/// not hold other controllers' entries.
async fn write(context: &Context, id: &Id, report: Report) -> kube::Result<()> {
    let client = context.cluster.client.clone();
    let resource = id.kind.resource();
    let api: Api<DynamicObject> = match &*id.name.namespace {
        "" => Api::all_with(client, &resource),
        namespace => Api::namespaced_with(client, namespace, &resource),
    };
    let Some(object) = found(api.get(&id.name.name).await)? else { return Ok(()) };
    let meta = &object.metadata;
    let old = &object.data["status"];
    // A report on an earlier version is dropped, because the watch is about to deliver the newer one.
    if (meta.uid.as_deref(), meta.generation) != (Some(&*report.origin.uid), Some(report.origin.generation)) {
        return Ok(());
    }
    let new = merge::status(old, report.status, &format!("{:.0}", Timestamp::now()));
    if fingerprint(new.clone()) != fingerprint(old.clone()) {
        let patch = json!({"metadata": {"resourceVersion": meta.resource_version}, "status": new});
        api.patch_status(&id.name.name, &patch_params(), &Patch::Merge(patch)).await?;
    }
    for Problem { reason, message } in &report.problems {
        let event = event(EventType::Warning, &reason.to_string(), message);
        record(context, &object.object_ref(&resource), &event).await;
    }
    Ok(())
}

/// Counts and logs an error, unless the object was merely deleted or changed meanwhile.
fn failed(object: &str, error: &kube::Error) {
    if !matches!(code(error), Some(404 | 409)) {
        metrics::counter!(ERRORS).increment(1);
        tracing::warn!(object, error = errors::message(error), "reconcile failed");
    }
}
