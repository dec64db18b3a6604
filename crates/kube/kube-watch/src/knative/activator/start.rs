//! Starts the platform's tasks.

use super::{Certificates, Config, Replicas, announce, ingress, objects, snapshots};
use crate::knative::Installation;
use crate::routing::knative::Links;
use futures::future::BoxFuture;
use model::service::Snapshot;
use routes::config::RouteConfig;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What the platform gives its activator.
pub struct Platform {
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The KIngresses.
    pub routes: watch::Receiver<Arc<RouteConfig>>,
    /// For `system-internal-tls`.
    pub certificates: Arc<Certificates>,
    /// To be served on the replica port.
    pub replicas: Replicas,
}

/// Starts the watches in `tasks`, and resolves once the first snapshot and routes are complete.
pub fn start<'a>(
    installation: &'a Installation,
    config: Config,
    tasks: &'a mut JoinSet<()>,
) -> BoxFuture<'a, Platform> {
    Box::pin(async move {
        let clients = &installation.clients;
        let objects = objects::Objects::watch(clients, tasks);
        let certificates = Certificates::start(clients, config.network.clone(), tasks).await;
        let mut snapshots = snapshots::start(objects.clone(), config.address, config.network.clone(), tasks);
        let announcing =
            config.announcements.then(|| announce::start(installation, objects.clone(), config.bind, tasks));
        let routes = watch::Sender::default();
        let states = watch::Sender::default();
        let replicas = Replicas { objects: objects.clone(), announcing, states: states.subscribe() };
        let mut published = routes.subscribe();
        let links = Links { snapshots: snapshots.clone(), routes, applied: config.routes_applied.clone(), states };
        tasks.spawn(ingress::run(clients.clone(), objects, config, links));
        let _ = snapshots.wait_for(|snapshot| snapshot.version > 0).await;
        let _ = published.wait_for(|routes: &Arc<RouteConfig>| routes.version > 0).await;
        Platform { snapshots, routes: published, certificates, replicas }
    })
}
