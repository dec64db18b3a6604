//! The requests of one connection: its TLS handshake, HTTP/1, the wait of a queued request, and HTTP/2.

use super::PortService;
use super::connection::Served;
use super::stage::Stage;
use crate::admission::memory;
use crate::body::Body;
use crate::body::incoming::Incoming;
use crate::message::request::RequestHead;
use crate::net::socket::{self, Socket};
use crate::net::tls::Acceptor;
use crate::protocol::h1::limits::UNFINISHED_TIME_MAX;
use crate::protocol::h1::{self, ConnectionOptions, DisconnectHint, End, Guess, Parked, Spliced, Upgraded};
use crate::protocol::http2;
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::downstream::{Busy, Downstream};
use crate::server::handled::{Handled, HeldRequest};
use runtime::net::fds::Room;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::TcpStream;

/// How long a connection may take to send its request while memory is scarce.
const SURPLUS_LINGER: Duration = Duration::from_secs(2);

/// A phase of a connection. Each is boxed, so a queued request keeps only the state for waiting.
pub(super) type Part<'c> = Pin<Box<dyn Future<Output = Next> + Send + 'c>>;

type Held = Box<dyn HeldRequest>;

/// The next phase.
pub(super) enum Next {
    None,
    Http2(Upgraded),
    Held(Parked<Held>),
    Resumed(Parked<Held>),
}

impl From<End<Held>> for Next {
    fn from(end: End<Held>) -> Next {
        match end {
            End::Closed | End::Upgraded => Next::None,
            End::Http2(socket) => Next::Http2(socket),
            End::Held(held) => Next::Held(held),
        }
    }
}

/// The requests of one connection.
pub(super) struct Requests<'c, S> {
    pub(super) port: &'c Served<S>,
    pub(super) downstream: &'c Arc<Downstream>,
    /// It came while memory was scarce, and is retired from the start: its request is served, but it cannot stay idle.
    pub(super) is_surplus: bool,
}

impl<S> Requests<'_, S> {
    /// How long the connection may still wait for a request; `None` while there is no such limit.
    fn linger(&self) -> Option<Duration> {
        if !self.downstream.stage.has_reached(Stage::Retired) {
            return None;
        }
        let is_remote = !self.downstream.ip().is_loopback();
        Some(if self.is_surplus {
            self.port.linger.max(SURPLUS_LINGER)
        } else if is_remote && self.downstream.stage.has_reached(Stage::PortClosed) {
            self.port.remote_linger
        } else if self.downstream.stage.is(Stage::Dismissed) && self.downstream.requests_begun() > 0 {
            Duration::ZERO
        } else {
            self.port.linger
        })
    }

    /// A timer for a connection that has not reached its first request. It starts with the linger.
    fn drain_deadline(&self) -> impl FnMut(&mut Context<'_>) -> Poll<()> {
        let mut timer = None;
        move |cx| {
            let Some(linger) = self.linger() else { return Poll::Pending };
            let start = || self.downstream.worker.wheel().sleep(linger + UNFINISHED_TIME_MAX);
            Pin::new(timer.get_or_insert_with(start)).poll(cx)
        }
    }

    async fn handshake(&self, stream: TcpStream, acceptor: &Acceptor) -> io::Result<Socket> {
        let mut poll_deadline = self.drain_deadline();
        // The idle timer bounds an unused connection, so the handshake's timeout starts with its first byte.
        if self.port.idle_timeout.is_some() && !socket::await_input(&stream, poll_fn(&mut poll_deadline)).await {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let stream = acceptor.accept(stream, self.downstream.worker.wheel(), poll_deadline).await?;
        if let Some(name) = stream.get_ref().1.server_name() {
            self.downstream.server_name.get_or_init(|| name.into());
        }
        Ok(Socket::Tls(Box::new(stream.into())))
    }
}

impl<S: PortService> Requests<'_, S> {
    pub(super) fn part<'c>(&'c self, next: Next) -> Option<Part<'c>> {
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
    pub(super) async fn http1(&self, stream: std::net::TcpStream) -> Next {
        let Ok(stream) = TcpStream::from_std(stream) else { return Next::None };
        let Served { tls, .. } = self.port;
        let socket = match tls {
            None => Socket::Plain(stream),
            Some(acceptor) => match Box::pin(self.handshake(stream, acceptor)).await {
                Ok(socket) => socket,
                Err(error) => {
                    tracing::debug!(peer = %self.downstream.peer, %error, "a TLS handshake failed");
                    return Next::None;
                }
            },
        };
        h1::serve_connection(socket, self.conditions(), self.drain(), self).await.into()
    }

    /// Responds to a queued request, then serves the rest.
    async fn resumed(&self, parked: Parked<Held>) -> Next {
        h1::resume_connection(parked, HeldRequest::resume, self.conditions(), self.drain(), self).await.into()
    }

    fn conditions(&self) -> ConnectionOptions<'_, impl Fn(DisconnectHint) -> Guess> {
        ConnectionOptions {
            settings: &self.port.http1,
            wheel: self.downstream.worker.wheel(),
            gone: |hint| self.downstream.guess(hint),
            idle_seconds: self.port.idle_seconds,
        }
    }

    /// Ready once the next HTTP/1 response is the last.
    fn drain(&self) -> impl Future<Output = ()> + Unpin {
        once(|| self.downstream.is_closing())
    }

    async fn http2(&self, socket: Upgraded) -> Next {
        let _memory = self.port.service.charges_connections().then(memory::Connection::http2);
        self.downstream.note_http2();
        if self.port.memory_room() != Room::Free {
            self.downstream.retire();
        }
        let settings = &self.port.settings;
        let limits = http2::Limits {
            streams_max: settings.h2_streams_max,
            head_bytes_max: settings.head_bytes_max,
            head_timeout: settings.head_timeout,
            strict: self.port.service.is_strict(),
        };
        let begin = |head, body| {
            let handling = self.port.service.handle(self.downstream, head, Incoming::Http2(body));
            if self.downstream.fds_scarce {
                // HTTP/2 has no `Connection: close`, and every later request would be refused too.
                self.downstream.retire();
            }
            (handling, self.downstream.begin())
        };
        // Some clients fail their open requests at a GOAWAY. While the port is open, they would reconnect and fail again.
        let is_leaving = || self.downstream.stage.has_reached(Stage::Retired);
        if let Err(error) = http2::serve(socket, self.downstream, limits, once(is_leaving), begin).await {
            tracing::debug!(peer = %self.downstream.peer, %error, "a connection ended with an error");
        }
        Next::None
    }
}

/// Ready once a condition on the stage holds. It needs no waker, because the connection's own task advances the stage.
fn once(holds: impl Fn() -> bool + Unpin) -> impl Future<Output = ()> + Unpin {
    poll_fn(move |_| if holds() { Poll::Ready(()) } else { Poll::Pending })
}

/// Waits until a queued request may proceed. Smaller than the equivalent `async fn`.
struct Queued<'c> {
    downstream: &'c Downstream,
    /// `None` after completion.
    held: Option<Parked<Held>>,
    _busy: Busy,
}

impl Future for Queued<'_> {
    type Output = Next;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Next> {
        let Queued { downstream, held, .. } = &mut *self;
        let Some(parked) = held else { return Poll::Ready(Next::None) };
        if parked.request.poll_turn(cx).is_ready() {
            return Poll::Ready(held.take().map_or(Next::None, Next::Resumed));
        }
        parked.poll_gone(downstream.worker.wheel(), &|hint| downstream.guess(hint), cx).map(|()| Next::None)
    }
}

impl<S: PortService> h1::Handler for &Requests<'_, S> {
    type Body = Body;
    type Held = Held;

    #[inline]
    fn handle(&self, head: RequestHead, body: h1::Incoming) -> impl Future<Output = Handled> {
        self.port.service.handle(self.downstream, head, Incoming::Http1(body))
    }

    /// Keeps the connection busy until the response ends. A queued request has its own guard.
    #[inline]
    fn begin(&self) -> impl FnOnce(Body) -> Body {
        let busy = self.downstream.begin();
        |body| body.keeping(Some(busy))
    }

    fn linger(&self) -> Option<Duration> {
        Requests::linger(self)
    }

    fn note_tls_handshake(&self) {
        self.port.service.note_tls_handshake();
    }

    fn poll_blocked(
        body: &mut Body,
        write: &mut BlockedWrite,
        progress: Progress<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        body.poll_blocked(write, progress, cx)
    }

    fn splice(body: &mut Body, bytes_max: u64) -> Option<Spliced> {
        body.splice(bytes_max)
    }
}
