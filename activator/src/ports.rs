//! A listener per revision, where the platform gives each its own port. The
//! port identifies the revision, so neither `Host` nor any other header does.

use crate::chain::Chain;
use crate::revision::Revision;
use crate::{Activator, Scope, keeper};
use plumbing::serve::{self, Port};
use plumbing::shutdown::Shutdown;
use plumbing::worker::Workers;
use policy::world::Frontends;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long a removed revision's port stays open, until proxies have caught up.
const REMOVED_SETTLE: Duration = Duration::from_secs(5);
/// How long its queued requests may still go to its last known pods.
const REMOVED_DRAIN: Duration = Duration::from_secs(10);
/// How long an idle connection may send a last request once its port closes.
const LINGER: Duration = Duration::from_secs(2);
const BIND_RETRY: Duration = Duration::from_secs(1);

/// Where the ports come from.
pub(crate) struct Ports {
    pub(crate) frontends: watch::Receiver<Arc<Frontends>>,
    pub(crate) bind: IpAddr,
    pub(crate) sockets: keeper::Client,
}

/// Serves the revision's port until the revision is removed or `shutdown` drains.
pub(crate) fn open(activator: &Activator, revision: &Arc<Revision>, workers: &Workers, shutdown: &Shutdown) {
    let Some((ports, port)) = activator.shared.ports.get().cloned().zip(revision.frontend(|frontend| frontend.port))
    else {
        return;
    };
    let address = SocketAddr::new(ports.bind, port);
    // Bound here, so that the port is open when the activator reports ready.
    let mut bound = ports.sockets.listen(address);
    let activator =
        Activator { shared: Arc::new(Scope { all: activator.shared.all.clone(), revision: Some(revision.clone()) }) };
    let (revision, workers, process) = (revision.clone(), workers.clone(), shutdown.clone());
    shutdown.spawn(async move {
        while let Err(error) = &bound {
            tracing::error!(revision = %revision.id, %address, %error, "cannot listen; retrying");
            tokio::select! {
                () = sleep(BIND_RETRY) => bound = ports.sockets.listen(address),
                () = revision.removed.cancelled() => break,
                () = process.draining() => break,
            }
        }
        let connections = Shutdown::new();
        if let Ok(listener) = bound {
            accept(listener, activator, &revision, workers, &connections, &process).await;
            ports.sockets.release(address);
        }
        let retired = async {
            revision.removed.cancelled().await;
            if !revision.is_at_zero() {
                let _ = timeout(REMOVED_DRAIN, connections.finished()).await;
            }
            revision.retire();
            connections.finished().await;
        };
        tokio::select! {
            biased;
            () = retired => {}
            () = connections.finished() => {}
            () = process.stopping() => connections.stop(),
        }
    });
}

async fn accept(
    listener: TcpListener,
    activator: Activator,
    revision: &Revision,
    workers: Workers,
    connections: &Shutdown,
    process: &Shutdown,
) {
    let closing = async {
        tokio::select! {
            () = revision.removed.cancelled() => sleep(REMOVED_SETTLE).await,
            () = process.draining() => {}
        }
        connections.drain();
    };
    let (port, settings) = (Port::from(listener).lingering(LINGER), activator.shared.config.serve.clone());
    tokio::join!(closing, serve::serve(port, workers, settings, connections.clone(), Chain(activator)));
}
