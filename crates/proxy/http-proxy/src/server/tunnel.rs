//! Copies bytes both ways on an upgraded connection, holding the request's slot until both sides
//! close.

use crate::body::Guard;
use crate::body::called::{PodSide, SidecarTunnel};
use crate::body::quiet::OpenStream;
use crate::message::fields::Fields;
use crate::message::headers;
use crate::message::reason_code::ReasonCode;
use crate::message::upgrade::upgrade_offers;
use crate::protocol::h1::{OnUpgrade, Upgraded};
use crate::protocol::websocket::Frames;
use crate::scheduling::wheel::Wheel;
use crate::scheduling::when_woken::when_woken;
use crate::server::graceful_close::GracefulClose;
use crate::server::refusal::Refusal;
use crate::server::worker::Worker;
use model::revision::RevisionId;
use parking_lot::Mutex;
use runtime::shutdown::Shutdown;
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long an upgraded connection may last; `None` = without limit.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The total lifetime.
    pub life: Option<Duration>,
    /// The longest time without a byte in either direction.
    pub idle: Option<Duration>,
}

impl Limits {
    fn shorter(self, other: Limits) -> Limits {
        let shorter = |a: Option<Duration>, b| a.into_iter().chain(b).min();
        Limits { life: shorter(self.life, other.life), idle: shorter(self.idle, other.idle) }
    }
}

/// The client's side of an upgraded connection.
pub enum ClientSide {
    Connection(OnUpgrade),
    /// An activator in this process has the connection, and relays for both proxies.
    Caller(oneshot::Sender<PodSide>),
}

/// How an upgraded connection is relayed.
pub struct TunnelOptions {
    pub is_websocket: bool,
    pub limits: Limits,
    /// The timeout for the first byte that the pod sends after the handshake.
    pub first_byte: Option<Duration>,
    /// Records the data that passes, so that a quiet connection can be recognised.
    pub stream: Option<OpenStream>,
    /// For the log.
    pub revision: Option<RevisionId>,
}

/// Time allowed for the closing handshake.
pub const LAST_WORDS: Duration = Duration::from_millis(500);

/// How long a client may be silent after the app has closed its side. Without a lifetime, a client that never
/// closes its own would keep the slot, and the pod, for ever.
const HALF_CLOSED: Duration = Duration::from_secs(60);
/// The same for a WebSocket, which has no half-closed state.
const HALF_CLOSED_WEBSOCKET: Duration = Duration::from_secs(1);

/// Checks that a 101 switches only to protocols that the client has `offered`.
///
/// # Errors
/// The refusal to send in its place, with Knative's text.
#[cold]
pub(crate) fn check_upgrade(offered: Option<&[u8]>, response: &Fields) -> Result<(), Refusal> {
    let offered = offered.unwrap_or_default();
    let chosen = headers::upgrade_protocol(response).unwrap_or_default();
    let is_offered = |protocol: &[u8]| upgrade_offers(offered).any(|offer| offer.eq_ignore_ascii_case(protocol));
    if !chosen.is_empty() && upgrade_offers(chosen).all(is_offered) {
        return Ok(());
    }
    let chosen = String::from_utf8_lossy(chosen);
    let offered = String::from_utf8_lossy(offered);
    let text = format!("backend tried to switch protocol \"{chosen}\" when \"{offered}\" was requested");
    Err(Refusal::because(ReasonCode::BadAnswer, text))
}

/// Runs the tunnel as a task of `tunnels`. A drain ends it, for a WebSocket with a close frame; a stop drops it.
pub fn open_tunnel(
    (client, PodSide { socket: pod, sidecar }): (ClientSide, PodSide),
    mut options: TunnelOptions,
    worker: &Worker,
    tunnels: &Shutdown,
    guard: Guard,
) {
    let client = match client {
        ClientSide::Connection(client) => client,
        ClientSide::Caller(caller) => {
            let guard = Box::new((guard, tunnels.token()));
            let sidecar = SidecarTunnel { limits: options.limits, tunnels: tunnels.clone(), guard };
            let _ = caller.send(PodSide { socket: pod, sidecar: Some(Box::new(sidecar)) });
            return;
        }
    };
    let mut over = Owners { own: tunnels.clone(), sidecar: None };
    // Both connections have been counted only up to the upgrade.
    let mut guard: Guard = Box::new((guard, worker.fds().take(2)));
    if let Some(sidecar) = sidecar {
        options.limits = options.limits.shorter(sidecar.limits);
        over.sidecar = Some(Box::new(sidecar.tunnels));
        // The sidecar's slot is free before the activator's, so that the next request is not handed back.
        guard = Box::new((sidecar.guard, guard));
    }
    let wheel = worker.wheel().clone();
    if options.is_websocket {
        let draining = over.clone();
        let timed_out = CancellationToken::new();
        let expired = timed_out.clone().cancelled_owned();
        let leave = async move {
            tokio::select! { () = draining.any(Shutdown::draining) => {}, () = expired => {} }
        };
        let pod = GracefulClose::new(pod, Box::pin(when_woken(leave)));
        worker.spawn(tunnels.track(async move {
            let relayed = relay(client, pod, options, wheel, guard, Some(timed_out));
            tokio::select! { biased; () = when_woken(over.any(Shutdown::stopping)) => {}, () = relayed => {} }
        }));
    } else {
        worker.spawn(tunnels.track(async move {
            let relayed = relay(client, pod, options, wheel, guard, None);
            tokio::select! { biased; () = when_woken(over.any(Shutdown::draining)) => {}, () = relayed => {} }
        }));
    }
}

/// The proxies whose shutdown ends a tunnel.
#[derive(Clone)]
struct Owners {
    own: Shutdown,
    sidecar: Option<Box<Shutdown>>,
}

impl Owners {
    /// Completes when either reaches this stage.
    async fn any<'a, F: Future<Output = ()>>(&'a self, stage: impl Fn(&'a Shutdown) -> F) {
        let Some(sidecar) = &self.sidecar else { return stage(&self.own).await };
        tokio::select! { () = stage(&self.own) => {}, () = Box::pin(stage(sidecar)) => {} }
    }
}

/// Copies until both sides close or a timeout passes. A half-close is forwarded. A timeout first signals `timed_out`
/// and allows [`LAST_WORDS`] for the closing handshake.
async fn relay<P>(
    client: OnUpgrade,
    mut pod: P,
    TunnelOptions { is_websocket, limits, first_byte, stream, revision }: TunnelOptions,
    wheel: Wheel,
    guard: Guard,
    timed_out: Option<CancellationToken>,
) where
    P: AsyncRead + AsyncWrite + Unpin,
{
    let _guard = guard;
    let Ok(client) = client.await else { return };
    let last_byte = Mutex::new(Instant::now());
    let pod_has_sent = AtomicBool::new(false);
    let half_close = HalfClose::default();
    let data = stream.map(|stream| Box::new(DataWatch { stream, frames: is_websocket.then(Default::default) }));
    // All traffic crosses the client's side, so watching that is enough.
    let mut client = Watched {
        side: client,
        half_close: &half_close,
        last_byte: limits.idle.map(|_| &last_byte),
        written: &pod_has_sent,
        data,
    };
    let mute = async {
        over(first_byte, &wheel).await;
        (!pod_has_sent.load(Ordering::Relaxed)).then_some(())
    };
    let timeout = async {
        tokio::select! {
            () = half_close.abandoned(is_websocket, &wheel), if limits.life.is_none() => None,
            () = over(limits.life, &wheel) => Some(ReasonCode::UpgradeTimeout),
            () = silent(limits.idle, &wheel, &last_byte) => Some(ReasonCode::IdleTimeout),
            Some(()) = mute => Some(ReasonCode::FirstByteTimeout),
        }
    };
    let mut copying = pin!(tokio::io::copy_bidirectional(&mut client, &mut pod));
    let reason = tokio::select! {
        // The timeouts come first, because busy copying uses up the task's budget and would starve them.
        biased;
        reason = when_woken(timeout) => reason,
        copied = &mut copying => {
            if let Err(error) = copied {
                tracing::debug!(%error, "an upgraded connection broke off");
            }
            None
        }
    };
    let Some(reason) = reason else { return };
    tracing::info!(revision = revision.map(tracing::field::display), %reason, "an upgraded connection was closed");
    if let Some(timed_out) = timed_out {
        timed_out.cancel();
        tokio::select! { _ = copying => {}, () = wheel.sleep(LAST_WORDS) => {} }
    }
}

async fn over(life: Option<Duration>, wheel: &Wheel) {
    match life {
        Some(life) => wheel.sleep(life).await,
        None => std::future::pending().await,
    }
}

async fn silent(idle: Option<Duration>, wheel: &Wheel, last_byte: &Mutex<Instant>) {
    let Some(idle) = idle else { return std::future::pending().await };
    loop {
        let due = *last_byte.lock() + idle;
        if due <= Instant::now() {
            return;
        }
        wheel.sleep_until(due).await;
    }
}

/// Follows a client whose app has closed its side.
#[derive(Default)]
struct HalfClose {
    began: Notify,
    client_has_sent: AtomicBool,
}

impl HalfClose {
    /// Completes once the client has been silent for too long.
    async fn abandoned(&self, is_websocket: bool, wheel: &Wheel) {
        self.began.notified().await;
        loop {
            self.client_has_sent.store(false, Ordering::Relaxed);
            wheel.sleep(if is_websocket { HALF_CLOSED_WEBSOCKET } else { HALF_CLOSED }).await;
            if !self.client_has_sent.load(Ordering::Relaxed) {
                return;
            }
        }
    }
}

/// The client's socket, which records when bytes last moved.
struct Watched<'a> {
    side: Upgraded,
    /// `None` without an idle timeout, which saves reading the clock.
    last_byte: Option<&'a Mutex<Instant>>,
    written: &'a AtomicBool,
    half_close: &'a HalfClose,
    data: Option<Box<DataWatch>>,
}

#[derive(Clone, Copy)]
enum Direction {
    FromClient,
    ToClient,
}

/// Reports data to a stream. A WebSocket's pings do not count, because a forgotten tab answers them for ever.
struct DataWatch {
    stream: OpenStream,
    /// By [`Direction`]; `None` for another protocol.
    frames: Option<[Frames; 2]>,
}

impl Watched<'_> {
    #[inline]
    fn moved(&mut self, direction: Direction, bytes: &[u8]) {
        if let Some(DataWatch { stream, frames }) = self.data.as_deref_mut()
            && frames.as_mut().is_none_or(|frames| frames[direction as usize].pass_data(bytes))
        {
            stream.streams().note_data();
        }
        if let Some(last_byte) = self.last_byte {
            *last_byte.lock() = Instant::now();
        }
    }
}

impl AsyncRead for Watched<'_> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.side).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.moved(Direction::FromClient, &buf.filled()[before..]);
            self.half_close.client_has_sent.store(true, Ordering::Relaxed);
        }
        read
    }
}

impl AsyncWrite for Watched<'_> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.side).poll_write(cx, buf);
        if let Poll::Ready(Ok(bytes @ 1..)) = written {
            self.moved(Direction::ToClient, &buf[..bytes]);
            self.written.store(true, Ordering::Relaxed);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.side).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.half_close.began.notify_one();
        Pin::new(&mut self.side).poll_shutdown(cx)
    }
}
