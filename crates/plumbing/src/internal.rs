//! What the workspace's other crates need of this one beyond its public API. It may change in any release.

pub use crate::admission::budget::{Budget, Charge, Reserve};
pub use crate::admission::limiter::departure::WaitingClient;
pub use crate::admission::memory::of_fields as memory_of_fields;
pub use crate::body::held::{HeldMemory, HoldError};
pub use crate::body::quiet::{OpenStream, Streams};
pub use crate::body::upload::Upload;
pub use crate::client::abandoned::{Abandoned, Awaited};
pub use crate::client::delivery::Delivery;
pub use crate::client::simple::{SimpleClient, read_body, send_probe};
pub use crate::client::warm_up::{WARM_UP, WarmUp};
pub use crate::config::head_limit::{head_limit, read_head_limit};
pub use crate::message::secret::{SECRET, Secret};
pub use crate::message::spelling::{describes_client, is_same_name};
pub use crate::message::upgrade::{decline_http2, upgrade_offers};
pub use crate::net::peer::listener;
pub use crate::server::blocked_write::{BlockedWrite, Progress};
pub use crate::server::client_timeouts::ClientTimeouts;
pub use crate::server::serve::port::{DrainRules, LINGER};
pub use crate::server::tunnel::{TunnelOptions, open_tunnel};

/// The process's limit on the memory that clients can make it hold.
pub mod memory {
    pub use crate::admission::memory::{TLS_BYTES, allow_held_bytes, limit, set_limit, used};
}

/// The accept loop and the drain of the listeners that are off the request path.
pub mod accept {
    pub use crate::server::accept::{Limits, drive, next, serve};
}
