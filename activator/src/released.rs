//! The API that releases made public and the product no longer uses, as conversions to the current types.

pub(crate) mod config;
pub(crate) mod env;

use crate::config::Routes;
use crate::{Activator, IngressSettings, Listener, Scope, Sockets, serve};
use config::Config;
use http_proxy::net::tls::upstream::Roots;
use http_proxy::released::head::Head;
use http_proxy::server::worker::Workers;
use model::world::Holding;
use policy::released::convert::Converter;
use policy::world::{Frontends, Snapshot};
use routes::RouteConfig;
use runtime::released::bridge;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// What [`run`] needs from its program.
pub struct Links {
    /// The platform's snapshots.
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// The threads that serve connections.
    pub workers: Workers,
}

/// The values that were passed to the setters below, such as [`Activator::serve_routes`]. Only the first call of each
/// setter has an effect.
#[derive(Default)]
pub(crate) struct Inputs {
    frontends: OnceLock<Served<Frontends>>,
    routes: OnceLock<Served<RouteConfig>>,
    ingress: OnceLock<IngressSettings>,
    roots: OnceLock<Roots>,
}

/// A source of ports to serve, and the address on which they listen.
struct Served<T> {
    updates: watch::Receiver<Arc<T>>,
    bind: IpAddr,
}

impl Activator {
    /// Creates an activator without revisions; [`run`] adds them. It reports to `stats` every second and
    /// on a first request, and lists in `holding` the terminating pods that still serve its requests.
    pub fn new(config: Config, stats: StatSink, holding: watch::Sender<Arc<Holding>>) -> Activator {
        Activator::with_config(config.into_current(), stats, holding)
    }

    /// Makes [`run`] follow these routes and listen on `bind` at their ports. Call it before [`run`].
    pub fn serve_routes(&self, routes: watch::Receiver<Arc<RouteConfig>>, bind: IpAddr) {
        let _ = self.shared.released.routes.set(Served { updates: routes, bind });
    }

    /// Makes [`run`] listen on `bind` at the port of each revision's frontend.
    pub fn listen_per_revision(&self, frontends: watch::Receiver<Arc<Frontends>>, bind: IpAddr) {
        let _ = self.shared.released.frontends.set(Served { updates: frontends, bind });
    }

    /// Replaces the default settings of the ingress ports. Call it before [`run`].
    pub fn configure_ingress(&self, settings: IngressSettings) {
        let _ = self.shared.released.ingress.set(settings.without_blanket_trust());
    }

    /// Makes the activator use TLS to pods at Knative's TLS ports, and verify them against `roots`. Call it before
    /// [`run`].
    pub fn verify_pods(&self, roots: Roots) {
        let _ = self.shared.released.roots.set(roots);
    }

    /// Closes an upgraded connection on which the app sends nothing within the response-start
    /// timeout, as Knative's users expect. Otherwise the `101` counts as the response's start.
    pub fn time_out_mute_tunnels(&self) {
        self.shared.time_out_mute_tunnels.store(true, Ordering::Relaxed);
    }

    /// Returns the same activator, with the setters' values in its settings.
    fn with_inputs(&self, routes: Option<Routes>) -> Activator {
        let inputs = &self.shared.released;
        let mut config = crate::config::Config::clone(&self.shared.config);
        config.routes = routes.or(config.routes);
        if let Some(frontends) = inputs.frontends.get() {
            config.own_ports = Some(frontends.bind);
        }
        if let Some(ingress) = inputs.ingress.get() {
            config.ingress = ingress.clone();
        }
        if let Some(roots) = inputs.roots.get() {
            config.pod_roots = Some(roots.clone());
        }
        let scope = Scope { state: self.shared.state.clone(), config: Arc::new(config), listener: Listener::Shared };
        Activator { shared: Arc::new(scope) }
    }
}

/// Serves until `shutdown` drains and the last request has ended, or until it stops.
pub async fn run(activator: Activator, sockets: Sockets, Links { world, workers }: Links, shutdown: Shutdown) {
    let (world, routes) = to_current_formats(&activator, world);
    let links = serve::Links { world, workers };
    // Some setters may be called on a running activator, so their values are read again for each snapshot.
    serve::run_reconfigurable(move || activator.with_inputs(routes.clone()), sockets, links, shutdown).await;
}

/// Converts each snapshot, and the routes that [`Activator::serve_routes`] was given.
fn to_current_formats(
    activator: &Activator,
    old_snapshots: watch::Receiver<Arc<Snapshot>>,
) -> (watch::Receiver<Arc<model::service::Snapshot>>, Option<Routes>) {
    let served = activator.shared.released.routes.get();
    let old_routes = match served {
        Some(served) => served.updates.clone(),
        None => serve::unchanging(Arc::default()),
    };
    let shared = activator.shared.clone();
    let mut converter = Converter::default();
    // Routes name revisions, so they are held back until the snapshot before them has been converted.
    let (snapshots, old_routes) = bridge::mirror(old_snapshots, old_routes, move |snapshot| {
        let frontends = shared.released.frontends.get().map(|frontends| frontends.updates.borrow().clone());
        converter.import(snapshot, &frontends.unwrap_or_default())
    });
    let Some(served) = served else { return (snapshots, None) };
    let current_routes = bridge::convert(old_routes, routes::released::import);
    (snapshots, Some(Routes::new(current_routes, served.bind)))
}

#[doc(hidden)]
impl crate::Activator {
    /// Returns the revision that the request's host leads to, if the activator knows one.
    pub fn revision_of(&self, head: &Head) -> Option<model::revision::RevisionId> {
        self.revision_for_host(&head.host)
    }
}
