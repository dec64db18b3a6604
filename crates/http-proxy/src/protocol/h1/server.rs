//! The request loop of a downstream HTTP/1 connection.

use super::exchange::{After, handled, send_result};
use super::fast::{self, Answered, Answering, Exchanged, FastRequest, Held, Rewritten, Rules};
use super::incoming::Incoming;
use super::limits::{BUFFER_BYTES, UNFINISHED_TIME_MAX};
use super::lines::{Scan, empty_lines};
use super::link::{Link, State};
use super::malformed::Malformed;
use super::presence::{DisconnectHint, Guess};
use super::request::{self, Head};
use super::upgrade::Upgraded;
use super::{closing, malformed};
use crate::admission::memory::HeadCharge;
use crate::net::socket::Socket;
use crate::scheduling::wheel::{Sleep, Wheel};
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::close::Input;
use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use std::fmt::Display;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Time from a head's first byte, or from the connection's start, to its last. On expiry the
    /// connection closes without a response.
    pub head_timeout: Duration,
    /// Largest head, in bytes; beyond: 431.
    pub head_bytes_max: usize,
    /// After an early response, whether to discard the rest of the request and reuse the
    /// connection. Knative closes it in full-duplex mode.
    pub reuse_after_early_answer: bool,
}

impl Default for Settings {
    /// Knative's: 60 s, 1 MiB.
    fn default() -> Settings {
        Settings { head_timeout: Duration::from_secs(60), head_bytes_max: 1 << 20, reuse_after_early_answer: true }
    }
}

/// What the server needs from the connection's owner.
#[doc(hidden)]
pub struct ConnectionOptions<'c, G> {
    pub settings: &'c Settings,
    /// Timers of the worker that it runs on.
    pub wheel: &'c Wheel,
    /// Decides whether a client has disconnected. Called at EOF, then every 25 ms while that is
    /// unclear. `|_| Guess::Here` serves until a write fails.
    pub gone: G,
    /// How to rewrite fast requests; `None` disables the fast path.
    pub fast_path: Option<Rules>,
    /// Set if the owner drains a connection that stays idle or unused. The head timeout then starts only with a
    /// head's first byte, and responses advertise these seconds unless they are 0.
    pub idle_seconds: Option<u32>,
}

/// Handles the requests of one connection.
pub trait RequestHandler<B> {
    /// Handles a request on the general path.
    fn general(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>>;

    /// How long an idle connection stays open during a drain.
    fn linger(&self) -> Duration {
        Duration::ZERO
    }

    /// [`RequestHandler::linger`], or `None` while the drain is only announced, and idle connections stay.
    #[doc(hidden)]
    fn drain_linger(&self) -> Option<Duration> {
        Some(self.linger())
    }

    /// Handles a fast request; required if [`ConnectionOptions::fast_path`] is set. `None` closes the
    /// connection.
    fn fast(&self, request: FastRequest) -> impl Future<Output = Option<Answered<B>>> {
        drop(request);
        std::future::ready(None)
    }

    /// Called when the connection begins with a TLS handshake, before that is refused.
    #[doc(hidden)]
    fn note_tls_handshake(&self) {}

    /// Called while a response cannot be written. Ready to abandon it.
    #[doc(hidden)]
    fn poll_blocked(_: &mut B, _: &mut BlockedWrite, _: Progress<'_>, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

impl<H, F, B> RequestHandler<B> for H
where
    H: Fn(Request<Incoming>) -> F,
    F: Future<Output = Response<B>>,
{
    fn general(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>> {
        self(request)
    }
}

pub enum End<B> {
    Closed,
    /// It went to an [`super::OnUpgrade`].
    Upgraded,
    /// The client sent the HTTP/2 preface, which is still unread.
    Http2(Upgraded),
    /// The request is queued. Continue with [`resume_connection`].
    Held(Held<B>),
}

const H2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The type and the major version of the record that holds a ClientHello.
const TLS_HANDSHAKE: [u8; 2] = [0x16, 0x03];

/// Serves a connection, which should have `TCP_NODELAY` set. Once `drain` is ready the current
/// request is the last, and an idle connection closes after [`RequestHandler::linger`].
///
/// A client disconnect drops the handler's future or the response body.
#[doc(hidden)]
pub fn serve_connection<H, B, G, D>(
    socket: impl Into<Socket>,
    conditions: ConnectionOptions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: RequestHandler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    run((Open(Link::new(socket.into())), None), conditions, drain, handler)
}

/// A queued request's connection, and the future of its response.
pub type Resumed<B> = (Held<B>, Answering<B>);

/// Responds to a queued request, then continues like [`serve_connection`].
#[doc(hidden)]
pub fn resume_connection<H, B, G, D>(
    (held, responding): Resumed<B>,
    conditions: ConnectionOptions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: RequestHandler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    run((held.link, Some(responding)), conditions, drain, handler)
}

fn run<H, B, G, D>(
    (open, mut held): (Open, Option<Answering<B>>),
    conditions: ConnectionOptions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: RequestHandler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    // Not `async fn`, which would store its arguments twice.
    let mut drain = Drain { signal: drain, begun: false, closes_at: None };
    async move {
        let Open(link) = &open;
        let mut since = conditions.idle_seconds.is_none().then(Instant::now);
        // All fast requests of the connection reuse one timer.
        let mut timer = None;
        loop {
            let next = if let Some(responding) = held.take() {
                Next::Answering(responding)
            } else {
                let scan = Scan::default();
                let mut waiting = Waiting { link, conditions: &conditions, since, timer: None, scan, charge: None };
                std::future::poll_fn(|cx| waiting.poll(&mut drain, &handler, cx)).await
            };
            // Each exchange is boxed, so that an idle connection's future stays small.
            let after = match next {
                Next::Ended => return End::Closed,
                Next::TimedOut => After::Close(Input::Finished),
                Next::Http2 => return preface(link),
                Next::Refused(response) => Box::pin(closing::refuse(link, conditions.wheel, response)).await,
                Next::Fast(found, turn) => {
                    let begin = |timer| handler.fast(FastRequest::new(found, link.clone(), turn, timer));
                    match Box::pin(fast::exchange::<H, _, _, _, _>(link, &conditions, &mut drain, &mut timer, begin))
                        .await
                    {
                        Exchanged::Over(after) => after,
                        Exchanged::Held(turn) => return End::Held(Held::new(open, turn)),
                    }
                }
                Next::Answering(responding) => {
                    match Box::pin(fast::exchange::<H, _, _, _, _>(link, &conditions, &mut drain, &mut timer, |_| {
                        responding
                    }))
                    .await
                    {
                        Exchanged::Over(after) => after,
                        Exchanged::Held(turn) => return End::Held(Held::new(open, turn)),
                    }
                }
                Next::Request(head) => {
                    let handled = Box::pin(handled(link, &conditions, head, &handler)).await;
                    Box::pin(send_result::<H, _, _, _>(link, &conditions, &mut drain, handled)).await
                }
            };
            match after {
                After::Next => since = None,
                After::Close(input) => {
                    Box::pin(closing::close(link, input, conditions.wheel)).await;
                    return End::Closed;
                }
                After::Closed => return End::Closed,
                After::Upgraded => return End::Upgraded,
            }
        }
    }
}

/// Closes the socket when the driver is dropped, even if a request body outlives it.
pub(super) struct Open(pub(super) Arc<Link>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.close();
    }
}

fn preface<B>(link: &Link) -> End<B> {
    let mut state = link.state();
    let read = std::mem::take(&mut state.inbox.bytes).freeze();
    match state.socket.take() {
        Some(socket) => End::Http2(Upgraded::new(socket, read)),
        None => End::Closed,
    }
}

/// The signal to close the connection gracefully.
pub(super) struct Drain<D> {
    signal: D,
    begun: bool,
    /// When the connection closes if it is idle.
    closes_at: Option<Instant>,
}

impl<D: Future<Output = ()> + Unpin> Drain<D> {
    /// True once the signal has fired.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        self.begun = self.begun || Pin::new(&mut self.signal).poll(cx).is_ready();
        self.begun
    }

    /// When the connection closes if it stays idle; `None` until its linger has started.
    fn closes_at<B>(&mut self, handler: &impl RequestHandler<B>, cx: &mut Context<'_>) -> Option<Instant> {
        if self.poll(cx) && self.closes_at.is_none() {
            self.closes_at = handler.drain_linger().map(|linger| Instant::now() + linger);
        }
        self.closes_at
    }
}

enum Next<B> {
    Request(Box<Head>),
    /// With the request's sequence number.
    Fast(Box<Rewritten>, u64),
    Answering(Answering<B>),
    /// With the encoded response.
    Refused(Vec<u8>),
    Http2,
    /// No whole head has arrived in time, and the socket is empty.
    TimedOut,
    Ended,
}

/// Waits for a head.
struct Waiting<'a, G> {
    link: &'a Arc<Link>,
    conditions: &'a ConnectionOptions<'a, G>,
    /// When the head timeout started.
    since: Option<Instant>,
    /// Boxed: most heads come in one piece, and there are many connections.
    timer: Option<Box<Sleep>>,
    scan: Scan,
    /// Pays for the part of a large head that has arrived.
    charge: Option<HeadCharge>,
}

impl<G> Waiting<'_, G> {
    fn poll<B, D: Future<Output = ()> + Unpin>(
        &mut self,
        drain: &mut Drain<D>,
        handler: &impl RequestHandler<B>,
        cx: &mut Context<'_>,
    ) -> Poll<Next<B>> {
        let mut state = self.link.state();
        loop {
            if state.turn == 0 && state.inbox.bytes.starts_with(&TLS_HANDSHAKE) {
                handler.note_tls_handshake();
                return Poll::Ready(Next::Refused(Malformed::Request("").encoded(false)));
            }
            if !state.inbox.bytes.is_empty()
                && let Some(next) = self.parse(&mut state, cx)
            {
                return Poll::Ready(next);
            }
            if state.inbox.ended {
                return Poll::Ready(Next::Ended);
            }
            match state.poll_fill(cx) {
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(_)) => return Poll::Ready(Next::Ended),
                Poll::Pending => break,
            }
        }
        state.inbox.rest();
        let idle = state.inbox.bytes.is_empty();
        if !idle {
            state.inbox.shrink();
            if HeadCharge::renew_stalled(&mut self.charge, state.inbox.bytes.len()).is_err() {
                return Poll::Ready(Next::Refused(malformed::no_memory(is_head_only(&state.inbox.bytes))));
            }
        }
        drop(state);
        if !idle {
            self.since.get_or_insert_with(Instant::now);
        }
        let of_drain = drain.closes_at(handler, cx).map(|at| if idle { at } else { at + UNFINISHED_TIME_MAX });
        let of_head = self.since.map(|since| since + self.conditions.settings.head_timeout);
        match (of_drain, of_head) {
            (None, None) => Poll::Pending,
            (Some(due), None) | (None, Some(due)) => self.poll_timeout(due, cx),
            (Some(of_drain), Some(of_head)) => self.poll_timeout(of_drain.min(of_head), cx),
        }
    }

    fn poll_timeout<B>(&mut self, due: Instant, cx: &mut Context<'_>) -> Poll<Next<B>> {
        let timer = self.timer.get_or_insert_with(|| Box::new(self.conditions.wheel.sleep_until(due)));
        if timer.deadline() != due {
            timer.reset(due);
        }
        ready!(Pin::new(&mut **timer).poll(cx));
        // Input that has arrived will wake this task, and may be a whole request.
        if self.link.state().has_unseen() { Poll::Pending } else { Poll::Ready(Next::TimedOut) }
    }

    /// Parses the buffered input; `None` if more is needed.
    fn parse<B>(&mut self, state: &mut State, cx: &mut Context<'_>) -> Option<Next<B>> {
        let settings = self.conditions.settings;
        if state.turn == 0
            && H2_PREFACE.starts_with(&state.inbox.bytes[..state.inbox.bytes.len().min(H2_PREFACE.len())])
        {
            return (state.inbox.bytes.len() >= H2_PREFACE.len()).then_some(Next::Http2);
        }
        if !self.scan.unfinished
            && let Some(rules) = &self.conditions.fast_path
            && let Some(found) = take_fast(state, rules, settings.head_bytes_max, cx)
        {
            state.close_requested = !found.keep_alive;
            return Some(Next::Fast(found, state.begin_fast()));
        }
        let input = &mut state.inbox.bytes;
        let head_only = is_head_only(input);
        let head = match request::head(input, &mut self.scan, settings.head_bytes_max) {
            Ok(head) => head,
            Err(what) => return Some(Next::Refused(what.encoded(head_only))),
        };
        if HeadCharge::renew(&mut self.charge, head.as_ref().map_or(input.len(), |head| head.bytes)).is_err() {
            return Some(Next::Refused(malformed::no_memory(head_only)));
        }
        let mut head = Box::new(head?);
        head.charge = self.charge.take();
        Some(Next::Request(head))
    }
}

fn is_head_only(input: &[u8]) -> bool {
    input[empty_lines(input)..].starts_with(b"HEAD ")
}

/// A fast request, if one is there.
fn take_fast(state: &mut State, rules: &Rules, head_bytes_max: usize, cx: &mut Context<'_>) -> Option<Box<Rewritten>> {
    let State { inbox, socket, .. } = state;
    let socket = socket.as_mut()?;
    fast::take(inbox, rules, head_bytes_max, |inbox| drop(inbox.poll_fill(socket, cx)))
}

const _: () = assert!(H2_PREFACE.len() < BUFFER_BYTES[0]);
