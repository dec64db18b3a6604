//! Serves KEDA's `ExternalScaler`, so that a ScaledObject can scale on a revision's requests.
//!
//! `server` accepts connections, `service` has the methods, `query` reads a trigger's metadata and
//! `load` the revision's stats.

mod load;
mod query;
#[doc(hidden)]
pub mod server;
mod service;
mod tls;

pub use crate::released::serve_keda as serve;
pub use tls::{Tls, TlsFiles};

/// Open streams by default: two for each service that a cluster can have, and some to spare.
pub const STREAMS_MAX: usize = 30_000;

#[derive(Clone, Debug)]
pub struct Settings {
    /// `None` serves clear text.
    pub tls: Option<Tls>,
    /// Open streams of all connections; further ones are refused.
    pub streams_max: usize,
}
