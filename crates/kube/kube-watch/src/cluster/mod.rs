//! The connection to the API server, and the objects that both programs watch.

pub mod activators;
mod contact;
pub(crate) mod needs;
pub mod pod;
pub mod pod_filter;
pub(crate) mod reserved;
pub mod scaled;
pub mod sidecar;
#[cfg(test)]
mod tests;

use activators::Activators;
use dashmap::DashMap;
use k8s_openapi::api::core::v1::Service;
use kube::Client;
use kube_api::cache::{Cache, Key};
use kube_api::changes::Changes;
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_api::names;
use kube_api::watch::Watch;
use needs::{Graphs, Links};
use parking_lot::Mutex;
use pod::PodInfo;
use pod_filter::PodFilter;
use reserved::OwnService;
use scaled::Scaled;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How long Helm may take from the end of its hook to the removal of the autoscalers. If they still
/// run after that, the uninstall has stopped, and they take the services over again.
const UNINSTALL_TIME: Duration = Duration::from_secs(60);

/// ScaledServices and pods, as last seen.
pub struct Cluster {
    pub client: Client,
    /// For lists and watches. It has a longer deadline than `client`.
    pub watch_client: Client,
    /// The namespace of the activators and autoscalers.
    pub namespace: String,
    pub scaled: Cache<Scaled>,
    pub pods: Cache<PodInfo>,
    own_services: Cache<OwnService>,
    needs: Graphs,
    subscribers: Mutex<Vec<Arc<Changes>>>,
    /// Its changes concern every service, but subscribers are not notified of them.
    pub activators: watch::Sender<Activators>,
    /// Signals any change of our own pods and Services.
    pub(crate) own_objects: watch::Sender<()>,
    /// Whether the API server responds.
    pub contact: watch::Sender<bool>,
    /// When each pod last reported.
    pub heard: DashMap<Name, Instant>,
    autoscalers: watch::Sender<BTreeSet<IpAddr>>,
    /// When the pod of the pre-delete hook last changed.
    hook_seen: Mutex<Option<Instant>>,
}

impl Cluster {
    /// Starts the watches in `tasks`, as the pod's service account. Like every
    /// task that this crate starts, they end only by a panic.
    ///
    /// # Errors
    /// When the process does not run in a pod.
    pub fn connect(tasks: &mut JoinSet<()>) -> Result<Arc<Cluster>, String> {
        let cluster = Arc::new(Cluster::new(Clients::in_cluster("ZEROSCALE_PLATFORM: `kubernetes`")?));
        tasks.spawn(cluster.clone().watch());
        Ok(cluster)
    }

    pub fn new(Clients { client, watch_client, namespace }: Clients) -> Cluster {
        let contact = watch::Sender::new(true);
        Cluster {
            client,
            watch_client: contact::restarting(watch_client, contact.subscribe()),
            namespace,
            scaled: Cache::default(),
            pods: Cache::default(),
            own_services: Cache::default(),
            needs: Graphs::default(),
            subscribers: Mutex::default(),
            activators: watch::Sender::default(),
            own_objects: watch::Sender::default(),
            contact,
            heard: DashMap::new(),
            autoscalers: watch::Sender::default(),
            hook_seen: Mutex::default(),
        }
    }

    pub async fn watch(self: Arc<Self>) {
        let own_services = Watch::of::<Service>(self.watch_client.clone()).in_namespace(&self.namespace);
        tokio::select! {
            () = contact::follow(&self.client, &self.contact) => {}
            () = self.own_services.follow(own_services, |_, _| self.own_objects.send_replace(())) => {}
            () = self.scaled.watch(self.watch_client.clone(), |scaled| self.scaled_changed(scaled)) => {}
            () = self.pods.watch(self.watch_client.clone(), |pod| self.pod_changed(pod)) => {}
        }
    }

    /// Resolves once the first lists are complete.
    pub async fn synced(&self) {
        tokio::join!(self.scaled.synced(), self.pods.synced());
    }

    /// The addresses of the autoscaler replicas.
    pub fn autoscalers(&self) -> watch::Receiver<BTreeSet<IpAddr>> {
        self.autoscalers.subscribe()
    }

    /// Whether the API server responds.
    pub fn contact(&self) -> watch::Receiver<bool> {
        self.contact.subscribe()
    }

    /// Collects the services that change from now on, beginning with all.
    pub fn subscribe(&self) -> Arc<Changes> {
        let changes = Arc::<Changes>::default();
        self.subscribers.lock().push(changes.clone());
        self.scaled.names().iter().for_each(|name| changes.add(name));
        changes
    }

    pub fn notify(&self, service: &Name) {
        self.subscribers.lock().iter().for_each(|changes| changes.add(service));
    }

    pub fn notify_all(&self) {
        self.scaled.names().iter().for_each(|name| self.notify(name));
    }

    /// The ScaledServices that have taken over what the key stands for, by name.
    pub fn holders(&self, key: Key) -> impl Iterator<Item = Arc<Scaled>> {
        self.scaled.find(key).into_iter().filter(move |scaled| scaled.holds(key))
    }

    /// What a ScaledService needs, and whether others need it.
    pub fn links(&self, name: &Name) -> Arc<Links> {
        self.needs.links(name, &self.scaled, |changed| self.notify(changed))
    }

    /// For a dry run: changes a ScaledService in the cache alone.
    pub fn assume(&self, name: &Name, scaled: Option<Scaled>) {
        self.scaled.set(name, scaled, |_, scaled| self.scaled_changed(scaled));
    }

    /// Also notifies those that wait for the service.
    fn notify_with_dependants(&self, service: &Name) {
        self.notify(service);
        self.needs.awaiting(service).iter().for_each(|dependant| self.notify(dependant));
    }

    fn scaled_changed(&self, scaled: &Scaled) {
        self.needs.note_change(&scaled.name, &self.scaled);
        self.notify_with_dependants(&scaled.name);
        // Another ScaledService may have been refused what this one held.
        scaled.held_keys().flat_map(|key| self.scaled.find(key)).for_each(|rival| self.notify(&rival.name));
    }

    fn pod_changed(&self, pod: &PodInfo) {
        // Workloads are not watched, so a pod is the first sign that a missing one has been created.
        let targeting = pod.workload_key().into_iter().flat_map(|key| self.scaled.find(key));
        self.services_of(pod).chain(targeting).for_each(|scaled| self.notify_with_dependants(&scaled.name));
        pod.needs.iter().for_each(|needed| self.notify(&Name::new(pod.name.namespace.clone(), &**needed)));
        if *pod.name.namespace == self.namespace {
            self.own_objects.send_replace(());
        }
        if self.runs_as(pod, names::UNINSTALL) {
            *self.hook_seen.lock() = Some(Instant::now());
            self.notify_all();
        } else if self.runs_as(pod, names::ACTIVATOR) {
            let new = Activators::of(&self.replicas(names::ACTIVATOR));
            self.activators.send_if_modified(|old| std::mem::replace(old, new.clone()) != new);
        } else if self.runs_as(pod, names::AUTOSCALER) {
            let replicas = self.replicas(names::AUTOSCALER);
            self.autoscalers.send_replace(replicas.iter().filter_map(|pod| pod.ips.first().copied()).collect());
        }
    }

    /// Whether the pod is a replica of one of our programs.
    pub(crate) fn runs_as(&self, pod: &PodInfo, account: &str) -> bool {
        *pod.name.namespace == self.namespace && pod.service_account == account && !pod.finished
    }

    pub fn replicas(&self, account: &str) -> Vec<Arc<PodInfo>> {
        let mut pods = self.pods.find(Key::label(&self.namespace, Some(names::NAME_LABEL)));
        pods.retain(|pod| self.runs_as(pod, account) && !pod.ips.is_empty());
        pods
    }

    /// Whether `helm uninstall` is under way: its hook runs, or has just ended.
    pub fn is_uninstalling(&self) -> bool {
        let is_recent = self.hook_seen.lock().is_some_and(|seen| seen.elapsed() < UNINSTALL_TIME);
        is_recent || !self.pods.find(Key::new((&self.namespace, names::UNINSTALL))).is_empty()
    }

    /// The nodes of our pods that have fallen silent. They may be lost, although Kubernetes has not noticed yet.
    pub fn suspect_nodes(&self) -> BTreeSet<String> {
        let replicas = [names::ACTIVATOR, names::AUTOSCALER].into_iter().flat_map(|account| self.replicas(account));
        replicas.filter(|pod| pod.is_out_of_service()).filter_map(|pod| pod.node.clone()).collect()
    }

    pub fn pods_of(&self, scaled: &Scaled) -> Vec<Arc<PodInfo>> {
        scaled.pods.as_ref().map(|filter| self.pods_matching(filter)).unwrap_or_default()
    }

    pub fn pods_matching(&self, filter: &PodFilter) -> Vec<Arc<PodInfo>> {
        let mut pods = self.pods.find(filter.key());
        pods.retain(|pod| filter.matches(pod));
        pods
    }

    pub fn services_of(&self, pod: &PodInfo) -> impl Iterator<Item = Arc<Scaled>> {
        pod.label_keys().flat_map(|key| self.scaled.find(key)).filter(|scaled| scaled.owns(pod))
    }
}
