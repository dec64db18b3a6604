//! The released paths below `client`.

pub use http_proxy::client::{AppProtocol, CONNECT_TIMEOUT, Greeting, Home, Pool, Received, dial};
pub use http_proxy::released::fast_path::{Answer, FastOutcome};
pub use http_proxy::released::pool::{SendError, SendOptions};

pub mod idle {
    pub use http_proxy::client::idle::{IDLE_MAX, IdleLimit, Stake};
}
