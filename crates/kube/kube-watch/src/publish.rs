//! Publishes snapshots of the cluster. Nothing is published before the first
//! lists are complete, and a view that has not changed keeps its `Arc`.

use crate::announce::Announcements;
use crate::cluster::Cluster;
use crate::holds;
use crate::node::OwnNode;
use crate::signals::Sources;
use crate::startup::Startup;
use crate::view::{self, Inputs};
use k8s_openapi::jiff::Timestamp;
use kube_api::name::Name;
use model::service::{ServiceView, Snapshot};
use runtime::clock;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

/// The time that the program took to build its first snapshot.
const SYNC_SECONDS: &str = "zeroscale_kubernetes_sync_seconds";
/// Services in the current snapshot.
const SERVICES: &str = "zeroscale_kubernetes_services";
/// Pause between snapshots, per service. Readers compare every view of a
/// snapshot, so this bounds their share of a core in a cluster of any size.
pub const PAUSE_PER_SERVICE: Duration = Duration::from_micros(10);
/// How often starting pods are checked for their timeouts.
const RECHECK: Duration = Duration::from_secs(1);

/// Who reads the snapshots.
pub enum Reader {
    /// An activator, with the announcements that it has received.
    Activator(Arc<Announcements>, OwnNode),
    /// An autoscaler, whose signals follow the same services.
    Autoscaler(Arc<Sources>),
}

/// Starts publishing in `tasks`. The version is 0 until the first lists are complete.
pub fn start(cluster: Arc<Cluster>, reader: Reader, tasks: &mut JoinSet<()>) -> watch::Receiver<Arc<Snapshot>> {
    metrics::describe_gauge!(SYNC_SECONDS, "Time from start to the first complete snapshot.");
    metrics::describe_gauge!(SERVICES, "ScaledServices in the last snapshot.");
    let (sender, snapshots) = watch::channel(Arc::default());
    tasks.spawn(Publisher { cluster, reader, snapshot: Arc::default(), starting: HashSet::new() }.run(sender));
    snapshots
}

struct Publisher {
    cluster: Arc<Cluster>,
    reader: Reader,
    snapshot: Arc<Snapshot>,
    /// Services whose view can change by time alone.
    starting: HashSet<Name>,
}

impl Publisher {
    async fn run(mut self, published: watch::Sender<Arc<Snapshot>>) {
        let began = Instant::now();
        self.cluster.synced().await;
        let changes = self.cluster.subscribe();
        let mut activators = self.cluster.activators.subscribe();
        let mut recheck = interval(RECHECK);
        recheck.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            changes.take().into_iter().for_each(|name| self.update(name));
            if self.snapshot.version == 0 {
                metrics::gauge!(SYNC_SECONDS).set(began.elapsed());
            }
            // A change has copied the snapshot away from the published one.
            if !Arc::ptr_eq(&self.snapshot, &published.borrow()) {
                Arc::make_mut(&mut self.snapshot).version += 1;
                published.send_replace(self.snapshot.clone());
                let services = self.snapshot.revisions.len() as f64;
                metrics::gauge!(SERVICES).set(services);
                sleep(PAUSE_PER_SERVICE.mul_f64(services)).await;
            }
            tokio::select! {
                () = changes.wait() => {}
                Ok(()) = activators.changed() => self.snapshot.revisions.keys().for_each(|name| changes.add(name)),
                _ = recheck.tick(), if !self.starting.is_empty() => {
                    self.starting.drain().for_each(|name| changes.add(&name));
                }
            }
        }
    }

    fn update(&mut self, name: Name) {
        let was_scaled = self.snapshot.revisions.contains_key(&name);
        self.update_view(name.clone());
        let is_scaled = self.snapshot.revisions.contains_key(&name);
        // One that the autoscaler does not scale holds its dependencies. The same snapshot must show that.
        if matches!(self.reader, Reader::Autoscaler(_)) && !(was_scaled && is_scaled) {
            self.cluster.links(&name).needs.iter().for_each(|need| self.update_view(need.revision.clone()));
        }
    }

    fn update_view(&mut self, name: Name) {
        let scaled = self.cluster.scaled.get(&name);
        // Reading them is what notifies the services whose links this one has changed, even by its deletion.
        let links = self.cluster.links(&name);
        if let Reader::Autoscaler(sources) = &self.reader {
            sources.update(&name, scaled.as_deref());
        }
        let Some(scaled) = scaled.as_ref().filter(|scaled| match self.reader {
            Reader::Activator(..) => scaled.route().is_some(),
            Reader::Autoscaler(_) => scaled.status.binding.is_some(),
        }) else {
            if self.snapshot.revisions.contains_key(&name) {
                Arc::make_mut(&mut self.snapshot).revisions.remove(&name);
            }
            return;
        };
        let mut pods = self.cluster.pods_of(scaled);
        pods.sort_by_key(|pod| pod.created);
        let startup = Startup::of(&self.cluster, scaled, &pods, |_, _| false);
        let hold = match self.reader {
            Reader::Activator(..) => None,
            Reader::Autoscaler(_) => {
                holds::of(&self.cluster, scaled, |other| self.snapshot.revisions.contains_key(other), Timestamp::now())
            }
        };
        if startup.may_expire
            || hold.as_ref().is_some_and(|hold| hold.may_expire)
            || pods.iter().any(|pod| !pod.was_ready)
        {
            self.starting.insert(name.clone());
        }
        let stall = scaled.stall(&pods, Timestamp::now());
        let paused = scaled.is_paused_at_zero(&pods);
        let start_failure = match self.reader {
            _ if startup.failure.is_some() => startup.failure,
            Reader::Activator(..) => view::rejection(scaled, &pods, stall),
            Reader::Autoscaler(_) => view::diagnosis(scaled, &pods, stall),
        };
        pods.retain(|pod| matches!(self.reader, Reader::Autoscaler(_)) || scaled.routes_to(pod));
        let activators = self.cluster.activators.borrow().of_service(scaled);
        let inputs = Inputs {
            scaled,
            pods: &pods,
            activators: &activators,
            announced: &|pod| match &self.reader {
                Reader::Activator(announcements, _) => announcements.address_of(&pod.uid),
                Reader::Autoscaler(_) => None,
            },
            start_failure,
            paused,
            needs: match self.reader {
                Reader::Activator(..) => Arc::default(),
                Reader::Autoscaler(_) => links.needs.clone(),
            },
            held_by: hold.map(|hold| hold.by),
            probes: matches!(self.reader, Reader::Activator(..)),
        };
        let is_same_object = |old: &&ServiceView| old.port.as_ref().is_some_and(|port| port.uid == scaled.uid);
        let old = self.snapshot.revisions.get(&name).map(Arc::as_ref).filter(is_same_object);
        let mut view = inputs.view(old, clock::now());
        if let Reader::Activator(_, node) = &self.reader {
            view.network.barred = node.barred(&self.cluster, scaled, &pods).map(Arc::new);
        }
        if old != Some(&view) {
            Arc::make_mut(&mut self.snapshot).revisions.insert(name, Arc::new(view));
        }
    }
}
