//! The activator in Knative's `activator` Deployment.
//!
//! | job | module |
//! | --- | --- |
//! | the config maps' keys | [`settings`] |
//! | Revisions and Endpoints, as snapshots | `objects`, `view`, `world` |
//! | `system-internal-tls` | `tls` |
//! | announced readiness | `announce`, `tokens` |
//! | serving KIngresses, and their status | `ingress`, `status` |
//! | what replicas and sidecars ask a replica | `replicas` |

mod announce;
mod ingress;
mod objects;
mod replicas;
pub mod settings;
mod status;
mod tls;
mod tokens;
mod view;
mod world;

pub use replicas::Replicas;
pub use tls::Certificates;

use super::Installation;
use crate::ingress::knative::publish::Links;
use policy::world::Snapshot;
use routes::RouteConfig;
use settings::Network;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What the platform must know of its activator.
pub struct Config {
    /// The pod's address.
    pub address: IpAddr,
    /// The address on which ports listen.
    pub bind: IpAddr,
    /// The port on which every replica serves [`Replicas::respond`].
    pub replica_port: u16,
    /// The cluster's DNS domain.
    pub domain: Arc<str>,
    /// Whether sidecars may announce their readiness, if `config-deployment` gives them a token.
    pub announcements: bool,
    /// The live `config-network`.
    pub network: watch::Receiver<Network>,
    /// The version of the routes that requests are served by.
    pub routes_applied: watch::Receiver<u64>,
}

/// What the platform gives its activator.
pub struct Platform {
    /// The revisions.
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// The KIngresses.
    pub routes: watch::Receiver<Arc<RouteConfig>>,
    /// For `system-internal-tls`.
    pub certificates: Arc<Certificates>,
    /// To be served on the replica port.
    pub replicas: Replicas,
}

/// Starts the watches in `tasks`, and resolves once the first snapshot and routes are complete.
pub async fn start(installation: &Installation, config: Config, tasks: &mut JoinSet<()>) -> Platform {
    let clients = &installation.clients;
    let objects = objects::Objects::watch(clients, tasks);
    let certificates = Certificates::start(clients, config.network.clone(), tasks).await;
    let mut world = world::start(objects.clone(), config.address, config.network.clone(), tasks);
    let announcing = config.announcements.then(|| announce::start(installation, objects.clone(), config.bind, tasks));
    let (routes, states) = (watch::Sender::default(), watch::Sender::default());
    let replicas = Replicas { objects: objects.clone(), announcing, states: states.subscribe() };
    let mut published = routes.subscribe();
    let links = Links { world: world.clone(), routes, applied: config.routes_applied.clone(), states };
    tasks.spawn(ingress::run(clients.clone(), objects, config, links));
    let _ = world.wait_for(|world| world.version > 0).await;
    let _ = published.wait_for(|routes: &Arc<RouteConfig>| routes.version > 0).await;
    Platform { world, routes: published, certificates, replicas }
}
