//! One fast request and its response.

use super::super::exchange::{After, Sent, after, respond};
use super::super::link::Link;
use super::super::presence::{DisconnectHint, Guess, Presence};
use super::super::response::RequestTraits;
use super::super::server::{ConnectionOptions, Drain, RequestHandler};
use super::{Answered, Turn};
use crate::scheduling::wheel::Sleep;
use bytes::Bytes;
use http::{Method, Version};
use http_body::Body;
use std::fmt::Display;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

/// The outcome of an exchange.
pub(in crate::protocol::h1) enum Exchanged<B> {
    Over(After),
    /// The request is queued, and resumes later.
    Held(Turn<B>),
}

/// Serves one fast request. `begin` starts the handler and gets the previous request's timer, which
/// returns to `timer` afterwards.
#[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
pub(in crate::protocol::h1) fn exchange<H: RequestHandler<B>, F, B, G, D>(
    link: &Arc<Link>,
    conditions: &ConnectionOptions<'_, G>,
    drain: &mut Drain<D>,
    timer: &mut Option<Box<Sleep>>,
    begin: impl FnOnce(Option<Box<Sleep>>) -> F,
) -> impl Future<Output = Exchanged<B>>
where
    F: Future<Output = Option<Answered<B>>>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    async move {
        let mut presence = Presence::new(link, conditions.wheel, &conditions.gone);
        let outcome = {
            let mut handling = pin!(begin(timer.take()));
            poll_fn(|cx| match handling.as_mut().poll(cx) {
                Poll::Pending => presence.poll_gone(cx).map(|()| None),
                outcome => outcome,
            })
            .await
        };
        let keep_alive = !link.state().close_requested;
        let mut relay = match outcome {
            Some(Answered::Relay(relay)) => relay,
            Some(Answered::Whole(response)) => {
                let traits = RequestTraits::of(&Method::GET, Version::HTTP_11, false, keep_alive);
                return Exchanged::Over(
                    Box::pin(respond::<H, _, _, _>(link, conditions, drain, traits, *response, &mut presence)).await,
                );
            }
            Some(Answered::Held(turn)) => return Exchanged::Held(turn),
            None => return Exchanged::Over(After::Closed),
        };
        let draining = poll_fn(|cx| Poll::Ready(drain.poll(cx))).await;
        let is_last_by_request = !keep_alive && !draining;
        let keep_alive = keep_alive && !draining;
        relay.begin(keep_alive, conditions.idle_seconds.unwrap_or(0));
        let sent = poll_fn(|cx| {
            let sent = relay.poll(link, cx);
            if sent.is_pending() { presence.poll_gone(cx).map(|()| Sent::ClientGone) } else { sent }
        })
        .await;
        *timer = relay.take_timer();
        drop(relay);
        Exchanged::Over(match sent {
            Sent::Whole => after(link, conditions, keep_alive, is_last_by_request).await,
            Sent::Cut | Sent::ClientGone => After::Closed,
        })
    }
}
