//! Watches a pod that has become ready, until it needs replacing.

use super::config::Readiness;
use super::pod::{PodEvent, PodTask};
use super::readiness::{Miss, Probe};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// The longest pause between probes of an unready pod.
const UNREADY_PERIOD: Duration = Duration::from_millis(200);
/// How long the port may stay closed, beyond twice the app's start time: a
/// wrapper such as nodemon may be restarting the server itself.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// Reports changes of readiness, and returns when the pod has been unready for too long.
pub(super) async fn watch(pod: &PodTask, app: SocketAddr, sidecar: SocketAddr, start_took: Duration) {
    let (probing, start_timeout) = (pod.probing(), pod.app.start_timeout);
    let mut last_passed = Instant::now();
    let mut unready_since: Option<Instant> = None;
    loop {
        sleep(if unready_since.is_some() { probing.period.min(UNREADY_PERIOD) } else { probing.period }).await;
        let Err(miss) = check(pod, app, sidecar).await else {
            last_passed = Instant::now();
            if unready_since.take().is_some() {
                info!(pod = %pod.name, "pod ready again");
                pod.report(PodEvent::Ready { address: sidecar, start_took }).await;
            }
            continue;
        };
        let closed = miss == Miss::Refused;
        let limit = if closed { start_timeout.min(REOPEN_TIMEOUT + start_took * 2) } else { start_timeout };
        let cause = if closed { "its port is closed" } else { "its readiness probe fails" };
        if unready_since.is_some_and(|since| since.elapsed() >= limit) {
            return warn!(pod = %pod.name, cause, "replacing the pod: not ready for {limit:.1?}");
        }
        let failed = closed || last_passed.elapsed() >= probing.period.saturating_mul(probing.failures);
        if failed && unready_since.is_none() {
            unready_since = Some(Instant::now());
            warn!(pod = %pod.name, cause, "pod no longer ready");
            pod.report(PodEvent::Unready).await;
        }
    }
}

async fn check(pod: &PodTask, app: SocketAddr, sidecar: SocketAddr) -> Result<(), Miss> {
    let attempt = pod.probing().attempt;
    // A port that NAT forwards has no listener, so only a connection can check it.
    if !is_bound(app) {
        Probe { app, readiness: &Readiness::Tcp, headers: &[], attempt }.once().await?;
    }
    match &pod.app.readiness {
        Readiness::Tcp => Ok(()),
        readiness => Probe { app: sidecar, readiness, headers: &[], attempt }.through_sidecar().await,
    }
}

/// Looks for a listener without connecting, which would wake the app and fill
/// the backlog of a busy one. Running out of descriptors is not held against it.
fn is_bound(app: SocketAddr) -> bool {
    let Ok(socket) = (if app.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }) else { return true };
    socket.set_reuseaddr(true).and_then(|()| socket.bind(app)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}
