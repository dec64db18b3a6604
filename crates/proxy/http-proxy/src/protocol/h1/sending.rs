//! Writes a response to its client.

use super::buffers;
use super::encode::Encoder;
use super::feed::{Fed, Feed};
use super::limits::{BUFFER_BYTES, GATHERED_BYTES_MAX};
use super::link::{Link, Stage};
use super::response::{self, Plan, RequestTraits};
use super::server::Handler;
use crate::message::response::Reply;
use crate::net::outbox::Outbox;
use crate::net::socket::Socket;
use crate::server::blocked_write::BlockedWrite;
use bytes::Bytes;
use http_body::Body;
use std::fmt::Display;
use std::task::{Context, Poll, ready};
use tokio::task::coop::poll_proceed;

/// How much of a body Go's server buffers.
const WITHHELD_BYTES: usize = 2048;

/// The outcome of writing a response.
pub(super) enum Sent {
    Whole {
        keep_alive: bool,
    },
    /// The connection switches protocols.
    Upgraded,
    /// The body has failed, or the client is gone.
    Broken,
}

pub(super) struct Sending<B> {
    /// `None` if the body contradicts its head, and nothing is sent.
    feed: Option<Feed<B>>,
    out: Outbox,
    plan: Plan,
    has_failed: bool,
    /// The request's body has not ended, and the response's may read it.
    is_reading: bool,
    /// See [`crate::message::response::ResponseHead::reads_on`].
    pub(super) reads_on: bool,
    /// The head's length, while the response is being withheld.
    withheld: Option<usize>,
    blocked: BlockedWrite,
}

impl<B: Body<Data = Bytes, Error: Display> + Unpin> Sending<B> {
    /// Chooses the framing, and queues the head.
    #[inline]
    pub(super) fn new(link: &Link, mut traits: RequestTraits, reply: Reply<B>, idle_seconds: u32) -> Sending<B> {
        let Reply { head, body } = reply;
        let exact = body.size_hint().exact();
        let mut state = link.state();
        let is_reading = !state.decoder.is_done();
        if is_reading {
            // Without our `100 Continue` the client may or may not send its body, so the start of the
            // next request is unknown.
            traits.keep_alive &= state.stage != Stage::AwaitsContinue;
            // A close must be announced here, or the client's next request is lost.
            // After a 2xx, the upstream may still consume the upload.
            let may_be_duplex = (exact.is_none() && head.status().is_success()) || (head.reads_on && !head.is_last);
            traits.keep_alive &= may_be_duplex || !state.has_long_remainder();
        }
        state.begin_response();
        drop(state);
        let plan = Plan::of(&traits, &head, exact);
        let mut out = Outbox::default();
        response::write(&traits, plan, &head, exact, idle_seconds, out.small());
        let withheld = head.is_withheld.then(|| out.len());
        let feed = Feed::new(body, plan.encoder, &mut out).ok();
        let reads_on = is_reading && head.reads_on;
        Sending { feed, out, plan, has_failed: false, is_reading, reads_on, withheld, blocked: BlockedWrite::default() }
    }

    #[inline]
    pub(super) fn poll<H: Handler<Body = B>>(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<Sent> {
        let is_whole = ready!(self.poll_all::<H>(link, cx));
        // For a close-delimited body, only a reset shows that it is truncated.
        if !is_whole && self.plan.encoder == Encoder::UntilClose {
            link.state().reset_on_close();
        }
        Poll::Ready(match self.plan {
            _ if !is_whole => Sent::Broken,
            Plan { upgrade: true, .. } => Sent::Upgraded,
            Plan { keep_alive, .. } => Sent::Whole { keep_alive },
        })
    }

    /// Ready with whether the whole response was written.
    #[inline]
    fn poll_all<H: Handler<Body = B>>(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<bool> {
        let Some(feed) = &mut self.feed else { return Poll::Ready(false) };
        loop {
            if self.is_reading {
                link.enter(cx);
            }
            let fed = match feed.worth_splicing() {
                _ if self.has_failed => Ok(Fed::Whole),
                Some(left) if may_splice(self.plan, self.withheld, link) => {
                    splice::<H>(feed, left, &mut self.out, link, cx)
                }
                _ => feed.poll(&mut self.out, cx, |_| {}),
            };
            let mut state = link.leave();
            let fed = fed.unwrap_or_else(|error| {
                tracing::debug!(error, "a response was truncated");
                self.has_failed = true;
                Fed::Whole
            });
            if let Some(head) = self.withheld {
                if self.has_failed {
                    return Poll::Ready(false);
                }
                if fed == Fed::Waiting && self.out.len() < head + WITHHELD_BYTES {
                    return Poll::Pending;
                }
                self.withheld = None;
            }
            let closes = !self.plan.keep_alive && !self.plan.upgrade && !self.is_reading;
            if closes && fed == Fed::Whole && !self.has_failed {
                state.try_write_last(&mut self.out);
            }
            // Bytes received before an error are still delivered.
            match state.poll_flush_all(&mut self.out, cx) {
                Poll::Ready(Ok(())) => self.blocked.clear(),
                Poll::Ready(Err(_)) => return Poll::Ready(false),
                Poll::Pending => {
                    // A timeout drops the upstream's side, and with it what is left of the request's body.
                    drop(state);
                    let progress = &mut || link.state().write_progress(self.out.sent);
                    ready!(H::poll_blocked(feed.body(), &mut self.blocked, progress, cx));
                    link.state().reset_on_close();
                    return Poll::Ready(false);
                }
            }
            match fed {
                Fed::Whole => return Poll::Ready(!self.has_failed),
                Fed::Full => {}
                Fed::Waiting => return Poll::Pending,
            }
        }
    }
}

fn may_splice(plan: Plan, withheld: Option<usize>, link: &Link) -> bool {
    let is_long = matches!(plan.encoder, Encoder::Length(length) if length > GATHERED_BYTES_MAX);
    is_long && withheld.is_none() && matches!(link.state().socket, Some(Socket::Plain(_)))
}

/// Moves the next part of a long body: from socket to socket if all before it is written, and otherwise into `out`.
fn splice<H: Handler>(
    feed: &mut Feed<H::Body>,
    left: u64,
    out: &mut Outbox,
    link: &Link,
    cx: &mut Context<'_>,
) -> Result<Fed, String> {
    if out.is_empty()
        && let Poll::Ready(turn) = poll_proceed(cx)
        && let Some(spliced) = H::splice(feed.body(), left)
    {
        turn.made_progress();
        feed.skip(spliced.bytes());
        let state = link.state();
        let client = state.socket.as_ref().ok_or("the client is gone")?;
        let rest = spliced.give(client.tcp()).map_err(|error| error.to_string())?;
        rest.into_iter().filter(|piece| !piece.is_empty()).for_each(|piece| out.push(buffers::freeze(piece)));
    } else if out.len() < BUFFER_BYTES[0] && feed.poll_one(out, cx, &mut |_| {})?.is_pending() {
        return Ok(Fed::Waiting);
    }
    Ok(if feed.is_whole() { Fed::Whole } else { Fed::Full })
}
