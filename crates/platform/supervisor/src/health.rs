//! Watches a pod that has become ready, until it needs replacing.

use crate::config::{Check, Work};
use crate::drain::drain_limit;
use crate::exec::Exec;
use crate::obstacle::Obstacle;
use crate::owner::Owner;
use crate::pod::{PodEvent, PodTask, Serving};
use crate::probe::{Miss, Probe};
use http::Method;
use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use http_proxy::server::callee::Callee;
use runtime::clock;
use runtime::host_limit::HostLimit;
use runtime::net::fds::Room;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// The longest pause between probes of an unready pod.
pub(super) const UNREADY_PERIOD: Duration = Duration::from_millis(200);
/// How long the port may stay closed, beyond twice the app's start time: a
/// wrapper such as nodemon may be restarting the server itself.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// A process that has become ready.
pub(super) struct Watched {
    pub(super) app: SocketAddr,
    pub(super) sidecar: Arc<Callee>,
    pub(super) start_took: Duration,
    pub(super) owner: Option<Owner>,
    pub(super) exec: Arc<Exec>,
}

impl Watched {
    pub(super) fn serving(&self) -> Serving {
        Serving { address: self.app, sidecar: Some(self.sidecar.clone()), start_took: self.start_took }
    }
}

/// A time in which a pod fails its probes.
struct Unready {
    since: Instant,
    /// When it last had work that explains the failures, or else `since`.
    idle_since: Instant,
}

/// Whether `work` explains why a pod has been unready for so long. An app with one worker cannot respond to a probe
/// while it works. Endless work counts for as long as a drain would wait for it.
fn is_busy(work: Work, unready_for: Duration, drain_limit: Duration) -> bool {
    match work {
        Work::None => false,
        Work::Endless => unready_for < drain_limit,
        Work::Finite => true,
    }
}

/// Reports changes of readiness, and returns when the pod has been unready for too long without being busy.
pub(super) async fn watch(pod: &PodTask, watched: Watched) {
    let serving = watched.serving();
    let Watched { app, sidecar, start_took, mut owner, exec } = watched;
    let probing = pod.probing();
    let start_timeout = pod.app.start_timeout;
    let mut last_passed = Instant::now();
    let mut unready: Option<Unready> = None;
    let obstacle = Obstacle::of(pod);
    loop {
        let pause = match (&unready, &pod.app.readiness) {
            (Some(_), _) => probing.period.min(UNREADY_PERIOD),
            // This check leaves the app alone and costs less than a wake-up, so all pods share that of the stats.
            (None, Check::Tcp) => clock::to_start_of_second(probing.period),
            (None, _) => probing.period,
        };
        sleep(pause).await;
        if let Some(owner) = &mut owner
            && let Err(cause) = owner.check(app).await
        {
            return warn!(pod = %pod.name, cause, "replacing the pod");
        }
        let probe = Probe { app, check: &pod.app.readiness, attempt: probing.attempt, exec: &exec };
        let outcome = match pod.shared.config.fds.room() {
            Room::Free => check(probe, &sidecar).await,
            // The probe may get no connection.
            _ => Err(Miss::AtLimit(HostLimit::Descriptors)),
        };
        let Err(miss) = outcome else {
            last_passed = Instant::now();
            if unready.take().is_some() {
                obstacle.clear();
                info!(pod = %pod.name, "pod ready again");
                pod.report(PodEvent::Ready(serving.clone())).await;
            }
            continue;
        };
        if let Miss::AtLimit(limit) = miss {
            limit.report();
            last_passed = Instant::now();
            continue;
        }
        let closed = miss == Miss::Refused;
        let limit = if closed { start_timeout.min(REOPEN_TIMEOUT + start_took * 2) } else { start_timeout };
        let cause = if closed { "its port is closed" } else { "its readiness probe fails" };
        let failed = closed || last_passed.elapsed() >= probing.period.saturating_mul(probing.failures);
        if failed && unready.is_none() {
            unready = Some(Unready { since: Instant::now(), idle_since: Instant::now() });
            warn!(pod = %pod.name, cause, "pod no longer ready");
            pod.report(PodEvent::Unready).await;
        }
        let Some(Unready { since, idle_since }) = &mut unready else { continue };
        let work = pod.shared.config.activity.as_ref().map_or(Work::None, |activity| activity.work(&pod.name));
        if !closed && is_busy(work, since.elapsed(), drain_limit(&pod.app.spec)) {
            *idle_since = Instant::now();
            obstacle.set("it is busy, and gets new requests once it passes its readiness probe again".to_owned());
        } else if idle_since.elapsed() < limit {
            obstacle.set(format!("{cause}; it is replaced if that lasts for {limit:.0?}"));
        } else {
            return warn!(pod = %pod.name, cause, "replacing the pod: not ready for {:.1?}", since.elapsed());
        }
    }
}

async fn check(probe: Probe<'_>, sidecar: &Arc<Callee>) -> Result<(), Miss> {
    // A port that NAT forwards has no listener, so only a connection can check it.
    if !is_bound(probe.app) {
        Probe { check: &Check::Tcp, ..probe }.once().await?;
    }
    match probe.check {
        Check::Tcp => Ok(()),
        // The sidecar probes its app, because a direct probe would wait behind the sidecar's idle connection if
        // the app serves one at a time. With any other user agent it would forward the probe, and count it.
        Check::Http { .. } => {
            let mut head = RequestHead::new(Method::GET, "/");
            head.append(Name::UserAgent, b"kube-probe/zeroscale");
            head.append(Name::NetworkProbe, b"queue");
            let response = timeout(probe.attempt, sidecar.clone().ask(head, 0)).await.map_err(|_| Miss::Silent)?;
            let status = response.map_err(|_| Miss::Refused)?;
            if status.is_success() { Ok(()) } else { Err(Miss::Status(status.as_u16())) }
        }
        Check::Grpc(_) | Check::Exec(_) => probe.once().await.map(drop),
    }
}

/// Looks for a listener without connecting, which would wake the app and fill
/// the backlog of a busy one. Running out of descriptors is not held against it.
fn is_bound(app: SocketAddr) -> bool {
    let Ok(socket) = (if app.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }) else { return true };
    socket.set_reuseaddr(true).and_then(|()| socket.bind(app)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}
