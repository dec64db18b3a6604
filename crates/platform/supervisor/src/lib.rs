//! The process platform: runs pods as local child processes or containers.
//!
//! One reconciler task owns the state and publishes snapshots, and each pod has a task for its
//! lifecycle. A [`reaper`] process is the pods' parent and kills them if `zeroscale` dies. The
//! caller starts a sidecar for each `SidecarRequest`.

mod await_container;
mod backoff;
pub mod callers;
pub(crate) mod cgroups;
pub mod config;
pub mod container;
pub mod control;
mod describe;
pub(crate) mod doze;
pub mod drain;
mod exec;
mod expand;
mod exposure;
mod health;
pub mod history;
mod inspect;
mod launch;
mod listeners;
mod names;
mod needs;
mod obstacle;
mod output;
mod owner;
mod pod;
mod port;
mod probe;
pub mod program;
mod progress;
mod readiness;
pub mod reaper;
mod reconcile;
mod release;
mod revision;
pub mod setup;
pub mod stop_order;
mod worker;
mod workload;

pub use backoff::Backoff;
pub use control::PodProcess;
pub use output::{Line, Output, Sink, Stream};
pub use release::Release;

use control::Registry;
use parking_lot::Mutex;
use readiness::Crowd;
use reaper::Reaper;
use std::sync::Arc;

/// The most pods at a time, whatever `max_pods` is, so that a typo cannot exhaust the
/// machine.
pub(crate) const HARD_MAX_PODS: u32 = 4096;

/// What all pods share.
struct Shared {
    reaper: Reaper,
    links: config::Links,
    /// Without its apps, which the reconciler owns.
    config: config::Config,
    crowd: Crowd,
    registry: Arc<Mutex<Registry>>,
}
