//! The request loop of a downstream HTTP/1 connection.

use super::exchange::{After, Exchanged, Start, exchange};
use super::incoming::Incoming;
use super::limits::{BUFFER_BYTES, UNFINISHED_TIME_MAX};
use super::lines::{Scan, empty_lines};
use super::link::{Link, Open, State};
use super::malformed::Malformed;
use super::parked::Parked;
use super::presence::{DisconnectHint, Guess, Recheck};
use super::request::{self, Parsed};
use super::response::RequestTraits;
use super::splice::Spliced;
use super::upgrade::Upgraded;
use super::{closing, malformed};
use crate::admission::memory::HeadCharge;
use crate::message::request::RequestHead;
use crate::net::socket::Socket;
use crate::scheduling::in_place;
use crate::scheduling::wheel::{Sleep, Wheel};
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::close::Input;
use crate::server::handled::Handled;
use bytes::Bytes;
use http_body::Body;
use std::fmt::Display;
use std::future::{Future, poll_fn};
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
}

impl Default for Settings {
    /// Knative's: 60 s, 1 MiB.
    fn default() -> Settings {
        Settings { head_timeout: Duration::from_secs(60), head_bytes_max: 1 << 20 }
    }
}

/// What the server needs from the connection's owner.
pub struct ConnectionOptions<'c, G> {
    pub settings: &'c Settings,
    /// Timers of the worker that it runs on.
    pub wheel: &'c Wheel,
    /// Decides whether a client has disconnected. Called at EOF, then every 25 ms while that is
    /// unclear. `|_| Guess::Here` serves until a write fails.
    pub gone: G,
    /// Set if the owner drains a connection that stays idle or unused. The head timeout then starts only with a
    /// head's first byte, and responses advertise these seconds unless they are 0.
    pub idle_seconds: Option<u32>,
}

/// Handles the requests of one connection.
pub trait Handler {
    type Body: Body<Data = Bytes, Error: Display> + Unpin;
    /// A request that waits while its connection is [`Parked`].
    type Held;

    fn handle(&self, head: RequestHead, body: Incoming) -> impl Future<Output = Handled<Self::Body, Self::Held>>;

    /// Called when a request begins or resumes. The result is applied to the response's body.
    fn begin(&self) -> impl FnOnce(Self::Body) -> Self::Body {
        |body| body
    }

    /// How long an idle connection stays open during a drain, or `None` while the drain is only announced.
    fn linger(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    /// Called when the connection begins with a TLS handshake, before that is refused.
    fn note_tls_handshake(&self) {}

    /// Called while a response cannot be written. Ready to abandon it.
    fn poll_blocked(_: &mut Self::Body, _: &mut BlockedWrite, _: Progress<'_>, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }

    /// Moves up to this many of the body's next bytes into a pipe, if they are in a socket.
    fn splice(_: &mut Self::Body, _: u64) -> Option<Spliced> {
        None
    }
}

pub enum End<T> {
    Closed,
    /// It went to an [`super::OnUpgrade`].
    Upgraded,
    /// The client sent the HTTP/2 preface, which is still unread.
    Http2(Upgraded),
    /// The request is queued. Continue with `resume_connection`.
    Held(Parked<T>),
}

const H2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The type and the major version of the record that holds a ClientHello.
const TLS_HANDSHAKE: [u8; 2] = [0x16, 0x03];

/// What [`resume_connection`] gets the response from.
type Resumed<H> = Pin<Box<dyn Future<Output = Handled<<H as Handler>::Body, <H as Handler>::Held>> + Send>>;

/// Serves a connection, which should have `TCP_NODELAY` set. Once `drain` is ready the current
/// request is the last, and an idle connection closes after [`Handler::linger`].
///
/// A client disconnect drops the handler's future or the response body.
pub fn serve_connection<H, G, D>(
    socket: impl Into<Socket>,
    conditions: ConnectionOptions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<H::Held>>
where
    H: Handler,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    run(Open(Link::new(socket.into())), None::<(_, Resumed<H>)>, conditions, drain, handler)
}

/// Sends the response that `resume` makes of a queued request, then continues like [`serve_connection`].
pub(crate) fn resume_connection<H, R, G, D>(
    Parked { request, link, traits, .. }: Parked<H::Held>,
    resume: impl FnOnce(H::Held) -> R,
    conditions: ConnectionOptions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<H::Held>>
where
    H: Handler,
    R: Future<Output = Handled<H::Body, H::Held>>,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    run(link, Some((traits, resume(request))), conditions, drain, handler)
}

fn run<H, R, G, D>(
    open: Open,
    mut resumed: Option<(RequestTraits, R)>,
    conditions: ConnectionOptions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<H::Held>>
where
    H: Handler,
    R: Future<Output = Handled<H::Body, H::Held>>,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    // Not `async fn`, which would store its arguments twice.
    let mut drain = Drain { signal: drain, begun: false, closes_at: None };
    async move {
        let Open(link) = &open;
        let mut since = conditions.idle_seconds.is_none().then(Instant::now);
        let after = loop {
            let (traits, start) = if let Some((traits, resumed)) = resumed.take() {
                (traits, Start::Resumed(resumed))
            } else {
                let mut waiting = Waiting::new(link, &conditions, since);
                match poll_fn(|cx| waiting.poll(&mut drain, &handler, cx)).await {
                    Ok(next) => next,
                    Err(Stop::Ended) => return End::Closed,
                    Err(Stop::Http2) => return preface(link),
                    Err(Stop::TimedOut) => break Ok(After::Close(Input::Finished)),
                    Err(Stop::Refused(response)) => break Err(response),
                }
            };
            // Each exchange is boxed, so that an idle connection's future stays small.
            match in_place::pinned(|| exchange(link, &conditions, &mut drain, &handler, traits, start)).await {
                Exchanged::Over(After::Next) => since = None,
                Exchanged::Over(after) => break Ok(after),
                Exchanged::Refused(response) => break Err(response),
                Exchanged::Held(request, traits) => {
                    return End::Held(Parked { request, link: open, traits, recheck: Recheck::default() });
                }
            }
        };
        let after = match after {
            Ok(after) => after,
            Err(response) => Box::pin(closing::refuse(link, conditions.wheel, response)).await,
        };
        if let After::Close(input) = after {
            Box::pin(closing::close(link, input, conditions.wheel)).await;
        }
        if after == After::Upgraded { End::Upgraded } else { End::Closed }
    }
}

fn preface<T>(link: &Link) -> End<T> {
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
    fn closes_at(&mut self, handler: &impl Handler, cx: &mut Context<'_>) -> Option<Instant> {
        if self.poll(cx) && self.closes_at.is_none() {
            self.closes_at = handler.linger().map(|linger| Instant::now() + linger);
        }
        self.closes_at
    }
}

/// The connection's next request.
type Next<R> = Result<(RequestTraits, Start<R>), Stop>;

/// Why there is none.
enum Stop {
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

impl<'a, G> Waiting<'a, G> {
    fn new(link: &'a Arc<Link>, conditions: &'a ConnectionOptions<'a, G>, since: Option<Instant>) -> Self {
        Waiting { link, conditions, since, timer: None, scan: Scan::default(), charge: None }
    }

    fn poll<R, D: Future<Output = ()> + Unpin>(
        &mut self,
        drain: &mut Drain<D>,
        handler: &impl Handler,
        cx: &mut Context<'_>,
    ) -> Poll<Next<R>> {
        let mut state = self.link.state();
        loop {
            if state.turn == 0 && state.inbox.bytes.starts_with(&TLS_HANDSHAKE) {
                handler.note_tls_handshake();
                return Poll::Ready(Err(Stop::Refused(Malformed::Request("").encoded(false))));
            }
            if !state.inbox.bytes.is_empty()
                && let Some(next) = self.parse(&mut state).transpose()
            {
                return Poll::Ready(next);
            }
            if state.inbox.ended {
                return Poll::Ready(Err(Stop::Ended));
            }
            match state.poll_fill(cx) {
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(_)) => return Poll::Ready(Err(Stop::Ended)),
                Poll::Pending => break,
            }
        }
        state.inbox.rest();
        let idle = state.inbox.bytes.is_empty();
        if !idle {
            state.inbox.shrink();
            if HeadCharge::renew_stalled(&mut self.charge, state.inbox.bytes.len()).is_err() {
                return Poll::Ready(Err(Stop::Refused(malformed::no_memory(is_head_only(&state.inbox.bytes)))));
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

    fn poll_timeout<R>(&mut self, due: Instant, cx: &mut Context<'_>) -> Poll<Next<R>> {
        let timer = self.timer.get_or_insert_with(|| Box::new(self.conditions.wheel.sleep_until(due)));
        if timer.deadline() != due {
            timer.reset(due);
        }
        ready!(Pin::new(&mut **timer).poll(cx));
        // Input that has arrived will wake this task, and may be a whole request.
        if self.link.state().has_unseen() { Poll::Pending } else { Poll::Ready(Err(Stop::TimedOut)) }
    }

    /// Parses the buffered input; `None` if more is needed.
    #[inline]
    fn parse<R>(&mut self, state: &mut State) -> Result<Option<(RequestTraits, Start<R>)>, Stop> {
        let input = &mut state.inbox.bytes;
        if state.turn == 0 && H2_PREFACE.starts_with(&input[..input.len().min(H2_PREFACE.len())]) {
            return if input.len() >= H2_PREFACE.len() { Err(Stop::Http2) } else { Ok(None) };
        }
        let head_only = is_head_only(input);
        let parsed = request::head(input, &mut self.scan, self.conditions.settings.head_bytes_max);
        let parsed = parsed.map_err(|what| Stop::Refused(what.encoded(head_only)))?;
        let renewed = HeadCharge::renew(&mut self.charge, parsed.as_ref().map_or(input.len(), |parsed| parsed.bytes));
        renewed.map_err(|_| Stop::Refused(malformed::no_memory(head_only)))?;
        let Some(parsed) = parsed else { return Ok(None) };
        let turn = state.begin(&parsed);
        let Parsed { mut head, decoder, upgrade, keep_alive, .. } = parsed;
        head.charge = self.charge.take();
        let traits = RequestTraits::of(&head.method, head.version, upgrade, keep_alive);
        let body = Incoming::new(self.link.clone(), turn, decoder.hint(), traits.may_upgrade);
        Ok(Some((traits, Start::Request(head, body))))
    }
}

fn is_head_only(input: &[u8]) -> bool {
    input[empty_lines(input)..].starts_with(b"HEAD ")
}

const _: () = assert!(H2_PREFACE.len() < BUFFER_BYTES[0]);
