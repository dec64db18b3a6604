//! What releases made public and the product no longer uses. It converts to the current model.

pub(crate) mod config;
pub(crate) mod env;

use crate::config::Routes;
use crate::{Activator, IngressSettings, Listener, Scope, Sockets, serve};
use config::Config;
use http_proxy::net::tls::upstream::Roots;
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

pub struct Links {
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// The threads that serve its connections.
    pub workers: Workers,
}

/// What the released setters have been given. The first call of each counts.
#[derive(Default)]
pub(crate) struct Inputs {
    frontends: OnceLock<(watch::Receiver<Arc<Frontends>>, IpAddr)>,
    routes: OnceLock<(watch::Receiver<Arc<RouteConfig>>, IpAddr)>,
    ingress: OnceLock<IngressSettings>,
    roots: OnceLock<Roots>,
}

impl Activator {
    /// Creates an activator without revisions; [`run`] adds them. It reports to `stats` every second and
    /// on a first request, and lists in `holding` the terminating pods that still serve its requests.
    pub fn new(config: Config, stats: StatSink, holding: watch::Sender<Arc<Holding>>) -> Activator {
        Activator::with_config(config.into_current(), stats, holding)
    }

    /// Makes [`run`] follow these routes and listen on `bind` at their ports. Call it before [`run`].
    pub fn serve_routes(&self, routes: watch::Receiver<Arc<RouteConfig>>, bind: IpAddr) {
        let _ = self.shared.released.routes.set((routes, bind));
    }

    /// Makes [`run`] listen on `bind` at the port of each revision's frontend.
    pub fn listen_per_revision(&self, frontends: watch::Receiver<Arc<Frontends>>, bind: IpAddr) {
        let _ = self.shared.released.frontends.set((frontends, bind));
    }

    /// Replaces the default settings of the ingress ports. Call it before [`run`].
    pub fn configure_ingress(&self, settings: IngressSettings) {
        let _ = self.shared.released.ingress.set(settings.without_blanket_trust());
    }

    /// Makes it use TLS to pods at Knative's TLS ports, and verify them against `roots`. Call it before [`run`].
    pub fn verify_pods(&self, roots: Roots) {
        let _ = self.shared.released.roots.set(roots);
    }

    /// Closes an upgraded connection on which the app sends nothing within the response-start
    /// timeout, as Knative's users expect. Otherwise the `101` counts as the response's start.
    pub fn time_out_mute_tunnels(&self) {
        self.shared.tunnels_must_start.store(true, Ordering::Relaxed);
    }

    /// The same activator, with the setters' values in its settings.
    fn with_inputs(&self, routes: Option<Routes>) -> Activator {
        let inputs = &self.shared.released;
        let mut config = crate::config::Config::clone(&self.shared.config);
        config.routes = routes.or(config.routes);
        if let Some((_, bind)) = inputs.frontends.get() {
            config.own_ports = Some(*bind);
        }
        if let Some(ingress) = inputs.ingress.get() {
            config.ingress = ingress.clone();
        }
        if let Some(roots) = inputs.roots.get() {
            config.pod_roots = Some(roots.clone());
        }
        let scope = Scope { all: self.shared.all.clone(), config: Arc::new(config), listener: Listener::Shared };
        Activator { shared: Arc::new(scope) }
    }
}

/// Serves until `shutdown` drains and the last request has ended, or until it stops.
pub async fn run(activator: Activator, sockets: Sockets, Links { world, workers }: Links, shutdown: Shutdown) {
    let shared = activator.shared.clone();
    let mut converter = Converter::default();
    let (routes, bind) = activator.shared.released.routes.get().cloned().unzip();
    let (world, routes) =
        bridge::mirror(world, routes.unwrap_or_else(|| watch::channel(Arc::default()).1), move |snapshot| {
            let frontends = shared.released.frontends.get().map(|(all, _)| all.borrow().clone());
            converter.import(snapshot, &frontends.unwrap_or_default())
        });
    let routes = bind.map(|bind| Routes::new(bridge::convert(routes.clone(), routes::released::import), bind));
    let current = move || activator.with_inputs(routes.clone());
    serve::run_reconfigurable(current, sockets, serve::Links { world, workers }, shutdown).await;
}
