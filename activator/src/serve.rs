//! Runs an activator: its background tasks, its listeners and its drain.

use crate::{Activator, Sockets, drain, proxy, stats, sync};
use http_proxy::server::worker::Workers;
use model::service::Snapshot;
use routes::config::RouteConfig;
use runtime::critical;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::sync::watch;

pub struct Links {
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// The threads that serve connections.
    pub workers: Workers,
}

/// Serves until `shutdown` drains and the last request has ended, or until it stops.
pub async fn run(activator: Activator, sockets: Sockets, links: Links, shutdown: Shutdown) {
    run_reconfigurable(move || activator.clone(), sockets, links, shutdown).await;
}

/// [`run`] for the released setters, which may be called on a running activator. `current` is asked for the
/// activator and its settings before each snapshot.
pub(crate) async fn run_reconfigurable(
    current: impl Fn() -> Activator + Send + 'static,
    sockets: Sockets,
    links: Links,
    shutdown: Shutdown,
) {
    let activator = current();
    let none = || watch::channel(Arc::new(RouteConfig { version: 1, ..RouteConfig::default() })).1;
    let routes = activator.shared.config.routes.as_ref().map_or_else(none, |routes| routes.config.clone());
    let repeating = activator
        .shared
        .behavior
        .repeat_pokes
        .then(|| critical::spawn("wake-up retry", stats::repeat::run(activator.clone(), links.world.clone())));
    let following =
        critical::spawn("snapshot", sync::run(current, links.world, routes, links.workers.clone(), shutdown.clone()));
    let reporting = critical::spawn("report", stats::report::run(activator.clone()));
    let poking = critical::spawn("first request", stats::report::send_pending_pokes(activator.clone()));
    let settings = activator.shared.config.serve.clone();
    let mut serving = Vec::new();
    for listener in sockets.serving {
        let listener = drain::announcing(listener, &activator.shared, activator.shared.terminating.clone());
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
