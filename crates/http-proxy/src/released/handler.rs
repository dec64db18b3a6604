//! The released handler of an HTTP/1 connection, which gets each request either in parts or as a fast request.

use super::fast_path::Relay;
use super::fast_request::{FastRequest, Rules};
use crate::body::Body;
use crate::message::fields::Fields;
use crate::message::request::RequestHead;
use crate::message::response::{Reply, ResponseHead};
use crate::net::socket::Socket;
use crate::protocol::h1::{self, ConnectionOptions, DisconnectHint, Guess, Incoming, Parked, Upgraded};
use crate::scheduling::wheel::Wheel;
use crate::server::blocked_write::{BlockedWrite, Progress};
use crate::server::handled::Handled;
use bytes::Bytes;
use futures_util::FutureExt;
use http::{Request, Response, StatusCode};
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::fmt::Display;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// Produces the response to a fast request, or `None` to close the connection.
pub type Answering<B> = Pin<Box<dyn Future<Output = Option<Answered<B>>> + Send>>;
/// Completes when a queued request may proceed.
pub type Turn<B> = Pin<Box<dyn Future<Output = Answering<B>> + Send>>;
/// A queued request's connection, and the future of its response.
pub type Resumed<B> = (Held<B>, Answering<B>);

/// A handler's result for a fast request.
pub enum Answered<B> {
    /// An upstream's response.
    Relay(Box<Relay>),
    /// Any other response.
    Whole(Box<Response<B>>),
    /// The request is queued.
    Held(Turn<B>),
}

pub enum End<B> {
    Closed,
    /// It went to an [`h1::OnUpgrade`].
    Upgraded,
    /// The client sent the HTTP/2 preface, which is still unread.
    Http2(Upgraded),
    /// The request is queued. Continue with [`resume`].
    Held(Held<B>),
}

/// A connection whose request is held by its handler.
pub struct Held<B>(Parked<Turn<B>>);

impl<B> Held<B> {
    /// Ready with the future to pass to [`resume`], or `None` if the client disconnected.
    pub fn poll_turn(
        &mut self,
        wheel: &Wheel,
        gone: &impl Fn(DisconnectHint) -> Guess,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Answering<B>>> {
        match self.0.request.as_mut().poll(cx) {
            Poll::Ready(responding) => Poll::Ready(Some(responding)),
            Poll::Pending => self.0.poll_gone(wheel, gone, cx).map(|()| None),
        }
    }
}

/// Handles the requests of one connection.
pub trait RequestHandler<B> {
    /// Handles any request but a fast one.
    fn general(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>>;

    /// How long an idle connection stays open during a drain.
    fn linger(&self) -> Duration {
        Duration::ZERO
    }

    /// Handles a fast request; required if there are [`Rules`]. `None` closes the connection.
    fn fast(&self, request: FastRequest) -> impl Future<Output = Option<Answered<B>>> {
        drop(request);
        std::future::ready(None)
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

/// See [`h1::serve_connection`].
pub fn serve<B: HttpBody<Data = Bytes, Error: Display> + Unpin>(
    socket: Socket,
    (options, rules): (ConnectionOptions<'_, impl Fn(DisconnectHint) -> Guess>, Option<Rules>),
    drain: impl Future<Output = ()> + Unpin,
    handler: impl RequestHandler<B>,
) -> impl Future<Output = End<B>> {
    h1::serve_connection(socket, options, drain, Adapter { handler, rules, body: PhantomData }).map(End::of)
}

/// See [`h1::resume_connection`].
pub fn resume<B: HttpBody<Data = Bytes, Error: Display> + Unpin>(
    (held, responding): Resumed<B>,
    (options, rules): (ConnectionOptions<'_, impl Fn(DisconnectHint) -> Guess>, Option<Rules>),
    drain: impl Future<Output = ()> + Unpin,
    handler: impl RequestHandler<B>,
) -> impl Future<Output = End<B>> {
    let adapter = Adapter { handler, rules, body: PhantomData };
    h1::resume_connection(held.0, |_| responding.map(Either::handled), options, drain, adapter).map(End::of)
}

impl<B> End<B> {
    fn of(end: h1::End<Turn<B>>) -> End<B> {
        match end {
            h1::End::Closed => End::Closed,
            h1::End::Upgraded => End::Upgraded,
            h1::End::Http2(socket) => End::Http2(socket),
            h1::End::Held(parked) => End::Held(Held(parked)),
        }
    }
}

/// Converts the result for a fast request. `own` and `relayed` convert the two kinds of body, and `held` a turn.
pub(super) fn handled<B, C, T>(
    answered: Option<Answered<B>>,
    own: impl FnOnce(B) -> C,
    relayed: impl FnOnce(Body) -> C,
    held: impl FnOnce(Turn<B>) -> T,
) -> Handled<C, T> {
    let reply = match answered {
        Some(Answered::Whole(response)) => return Handled::Reply(response.map(own).into()),
        Some(Answered::Held(turn)) => return Handled::Held(held(turn)),
        Some(Answered::Relay(relay)) => relay.into_reply(),
        None => None,
    };
    let Reply { head, body } = reply.unwrap_or_else(|| {
        let mut head = ResponseHead::new(StatusCode::OK, Fields::default());
        head.hangs_up = true;
        Reply { head, body: Body::empty() }
    });
    Handled::Reply(Reply { head, body: relayed(body) })
}

struct Adapter<H, B> {
    handler: H,
    rules: Option<Rules>,
    body: PhantomData<fn() -> B>,
}

impl<H: RequestHandler<B>, B: HttpBody<Data = Bytes, Error: Display> + Unpin> h1::Handler for Adapter<H, B> {
    type Body = Either<B>;
    type Held = Turn<B>;

    async fn handle(&self, head: RequestHead, mut body: Incoming) -> Handled<Either<B>, Turn<B>> {
        if let Some(rules) = &self.rules
            && let Some(bytes) = rules.accept(&head, &mut body)
        {
            return Either::handled(self.handler.fast(rules.rewrite(head, bytes, body.interim())).await);
        }
        let request = Request::from_parts((&head).into(), body);
        drop(head);
        Handled::Reply(self.handler.general(request).await.map(Either::Own).into())
    }

    fn linger(&self) -> Option<Duration> {
        Some(self.handler.linger())
    }

    fn poll_blocked(
        body: &mut Either<B>,
        write: &mut BlockedWrite,
        progress: Progress<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let Either::Relayed(body) = body else { return Poll::Pending };
        body.poll_blocked(write, progress, cx)
    }
}

enum Either<B> {
    Own(B),
    Relayed(Body),
}

impl<B> Either<B> {
    fn handled(answered: Option<Answered<B>>) -> Handled<Either<B>, Turn<B>> {
        handled(answered, Either::Own, Either::Relayed, |turn| turn)
    }
}

impl<B: HttpBody<Data = Bytes, Error: Display> + Unpin> HttpBody for Either<B> {
    type Data = Bytes;
    type Error = String;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, String>>> {
        match self.get_mut() {
            Either::Own(body) => Pin::new(body).poll_frame(cx).map_err(|error| error.to_string()),
            Either::Relayed(body) => Pin::new(body).poll_frame(cx).map_err(|error| error.to_string()),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Either::Own(body) => body.is_end_stream(),
            Either::Relayed(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Either::Own(body) => body.size_hint(),
            Either::Relayed(body) => body.size_hint(),
        }
    }
}
