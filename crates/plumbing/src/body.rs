//! The released paths below `body`.

pub use http_proxy::body::{Body, BodyError, Guard};
pub use http_proxy::released::body::Origin;

pub mod deadline {
    pub use http_proxy::body::deadline::Deadlines;
}

pub mod incoming {
    pub use http_proxy::body::incoming::Incoming;
}

pub mod meter {
    pub use http_proxy::body::meter::{Ended, Meter};
}

pub mod replay {
    pub use http_proxy::body::replay::{Filled, PREFIX_BYTES_MAX, PrefixBudget, ReplayBody, View};
}
