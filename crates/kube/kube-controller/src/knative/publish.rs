//! Keeps a view and a worker for each PodAutoscaler in this replica's buckets.

use super::election::{Buckets, Holder};
use super::objects::{CONFIGURATION_LABEL, Family, SERVICE_LABEL};
use super::{Context, worker};
use k8s_openapi::jiff::Timestamp;
use knative::annotations::Resolved;
use kube_api::client::calls::ERRORS;
use kube_api::name::Name;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::publish::PAUSE_PER_SERVICE;
use kube_watch::view::{self, NO_ADDRESS, Stall};
use model::moment::Moment;
use model::revision::{NO_LIMIT, ScaleSpec, Timeouts};
use model::service::{Path, Pod, PodState, ServiceSpec, ServiceView, Snapshot, StartFailure, StartFailureKind};
use model::settings::{CONCURRENCY, Given, LEARN_CAPACITY, Platform, TARGET};
use policy::sharding::own;
use runtime::clock;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// The autoscaler serves no requests.
const NO_TIMEOUTS: Timeouts = Timeouts { total: NO_LIMIT, response_start: None, idle: None, upgrade: None };

struct Publisher {
    context: Arc<Context>,
    snapshot: Arc<Snapshot>,
    workers: JoinSet<()>,
    /// Each worker, with the UID of its PodAutoscaler.
    running: HashMap<Name, (String, AbortHandle)>,
}

/// Publishes a snapshot whenever a view changes. Ends only if a worker panics. Dropping the future stops all workers.
pub(super) async fn run(
    context: Arc<Context>,
    mut buckets: watch::Receiver<Buckets>,
    published: watch::Sender<Arc<Snapshot>>,
) {
    metrics::describe_counter!(ERRORS, "Reconciles that failed and will be retried.");
    metrics::counter!(ERRORS).increment(0);
    let changes = &context.changes;
    let mut settings = context.settings.clone();
    let all_changed = || context.objects.autoscalers.names().iter().for_each(|name| changes.add(name));
    let mut publisher = Publisher {
        context: context.clone(),
        snapshot: Arc::default(),
        workers: JoinSet::new(),
        running: HashMap::new(),
    };
    loop {
        let held = buckets.borrow().clone();
        for name in changes.take() {
            publisher.update(name, &held);
        }
        // `Arc::make_mut` copies the snapshot at its first change, so an unchanged one is still the published one.
        if !Arc::ptr_eq(&publisher.snapshot, &published.borrow()) {
            Arc::make_mut(&mut publisher.snapshot).version += 1;
            published.send_replace(publisher.snapshot.clone());
            tokio::time::sleep(PAUSE_PER_SERVICE.mul_f64(1.0 + publisher.running.len() as f64)).await;
        }
        tokio::select! {
            () = changes.wait() => {}
            () = settings.changed() => all_changed(),
            Ok(()) = buckets.changed() => all_changed(),
            Some(ended) = publisher.workers.join_next() => if ended.is_err_and(|error| error.is_panic()) {
                return;
            },
        }
    }
}

impl Publisher {
    fn update(&mut self, name: Name, buckets: &Buckets) {
        let context = self.context.clone();
        let bucket = own::bucket_of(&name, buckets.keys().map(|bucket| &**bucket));
        if bucket.and_then(|bucket| buckets.get(bucket)) != Some(&Holder::Here) {
            return self.remove(&name);
        }
        let Some(family) = context.objects.of(&name) else {
            if let Some(Err(error)) = context.objects.autoscalers.get(&name).as_ref().map(|stored| &stored.parsed) {
                tracing::warn!(revision = %name, error, "cannot reconcile the PodAutoscaler");
            }
            return self.remove(&name);
        };
        let uid = &family.pa().meta.uid;
        match self.running.get(&name) {
            // The PodAutoscaler was recreated. One snapshot without it makes the scaler forget the old one's load.
            Some((known, _)) if known != uid => {
                context.changes.add(&name);
                return self.remove(&name);
            }
            Some(_) => {
                if let Some(inbox) = context.inbox(&name) {
                    inbox.changed.notify_one();
                }
            }
            None => {
                let inbox = context.inboxes.lock().entry(name.clone()).or_default().clone();
                let task = self.workers.spawn(worker::run(context.clone(), name.clone(), inbox));
                self.running.insert(name.clone(), (uid.clone(), task));
            }
        }
        self.update_view(name, &family);
    }

    fn update_view(&mut self, name: Name, family: &Family) {
        let context = &self.context;
        let previous = self.snapshot.revisions.get(&name).map(Arc::as_ref);
        let view = view(family, &context.settings.resolve(family.pa(), context.compat), previous, clock::now());
        // Only a new decider reads the profile, so it is looked up once.
        let profile = previous.map_or_else(|| context.objects.profile(family), |previous| previous.profile);
        let view = ServiceView { profile, ..view };
        if previous != Some(&view) {
            Arc::make_mut(&mut self.snapshot).revisions.insert(name, Arc::new(view));
        }
    }

    fn remove(&mut self, name: &Name) {
        if let Some((_, task)) = self.running.remove(name) {
            task.abort();
            self.context.inboxes.lock().remove(name);
            Arc::make_mut(&mut self.snapshot).revisions.remove(name);
        }
    }
}

/// Whether the revision's annotation turns on capacity learning. Knative's webhook does not check that annotation, so
/// a wrong value is logged here.
fn learns_capacity(family: &Family) -> bool {
    let pa = family.pa();
    let Some(text) = pa.meta.annotations.get(LEARN_CAPACITY.annotation) else { return false };
    let mut given = Given::default();
    given.read(&LEARN_CAPACITY, text);
    given.set(&CONCURRENCY, pa.spec.container_concurrency);
    let (spec, problems) = given.resolve("", Platform::Kubernetes);
    for problem in problems {
        let annotation = LEARN_CAPACITY.annotation;
        tracing::warn!(revision = %pa.meta.name, annotation, problem = problem.message, "an annotation has no effect");
    }
    spec.learns_capacity
}

fn view(family: &Family, resolved: &Resolved, previous: Option<&ServiceView>, now: Moment) -> ServiceView {
    let pa = family.pa();
    let label = |key| Arc::from(pa.meta.labels.get(key).map_or("", String::as_str));
    let spec = ServiceSpec {
        configuration: label(CONFIGURATION_LABEL),
        container_concurrency: pa.spec.container_concurrency,
        timeouts: NO_TIMEOUTS,
        scale: resolved.scale,
        // A total other than Knative's default means that an operator has chosen a target for the whole cluster.
        has_target: pa.meta.annotations.contains_key(TARGET.annotation)
            || resolved.scale.total != ScaleSpec::KNATIVE.total,
        // A revision's annotations and concurrency limit never change, so they are read, and warned of, only once.
        learns_capacity: previous.map_or_else(|| learns_capacity(family), |view| view.spec.learns_capacity),
        windows: resolved.windows,
        bounds: resolved.bounds,
        ..ServiceSpec::named(&label(SERVICE_LABEL))
    };
    let mut pods = family.pods.clone();
    pods.sort_by_key(|pod| pod.created);
    let proxied_since = family.sks().and_then(|sks| sks.status.through_activators_since()).map(clock::from_wall);
    let direct_since = previous.filter(|view| view.path == Path::Direct).map_or(now, |view| view.path_since);
    let is_sidecar_proven = false;
    let stall = view::stall(&pods, resolved.bounds.progress_deadline, is_sidecar_proven, Timestamp::now());
    let start_failure = stall.map(|stall| {
        let (kind, text) = match stall {
            Stall::Failed(kind, text) => (kind, text),
            Stall::Unschedulable(text) => (StartFailureKind::StartTimeout, text),
        };
        StartFailure::after(previous.and_then(|view| view.start_failure.as_ref()), kind, text, now)
    });
    ServiceView {
        pods: pods.iter().map(|pod| pod_view(pod, pa.spec.protocol.sidecar_port(), previous, now)).collect(),
        path: if proxied_since.is_some() { Path::Activator } else { Path::Direct },
        start_failure,
        ..ServiceView::new(Arc::new(spec), proxied_since.unwrap_or(direct_since))
    }
}

fn pod_view(pod: &PodInfo, port: u16, previous: Option<&ServiceView>, now: Moment) -> Pod {
    let state = if pod.terminating {
        PodState::Terminating
    } else if pod.is_serving() {
        PodState::Ready
    } else {
        PodState::Starting
    };
    let name = pod.name.name.clone();
    let since = match previous {
        Some(view) => view.pods.iter().find(|known| known.name == name && known.state == state).map(|pod| pod.since),
        // Scraping prefers old pods, so those found at a takeover keep their age.
        None => pod.started.map(|started| clock::from_wall(Moment::from_unix_millis(started.as_millisecond()))),
    };
    let address = pod.ips.first().map_or(NO_ADDRESS, |ip| (*ip, port).into());
    Pod::new(name, address, state, since.unwrap_or(now))
}
