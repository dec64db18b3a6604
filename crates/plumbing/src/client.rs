//! The released paths below `client`.

pub use http_proxy::client::{
    AppProtocol, CONNECT_TIMEOUT, FastOutcome, Greeting, Home, Pool, Received, SendError, SendOptions, dial,
};
pub use http_proxy::released::fast_path::Answer;

pub mod idle {
    pub use http_proxy::client::idle::{IDLE_MAX, IdleLimit, Stake};
}
