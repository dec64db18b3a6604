//! The pools of several workers that call the same apps.
//!
//! To an app that serves few connections at a time they must look like one pool, or one worker's idle connection
//! would block the others.

use super::http1::Idle;
use super::idle::Stake;
use super::{Pool, Shared};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// How long a worker prefers the others' connections after a new one has stalled. Moving a connection takes system
/// calls, which a quick app's requests are spared.
const TAKEOVER_TIME: Duration = Duration::from_secs(60);

impl Pool {
    /// Makes these pools siblings. Only the first call counts.
    pub(crate) fn join(pools: &[&Pool]) {
        for pool in pools {
            let others = pools.iter().filter(|other| !Arc::ptr_eq(&other.shared, &pool.shared));
            pool.shared.siblings.get_or_init(|| others.map(|other| Arc::downgrade(&other.shared)).collect());
        }
    }

    pub(super) fn siblings(&self) -> impl Iterator<Item = Arc<Shared>> {
        self.shared.siblings.get().into_iter().flatten().filter_map(Weak::upgrade)
    }

    /// Moves a sibling's idle connection to this worker, if a new one is likely to stall.
    #[cold]
    pub(super) fn take_over(&self, address: SocketAddr, stake: Stake, now: Instant) -> Option<(Idle, Duration)> {
        self.shared.siblings.get()?;
        if now.saturating_duration_since(self.shared.http1.last_stall(address)?) > TAKEOVER_TIME {
            return None;
        }
        let (idle, age) = self.siblings().find_map(|sibling| sibling.http1.take(address, stake, now))?;
        Some((Idle { connection: idle.connection.moved_here()?, ..idle }, age))
    }
}
