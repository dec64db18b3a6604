//! One request and its response, on the general path.

use super::closing;
use super::encode::Encoder;
use super::feed::{Fed, Feed};
use super::incoming::Incoming;
use super::link::Link;
use super::malformed::Malformed;
use super::outbox::Outbox;
use super::presence::{DisconnectHint, Guess, Presence};
use super::request::Head;
use super::response::{self, Plan, RequestTraits};
use super::server::{ConnectionOptions, Drain, RequestHandler};
use super::upgrade::Upgraded;
use super::withheld::Withheld;
use crate::server::blocked_write::BlockedWrite;
use crate::server::close::Input;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body::Body;
use std::fmt::Display;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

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

/// A request whose handler has finished.
pub(super) struct Done<'a, B, G> {
    traits: RequestTraits,
    presence: Presence<'a, G>,
    handled: Handled<Response<B>>,
}

/// Runs the handler. Separate from responding, so that a queued request's future stays small.
pub(super) async fn handled<'a, H, B, G>(
    link: &'a Arc<Link>,
    conditions: &'a ConnectionOptions<'a, G>,
    head: Box<Head>,
    handler: &H,
) -> Done<'a, B, G>
where
    H: RequestHandler<B>,
    G: Fn(DisconnectHint) -> Guess,
{
    let mut presence = Presence::new(link, conditions.wheel, &conditions.gone);
    let traits = RequestTraits::of(&head.method, head.version, head.upgrade, head.keep_alive);
    let handled = {
        let mut handling = pin!(handler.general(request(link, head, traits.may_upgrade)));
        poll_fn(|cx| poll_handler(handling.as_mut(), link, |cx| presence.poll_gone(cx), cx)).await
    };
    Done { traits, presence, handled }
}

/// Sends the handler's result.
pub(super) async fn send_result<H: RequestHandler<B>, B, G, D>(
    link: &Arc<Link>,
    conditions: &ConnectionOptions<'_, G>,
    drain: &mut Drain<D>,
    done: Done<'_, B, G>,
) -> After
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    let Done { traits, mut presence, handled } = done;
    let response = match handled {
        Handled::Response(response) => response,
        Handled::Malformed(what) => return closing::refuse(link, conditions.wheel, what.encoded(traits.is_head)).await,
        Handled::ClientGone => return After::Closed,
    };
    respond::<H, _, _, _>(link, conditions, drain, traits, response, &mut presence).await
}

/// A response extension: the connection closes instead.
#[derive(Clone, Copy)]
pub(crate) struct HangUp;

/// Sends a response that the handler gave.
pub(super) async fn respond<H: RequestHandler<B>, B, G, D>(
    link: &Arc<Link>,
    conditions: &ConnectionOptions<'_, G>,
    drain: &mut Drain<D>,
    mut traits: RequestTraits,
    response: Response<B>,
    presence: &mut Presence<'_, G>,
) -> After
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    if response.extensions().get::<HangUp>().is_some() {
        return After::Closed;
    }
    let draining = poll_fn(|cx| Poll::Ready(drain.poll(cx))).await;
    let is_last_by_request = !traits.keep_alive && !draining;
    traits.keep_alive &= !draining;
    traits.idle_seconds = conditions.idle_seconds.unwrap_or(0);
    let (plan, sent) = write_response::<H, _, _>(link, traits, response, presence).await;
    match sent {
        Sent::Whole if plan.upgrade => hand_over(link),
        Sent::Whole => after(link, conditions, plan.keep_alive, is_last_by_request).await,
        Sent::Cut => {
            // For a close-delimited body, only a reset shows that it is truncated.
            if plan.encoder == Encoder::UntilClose {
                link.state().reset_on_close();
            }
            After::Closed
        }
        Sent::ClientGone => After::Closed,
    }
}

fn request(link: &Arc<Link>, head: Box<Head>, upgrade: bool) -> Request<Incoming> {
    let turn = link.begin(&head);
    // Frees the box now.
    let head = *head;
    let body = Incoming::new(link.clone(), turn, head.decoder.hint(), upgrade);
    let mut request = Request::new(body);
    *request.method_mut() = head.method;
    *request.uri_mut() = head.uri;
    *request.version_mut() = head.version;
    *request.headers_mut() = head.fields;
    if let Some(raw) = head.raw {
        request.extensions_mut().insert(raw);
    }
    if let Some(target) = head.as_it_came {
        request.extensions_mut().insert(target);
    }
    if let Some(charge) = head.charge {
        request.extensions_mut().insert(charge);
    }
    request
}

/// The outcome of running a handler.
enum Handled<A> {
    Response(A),
    Malformed(Malformed),
    ClientGone,
}

/// Polls the handler, watching for a client disconnect.
fn poll_handler<F: Future>(
    handling: std::pin::Pin<&mut F>,
    link: &Link,
    gone: impl FnOnce(&mut Context<'_>) -> Poll<()>,
    cx: &mut Context<'_>,
) -> Poll<Handled<F::Output>> {
    link.enter(cx);
    let handled = handling.poll(cx);
    {
        let state = link.leave();
        if let Some(what) = state.malformed {
            return Poll::Ready(Handled::Malformed(what));
        }
        if let Poll::Ready(response) = handled {
            return Poll::Ready(Handled::Response(response));
        }
    }
    gone(cx).map(|()| Handled::ClientGone)
}

/// The outcome of writing a response.
pub(super) enum Sent {
    Whole,
    /// The body failed after the head was sent.
    Cut,
    ClientGone,
}

/// Writes a response without buffering.
async fn write_response<H: RequestHandler<B>, B, G>(
    link: &Link,
    mut traits: RequestTraits,
    response: Response<B>,
    presence: &mut Presence<'_, G>,
) -> (Plan, Sent)
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
{
    let (mut parts, body) = response.into_parts();
    if parts.status.is_informational() && !traits.may_upgrade {
        // No client could tell where such a response ends.
        parts.status = StatusCode::BAD_GATEWAY;
    }
    let exact = body.size_hint().exact();
    {
        let mut state = link.state();
        // Without our `100 Continue` the client may or may not send its body, so the start of the
        // next request is unknown.
        traits.keep_alive &= !state.awaits_continue;
        // A close must be announced here, or the client's next request is lost.
        // A successful streamed response may still consume the upload.
        let may_be_duplex = exact.is_none() && parts.status.is_success();
        traits.keep_alive &= may_be_duplex || !state.has_long_remainder();
        state.begin_response();
    }
    let plan = Plan::of(&traits, &parts, exact);
    let mut out = Outbox::default();
    response::with_scratch(|head| {
        response::write(&traits, plan, &parts, exact, head);
        out.flat(head);
    });
    let withheld = parts.extensions.get::<Withheld>().map(|_| out.len());
    drop(parts);
    let mut sending = match Feed::new(body, plan.encoder, &mut out) {
        Ok(feed) => Sending { feed, out, failed: false, withheld, blocked: BlockedWrite::default() },
        Err(_) => return (plan, Sent::Cut),
    };
    let sent = poll_fn(|cx| {
        let sent = sending.poll::<H>(link, cx);
        if sent.is_pending() { presence.poll_gone(cx).map(|()| Sent::ClientGone) } else { sent }
    });
    (plan, sent.await)
}

struct Sending<B> {
    feed: Feed<B>,
    out: Outbox,
    failed: bool,
    /// The head's length, while the response is being withheld.
    withheld: Option<usize>,
    blocked: BlockedWrite,
}

impl<B> Sending<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    fn poll<H: RequestHandler<B>>(&mut self, link: &Link, cx: &mut Context<'_>) -> Poll<Sent> {
        loop {
            link.enter(cx);
            let fed = if self.failed { Ok(Fed::Whole) } else { self.feed.poll(&mut self.out, cx) };
            let mut state = link.leave();
            let fed = fed.unwrap_or_else(|error| {
                tracing::debug!(error, "a response was truncated");
                self.failed = true;
                Fed::Whole
            });
            if let Some(head) = self.withheld {
                if self.failed {
                    return Poll::Ready(Sent::Cut);
                }
                if Withheld::holds(fed, self.out.len(), head) {
                    return Poll::Pending;
                }
                self.withheld = None;
            }
            // Bytes received before an error are still delivered.
            match state.poll_flush_all(&mut self.out, cx) {
                Poll::Pending => {
                    let written = self.out.written;
                    let progress = &mut || state.write_progress(written);
                    ready!(H::poll_blocked(self.feed.body(), &mut self.blocked, progress, cx));
                    state.reset_on_close();
                    return Poll::Ready(Sent::Cut);
                }
                Poll::Ready(Err(_)) => return Poll::Ready(Sent::ClientGone),
                Poll::Ready(Ok(())) => self.blocked.clear(),
            }
            match fed {
                Fed::Whole if self.failed => return Poll::Ready(Sent::Cut),
                Fed::Whole => return Poll::Ready(Sent::Whole),
                Fed::Full => {}
                Fed::Waiting => return Poll::Pending,
            }
        }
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
pub(super) async fn after<G>(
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
            let reuse = conditions.settings.reuse_after_early_answer;
            return if reuse { After::Next } else { After::Close(Input::Finished) };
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
