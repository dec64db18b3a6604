//! One request and its response.

use super::closing;
use super::incoming::Incoming;
use super::link::Link;
use super::presence::{DisconnectHint, Guess, Presence};
use super::response::RequestTraits;
use super::sending::{Sending, Sent};
use super::server::{ConnectionOptions, Drain, Handler};
use super::upgrade::Upgraded;
use crate::message::request::RequestHead;
use crate::message::response::Reply;
use crate::server::close::Input;
use crate::server::handled::Handled;
use http_body::Body;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

/// What happens to the connection after an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum After {
    Next,
    /// The connection closes once its response is delivered.
    Close(Input),
    /// The socket is dropped at once.
    Closed,
    Upgraded,
}

/// How an exchange begins.
pub(super) enum Start<R> {
    Request(RequestHead, Incoming),
    /// The future of a request that was held.
    Resumed(R),
}

/// How an exchange ends.
pub(super) enum Exchanged<T> {
    Over(After),
    /// The body is malformed, and this encoded response is still to be sent.
    Refused(Vec<u8>),
    Held(T, RequestTraits),
}

/// Runs the handler, and sends its response.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
pub(super) fn exchange<H, R, G, D>(
    link: &Link,
    conditions: &ConnectionOptions<'_, G>,
    drain: &mut Drain<D>,
    handler: &H,
    mut traits: RequestTraits,
    start: Start<R>,
) -> impl Future<Output = Exchanged<H::Held>>
where
    H: Handler,
    R: Future<Output = Handled<H::Body, H::Held>>,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    async move {
        let finish_body = handler.begin();
        let mut presence = Presence::new(link, conditions.wheel, &conditions.gone);
        let mut is_reading = !matches!(&start, Start::Request(_, body) if body.is_end_stream());
        let (mut sending, is_last_by_request) = {
            let handled = match start {
                Start::Request(head, body) => {
                    let mut handling = pin!(handler.handle(head, body));
                    poll_fn(|cx| poll_handler(handling.as_mut(), &mut is_reading, traits, &mut presence, drain, cx))
                        .await
                }
                Start::Resumed(resumed) => {
                    let mut handling = pin!(resumed);
                    poll_fn(|cx| poll_handler(handling.as_mut(), &mut is_reading, traits, &mut presence, drain, cx))
                        .await
                }
            };
            let (Reply { head, body }, is_draining) = match handled {
                Ok(reply) => reply,
                Err(exchanged) => return exchanged,
            };
            let is_last_by_request = !traits.keep_alive && !is_draining;
            traits.keep_alive &= !is_draining;
            let idle_seconds = conditions.idle_seconds.unwrap_or(0);
            (Sending::new(link, traits, Reply { head, body: finish_body(body) }, idle_seconds), is_last_by_request)
        };
        let sent = poll_fn(|cx| match sending.poll::<H>(link, cx) {
            Poll::Pending => presence.poll_gone(cx).map(|()| Sent::Broken),
            sent => sent,
        });
        let sent = sent.await;
        let reads_on = sending.reads_on;
        drop(sending);
        if reads_on && matches!(sent, Sent::Whole { .. }) {
            poll_fn(|cx| link.poll_body_read(cx)).await;
        }
        Exchanged::Over(match sent {
            Sent::Upgraded => hand_over(link),
            Sent::Whole { keep_alive } => after(link, conditions, keep_alive, is_last_by_request).await,
            Sent::Broken => After::Closed,
        })
    }
}

/// A response and whether the connection is draining, or how the exchange has ended without one.
type Outcome<B, T> = Result<(Reply<B>, bool), Exchanged<T>>;

/// Polls the handler, watching for a client disconnect. `is_reading` ends with the request's body.
#[inline]
fn poll_handler<B, T>(
    handling: Pin<&mut impl Future<Output = Handled<B, T>>>,
    is_reading: &mut bool,
    traits: RequestTraits,
    presence: &mut Presence<'_, impl Fn(DisconnectHint) -> Guess>,
    drain: &mut Drain<impl Future<Output = ()> + Unpin>,
    cx: &mut Context<'_>,
) -> Poll<Outcome<B, T>> {
    let link = presence.link;
    if *is_reading {
        link.enter(cx);
    }
    let handled = handling.poll(cx);
    if *is_reading {
        let state = link.leave();
        if let Some(what) = state.malformed {
            return Poll::Ready(Err(Exchanged::Refused(what.encoded(traits.is_head))));
        }
        *is_reading = !state.decoder.is_done();
    }
    match handled {
        Poll::Ready(Handled::Reply(reply)) if reply.head.hangs_up => Poll::Ready(Err(Exchanged::Over(After::Closed))),
        Poll::Ready(Handled::Reply(reply)) => Poll::Ready(Ok((reply, drain.poll(cx)))),
        Poll::Ready(Handled::Held(request)) => Poll::Ready(Err(Exchanged::Held(request, traits))),
        Poll::Pending => presence.poll_gone(cx).map(|()| Err(Exchanged::Over(After::Closed))),
    }
}

/// Passes the socket to the upgrade's receiver.
fn hand_over(link: &Link) -> After {
    let mut state = link.state();
    let early = std::mem::take(&mut state.inbox.bytes).freeze();
    if let (Some(taker), Some(socket)) = (state.upgrade.take(), state.socket.take())
        && taker.send(Upgraded::new(socket, early)).is_ok()
    {
        return After::Upgraded;
    }
    After::Closed
}

/// Decides, once the response is written, whether the connection can be reused. `is_last_by_request`: the client has
/// asked for the close, and the process is not about to exit.
async fn after<G>(
    link: &Link,
    conditions: &ConnectionOptions<'_, G>,
    keep_alive: bool,
    is_last_by_request: bool,
) -> After {
    let (complete, ended, more, reader) = {
        let mut state = link.state();
        let reader = state.finish();
        let complete = state.decoder.is_done();
        let ended = state.inbox.ended;
        let more = !(complete && keep_alive && !ended) && state.has_more();
        (complete, ended, more, reader)
    };
    if let Some(reader) = reader {
        reader.wake();
    }
    if !complete {
        // Boxed, so that this rare case does not enlarge every request's future.
        if keep_alive && Box::pin(closing::drain(link, conditions.wheel)).await {
            return After::Next;
        }
        return After::Close(Input::Expected);
    }
    match (keep_alive, more) {
        (true, _) if !ended || more => After::Next,
        (false, true) => After::Close(Input::Expected),
        (false, false) if !is_last_by_request => After::Close(Input::Finished),
        // No input will come that could cause a reset, so the kernel delivers the rest.
        _ => After::Closed,
    }
}
