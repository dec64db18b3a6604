//! Carries out the autoscaler's orders, and keeps each ScaledService's
//! EndpointSlices and status current.
//!
//! Every autoscaler replica receives all stats and decides, so a standby has
//! full windows when it takes over. Only the holder of the Lease writes, except that a standby lists the
//! activators where the leader has left a terminating pod in the slices.
//!
//! A *pass* reconciles one ScaledService (see `reconcile`). It reads `Inputs` from the caches, and `Latest` for the
//! time and for the `Progress` that earlier passes have left in memory. Functions without I/O turn these into a `Plan`
//! of writes. A *binding* is the part of the status that names the workload and the Service that we have taken over.
//! The service's `Phase` decides which steps a pass has. `docs/internals/controller.md` has the diagram.

mod adopt;
mod adopted_pods;
mod conditions;
mod creation;
mod doze;
mod endpoints;
mod events;
mod execute;
mod fallback;
mod finalizer;
mod greeting;
mod handover;
mod ingress;
mod last_start;
mod leader;
mod liveness;
mod namespaces;
mod nodes;
mod orphans;
pub mod outages;
mod outside;
mod overruled;
mod phase;
mod plan;
mod policy_copies;
mod probes;
mod profile;
mod recheck;
mod reconcile;
mod record;
mod replicas;
mod report;
mod route;
mod saved_selector;
mod scale;
mod slices;
pub mod start;
mod status;
mod stop;
mod sweep;
mod template;
#[cfg(test)]
mod tests;
mod unbound;
mod undrained;
pub mod uninstall;
mod unknown_needs;
mod wanted;
mod webhook;
mod workers;

use kube_watch::signals::Sink;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// The most orders that are queued for the controller. The autoscaler waits while the queue is full.
const ORDERS_MAX: usize = 1024;
/// Objects that are reconciled at a time.
const CONCURRENCY: usize = 8;
/// The least and the most time until an object that was refused is checked again.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// What the controller needs from its program.
pub struct Links {
    /// Gets the signals and their readings.
    pub sink: Arc<dyn Sink>,
    /// The webhook's port.
    pub webhook: TcpListener,
    /// Cancelled by the controller once the webhook can be called.
    pub ready: CancellationToken,
}

/// Returns the pause before the retry of an object that began to fail at `since`. The pause is as long as the failure
/// has lasted, so it doubles with each retry, and additional passes do not lengthen it.
fn backoff(since: tokio::time::Instant) -> Duration {
    since.elapsed().clamp(BACKOFF_MIN, BACKOFF_MAX)
}
