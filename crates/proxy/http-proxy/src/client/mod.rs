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
pub(crate) mod received;
mod resets;
mod siblings;
pub mod simple;
mod write_first;

pub use connect::{CONNECT_TIMEOUT, dial};
pub use error::SendError;
pub use protocol::{AppProtocol, Greeting};
pub use received::Received;

use crate::body::Body;
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::message::response::{Reply, ResponseHead};
use crate::message::{grpc_status, headers};
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::h1::Interim;
use crate::scheduling::wheel::Wheel;
use connect::Connector;
use delivery::Delivery;
use http::{Request, Response, StatusCode, Version};
use http_body::Body as _;
use http1::Http1;
use http2::Http2;
use runtime::net::fds::Budget;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};
use tokio_util::either::Either;

/// The connections of one worker. Clones share it.
#[derive(Clone)]
pub struct Pool {
    shared: Arc<Shared>,
}

struct Shared {
    connector: Connector,
    http1: Arc<Http1>,
    http2: Http2,
    app_http2: Http2,
    exclusive_http2: Http2,
    unverified_tls: OnceLock<private::PrivatePool>,
    siblings: OnceLock<Box<[Weak<Shared>]>>,
}

impl Pool {
    /// An empty pool whose connections count against `fds`.
    pub(crate) fn new(wheel: Wheel, fds: Budget) -> Pool {
        let connector =
            Connector { wheel, fds, backlogs: Arc::default(), refused: Arc::default(), sources: Arc::default() };
        let shared = Shared {
            http1: Http1::new(connector.clone()),
            http2: Http2::new(connector.clone(), http2::SHARED),
            app_http2: Http2::new(connector.clone(), http2::SHARED_AT_APP),
            exclusive_http2: Http2::new(connector.clone(), http2::EXCLUSIVE),
            connector,
            unverified_tls: OnceLock::new(),
            siblings: OnceLock::new(),
        };
        Pool { shared: Arc::new(shared) }
    }

    /// Makes connections to loopback come from the first of these addresses that has their family. Only the first call
    /// counts.
    pub fn connect_from(&self, sources: &[IpAddr]) {
        self.shared.connector.sources.get_or_init(|| sources.into());
    }

    /// Completes once a server has refused a connection since the previous call. For one caller.
    pub async fn refused(&self) {
        self.shared.connector.refused.notified().await;
    }

    /// Returns the pool beside this one for TLS without verification. Connections are found by their address alone, and
    /// one address may also be called in clear text or with verification. Call it on this pool's worker.
    pub fn for_unverified_tls(&self) -> &Pool {
        &self.shared.unverified_tls.get_or_init(|| private::PrivatePool::beside(self)).pool
    }

    /// Closes idle connections that have expired or that the peer has closed, for as long as it is polled.
    pub(crate) async fn sweep(self) {
        self.shared.http1.sweep().await;
    }

    /// Sends a request to `address`: as h2c if its version is 2, and otherwise as HTTP/1.1. The head is completed for
    /// that version.
    ///
    /// # Errors
    /// A dead pooled connection is no error, but is retried where that is safe. [`SendError::NotSent`] describes the
    /// last attempt only, and `delivery` has the earlier ones.
    #[inline(always)]
    pub fn forward<'a>(
        &'a self,
        address: SocketAddr,
        head: &'a mut RequestHead,
        body: Body,
        delivery: &'a mut Delivery,
    ) -> impl Future<Output = Result<Reply<Received>, SendError>> {
        if head.version == Version::HTTP_2 {
            return Either::Left(self.http2_for(head, &body, delivery).send(address, head, body, delivery, self));
        }
        Either::Right(self.shared.http1.send(address, head, body, delivery, self))
    }

    #[inline]
    fn http2_for(&self, head: &RequestHead, body: &Body, delivery: &Delivery) -> &Http2 {
        // A login holds for one connection.
        if !delivery.is_to_app || delivery.has_login {
            return &self.shared.http2;
        }
        // Servers have further limits for the bodies on a connection, which gRPC's own clients share too.
        let is_upload = !body.is_end_stream() && !grpc_status::is_call(head);
        if is_upload || delivery.is_exclusive { &self.shared.exclusive_http2 } else { &self.shared.app_http2 }
    }

    /// [`Pool::forward`] in the `http` crate's types, for probes and scrapes. With an [`UpstreamTls`] among the request's
    /// extensions, a new connection uses TLS.
    pub async fn deliver(
        &self,
        address: SocketAddr,
        request: Request<Body>,
        delivery: &mut Delivery,
    ) -> Result<Response<Received>, SendError> {
        let (parts, body) = request.into_parts();
        delivery.tls = parts.extensions.get::<Arc<UpstreamTls>>().cloned();
        self.forward(address, &mut RequestHead::from(&parts), body, delivery).await.map(Response::from)
    }
}

/// Forwards a 1xx response, except the `100` that our own `Expect` asked for: the
/// client gets that one when its body is first read.
fn pass_on(client: &Interim, request: &RequestHead, mut response: ResponseHead) {
    if !(request.has(Name::Expect) && response.status() == StatusCode::CONTINUE) {
        headers::to_client(&mut response, false, false);
        // HTTP/2 clients fail the stream over it.
        response.remove(Name::ContentLength);
        client.send_fields(response.status(), &response);
    }
}
