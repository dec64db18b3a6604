//! Accepts connections and serves HTTP/1 or HTTP/2 on them, with graceful shutdown.

#[cfg(feature = "hyper-http1")]
mod by_hyper;
mod idle;

#[doc(hidden)]
pub use crate::released::service::{Service, serve};

use crate::admission::memory;
use crate::body::Body;
use crate::body::incoming::Incoming;
use crate::message::trust::Ranges;
use crate::net::fds::Room;
use crate::net::proxy_protocol;
use crate::net::socket::{self, Socket, keepalive};
use crate::net::tls::Acceptor;
use crate::protocol::h1::{
    self, Answered, ConnectionOptions, DisconnectHint, End, FastRequest, Guess, Held, Resumed, Rules, Upgraded,
};
use crate::protocol::http2;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::waker_set::{FireOnDrop, Registration, WakerSet};
use crate::runtime::wheel::Sleep;
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::client_timeouts::ClientTimeouts;
use crate::server::downstream::{Busy, Downstream};
use crate::server::worker::{Worker, Workers};
use http::{Request, Response};
use idle::IdleTimer;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::SocketFlags;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

/// A listener and its options.
pub struct Port {
    listener: TcpListener,
    tls: Option<Acceptor>,
    linger: Duration,
    idle_timeout: Option<Duration>,
    load_balancers: Ranges,
}

impl Port {
    /// Terminates TLS on every connection.
    pub fn with_tls(listener: TcpListener, acceptor: Acceptor) -> Port {
        Port { tls: Some(acceptor), ..listener.into() }
    }

    /// During a drain, keeps idle HTTP/1 connections open this long, so that the
    /// close does not race with a request. One that arrives meanwhile is served
    /// with `Connection: close`.
    pub fn lingering(self, linger: Duration) -> Port {
        Port { linger, ..self }
    }

    /// Drains a connection that has had no request in progress for this long.
    pub fn with_idle_timeout(self, timeout: Duration) -> Port {
        Port { idle_timeout: Some(timeout), ..self }
    }

    /// Connections from these peers must start with a PROXY protocol header,
    /// whose client then counts as the peer.
    pub fn behind(self, load_balancers: Ranges) -> Port {
        Port { load_balancers, ..self }
    }
}

impl From<TcpListener> for Port {
    fn from(listener: TcpListener) -> Port {
        Port { listener, tls: None, linger: Duration::ZERO, idle_timeout: None, load_balancers: Ranges::nobody() }
    }
}

/// Limits of a listener's connections.
#[derive(Clone)]
pub struct Settings {
    /// The head of a request must be complete this long after it began.
    pub head_timeout: Duration,
    /// Largest head, in bytes; beyond: 431.
    pub head_bytes_max: usize,
    /// Most concurrent streams per HTTP/2 connection.
    pub h2_streams_max: u32,
    /// See [`h1::Settings::reuse_after_early_answer`].
    pub reuse_after_early_answer: bool,
}

impl Default for Settings {
    /// Knative's: 60 s, 1 MiB, 250 streams.
    fn default() -> Settings {
        let h1::Settings { head_timeout, head_bytes_max, reuse_after_early_answer } = h1::Settings::default();
        Settings { head_timeout, head_bytes_max, h2_streams_max: 250, reuse_after_early_answer }
    }
}

/// The pause before accepting again when descriptors or memory have run out.
const FULL_PAUSE: Duration = Duration::from_millis(20);

/// Connections accepted from the backlog once the drain has begun.
const BACKLOG_MAX: usize = 4096;

/// How long a connection with no request may outlast the close.
const SILENT_MAX: Duration = Duration::from_millis(500);

/// How long a connection may take to send its request while memory is scarce.
const SURPLUS_LINGER: Duration = Duration::from_secs(2);

/// How long one may outlast its last response.
const LAST_RESPONSE_MAX: Duration = Duration::from_secs(5);

/// Handles requests.
pub trait HttpService: Clone + Send + Sync + 'static {
    /// Handles a request on the general path.
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<Self>;

    /// True to respond 400 to an HTTP/2 request with a connection-specific
    /// header, as Knative does. Otherwise its stream is reset.
    fn is_strict(&self) -> bool {
        false
    }

    #[doc(hidden)]
    fn client_timeouts(&self) -> ClientTimeouts {
        ClientTimeouts::OFF
    }

    /// True if its connections draw on the process's memory limit. A sidecar's do not, because
    /// inside `zeroscale` they carry requests that have been admitted already.
    #[doc(hidden)]
    fn charges_connections(&self) -> bool {
        false
    }

    /// How to rewrite this connection's fast requests; `None` disables the fast path.
    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let _ = downstream;
        None
    }

    /// Handles a fast request. `None` closes the connection.
    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let _ = (downstream, request);
        std::future::ready(None)
    }
}

impl<H, F> HttpService for H
where
    H: Fn(Arc<Downstream>, Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<Body>> + Send + 'static,
{
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<H, F> {
        self(downstream, request)
    }
}

/// Accepts connections until `shutdown` drains, then closes the listener and returns. Open
/// connections are tracked by `shutdown`: they finish their requests, and are dropped when it
/// stops.
pub async fn serve_port<S: HttpService>(
    port: impl Into<Port>,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    // Accepting on another thread would cost a wake-up for every connection.
    workers.run_on_first(accept_loop(port.into(), workers.clone(), settings, shutdown, service)).await;
}

async fn accept_loop<S: HttpService>(port: Port, workers: Workers, settings: Settings, shutdown: Shutdown, service: S) {
    let Port { listener, tls, linger, idle_timeout, load_balancers } = port;
    keepalive::on_listener(&listener);
    socket::limit_unsent(&listener);
    let http1 = h1::Settings {
        head_timeout: settings.head_timeout,
        head_bytes_max: settings.head_bytes_max,
        reuse_after_early_answer: settings.reuse_after_early_answer,
    };
    let listener = match listener.into_std().and_then(watched) {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "a listener cannot be watched"),
    };
    let served = Arc::new(Served {
        inherits_nodelay: rustix::net::sockopt::tcp_nodelay(&listener).unwrap_or(false),
        local: listener.get_ref().local_addr().ok().filter(|local| !local.ip().is_unspecified()),
        tls,
        linger,
        idle_timeout,
        client_timeouts: service.client_timeouts().millis(),
        load_balancers,
        settings,
        http1,
        shutdown,
        service,
        open: WakerSet::default(),
    });
    let shutdown = &served.shutdown;
    let _open = FireOnDrop(&served.open);
    let mut draining = std::pin::pin!(shutdown.draining());
    // Whether the runtime's readiness is left over from the previous connection.
    let mut is_stale = false;
    loop {
        if workers.fds().room() == Room::Full || served.memory_room() == Room::Full {
            tokio::select! {
                () = tokio::time::sleep(FULL_PAUSE) => continue,
                () = &mut draining => return,
            }
        }
        let next = |listener: &_| match std::mem::take(&mut is_stale) && !has_backlog(listener) {
            true => Err(io::ErrorKind::WouldBlock.into()),
            false => accept(listener),
        };
        let accepted = tokio::select! {
            accepted = listener.async_io(Interest::READABLE, next) => accepted,
            () = &mut draining => break,
        };
        is_stale = true;
        match accepted {
            Ok((stream, peer)) => {
                dispatch(stream, peer, &workers, &served);
            }
            Err(error) if is_of_one_connection(&error) => {}
            Err(error) => {
                tracing::warn!(%error, "accepting a connection failed");
                tokio::time::sleep(FULL_PAUSE).await;
            }
        }
    }
    // Closing the listener would reset the connections in its backlog.
    for _ in (0..BACKLOG_MAX).take_while(|_| workers.fds().room() != Room::Full) {
        match accept(listener.get_ref()) {
            Ok((stream, peer)) => dispatch(stream, peer, &workers, &served),
            Err(error) if is_of_one_connection(&error) => {}
            Err(_) => break,
        }
    }
}

#[expect(deprecated, reason = "for what may lose its descriptor, and a listener does not; what replaces it is unsafe")]
fn watched(listener: std::net::TcpListener) -> io::Result<AsyncFd<std::net::TcpListener>> {
    AsyncFd::with_interest(listener, Interest::READABLE)
}

/// Returns an unregistered socket, so that its worker registers it and allocates its state.
fn accept(listener: &std::net::TcpListener) -> io::Result<(OwnedFd, SocketAddr)> {
    let (socket, peer) = rustix::net::acceptfrom_with(listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC)?;
    let peer = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
    Ok((socket, peer.ok_or(io::ErrorKind::ConnectionAborted)?))
}

/// Cheaper than an `accept` that fails, for which Linux first allocates a socket and a file.
fn has_backlog(listener: &std::net::TcpListener) -> bool {
    poll(&mut [PollFd::new(listener, PollFlags::IN)], Some(&Timespec::default())) != Ok(0)
}

/// Errors of the connection that was to be accepted, not of the listener.
fn is_of_one_connection(error: &io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// What the connections of a port have in common.
struct Served<S> {
    inherits_nodelay: bool,
    /// The listener's address, unless it is a wildcard.
    local: Option<SocketAddr>,
    tls: Option<Acceptor>,
    linger: Duration,
    idle_timeout: Option<Duration>,
    client_timeouts: [u32; 2],
    load_balancers: Ranges,
    settings: Settings,
    http1: h1::Settings,
    shutdown: Shutdown,
    service: S,
    /// Woken when the listener closes. Smaller per connection than awaiting `shutdown`.
    open: WakerSet,
}

impl<S: HttpService> Served<S> {
    fn memory_room(&self) -> Room {
        if self.service.charges_connections() { memory::Connection::room() } else { Room::Free }
    }
}

fn dispatch<S: HttpService>(socket: OwnedFd, peer: SocketAddr, workers: &Workers, served: &Arc<Served<S>>) {
    let worker = workers.least_busy();
    let stream = std::net::TcpStream::from(socket);
    if !served.inherits_nodelay {
        let _ = stream.set_nodelay(true);
    }
    let fds_scarce = worker.fds().room() != Room::Free;
    // The local address serves only to look up a client on this machine.
    let is_local = peer.ip().to_canonical().is_loopback();
    let local = if is_local { served.local.or_else(|| stream.local_addr().ok()) } else { None };
    let downstream = Downstream::new(peer, local, worker.clone(), fds_scarce, served.tls.is_some());
    downstream.set_timeouts(served.client_timeouts);
    if served.load_balancers.contains(peer.ip()) {
        worker.spawn(served.shutdown.track(proxied_connection(stream, downstream, served.clone())));
    } else {
        worker.spawn(served.shutdown.track(connection(stream, Arc::new(downstream), served.clone())));
    }
}

/// Reads the PROXY protocol header, then serves the connection as its client's.
async fn proxied_connection<S: HttpService>(
    stream: std::net::TcpStream,
    mut downstream: Downstream,
    port: Arc<Served<S>>,
) {
    let header = async {
        let _fd = downstream.worker.fds().take(1);
        let _memory = port.service.charges_connections().then(|| memory::Connection::new(false));
        let mut stream = TcpStream::from_std(stream)?;
        let client =
            tokio::time::timeout(port.settings.head_timeout, proxy_protocol::read_client(&mut stream)).await??;
        io::Result::Ok((stream.into_std()?, client))
    };
    match Box::pin(header).await {
        Ok((stream, client)) => {
            if let Some(client) = client {
                downstream.peer = client.address;
                downstream.had_tls_at_balancer = client.used_tls;
            }
            connection(stream, Arc::new(downstream), port).await;
        }
        Err(error) => tracing::debug!(peer = %downstream.peer, %error, "invalid PROXY protocol header"),
    }
}

/// Serves one connection. Not `async fn`, which would store its arguments twice.
fn connection<S: HttpService>(
    stream: std::net::TcpStream,
    downstream: Arc<Downstream>,
    port: Arc<Served<S>>,
) -> impl Future<Output = ()> + Send {
    let fd = downstream.worker.fds().take(1);
    // Counted before the task runs, or a burst of connections would all go to one worker.
    let count = downstream.worker.count_connection();
    let memory = port.service.charges_connections().then(|| memory::Connection::new(downstream.tls));
    async move {
        let _guards = (&fd, &count, &memory);
        let is_surplus = port.memory_room() != Room::Free;
        // Updated below, before each poll of the connection.
        let drained = AtomicBool::new(is_surplus);
        let requests = Requests { port: &port, downstream: &downstream, drained: &drained, is_surplus };
        let idle = port.idle_timeout.map(|timeout| Box::new(IdleTimer::new(timeout)));
        let mut ending = Ending { registration: Registration::new(&port.open), idle, late: None };
        let mut part: Part<'_> = Box::pin(requests.http1(stream));
        std::future::poll_fn(|cx| {
            if ending.poll_stages(&requests, cx).is_ready() {
                return Poll::Ready(());
            }
            while let Poll::Ready(next) = part.as_mut().poll(cx) {
                match requests.part(next) {
                    Some(next) => part = next,
                    None => return Poll::Ready(()),
                }
            }
            ending.poll_over(&requests, cx)
        })
        .await;
    }
}

/// A phase of a connection. Each is boxed, so a queued request keeps only the state for waiting.
type Part<'c> = Pin<Box<dyn Future<Output = Next> + Send + 'c>>;

/// The next phase.
enum Next {
    None,
    Http2(Upgraded),
    Held(Held<Body>),
    Resumed(Resumed<Body>),
}

impl From<End<Body>> for Next {
    fn from(end: End<Body>) -> Next {
        match end {
            End::Closed | End::Upgraded => Next::None,
            End::Http2(socket) => Next::Http2(socket),
            End::Held(held) => Next::Held(held),
        }
    }
}

/// Watches for shutdown and the idle timeout.
struct Ending<'c> {
    registration: Registration<'c>,
    idle: Option<Box<IdleTimer>>,
    /// Set once the connection drains. Boxed to keep the others small.
    late: Option<Box<Draining<'c>>>,
}

/// The state of a draining connection.
struct Draining<'c> {
    /// Completes when the shutdown stops connections.
    stages: Pin<Box<dyn Future<Output = ()> + Send + 'c>>,
    /// Set when the drain starts.
    drain_timeout: Option<DrainTimeout>,
}

impl<'c> Ending<'c> {
    /// Ready when the connection must be dropped.
    fn poll_stages<S: HttpService>(&mut self, requests: &Requests<'c, S>, cx: &mut Context<'_>) -> Poll<()> {
        let Requests { port, drained, .. } = *requests;
        let late = match &mut self.late {
            Some(late) => late,
            // Polling the shutdown takes a lock, so wait until the listener has closed.
            None if !drained.load(Ordering::Relaxed) && self.registration.waits(cx.waker()) => return Poll::Pending,
            late => {
                // The second stage never comes before the first.
                let stages = Box::pin(async move {
                    port.shutdown.draining().await;
                    drained.store(true, Ordering::Relaxed);
                    port.shutdown.stopping().await;
                });
                late.insert(Box::new(Draining { stages, drain_timeout: None }))
            }
        };
        let over = late.stages.as_mut().poll(cx);
        if drained.load(Ordering::Relaxed) && late.drain_timeout.is_none() {
            late.drain_timeout = Some(DrainTimeout::new(&requests.downstream.worker, requests.drain_linger()));
        }
        over
    }

    fn poll_over<S>(&mut self, requests: &Requests<'_, S>, cx: &mut Context<'_>) -> Poll<()> {
        if self.idle.take_if(|idle| idle.poll(requests.downstream, cx).is_ready()).is_some() {
            // This connection alone drains, so that a request already on its way is served.
            requests.drained.store(true, Ordering::Relaxed);
            cx.waker().wake_by_ref();
        }
        let Some(late) = &mut self.late else { return Poll::Pending };
        late.drain_timeout
            .as_mut()
            .map_or(Poll::Pending, |drain_timeout| drain_timeout.poll_over(requests.downstream, cx))
    }
}

/// The requests of one connection.
struct Requests<'c, S> {
    port: &'c Served<S>,
    downstream: &'c Arc<Downstream>,
    /// The connection is draining.
    drained: &'c AtomicBool,
    /// It came while memory was scarce, and drains from the start: its request is served, but it cannot stay idle.
    is_surplus: bool,
}

impl<S> Requests<'_, S> {
    /// How long the connection may wait for a request while it drains.
    fn drain_linger(&self) -> Duration {
        if self.is_surplus { self.port.linger.max(SURPLUS_LINGER) } else { self.port.linger }
    }
}

impl<S: HttpService> Requests<'_, S> {
    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> Answering<impl Future<Output = Response<Body>> + Send + 'static + use<S>> {
        let answer = Box::pin(self.port.service.general(self.downstream.clone(), request));
        Answering { answer, busy: Some(self.downstream.begin()) }
    }

    fn part<'c>(&'c self, next: Next) -> Option<Part<'c>> {
        Some(match next {
            Next::None => return None,
            Next::Http2(socket) => Box::pin(self.http2(socket)),
            Next::Held(held) => {
                Box::pin(Queued { downstream: self.downstream, held: Some(held), _busy: self.downstream.begin() })
            }
            Next::Resumed(resumed) => Box::pin(self.resumed(resumed)),
        })
    }

    /// Serves HTTP/1, until the connection ends or turns out to be HTTP/2, or
    /// its request is held.
    async fn http1(&self, stream: std::net::TcpStream) -> Next {
        let Ok(stream) = TcpStream::from_std(stream) else { return Next::None };
        let Served { tls, .. } = self.port;
        let socket = match tls {
            None => Socket::Plain(stream),
            Some(acceptor) => match Box::pin(acceptor.accept(stream, self.downstream.worker.wheel())).await {
                Ok(stream) => {
                    if let Some(name) = stream.get_ref().1.server_name() {
                        self.downstream.server_name.get_or_init(|| name.into());
                    }
                    Socket::Tls(Box::new(stream.into()))
                }
                Err(error) => {
                    tracing::debug!(peer = %self.downstream.peer, %error, "a TLS handshake failed");
                    return Next::None;
                }
            },
        };
        #[cfg(feature = "hyper-http1")]
        if self.downstream.worker.http1() == crate::config::http1::Http1::Hyper {
            let Served { settings, shutdown, .. } = self.port;
            let answer = |request| self.answer(request);
            let wheel = self.downstream.worker.wheel();
            let peer = self.downstream.peer;
            let http1 = by_hyper::serve(socket, settings, wheel, shutdown, peer, &answer);
            return Box::pin(http1).await.map_or(Next::None, Next::Http2);
        }
        h1::serve_connection(socket, self.conditions(), self.drain(), self).await.into()
    }

    /// Responds to a queued request, then serves the rest.
    async fn resumed(&self, (held, answering): Resumed<Body>) -> Next {
        let busy = self.downstream.begin();
        let answering = Box::pin(async move { Some(keeping(answering.await?, busy)) });
        h1::resume_connection((held, answering), self.conditions(), self.drain(), self).await.into()
    }

    fn conditions(&self) -> ConnectionOptions<'_, impl Fn(DisconnectHint) -> Guess> {
        ConnectionOptions {
            settings: &self.port.http1,
            wheel: self.downstream.worker.wheel(),
            gone: |hint| self.downstream.guess(hint),
            // Where descriptors are scarce each request is refused, on the general path.
            fast_path: if self.downstream.fds_scarce { None } else { self.port.service.rules(self.downstream) },
        }
    }

    /// Ready once the connection is draining.
    fn drain(&self) -> impl Future<Output = ()> + Unpin {
        std::future::poll_fn(|_| match self.drained.load(Ordering::Relaxed) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
    }

    async fn http2(&self, socket: Upgraded) -> Next {
        let _memory = self.port.service.charges_connections().then(memory::Connection::http2);
        if self.port.memory_room() != Room::Free {
            self.drained.store(true, Ordering::Relaxed);
        }
        let settings = &self.port.settings;
        let limits = http2::Limits {
            streams_max: settings.h2_streams_max,
            head_bytes_max: settings.head_bytes_max,
            head_timeout: settings.head_timeout,
            strict: self.port.service.is_strict(),
        };
        let begin = |request: Request<http2::Incoming>| {
            let answer = self.port.service.general(self.downstream.clone(), request.map(Incoming::Http2));
            if self.downstream.fds_scarce {
                // HTTP/2 has no `Connection: close`, and every later request would be refused too.
                self.drained.store(true, Ordering::Relaxed);
            }
            (answer, self.downstream.begin())
        };
        if let Err(error) = http2::serve(socket, self.downstream, limits, self.drain(), begin).await {
            tracing::debug!(peer = %self.downstream.peer, %error, "a connection ended with an error");
        }
        Next::None
    }
}

/// Waits until a queued request may proceed. Smaller than the equivalent `async fn`.
struct Queued<'c> {
    downstream: &'c Downstream,
    /// `None` after completion.
    held: Option<Held<Body>>,
    _busy: Busy,
}

impl Future for Queued<'_> {
    type Output = Next;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Next> {
        let Queued { downstream, held, .. } = &mut *self;
        let gone = |hint| downstream.guess(hint);
        let polled = held.as_mut().map(|held| held.poll_turn(downstream.worker.wheel(), &gone, cx));
        polled.unwrap_or(Poll::Ready(None)).map(|answering| match held.take().zip(answering) {
            Some(resumed) => Next::Resumed(resumed),
            None => Next::None,
        })
    }
}

impl<S: HttpService> h1::RequestHandler<Body> for &Requests<'_, S> {
    fn linger(&self) -> Duration {
        self.drain_linger()
    }

    fn general(&self, request: Request<h1::Incoming>) -> impl Future<Output = Response<Body>> {
        self.answer(request.map(Incoming::Http1))
    }

    fn poll_blocked(
        body: &mut Body,
        write: &mut BlockedWrite,
        progress: Progress<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        body.poll_blocked(write, progress, cx)
    }

    async fn fast(&self, request: FastRequest) -> Option<Answered<Body>> {
        let busy = self.downstream.begin();
        Some(keeping(self.port.service.fast(self.downstream, request).await?, busy))
    }
}

/// Keeps the connection busy until the response ends. A queued request has its own guard.
fn keeping(answered: Answered<Body>, busy: Busy) -> Answered<Body> {
    match answered {
        Answered::Relay(mut relay) => {
            relay.keep(busy);
            Answered::Relay(relay)
        }
        Answered::Whole(response) => Answered::Whole(Box::new(response.map(|body| body.keeping(Some(busy))))),
        Answered::Held(turn) => Answered::Held(turn),
    }
}

/// A running handler. An `async` wrapper would store its large future twice.
struct Answering<F> {
    answer: Pin<Box<F>>,
    busy: Option<Busy>,
}

impl<F: Future<Output = Response<Body>>> Future for Answering<F> {
    type Output = Response<Body>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Response<Body>> {
        let response = std::task::ready!(self.answer.as_mut().poll(cx));
        let busy = self.busy.take();
        Poll::Ready(response.map(|body| body.keeping(busy)))
    }
}

/// Adapts the response future to hyper's infallible service.
#[cfg(feature = "hyper-http1")]
struct HyperResponse<F>(Answering<F>);

#[cfg(feature = "hyper-http1")]
impl<F: Future<Output = Response<Body>>> Future for HyperResponse<F> {
    type Output = Result<Response<Body>, std::convert::Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(Ok)
    }
}

/// During a drain, closes a stalled connection, such as one with half a head or a vanished peer.
struct DrainTimeout {
    timer: Sleep,
    linger: Duration,
    was_busy: bool,
}

impl DrainTimeout {
    fn new(worker: &Worker, linger: Duration) -> DrainTimeout {
        DrainTimeout { timer: worker.wheel().sleep(SILENT_MAX + linger), linger, was_busy: false }
    }

    fn poll_over(&mut self, downstream: &Downstream, cx: &mut Context<'_>) -> Poll<()> {
        if downstream.is_busy() {
            self.was_busy = true;
            return Poll::Pending;
        }
        if std::mem::take(&mut self.was_busy) {
            // The last response may take a while to get out.
            self.timer.reset(Instant::now() + LAST_RESPONSE_MAX + self.linger);
        }
        Pin::new(&mut self.timer).poll(cx)
    }
}
