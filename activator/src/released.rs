//! What releases made public and the product no longer uses. It converts to the current model.

use crate::{Activator, Sockets, internal};
use platform::internal::bridge;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::worker::Workers;
use policy::internal::Converter;
use policy::world::{Frontends, Snapshot};
use routes::RouteConfig;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

pub struct Links {
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// The threads that serve its connections.
    pub workers: Workers,
}

#[derive(Default)]
pub(crate) struct Inputs {
    frontends: OnceLock<watch::Receiver<Arc<Frontends>>>,
    routes: OnceLock<(watch::Receiver<Arc<RouteConfig>>, IpAddr)>,
}

impl Activator {
    /// Makes [`run`] follow these routes and listen on `bind` at their ports. Call it before [`run`].
    pub fn serve_routes(&self, routes: watch::Receiver<Arc<RouteConfig>>, bind: IpAddr) {
        let _ = self.shared.released.routes.set((routes, bind));
    }

    /// Makes [`run`] listen on `bind` at the port of each revision's frontend.
    pub fn listen_per_revision(&self, frontends: watch::Receiver<Arc<Frontends>>, bind: IpAddr) {
        let _ = self.shared.released.frontends.set(frontends);
        internal::listen_on_own_ports(self, bind);
    }
}

/// Serves until `shutdown` drains and the last request has ended, or until it stops.
pub async fn run(activator: Activator, sockets: Sockets, Links { world, workers }: Links, shutdown: Shutdown) {
    let shared = activator.shared.clone();
    let mut converter = Converter::default();
    let (routes, bind) = activator.shared.released.routes.get().cloned().unzip();
    let (world, routes) =
        bridge::mirror(world, routes.unwrap_or_else(|| watch::channel(Arc::default()).1), move |snapshot| {
            let frontends = shared.released.frontends.get().map(|all| all.borrow().clone());
            converter.import(snapshot, &frontends.unwrap_or_default())
        });
    if let Some(bind) = bind {
        internal::serve_routes(&activator, bridge::convert(routes, routes::internal::import), bind);
    }
    internal::run(activator, sockets, internal::Links { world, workers }, shutdown).await;
}
