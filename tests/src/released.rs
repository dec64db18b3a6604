//! The public paths of release 0.1, kept so that its users compile. Our code does not use them.

#![allow(missing_docs, reason = "each item is documented at its current path")]

pub use crate::fuzz::differential;
pub use crate::scenarios::{cost, held, leaving, pod_end, scraped, soak, stat_load, wake_signal};
pub use crate::simulation::loads;
pub use crate::support::{apps, bench, cluster, filehost, front, lags, otlp, program, rig, stock, testapp, websocket};

pub mod floor {
    pub use crate::support::binaries;
    pub use crate::support::local::*;

    pub mod trial {
        pub use crate::scenarios::local::*;
        pub use crate::support::report::*;
    }
}

pub mod sidecar {
    pub use crate::scenarios::{early_answer, floods, restart, reuse, smuggling, waves};
    pub use crate::support::wire::*;
}
