//! Runs an activator: its background tasks, its listeners and its drain.

use crate::{Activator, Sockets, drain, proxy, stats, sync};
use http_proxy::server::worker::Workers;
use model::service::Snapshot;
use routes::config::RouteConfig;
use runtime::critical;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::sync::watch;

/// What [`run`] needs from its program.
pub struct Links {
    /// The platform's snapshots.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The threads that serve connections.
    pub workers: Workers,
}

/// Serves until `shutdown` drains and the last request has ended, or until it stops.
pub async fn run(activator: Activator, sockets: Sockets, links: Links, shutdown: Shutdown) {
    let Links { snapshots, workers } = links;
    let routes = match &activator.shared.config.routes {
        Some(routes) => routes.config.clone(),
        // The activator counts as synced only once its routes have a version above 0.
        None => unchanging(Arc::new(RouteConfig { version: 1, ..RouteConfig::default() })),
    };

    let mut background_tasks = Vec::new();
    if activator.shared.behavior.repeat_pokes {
        background_tasks
            .push(critical::spawn("wake-up retry", stats::repeat::run(activator.clone(), snapshots.clone())));
    }
    background_tasks.extend([
        critical::spawn("snapshot", sync::run(activator.clone(), snapshots, routes, workers.clone(), shutdown.clone())),
        critical::spawn("report", stats::report::run(activator.clone())),
        critical::spawn("first request", stats::report::send_pending_pokes(activator.clone())),
    ]);
    let settings = activator.shared.config.serve.clone();
    let mut listeners = Vec::new();
    for port in sockets.serving {
        let port = drain::with_announcement(port, &activator.shared, activator.shared.terminating.clone());
        let service = proxy::service::Proxy(activator.clone());
        let serving = service.serve(port, workers.clone(), settings.clone(), shutdown.clone());
        listeners.push(critical::spawn("listener", serving));
    }

    shutdown.draining().await;
    for listener in listeners {
        let _ = listener.await;
    }
    tokio::select! {
        () = drain::finish(&activator, &shutdown) => {}
        () = shutdown.stopping() => {}
    }
    activator.shared.tunnels.stop();
    for task in background_tasks {
        task.abort();
    }
    for revision in activator.shared.table.all() {
        revision.stop_probing();
    }
}

/// Returns a receiver that always holds `value`.
fn unchanging<T>(value: T) -> watch::Receiver<T> {
    let (_, receiver) = watch::channel(value);
    receiver
}
