//! The activator in Knative's `activator` Deployment.
//!
//! It watches only what Knative's role allows: Revisions, their Endpoints and private Services, the Endpoints and
//! config maps of the system namespace, and the Secret `routing-serving-certs`. While it serves KIngresses, it also
//! watches those, Services, EndpointSlices and TLS Secrets.
//!
//! | job | module |
//! | --- | --- |
//! | the config maps' keys | [`settings`] |
//! | Revisions and Endpoints, as snapshots | `objects`, `view`, `snapshots` |
//! | `system-internal-tls` | `tls` |
//! | announced readiness | `announce`, `tokens` |
//! | serving KIngresses, and their status | `ingress`, `status` |
//! | what replicas and sidecars ask a replica | `replicas` |

mod announce;
mod ingress;
mod objects;
mod replicas;
pub mod settings;
mod snapshots;
pub mod start;
mod status;
mod tls;
mod tokens;
mod view;

pub use replicas::Replicas;
pub use tls::Certificates;

use settings::Network;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// What the platform must know of its activator.
pub struct Config {
    /// The pod's address.
    pub address: IpAddr,
    /// The address on which ports listen.
    pub bind: IpAddr,
    /// The port on which every replica serves [`Replicas::respond`].
    pub replica_port: u16,
    pub domain: Arc<str>,
    /// Whether sidecars may announce their readiness, if `config-deployment` gives them a token.
    pub announcements: bool,
    /// The live `config-network`.
    pub network: watch::Receiver<Network>,
    /// The version of the routes that requests are served by.
    pub routes_applied: watch::Receiver<u64>,
}
