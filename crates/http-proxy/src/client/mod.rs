//! The upstream client. Each worker has its own connection pool, so a request never changes threads
//! or contends for a lock.

pub mod abandoned;
mod backlog;
mod connect;
pub mod delivery;
mod http1;
mod http1_request;
mod http2;
mod http2_request;
pub mod idle;
mod protocol;
mod received;
mod resets;
pub mod simple;
pub mod warm_up;
mod write_first;

pub use connect::{CONNECT_TIMEOUT, dial};
pub use http1::Home;
pub use protocol::{AppProtocol, Greeting};
pub use received::Received;

use crate::body::Body;
use crate::client::idle::Stake;
use crate::message::headers;
use crate::message::reason_code::ReasonCode;
use crate::protocol::h1::limits::{HEAD_TOO_LARGE, TOO_MANY_FIELDS};
use crate::protocol::h1::{Break, FastRequest, Hold, Interim, Source};
use crate::scheduling::wheel::Wheel;
use crate::server::refusal::{Refusal, UNPROCESSED};
use abandoned::Awaited;
use connect::{Connector, TIMED_OUT};
use delivery::Delivery;
use http::{HeaderMap, Request, Response, StatusCode, Version, request};
use http1::Http1;
use http2::Http2;
use policy::admission::retry::{Attempts, Repeat};
use runtime::net::fds::Budget;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub struct SendOptions {
    /// The request is idempotent and has no body, so it can be retried.
    pub repeatable: bool,
    /// Reuse connections that the server may be about to close, as Knative does. This occasionally
    /// loses a non-retryable request.
    pub trusting: bool,
    /// How long to retry refused connections. If non-zero, a `repeatable` request is also retried
    /// once after a new connection has failed.
    pub patience: Duration,
    /// Forwards 1xx responses to the client.
    pub interim: Option<Interim>,
    /// How long the body of a request with `Expect` is withheld.
    pub hold: Hold,
    /// A lower limit on the response head's size in bytes than the default (HTTP/1 only).
    pub head_bytes_max: Option<usize>,
    /// Set when the request first gets a connection.
    pub connected: Option<Arc<OnceLock<Instant>>>,
}

impl SendOptions {
    fn stake(&self) -> Stake {
        match (self.repeatable, self.trusting) {
            (true, _) => Stake::Nothing,
            (false, false) => Stake::Request,
            (false, true) => Stake::Accepted,
        }
    }

    fn note_connected(&self) {
        if let Some(place) = &self.connected {
            let _ = place.set(Instant::now());
        }
    }
}

/// Why a request got no response.
pub enum SendError {
    /// Nothing was sent, so any request is safe to retry.
    NotSent { error: String },
    /// It was sent, or may have been.
    Broken { error: String, at: Break },
    /// An HTTP/1 request without a body reached a server that speaks only HTTP/2.
    OtherVersion { head: Box<request::Parts> },
}

/// Begins the error for a head beyond the server's announced limit.
const REQUEST_HEAD_TOO_LARGE: &str = "the request head exceeds the app's limit";

impl SendError {
    /// The server did not process the request, but it cannot be retried here.
    pub fn unprocessed() -> SendError {
        SendError::Broken { error: UNPROCESSED.to_owned(), at: Break::BeforeAnswer }
    }

    /// True if the server accepted no connection in time, as when its listen backlog is full.
    #[doc(hidden)]
    pub fn is_connect_timeout(&self) -> bool {
        matches!(self, SendError::NotSent { error } if error.ends_with(TIMED_OUT))
    }

    /// The response for a failure that concerns only this request and not the server's health: a refused stream or an
    /// oversized head.
    pub fn request_refusal(&self) -> Option<Refusal> {
        let SendError::Broken { error, .. } = self else { return None };
        match error.as_str() {
            UNPROCESSED => Some(Refusal::unprocessed()),
            HEAD_TOO_LARGE | TOO_MANY_FIELDS => Some(Refusal::because(ReasonCode::BadAnswer, error.clone())),
            _ => error.starts_with(REQUEST_HEAD_TOO_LARGE).then(|| {
                Refusal::because(ReasonCode::Malformed, error.clone())
                    .with_status(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE)
            }),
        }
    }

    /// The reason code for our response, and the error for the log.
    pub fn into_reason_code(self) -> (ReasonCode, String) {
        match self {
            SendError::NotSent { error } => (ReasonCode::ConnectFailed, error),
            SendError::Broken { error, at: Break::RequestBody } => (ReasonCode::Malformed, error),
            SendError::Broken { error, at: Break::BeforeAnswer } => (ReasonCode::ResetBeforeAnswer, error),
            SendError::Broken { error, at: Break::Answer | Break::Version } => (ReasonCode::BadAnswer, error),
            SendError::OtherVersion { .. } => (ReasonCode::BadAnswer, "the server speaks HTTP/2".to_owned()),
        }
    }
}

/// The outcome of sending a fast request.
#[doc(hidden)]
pub enum FastOutcome {
    /// A response on the fast path.
    Fast(Source, Home),
    /// A response on the general path or an error, and the request as sent.
    General(Box<Result<Response<Received>, SendError>>, FastRequest),
    /// No pooled connection worked. The general path may send the request.
    NotSent(FastRequest),
}

/// The connections of one worker. Clones share it.
#[derive(Clone)]
pub struct Pool {
    shared: Arc<Shared>,
}

struct Shared {
    connector: Connector,
    http1: Arc<Http1>,
    http2: Http2,
}

impl Pool {
    /// An empty pool whose connections count against `fds`.
    pub(crate) fn empty(wheel: Wheel, fds: Budget) -> Pool {
        let connector = Connector { wheel, fds, backlogs: Arc::default() };
        let shared = Shared { http1: Http1::new(connector.clone()), http2: Http2::new(connector.clone()), connector };
        Pool { shared: Arc::new(shared) }
    }

    /// Closes idle connections that have expired or that the peer has closed, for as long as it is polled.
    pub async fn sweep(self) {
        self.shared.http1.sweep().await;
    }

    /// True if the server at `address` replies to the HTTP/2 preface with SETTINGS.
    pub async fn speaks_http2(&self, address: SocketAddr) -> bool {
        self.probe_protocol(address, Version::HTTP_2).await == Greeting::Http2
    }

    /// Sends a request to `address`, in the version it came in: 2 as h2c, all
    /// else as HTTP/1.1. With an [`UpstreamTls`](crate::net::tls::upstream::UpstreamTls)
    /// among its extensions, a new connection uses TLS.
    ///
    /// # Errors
    /// See [`SendError`]. A dead pooled connection is retried instead, where that is safe.
    pub fn send(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        send_options: SendOptions,
    ) -> impl Future<Output = Result<Response<Received>, SendError>> {
        self.deliver_owned(address, request, Delivery::of(send_options, false))
    }

    /// [`Pool::send`] for an app, which unlike a sidecar may serve only a few
    /// connections at a time: see [`Pool::unblocking`].
    ///
    /// # Errors
    /// See [`SendError`].
    pub fn send_to_app(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        send_options: SendOptions,
    ) -> impl Future<Output = Result<Response<Received>, SendError>> {
        self.deliver_owned(address, request, Delivery::of(send_options, true))
    }

    async fn deliver_owned(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        mut delivery: Delivery,
    ) -> Result<Response<Received>, SendError> {
        self.deliver(address, request, &mut delivery).await
    }

    /// [`Pool::send`] for a proxy, which may have made attempts already, and may make more elsewhere.
    /// [`SendError::NotSent`] describes the last attempt only.
    #[doc(hidden)]
    pub async fn deliver(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        delivery: &mut Delivery,
    ) -> Result<Response<Received>, SendError> {
        if request.version() == Version::HTTP_2 {
            return self.shared.http2.send(address, request, delivery).await;
        }
        self.shared.http1.send(address, request, delivery, self).await
    }

    /// Makes a fast request's first attempts, on pooled connections, and counts them in `attempts`.
    #[doc(hidden)]
    #[inline]
    pub fn send_fast<'a>(
        &self,
        address: SocketAddr,
        request: FastRequest,
        attempts: &'a mut Attempts,
        awaited: &'a mut Awaited,
        now: Instant,
    ) -> impl Future<Output = FastOutcome> + use<'a> {
        let repeat = request.repeat();
        self.send_fast_with(address, request, repeat, attempts, awaited, now)
    }

    #[inline]
    pub(crate) fn send_fast_with<'a>(
        &self,
        address: SocketAddr,
        request: FastRequest,
        repeat: Repeat,
        attempts: &'a mut Attempts,
        awaited: &'a mut Awaited,
        now: Instant,
    ) -> impl Future<Output = FastOutcome> + use<'a> {
        self.shared.http1.clone().call(address, request, repeat, attempts, awaited, now)
    }
}

/// Forwards a 1xx response, except the `100` that our own `Expect` asked for: the
/// client gets that one when its body is first read.
fn pass_on(interim: &Interim, expects: bool, status: StatusCode, mut fields: HeaderMap) {
    if !(expects && status == StatusCode::CONTINUE) {
        headers::to_client(&mut fields, false, false);
        interim.send(status, &fields);
    }
}
