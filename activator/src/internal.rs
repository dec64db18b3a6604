//! What the workspace's programs need of this crate beyond its public API. It may change in any release.

pub use crate::memory_limit::{default as default_memory_limit, parse as parse_memory_limit};

use crate::{Activator, Sockets, drain, proxy, stats, sync};
use plumbing::internal::ClientTimeouts;
use plumbing::runtime::critical;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::worker::Workers;
use policy::internal::Snapshot;
use policy::moment::Moment;
use policy::revision::RevisionId;
use routes::internal::RouteConfig;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

pub struct Links {
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// The threads that serve connections.
    pub workers: Workers,
}

/// Makes [`run`] listen on `bind` at each revision's own port.
pub fn listen_on_own_ports(activator: &Activator, bind: IpAddr) {
    activator.shared.sockets.enabled.store(true, Ordering::Relaxed);
    let _ = activator.shared.own_ports.set(bind);
}

/// Makes [`run`] follow these routes and listen on `bind` at their ports.
pub fn serve_routes(activator: &Activator, routes: watch::Receiver<Arc<RouteConfig>>, bind: IpAddr) {
    let _ = (activator.shared.routes.set(routes), activator.shared.ingress_bind.set(bind));
}

/// Keeps external auth from the addresses for which `refusal` gives a cause, given the route's namespace.
pub fn restrict_auth_servers(
    activator: &Activator,
    refusal: impl Fn(&str, IpAddr) -> Option<&'static str> + Send + Sync + 'static,
) {
    let _ = activator.shared.auth_filter.set(Arc::new(refusal));
}

/// Replaces the mode's default timeouts for stalled clients. Call it before [`run`].
pub fn set_client_timeouts(activator: &Activator, timeouts: ClientTimeouts) {
    let _ = activator.shared.client_timeouts.set(timeouts);
}

/// Updates the gauges of the memory limit. Connections use memory even while no load is reported.
pub fn read_memory(activator: &Activator) {
    activator.shared.metrics.read_memory();
}

/// When the last request of each revision ended.
pub fn last_used(activator: &Activator) -> BTreeMap<RevisionId, Moment> {
    let revisions = activator.shared.table.all();
    revisions.iter().map(|it| (it.id.clone(), Moment::from_unix_nanos(it.last_used.load(Ordering::Relaxed)))).collect()
}

/// Sets the names and URLs that a client on this machine is shown when its request matches no route.
pub fn list_services(activator: &Activator, services: Vec<(String, String)>) {
    *activator.shared.directory.lock() = services.into();
}

/// A line `NAMESPACE/NAME` for each ready pod that this activator cannot reach.
pub fn unreachable_pods(activator: &Activator) -> String {
    let mut lines = String::new();
    for revision in activator.shared.table.all().iter() {
        let pods = revision.readiness.iter().flat_map(|readiness| readiness.unreachable());
        lines.extend(pods.map(|pod| format!("{}/{pod}\n", revision.id.namespace)));
    }
    lines
}

/// Serves until `shutdown` drains and the last request has ended, or until it stops.
pub async fn run(activator: Activator, sockets: Sockets, links: Links, shutdown: Shutdown) {
    let none = || watch::channel(Arc::new(RouteConfig { version: 1, ..RouteConfig::default() })).1;
    let routes = activator.shared.routes.get().map_or_else(none, Clone::clone);
    let repeating = activator
        .shared
        .behavior
        .repeat_pokes
        .then(|| critical::spawn("wake-up retry", stats::repeat::run(activator.clone(), links.world.clone())));
    let following = critical::spawn(
        "snapshot",
        sync::run(activator.clone(), links.world, routes, links.workers.clone(), shutdown.clone()),
    );
    let reporting = critical::spawn("report", stats::report::run(activator.clone()));
    let poking = critical::spawn("first request", stats::report::send_pending_pokes(activator.clone()));
    let settings = activator.shared.config.serve.clone();
    let mut serving = Vec::new();
    for listener in sockets.serving {
        let service = proxy::service::Proxy(activator.clone());
        let served = service.serve(listener, links.workers.clone(), settings.clone(), shutdown.clone());
        serving.push(critical::spawn("listener", served));
    }
    shutdown.draining().await;
    for listener in serving {
        let _ = listener.await;
    }
    tokio::select! {
        () = drain::finish(&activator, &shutdown) => {}
        () = shutdown.stopping() => {}
    }
    activator.shared.tunnels.stop();
    if let Some(repeating) = repeating {
        repeating.abort();
    }
    following.abort();
    reporting.abort();
    poking.abort();
    activator.shared.table.all().iter().for_each(|revision| revision.stop_probing());
}
