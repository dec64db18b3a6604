//! Connections in: HTTP/1 and HTTP/2 by preface on a listener that is given,
//! with limits, and an end that loses nothing.

#[cfg(feature = "hyper-http1")]
mod by_hyper;

use crate::body::Body;
use crate::conn::{Busy, Caller};
use crate::fds::Room;
use crate::h1::{self, Answered, Conditions, Doubt, End, Guess, Held, Plain, Resumed, Rules, Upgraded};
use crate::http2;
use crate::incoming::Incoming;
use crate::onlookers::{Onlooker, Onlookers, Teller};
use crate::shutdown::Shutdown;
use crate::socket::{Socket, keepalive};
use crate::tls::Acceptor;
use crate::wheel::Sleep;
use crate::worker::{Worker, Workers};
use http::{Request, Response};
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

/// Where connections come in.
pub struct Port {
    listener: TcpListener,
    tls: Option<Acceptor>,
    linger: Duration,
}

impl Port {
    /// All of its connections are under TLS.
    pub fn with_tls(listener: TcpListener, acceptor: Acceptor) -> Port {
        Port { listener, tls: Some(acceptor), linger: Duration::ZERO }
    }

    /// During a drain, keeps idle HTTP/1 connections open this long, so that the
    /// close does not race with a request. One that arrives meanwhile is served
    /// with `Connection: close`.
    pub fn lingering(self, linger: Duration) -> Port {
        Port { linger, ..self }
    }
}

impl From<TcpListener> for Port {
    fn from(listener: TcpListener) -> Port {
        Port { listener, tls: None, linger: Duration::ZERO }
    }
}

/// Limits of a listener's connections.
#[derive(Clone)]
pub struct Settings {
    /// The head of a request must be complete this long after it began.
    pub head_timeout: Duration,
    /// Largest head, in bytes; beyond: 431.
    pub head_bytes_max: usize,
    /// Streams at a time on one HTTP/2 connection.
    pub h2_streams_max: u32,
    /// An HTTP/1 connection goes on after an answer that ended before its
    /// request had come in full; see [`h1::Settings`].
    pub reuse_after_early_answer: bool,
}

impl Default for Settings {
    /// The reference's: 60 s, 1 MiB, 250 streams.
    fn default() -> Settings {
        let h1::Settings { head_timeout, head_bytes_max, reuse_after_early_answer } = h1::Settings::default();
        Settings { head_timeout, head_bytes_max, h2_streams_max: 250, reuse_after_early_answer }
    }
}

/// How long to wait when descriptors have run out, before looking again.
const FULL_PAUSE: Duration = Duration::from_millis(20);

/// Connections accepted from the backlog once the drain has begun.
const BACKLOG_MAX: usize = 4096;

/// How long a connection with no request may outlast the close.
const SILENT_MAX: Duration = Duration::from_millis(500);

/// How long one may outlast its last answer.
const LAST_ANSWER_MAX: Duration = Duration::from_secs(5);

/// Whoever answers requests.
pub trait Service: Clone + Send + Sync + 'static {
    /// Answers a request.
    fn whole(
        &self,
        caller: Arc<Caller>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<Self>;

    /// True to respond 400 to an HTTP/2 request with a connection-specific
    /// header, as Knative does. Otherwise its stream is reset.
    fn is_strict(&self) -> bool {
        false
    }

    /// What plain requests of a caller are made ready by; `None`: they go the
    /// whole way like all others.
    fn rules(&self, caller: &Caller) -> Option<Rules> {
        let _ = caller;
        None
    }

    /// Answers a plain one; `None` where there are no rules for them.
    fn plain(&self, caller: &Arc<Caller>, request: Plain) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let _ = (caller, request);
        std::future::ready(None)
    }
}

impl<H, F> Service for H
where
    H: Fn(Arc<Caller>, Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<Body>> + Send + 'static,
{
    fn whole(
        &self,
        caller: Arc<Caller>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<H, F> {
        self(caller, request)
    }
}

/// Serves connections until `shutdown` drains, then closes the listener. Ends
/// there: connections are tracked by `shutdown`, finish what they have begun,
/// and are dropped at its second stage.
pub async fn serve<S: Service>(
    port: impl Into<Port>,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    let Port { listener, tls, linger } = port.into();
    keepalive::on_listener(&listener);
    let http1 = h1::Settings {
        head_timeout: settings.head_timeout,
        head_bytes_max: settings.head_bytes_max,
        reuse_after_early_answer: settings.reuse_after_early_answer,
    };
    let listener = match listener.into_std().and_then(watched) {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "a listener cannot be watched"),
    };
    let served = Arc::new(Served { tls, linger, settings, http1, shutdown, service, open: Onlookers::default() });
    let shutdown = &served.shutdown;
    let _open = Teller(&served.open);
    loop {
        if workers.fds().room() == Room::Full {
            tokio::select! {
                () = tokio::time::sleep(FULL_PAUSE) => continue,
                () = shutdown.draining() => return,
            }
        }
        let accepted = tokio::select! {
            accepted = listener.async_io(Interest::READABLE, accept) => accepted,
            () = shutdown.draining() => break,
        };
        match accepted {
            Ok((stream, peer)) => {
                hand_over(stream, peer, &workers, &served);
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
            Ok((stream, peer)) => hand_over(stream, peer, &workers, &served),
            Err(error) if is_of_one_connection(&error) => {}
            Err(_) => break,
        }
    }
}

#[expect(deprecated, reason = "for what may lose its descriptor, and a listener does not; what replaces it is unsafe")]
fn watched(listener: std::net::TcpListener) -> io::Result<AsyncFd<std::net::TcpListener>> {
    AsyncFd::with_interest(listener, Interest::READABLE)
}

/// A connection, which is no runtime's yet: it will be its worker's, who then
/// has all that belongs to it in memory of its own.
fn accept(listener: &std::net::TcpListener) -> io::Result<(OwnedFd, SocketAddr)> {
    let (socket, peer) = rustix::net::acceptfrom_with(listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC)?;
    let peer = peer.and_then(|peer| SocketAddr::try_from(peer).ok());
    Ok((socket, peer.ok_or(io::ErrorKind::ConnectionAborted)?))
}

/// Faults of the connection that was to be accepted, not of the listener.
fn is_of_one_connection(error: &io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// What the connections of a port have in common.
struct Served<S> {
    tls: Option<Acceptor>,
    linger: Duration,
    settings: Settings,
    /// Of `settings`.
    http1: h1::Settings,
    shutdown: Shutdown,
    service: S,
    /// Told when no more connections are accepted. Whoever waits for a stage of
    /// the shutdown itself takes more room.
    open: Onlookers,
}

fn hand_over<S: Service>(socket: OwnedFd, peer: SocketAddr, workers: &Workers, served: &Arc<Served<S>>) {
    let worker = workers.least_busy();
    let stream = std::net::TcpStream::from(socket);
    let _ = stream.set_nodelay(true);
    let fds_scarce = worker.fds().room() != Room::Free;
    let (local, tls) = (stream.local_addr().ok(), served.tls.is_some());
    let caller = Arc::new(Caller::new(peer, local, worker.clone(), fds_scarce, tls));
    worker.spawn(served.shutdown.track(connection(stream, caller, served.clone())));
}

/// Serves one connection. Not an `async` function: that has room for what it
/// is given twice, and there are many connections.
fn connection<S: Service>(
    stream: std::net::TcpStream,
    caller: Arc<Caller>,
    port: Arc<Served<S>>,
) -> impl Future<Output = ()> + Send {
    let fd = caller.worker.fds().take(1);
    async move {
        let _fd = &fd;
        let _count = caller.worker.count_connection();
        // Looked for below, each time before what is served is polled.
        let drained = AtomicBool::new(false);
        let requests = Requests { port: &port, caller: &caller, drained: &drained };
        let mut ending = Ending { onlooker: Onlooker::new(&port.open), late: None };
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

/// A part of a connection's life. In a box of its own: while its request is
/// held there is hardly more of a connection than what waits.
type Part<'c> = Pin<Box<dyn Future<Output = Next> + Send + 'c>>;

/// The part that comes next.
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

/// What a connection knows of its end.
struct Ending<'c> {
    onlooker: Onlooker<'c>,
    /// Set once it has begun. (In a box: there are many connections.)
    late: Option<Box<Late<'c>>>,
}

/// A connection that has outlived its listener.
struct Late<'c> {
    /// Of the shutdown; over with the second.
    stages: Pin<Box<dyn Future<Output = ()> + Send + 'c>>,
    /// Set once the first has come.
    last_call: Option<LastCall>,
}

impl<'c> Ending<'c> {
    /// Ready once the second stage of the shutdown has come.
    fn poll_stages<S: Service>(&mut self, requests: &Requests<'c, S>, cx: &mut Context<'_>) -> Poll<()> {
        let Requests { port, drained, .. } = *requests;
        let late = match &mut self.late {
            Some(late) => late,
            // Whoever waits for a stage stands in a list with a lock: that is
            // looked at only when there is news.
            None if self.onlooker.waits(cx.waker()) => return Poll::Pending,
            late => {
                // The second stage never comes before the first.
                let stages = Box::pin(async move {
                    port.shutdown.draining().await;
                    drained.store(true, Ordering::Relaxed);
                    port.shutdown.stopping().await;
                });
                late.insert(Box::new(Late { stages, last_call: None }))
            }
        };
        let over = late.stages.as_mut().poll(cx);
        if drained.load(Ordering::Relaxed) && late.last_call.is_none() {
            late.last_call = Some(LastCall::new(&requests.caller.worker, port.linger));
        }
        over
    }

    fn poll_over<S>(&mut self, requests: &Requests<'_, S>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(late) = &mut self.late else { return Poll::Pending };
        late.last_call.as_mut().map_or(Poll::Pending, |last_call| last_call.poll_over(requests.caller, cx))
    }
}

/// The requests of one connection.
struct Requests<'c, S> {
    port: &'c Served<S>,
    caller: &'c Arc<Caller>,
    /// The first stage of the shutdown has come.
    drained: &'c AtomicBool,
}

impl<S: Service> Requests<'_, S> {
    fn answer(
        &self,
        request: Request<Incoming>,
    ) -> Answering<impl Future<Output = Response<Body>> + Send + 'static + use<S>> {
        let answer = Box::pin(self.port.service.whole(self.caller.clone(), request));
        Answering { answer, busy: Some(self.caller.begin()) }
    }

    fn part<'c>(&'c self, next: Next) -> Option<Part<'c>> {
        Some(match next {
            Next::None => return None,
            Next::Http2(socket) => Box::pin(self.http2(socket)),
            Next::Held(held) => Box::pin(Waits { caller: self.caller, held: Some(held), _busy: self.caller.begin() }),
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
            Some(acceptor) => match Box::pin(acceptor.accept(stream, self.caller.worker.wheel())).await {
                Ok(stream) => Socket::Tls(Box::new(stream)),
                Err(error) => {
                    tracing::debug!(peer = %self.caller.peer, %error, "a TLS handshake failed");
                    return Next::None;
                }
            },
        };
        #[cfg(feature = "hyper-http1")]
        if self.caller.worker.http1() == crate::http1::Http1::Hyper {
            let Served { settings, shutdown, .. } = self.port;
            let answer = |request| self.answer(request);
            let (wheel, peer) = (self.caller.worker.wheel(), self.caller.peer);
            let http1 = by_hyper::serve(socket, settings, wheel, shutdown, peer, &answer);
            return Box::pin(http1).await.map_or(Next::None, Next::Http2);
        }
        h1::serve(socket, self.conditions(), self.drain(), self).await.into()
    }

    /// Answers a request that was held, and goes on.
    async fn resumed(&self, (held, answering): Resumed<Body>) -> Next {
        let busy = self.caller.begin();
        let answering = Box::pin(async move { Some(keeping(answering.await?, busy)) });
        h1::resume((held, answering), self.conditions(), self.drain(), self).await.into()
    }

    fn conditions(&self) -> Conditions<'_, impl Fn(Doubt) -> Guess> {
        Conditions {
            settings: &self.port.http1,
            wheel: self.caller.worker.wheel(),
            gone: |doubt| self.caller.guess(doubt),
            // Where descriptors are scarce each request is refused, on the whole way.
            plain: if self.caller.fds_scarce { None } else { self.port.service.rules(self.caller) },
        }
    }

    /// Ready once the first stage of the shutdown has come.
    fn drain(&self) -> impl Future<Output = ()> + Unpin {
        std::future::poll_fn(|_| match self.drained.load(Ordering::Relaxed) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
    }

    async fn http2(&self, socket: Upgraded) -> Next {
        let Served { settings, shutdown, .. } = self.port;
        let limits = http2::Limits {
            streams_max: settings.h2_streams_max,
            head_bytes_max: settings.head_bytes_max,
            strict: self.port.service.is_strict(),
        };
        let begin = |request: Request<http2::Incoming>| {
            let answer = self.port.service.whole(self.caller.clone(), request.map(Incoming::Http2));
            (answer, self.caller.begin())
        };
        if let Err(error) = http2::serve(socket, limits, shutdown.draining(), begin).await {
            tracing::debug!(peer = %self.caller.peer, %error, "a connection ended with an error");
        }
        Next::None
    }
}

/// Waits until a request that is held may be answered. Not an `async` function:
/// that has room for what it is given twice.
struct Waits<'c> {
    caller: &'c Caller,
    /// `None` once it was.
    held: Option<Held<Body>>,
    _busy: Busy,
}

impl Future for Waits<'_> {
    type Output = Next;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Next> {
        let Waits { caller, held, .. } = &mut *self;
        let gone = |doubt| caller.guess(doubt);
        let polled = held.as_mut().map(|held| held.poll_turn(caller.worker.wheel(), &gone, cx));
        polled.unwrap_or(Poll::Ready(None)).map(|answering| match held.take().zip(answering) {
            Some(resumed) => Next::Resumed(resumed),
            None => Next::None,
        })
    }
}

impl<S: Service> h1::Handler<Body> for &Requests<'_, S> {
    fn linger(&self) -> Duration {
        self.port.linger
    }

    fn whole(&self, request: Request<h1::Incoming>) -> impl Future<Output = Response<Body>> {
        self.answer(request.map(Incoming::Http1))
    }

    async fn plain(&self, request: Plain) -> Option<Answered<Body>> {
        let busy = self.caller.begin();
        Some(keeping(self.port.service.plain(self.caller, request).await?, busy))
    }
}

/// An answer that counts as one until it has ended. One to be had later does
/// not: it is counted by whoever waits for it.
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

/// A handler at work. In a box: what serves a request is moved about, and a
/// wrapper in the form of an `async` block would take its room twice.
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

/// The same, as a service of hyper's that cannot fail.
#[cfg(feature = "hyper-http1")]
struct AnsweringHyper<F>(Answering<F>);

#[cfg(feature = "hyper-http1")]
impl<F: Future<Output = Response<Body>>> Future for AnsweringHyper<F> {
    type Output = Result<Response<Body>, std::convert::Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(Ok)
    }
}

/// After the close has begun: ends a connection on which nothing happens and
/// whose peer does not close it either, such as one with half a head, or one
/// whose other end is no more.
struct LastCall {
    timer: Sleep,
    linger: Duration,
    was_busy: bool,
}

impl LastCall {
    fn new(worker: &Worker, linger: Duration) -> LastCall {
        LastCall { timer: worker.wheel().sleep(SILENT_MAX + linger), linger, was_busy: false }
    }

    fn poll_over(&mut self, caller: &Caller, cx: &mut Context<'_>) -> Poll<()> {
        if caller.is_busy() {
            self.was_busy = true;
            return Poll::Pending;
        }
        if std::mem::take(&mut self.was_busy) {
            // The last response may take a while to get out.
            self.timer.reset(Instant::now() + LAST_ANSWER_MAX + self.linger);
        }
        Pin::new(&mut self.timer).poll(cx)
    }
}
