//! Only released paths and frozen copies: no program depends on this crate. The code is in `supervisor` and
//! `snapshot-file`.

mod released;

pub use released::Platform;

/// The file platform: snapshots and routes come from one YAML file, and orders go into a second.
pub mod file {
    pub use crate::released::file::{Snapshots, orders, pruned_orders, snapshots, snapshots_and_routes};
    pub use snapshot_file::orders::{Ordered, read_orders};
    pub use snapshot_file::{Health, LOOK_EVERY, Source, Watch};
}

/// The process platform: runs pods as local child processes.
pub mod process {
    pub use crate::released::process::{
        Config, Control, Extras, Links, Options, Readiness, SeatRequest, Service, start, start_controlled, start_with,
    };
    #[doc(hidden)]
    pub use reaper as guard;
    #[doc(hidden)]
    pub use supervisor::config::ReaperCommand as GuardCommand;
    pub use supervisor::config::{Probing, ReaperCommand, RunningSidecar as Seat};
    pub use supervisor::{Backoff, HARD_MAX_PODS, Line, Output, PodProcess, Sink, Stream};

    /// The process that is the pods' parent.
    pub mod reaper {
        pub use supervisor::reaper::serve;
    }
}
