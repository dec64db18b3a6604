//! The process platform: runs pods as local child processes.
//!
//! One reconciler task owns the state and publishes snapshots, and each pod has a task for its
//! lifecycle. A [`guard`] process is the pods' parent and kills them if `zeroscale` dies. The
//! caller starts a sidecar for each `SidecarRequest`.

mod backoff;
pub(crate) mod cgroups;
pub(crate) mod config;
pub(crate) mod control;
mod describe;
pub(crate) mod doze;
mod drain;
mod exec;
mod expand;
pub mod guard;
mod health;
mod inspect;
mod launch;
mod names;
mod output;
mod owner;
mod pause;
mod pod;
mod port;
mod probe;
mod readiness;
mod reconcile;
mod revision;
pub(crate) mod setup;

pub use crate::released::process::{
    Config, Control, Extras, Links, Options, Readiness, SeatRequest, Service, start, start_controlled, start_with,
};
pub use backoff::Backoff;
pub use config::{GuardCommand, Probing, Seat};
pub use control::PodProcess;
pub use output::{Line, Output, Sink, Stream};

use control::Registry;
use guard::Guard;
use parking_lot::Mutex;
use readiness::Crowd;
use std::sync::Arc;

/// The most pods at a time, whatever [`Config::max_pods`] is, so that a typo cannot exhaust the
/// machine.
pub const HARD_MAX_PODS: u32 = 4096;

/// What all pods share.
struct Shared {
    guard: Guard,
    links: config::Links,
    /// Without its apps, which the reconciler owns.
    config: config::Config,
    crowd: Crowd,
    registry: Arc<Mutex<Registry>>,
}
