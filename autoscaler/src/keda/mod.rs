//! Serves KEDA's `ExternalScaler`, so that a ScaledObject can scale on a revision's requests.
//!
//! `server` accepts connections, and `service` implements the gRPC methods. `query` parses a trigger's metadata, and
//! `load` reads the revision's stats.

mod load;
mod query;
pub mod server;
mod service;
mod tls;

pub use tls::{Tls, TlsFiles};

/// The default of [`Settings::streams_max`]. It allows two streams for each service that a cluster can have, with
/// some to spare.
pub const STREAMS_MAX: usize = 30_000;

/// The settings of the KEDA server.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The TLS configuration, or `None` to serve clear text.
    pub tls: Option<Tls>,
    /// The most open streams across all connections. Further streams are refused.
    pub streams_max: usize,
}
