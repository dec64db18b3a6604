//! Accepts connections and serves HTTP/1 or HTTP/2 on them, with graceful shutdown.

mod accept;
mod connection;
pub mod dismissal;
mod idle;
pub mod port;
mod requests;
pub(super) mod stage;

pub use port::Port;

use crate::body::incoming::Incoming;
use crate::message::request::RequestHead;
use crate::protocol::h1;
use crate::server::client_timeouts::ClientTimeouts;
use crate::server::downstream::Downstream;
use crate::server::handled::Handled;
use crate::server::worker::Workers;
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
    pub(crate) h2_streams_max: u32,
}

impl Default for Settings {
    /// Knative's: 60 s, 1 MiB, 250 streams.
    fn default() -> Settings {
        let h1::Settings { head_timeout, head_bytes_max } = h1::Settings::default();
        Settings { head_timeout, head_bytes_max, h2_streams_max: 250 }
    }
}

/// Handles the requests of a port.
pub trait PortService: Send + Sync + 'static {
    fn handle(
        &self,
        downstream: &Arc<Downstream>,
        head: RequestHead,
        body: Incoming,
    ) -> impl Future<Output = Handled> + Send + 'static + use<Self>;

    /// True to respond 400 to an HTTP/2 request with a connection-specific
    /// header, as Knative does. Otherwise its stream is reset.
    fn is_strict(&self) -> bool {
        false
    }

    fn client_timeouts(&self) -> ClientTimeouts {
        ClientTimeouts::OFF
    }

    /// True if its connections draw on the process's memory limit.
    fn charges_connections(&self) -> bool {
        false
    }

    /// Called when a client sends a TLS handshake where a request should begin.
    fn note_tls_handshake(&self) {}
}

/// Accepts connections until `shutdown` drains, then closes the listener and returns. Open
/// connections are tracked by `shutdown`: they finish their requests, and are dropped when it
/// stops.
pub async fn serve_requests<S: PortService>(
    port: impl Into<Port>,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    // Accepting on another thread would cost a wake-up for every connection.
    workers.run_on_first(accept::run(port.into(), workers.clone(), settings, shutdown, service)).await;
}
