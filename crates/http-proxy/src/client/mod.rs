//! The upstream client. Each worker has its own connection pool, so a request never changes threads
//! or contends for a lock.

mod backlog;
mod connect;
pub mod delivery;
mod error;
mod http1;
mod http1_request;
mod http2;
mod http2_request;
pub mod idle;
pub(crate) mod private;
mod protocol;
mod received;
mod resets;
pub mod simple;
pub mod warm_up;
mod write_first;

pub use connect::{CONNECT_TIMEOUT, dial};
pub use error::SendError;
pub use http1::Home;
pub use protocol::{AppProtocol, Greeting};
pub use received::Received;

use crate::body::Body;
use crate::message::headers;
use crate::protocol::h1::{FastRequest, Interim, Source};
use crate::scheduling::wheel::Wheel;
use connect::Connector;
use delivery::{Awaited, Delivery};
use http::{HeaderMap, Request, Response, StatusCode, Version};
use http1::Http1;
use http2::Http2;
use policy::admission::retry::{Attempts, Repeat};
use runtime::net::fds::Budget;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;
use tokio_util::either::Either;

/// The outcome of sending a fast request.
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
    /// For [`Delivery::is_exclusive`].
    exclusive_http2: Http2,
    unverified_tls: OnceLock<private::PrivatePool>,
}

impl Pool {
    /// An empty pool whose connections count against `fds`.
    pub(crate) fn empty(wheel: Wheel, fds: Budget) -> Pool {
        let connector = Connector { wheel, fds, backlogs: Arc::default(), refused: Arc::default() };
        let shared = Shared {
            http1: Http1::new(connector.clone()),
            http2: Http2::new(connector.clone(), http2::SHARED),
            exclusive_http2: Http2::new(connector.clone(), http2::EXCLUSIVE),
            connector,
            unverified_tls: OnceLock::new(),
        };
        Pool { shared: Arc::new(shared) }
    }

    /// Completes once a server has refused a connection since the previous call. For one caller.
    #[doc(hidden)]
    pub async fn refused(&self) {
        self.shared.connector.refused.notified().await;
    }

    /// Returns the pool beside this one for TLS without verification. Connections are found by their address alone, and
    /// one address may also be called in clear text or with verification. Call it on this pool's worker.
    #[doc(hidden)]
    pub fn for_unverified_tls(&self) -> &Pool {
        &self.shared.unverified_tls.get_or_init(|| private::PrivatePool::beside(self)).pool
    }

    /// Closes idle connections that have expired or that the peer has closed, for as long as it is polled.
    pub async fn sweep(self) {
        self.shared.http1.sweep().await;
    }

    /// Sends a request to `address`: as h2c if its version is 2, and otherwise as HTTP/1.1. With an
    /// [`UpstreamTls`](crate::net::tls::upstream::UpstreamTls) among its extensions, a new connection uses TLS.
    ///
    /// # Errors
    /// A dead pooled connection is no error, but is retried where that is safe. [`SendError::NotSent`] describes the
    /// last attempt only, and `delivery` has the earlier ones.
    #[doc(hidden)]
    #[inline]
    pub fn deliver(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        delivery: &mut Delivery,
    ) -> impl Future<Output = Result<Response<Received>, SendError>> {
        if request.version() == Version::HTTP_2 {
            let http2 = if delivery.is_exclusive { &self.shared.exclusive_http2 } else { &self.shared.http2 };
            return Either::Left(http2.send(address, request, delivery, self));
        }
        Either::Right(self.shared.http1.send(address, request, delivery, self))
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
