//! Accepts connections and serves HTTP/1 or HTTP/2 on them, with graceful shutdown.

mod accept;
mod connection;
#[doc(hidden)]
pub mod dismissal;
mod idle;
pub mod port;
mod requests;
pub(super) mod stage;

pub use port::Port;

use crate::body::Body;
use crate::body::incoming::Incoming;
use crate::protocol::h1::{self, Answered, FastRequest, Rules};
use crate::server::client_timeouts::ClientTimeouts;
use crate::server::downstream::Downstream;
use crate::server::worker::Workers;
use http::{Request, Response};
use runtime::shutdown::Shutdown;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// Limits of a listener's connections.
#[derive(Clone)]
pub struct Settings {
    /// The head of a request must be complete this long after it began.
    pub head_timeout: Duration,
    /// Largest head, in bytes; beyond: 431.
    pub head_bytes_max: usize,
    /// Most concurrent streams per HTTP/2 connection.
    pub h2_streams_max: u32,
    /// See [`h1::Settings::reuse_after_early_answer`].
    pub reuse_after_early_answer: bool,
}

impl Default for Settings {
    /// Knative's: 60 s, 1 MiB, 250 streams.
    fn default() -> Settings {
        let h1::Settings { head_timeout, head_bytes_max, reuse_after_early_answer } = h1::Settings::default();
        Settings { head_timeout, head_bytes_max, h2_streams_max: 250, reuse_after_early_answer }
    }
}

/// Handles requests.
pub trait HttpService: Clone + Send + Sync + 'static {
    /// Handles a request on the general path.
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<Self>;

    /// True to respond 400 to an HTTP/2 request with a connection-specific
    /// header, as Knative does. Otherwise its stream is reset.
    fn is_strict(&self) -> bool {
        false
    }

    #[doc(hidden)]
    fn client_timeouts(&self) -> ClientTimeouts {
        ClientTimeouts::OFF
    }

    /// True if its connections draw on the process's memory limit. A sidecar's do not, because
    /// inside `zeroscale` they carry requests that have been admitted already.
    #[doc(hidden)]
    fn charges_connections(&self) -> bool {
        false
    }

    /// Called when a client sends a TLS handshake where a request should begin.
    #[doc(hidden)]
    fn note_tls_handshake(&self) {}

    /// How to rewrite this connection's fast requests; `None` disables the fast path.
    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let _ = downstream;
        None
    }

    /// Handles a fast request. `None` closes the connection.
    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let _ = (downstream, request);
        std::future::ready(None)
    }
}

impl<H, F> HttpService for H
where
    H: Fn(Arc<Downstream>, Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<Body>> + Send + 'static,
{
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<H, F> {
        self(downstream, request)
    }
}

/// Accepts connections until `shutdown` drains, then closes the listener and returns. Open
/// connections are tracked by `shutdown`: they finish their requests, and are dropped when it
/// stops.
pub async fn serve_port<S: HttpService>(
    port: impl Into<Port>,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    // Accepting on another thread would cost a wake-up for every connection.
    workers.run_on_first(accept::run(port.into(), workers.clone(), settings, shutdown, service)).await;
}
