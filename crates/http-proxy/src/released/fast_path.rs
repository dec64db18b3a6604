//! The released ways to send a fast request, and to pass its response on.

use super::fast_request::FastRequest;
use super::pool::SendError;
use super::view::Headers;
use crate::body::Body;
use crate::body::deadline::Deadlines;
use crate::body::meter::{Ended, Meter};
use crate::body::transfer::Forwarded;
use crate::client::delivery::Delivery;
use crate::client::received::Source as Origin;
use crate::client::{self, Home, Pool, Received};
use crate::message::grpc_status::Rpc;
use crate::message::headers::{self, INTERNAL};
use crate::message::name::{Name, Names};
use crate::message::response::{Reply, ResponseHead};
use crate::protocol::h1::{self, Break, Connection, Hold};
use http::{HeaderMap, Response, StatusCode};
use http_body::Body as _;
use policy::admission::retry::Repeat;
use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use tokio::time::Instant;

/// The outcome of sending a fast request.
pub enum Answer {
    /// A response on the fast path.
    Plain(Source, Home),
    /// A response on the general path or an error, and the request as sent.
    Whole(Box<Result<Response<Received>, SendError>>, FastRequest),
    /// No pooled connection worked. The request is safe to send on the general path.
    NotSent(FastRequest),
}

/// [`Answer`] under the names of later releases.
pub enum FastOutcome {
    Fast(Source, Home),
    General(Box<Result<Response<Received>, SendError>>, FastRequest),
    NotSent(FastRequest),
}

/// The outcome of sending a fast request on one connection.
pub enum Called {
    /// The response qualifies for the fast path. Its body is still unread.
    Answered(Source),
    /// The response is for [`Connection::answer`] to read.
    Whole(Connection<Body>),
    /// The upstream did not read the request, so it is safe to retry.
    NotSent,
    /// The connection failed after the request may have been read.
    Broken(String),
}

/// A response head and the connection that carries its body.
pub struct Source {
    head: ResponseHead,
    body: h1::Received<Body>,
    kept_for: Option<Box<[u8]>>,
    is_from_app: bool,
    came_at: Instant,
}

impl Source {
    fn new(Reply { mut head, body }: Reply<h1::Received<Body>>, request: &FastRequest) -> Source {
        let kept_for = head.get(Name::KeepAlive).map(Box::from);
        headers::to_client(&mut head, !request.is_to_pod, false);
        Source { head, body, kept_for, is_from_app: !request.is_to_pod, came_at: Instant::now() }
    }

    /// When the head arrived.
    pub fn came_at(&self) -> Instant {
        self.came_at
    }

    pub fn status(&self) -> StatusCode {
        self.head.status()
    }

    /// Whether it is a stream of server-sent events.
    pub fn is_event_stream(&self) -> bool {
        self.body.size_hint().exact().is_none() && headers::is_event_stream(&self.head)
    }

    /// The upstream's `Keep-Alive` header.
    pub fn kept_for(&self) -> Option<&[u8]> {
        self.kept_for.as_deref()
    }
}

impl Headers for Source {
    fn append_header(&mut self, name: &str, value: &[u8]) {
        self.head.append_header(name, value);
    }

    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        self.head.remove_if(|field| is_removed(field.spelled));
    }
}

/// False for a response whose head a handler has to see.
fn is_fast(head: &ResponseHead) -> bool {
    let has_body = matches!(head.status().as_u16(), 200..600) && !matches!(head.status().as_u16(), 204 | 304);
    has_body && !head.has(INTERNAL.with(Name::Reason).with(Name::Lease)) && Rpc::of(head).is_none()
}

/// A response being streamed to the client. Dropping it ends the exchange.
pub struct Relay<M: Meter + ?Sized = dyn Meter> {
    /// `None` once the server has taken it.
    unsent: Option<(Source, Home, Deadlines)>,
    meter: M,
}

impl<M: Meter> Relay<M> {
    /// `home` takes the connection back. `meter` ends when the body's last byte is received, so the
    /// slot is released even if the client is still reading.
    pub fn new(source: Source, home: Home, deadlines: Deadlines, meter: M) -> Relay<M> {
        Relay { unsent: Some((source, home, deadlines)), meter }
    }
}

impl Relay {
    pub(super) fn into_reply(mut self: Box<Self>) -> Option<Reply<Body>> {
        let (Source { head, body, is_from_app, came_at, .. }, home, mut deadlines) = self.unsent.take()?;
        deadlines.answered_at(came_at);
        let forwarded =
            Forwarded { received: Received::http1(body, home), deadlines, is_from_app, rpc: None, leave: None };
        Some(Reply { head, body: forwarded.into_body(came_at, MeterOf(self)) })
    }
}

impl<M: Meter + ?Sized> Drop for Relay<M> {
    fn drop(&mut self) {
        if self.unsent.is_some() {
            self.meter.ended(Ended::Left, Instant::now());
        }
    }
}

struct MeterOf(Box<Relay>);

impl Meter for MeterOf {
    fn passed(&mut self, bytes: usize) {
        self.0.meter.passed(bytes);
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        self.0.meter.trailers(fields);
    }

    fn ended(&mut self, how: Ended, at: Instant) {
        self.0.meter.ended(how, at);
    }
}

fn body_of(request: &FastRequest) -> Body {
    if request.body.is_empty() { Body::empty() } else { Body::full(request.body.clone()) }
}

#[doc(hidden)]
impl Pool {
    /// Sends a fast request on a pooled connection.
    pub fn call(
        &self,
        address: SocketAddr,
        mut request: FastRequest,
        repeatable: bool,
        now: Instant,
    ) -> impl Future<Output = Answer> + use<> {
        let pool = self.clone();
        let repeat = if repeatable { Repeat::AfterReuse } else { Repeat::Never };
        async move {
            // The caller chooses the version and the TLS of a first connection.
            if !pool.has_idle(address) {
                return Answer::NotSent(request);
            }
            let mut delivery = Delivery { interim: Some(request.interim()), now: Some(now), ..Delivery::new(repeat) };
            let body = body_of(&request);
            let result = match pool.forward(address, &mut request.head, body, &mut delivery).await {
                Ok(Reply { head, body: Received(Origin::Http1 { body, home }) }) if is_fast(&head) => {
                    return Answer::Plain(Source::new(Reply { head, body }, &request), home);
                }
                Ok(reply) => Ok(reply.into()),
                Err(client::SendError::NotSent { .. }) => return Answer::NotSent(request),
                Err(error) => Err(SendError::from_current(error, || (&request.head).into())),
            };
            Answer::Whole(Box::new(result), request)
        }
    }
}

#[doc(hidden)]
impl Connection<Body> {
    /// Sends a fast request and waits for the response head. Dropping the future closes the connection.
    pub async fn call(mut self, request: &mut FastRequest) -> Called {
        let mut call = self.begin_if_open(&request.head, body_of(request).into(), Hold::No);
        let mut interims = Vec::new();
        let responded = poll_fn(|cx| self.poll_response(&mut call, &mut |head| interims.push(head), cx)).await;
        match responded {
            Ok(responded) if interims.is_empty() && is_fast(&responded.head) => {
                Called::Answered(Source::new(self.into_reply(responded), request))
            }
            Ok(responded) => {
                let mut heads = Vec::new();
                for head in interims.iter().chain([&responded.head]) {
                    // A connection that is not kept must not look so when its head is read again.
                    let closes = !responded.keep_alive && !head.status().is_informational();
                    heads.extend(
                        [b"HTTP/1.1 ", head.status().as_str().as_bytes(), b" ", head.reason(), b"\r\n"].concat(),
                    );
                    head.write_lines(Names::NONE, &mut heads);
                    heads.extend_from_slice(if closes { b"Connection: close\r\n\r\n" } else { b"\r\n" });
                }
                self.unread(&heads);
                Called::Whole(self)
            }
            Err(h1::SendError::NotSent { .. }) => Called::NotSent,
            Err(h1::SendError::Broken { cause, at }) => match at == Break::BeforeAnswer && self.proves_unread().await {
                true => Called::NotSent,
                false => Called::Broken(cause.to_string()),
            },
        }
    }
}
