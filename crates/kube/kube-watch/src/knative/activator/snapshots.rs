//! Publishes snapshots of Knative's revisions. Nothing is published before the first lists are
//! complete, and a view that has not changed keeps its `Arc`.

use super::objects::Objects;
use super::settings::Network;
use super::view::Inputs;
use crate::announce::VALID_FOR;
use crate::publish::PAUSE_PER_SERVICE;
use kube_api::name::Name;
use model::service::{ServiceView, Snapshot};
use policy::discovery::names::private_service;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

/// How often announcements are checked for their age. A sidecar announces its pod before the Endpoints list it.
const RECHECK: Duration = Duration::from_secs(1);

pub(super) fn start(
    objects: Arc<Objects>,
    own: IpAddr,
    network: watch::Receiver<Network>,
    tasks: &mut JoinSet<()>,
) -> watch::Receiver<Arc<Snapshot>> {
    let (sender, receiver) = watch::channel(Arc::default());
    tasks.spawn(async move { run(&objects, own, network, sender).await });
    receiver
}

async fn run(
    objects: &Objects,
    own: IpAddr,
    mut network: watch::Receiver<Network>,
    sender: watch::Sender<Arc<Snapshot>>,
) {
    objects.synced().await;
    let mut snapshot = Arc::<Snapshot>::default();
    let mut ingress = objects.ingress.subscribe();
    let mark_all_changed = || objects.revisions.names().iter().for_each(|name| objects.changes.add(name));
    let mut recheck = interval(RECHECK);
    recheck.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        for name in objects.changes.take() {
            let view = view(objects, &name, own, network.borrow().internal_tls);
            if view.as_ref() != snapshot.revisions.get(&name).map(Arc::as_ref) {
                let revisions = &mut Arc::make_mut(&mut snapshot).revisions;
                match view {
                    Some(view) => revisions.insert(name, Arc::new(view)),
                    None => revisions.remove(&name),
                };
            }
        }
        // `Arc::make_mut` copies the snapshot at its first change, so an unchanged one is still the published one.
        if !Arc::ptr_eq(&snapshot, &sender.borrow()) {
            Arc::make_mut(&mut snapshot).version += 1;
            sender.send_replace(snapshot.clone());
            sleep(PAUSE_PER_SERVICE.mul_f64(snapshot.revisions.len() as f64)).await;
        }
        let has_announcements = !objects.announced.lock().is_empty();
        tokio::select! {
            () = objects.changes.wait() => {}
            Ok(()) = network.changed() => mark_all_changed(),
            Ok(()) = ingress.changed() => mark_all_changed(),
            _ = recheck.tick(), if has_announcements => {
                objects.announced.lock().keys().for_each(|name| objects.changes.add(name));
            }
        }
    }
}

/// Drops the revision's outdated announcements, and returns its view. `own` is this activator's address.
fn view(objects: &Objects, name: &Name, own: IpAddr, internal_tls: bool) -> Option<ServiceView> {
    let private_name = Name::new(name.namespace.clone(), private_service(&name.name));
    let private = objects.endpoints.get(&private_name);
    let public = objects.endpoints.get(name);
    let mut announced = objects.announced.lock();
    if let Some(pods) = announced.get_mut(name) {
        pods.retain(|_, (_, announced_at)| announced_at.elapsed() < VALID_FOR);
        // An announcement ends once the Endpoints list its pod, so that the pod's removal from that list counts.
        for subset in private.iter().flat_map(|endpoints| &endpoints.subsets) {
            for (listed_pod, ..) in &subset.pods {
                pods.remove(listed_pod);
            }
        }
        if pods.is_empty() {
            announced.remove(name);
        }
    }
    let revision = objects.revisions.get(name)?;
    let service = objects.services.get(&private_name);
    let ingress = objects.ingress.borrow();
    let inputs = Inputs {
        revision: &revision,
        private: private.as_deref(),
        public: public.as_deref(),
        service: service.as_deref(),
        announced: announced.get(name),
        internal_tls,
        own,
        ingress: ingress.as_ref(),
    };
    Some(inputs.view())
}
