//! One accepted connection: request after request, until it ends.

use super::closing;
use super::exchange::{After, answered, handled};
use super::incoming::Incoming;
use super::limits::BUFFER_BYTES;
use super::lines::Scan;
use super::link::{Link, State};
use super::malformed::Malformed;
use super::plain::{self, Answered, Answering, Exchanged, Found, Held, Plain, Rules};
use super::presence::{Doubt, Guess};
use super::request::{self, Head};
use super::upgrade::Upgraded;
use crate::socket::Socket;
use crate::wheel::{Sleep, Wheel};
use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use std::fmt::Display;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;

/// Limits of connections.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// A head must be complete this long after its first byte; the first one
    /// after the connection began. Then the connection ends without a word.
    pub head_timeout: Duration,
    /// Largest head, in bytes; beyond: 431.
    pub head_bytes_max: usize,
    /// An answer may end before its request has come in full. True: what is
    /// left is read away, within limits, and the connection goes on. False: it
    /// ends then, as the reference's does in full-duplex mode.
    pub reuse_after_early_answer: bool,
}

impl Default for Settings {
    /// The reference's: 60 s, 1 MiB.
    fn default() -> Settings {
        Settings { head_timeout: Duration::from_secs(60), head_bytes_max: 1 << 20, reuse_after_early_answer: true }
    }
}

/// What serving a connection needs of whoever owns it.
pub struct Conditions<'c, G> {
    /// Its limits.
    pub settings: &'c Settings,
    /// Timers of the worker that it runs on.
    pub wheel: &'c Wheel,
    /// Asked at once when a client has ended its direction, and then every
    /// 25 ms while that or a backlog leaves its presence in doubt: is it gone?
    /// `|_| Guess::Here` goes on serving until writing fails.
    pub gone: G,
    /// What plain requests are made ready by; `None`: all go the whole way.
    pub plain: Option<Rules>,
}

/// Whoever answers the requests of a connection.
pub trait Handler<B> {
    /// Answers a request.
    fn whole(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>>;

    /// How long an idle connection stays open during a drain.
    fn linger(&self) -> Duration {
        Duration::ZERO
    }

    /// Answers a plain one: whoever sets [`Conditions::plain`] does. `None`:
    /// the connection ends.
    fn plain(&self, request: Plain) -> impl Future<Output = Option<Answered<B>>> {
        drop(request);
        std::future::ready(None)
    }
}

impl<H, F, B> Handler<B> for H
where
    H: Fn(Request<Incoming>) -> F,
    F: Future<Output = Response<B>>,
{
    fn whole(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>> {
        self(request)
    }
}

/// How a connection ended.
pub enum End<B> {
    /// It is closed.
    Closed,
    /// It went to an [`super::OnUpgrade`].
    Upgraded,
    /// It began with HTTP/2's preface, which is yet to be read from this.
    Http2(Upgraded),
    /// Its request is held: it goes on by [`resume`] when that has its turn.
    Held(Held<B>),
}

/// With which HTTP/2 begins.
pub(crate) const H2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Serves a connection until it ends. `drain`: once it is ready, the request
/// that is served is the last; without one the connection ends after
/// [`Handler::linger`].
///
/// The handler's future, and then its answer's body, are dropped as soon as
/// the client has gone. Set `TCP_NODELAY` before.
pub fn serve<H, B, G, D>(
    socket: impl Into<Socket>,
    conditions: Conditions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: Handler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(Doubt) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    run((Open(Link::new(socket.into())), None), conditions, drain, handler)
}

/// A connection whose request was held, and what answers it.
pub type Resumed<B> = (Held<B>, Answering<B>);

/// Answers the request that was held, and serves its connection as [`serve`]
/// does.
pub fn resume<H, B, G, D>(
    (held, answering): Resumed<B>,
    conditions: Conditions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: Handler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(Doubt) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    run((held.link, Some(answering)), conditions, drain, handler)
}

fn run<H, B, G, D>(
    (open, mut held): (Open, Option<Answering<B>>),
    conditions: Conditions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: Handler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(Doubt) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    // Not an `async` function: that has room for what it is given twice.
    let mut drain = Drain { signal: drain, begun: false, linger: handler.linger(), lingering: None };
    async move {
        let Open(link) = &open;
        let mut since = Some(Instant::now());
        // Of the limits of plain requests: one entry of the wheel for all of them.
        let mut timer = None;
        loop {
            let next = if let Some(answering) = held.take() {
                Next::Answering(answering)
            } else {
                let mut waiting = Waiting { link, conditions: &conditions, since, timer: None, scan: Scan::default() };
                std::future::poll_fn(|cx| waiting.poll(&mut drain, cx)).await
            };
            // What an answer needs lives in one box, made when there is one: a
            // connection that is idle or waits for its handler is small.
            let after = match next {
                Next::Ended => return End::Closed,
                Next::Http2 => return preface(link),
                Next::Malformed(what) => Box::pin(closing::refuse(link, conditions.wheel, what)).await,
                Next::Plain(found, turn) => {
                    let begin = |timer| handler.plain(Plain::new(found, link.clone(), turn, timer));
                    match Box::pin(plain::exchange(link, &conditions, &mut drain, &mut timer, begin)).await {
                        Exchanged::Over(after) => after,
                        Exchanged::Held(turn) => return End::Held(Held::new(open, turn)),
                    }
                }
                Next::Answering(answering) => {
                    match Box::pin(plain::exchange(link, &conditions, &mut drain, &mut timer, |_| answering)).await {
                        Exchanged::Over(after) => after,
                        Exchanged::Held(turn) => return End::Held(Held::new(open, turn)),
                    }
                }
                Next::Request(head) => {
                    let handled = Box::pin(handled(link, &conditions, head, &handler)).await;
                    Box::pin(answered(link, &conditions, &mut drain, handled)).await
                }
            };
            match after {
                After::Next => since = None,
                After::Closed => return End::Closed,
                After::Upgraded => return End::Upgraded,
            }
        }
    }
}

/// A handler may have left parts of a request anywhere; the connection ends
/// with its driver all the same.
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

/// The owner's wish that the connection ends.
pub(super) struct Drain<D> {
    signal: D,
    begun: bool,
    linger: Duration,
    lingering: Option<Box<Sleep>>,
}

impl<D: Future<Output = ()> + Unpin> Drain<D> {
    /// True once it was uttered.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        self.begun = self.begun || Pin::new(&mut self.signal).poll(cx).is_ready();
        self.begun
    }

    /// True once an idle connection is to be closed.
    fn poll_idle(&mut self, wheel: &Wheel, cx: &mut Context<'_>) -> bool {
        if !self.poll(cx) || self.linger.is_zero() {
            return self.begun;
        }
        let timer = self.lingering.get_or_insert_with(|| Box::new(wheel.sleep(self.linger)));
        Pin::new(&mut **timer).poll(cx).is_ready()
    }
}

enum Next<B> {
    Request(Box<Head>),
    /// With its turn.
    Plain(Box<Found>, u64),
    Answering(Answering<B>),
    Malformed(Malformed),
    Http2,
    Ended,
}

/// Waits for a head.
struct Waiting<'a, G> {
    link: &'a Arc<Link>,
    conditions: &'a Conditions<'a, G>,
    /// When the head began to come.
    since: Option<Instant>,
    /// In a box: most heads come in one piece, and there are many connections.
    timer: Option<Box<Sleep>>,
    scan: Scan,
}

impl<G> Waiting<'_, G> {
    fn poll<B, D: Future<Output = ()> + Unpin>(&mut self, drain: &mut Drain<D>, cx: &mut Context<'_>) -> Poll<Next<B>> {
        let settings = self.conditions.settings;
        let mut state = self.link.state();
        loop {
            if !state.inbox.bytes.is_empty()
                && let Some(next) = self.look(&mut state, cx)
            {
                return Poll::Ready(next);
            }
            if state.inbox.ended {
                return Poll::Ready(Next::Ended);
            }
            match state.poll_fill(cx) {
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(_)) => return Poll::Ready(Next::Ended),
                // Only now: a request that is in the socket already would be
                // lost, and its client told so by a reset.
                Poll::Pending
                    if state.inbox.bytes.is_empty()
                        && drain.poll_idle(self.conditions.wheel, cx)
                        && !state.has_unseen() =>
                {
                    return Poll::Ready(Next::Ended);
                }
                Poll::Pending => break,
            }
        }
        state.inbox.rest();
        let idle = state.inbox.bytes.is_empty();
        drop(state);
        if idle && self.since.is_none() {
            return Poll::Pending;
        }
        let since = *self.since.get_or_insert_with(Instant::now);
        let due = since + settings.head_timeout;
        let timer = self.timer.get_or_insert_with(|| Box::new(self.conditions.wheel.sleep_until(due)));
        Pin::new(&mut **timer).poll(cx).map(|()| Next::Ended)
    }

    /// What has come, if it is enough to say.
    fn look<B>(&mut self, state: &mut State, cx: &mut Context<'_>) -> Option<Next<B>> {
        let settings = self.conditions.settings;
        if state.turn == 0
            && H2_PREFACE.starts_with(&state.inbox.bytes[..state.inbox.bytes.len().min(H2_PREFACE.len())])
        {
            return (state.inbox.bytes.len() >= H2_PREFACE.len()).then_some(Next::Http2);
        }
        if !self.scan.unfinished
            && settings.head_bytes_max >= plain::HEAD_BYTES_MAX
            && let Some(rules) = &self.conditions.plain
            && let Some(found) = take_plain(state, rules, cx)
        {
            return Some(Next::Plain(found, state.begin_plain()));
        }
        match request::head(&mut state.inbox.bytes, &mut self.scan, settings.head_bytes_max) {
            Ok(head) => head.map(|head| Next::Request(Box::new(head))),
            Err(what) => Some(Next::Malformed(what)),
        }
    }
}

/// A plain request, if one is there.
fn take_plain(state: &mut State, rules: &Rules, cx: &mut Context<'_>) -> Option<Box<Found>> {
    let State { inbox, socket, .. } = state;
    let socket = socket.as_mut()?;
    plain::take(inbox, rules, |inbox| drop(inbox.poll_fill(socket, cx)))
}

const _: () = assert!(H2_PREFACE.len() < BUFFER_BYTES[0]);
