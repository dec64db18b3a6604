//! What the workspace's programs need of this crate beyond its public API. It may change in any release.

use crate::Activator;
use plumbing::internal::ClientTimeouts;

/// Replaces the mode's default timeouts for stalled clients. Call it before [`crate::run`].
pub fn set_client_timeouts(activator: &Activator, timeouts: ClientTimeouts) {
    let _ = activator.shared.client_timeouts.set(timeouts);
}
