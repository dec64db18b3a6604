//! Upstream connections that are kept apart from a worker's pool, such as those of one client's login.

use super::Pool;
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};

/// How often the HTTP/2 connections of a client that has left are checked for their last stream.
const CLOSE_INTERVAL: Duration = Duration::from_secs(1);

/// A pool whose connections close when it is dropped.
pub(crate) struct PrivatePool {
    pub(crate) pool: Pool,
    _in_use: DropGuard,
}

impl PrivatePool {
    /// Creates an empty pool with the timers and the descriptors of `shared`. Call it on that pool's worker.
    pub(crate) fn beside(shared: &Pool) -> PrivatePool {
        let connector = &shared.shared.connector;
        let pool = Pool::new(connector.wheel.clone(), connector.fds.clone());
        connector.sources.get().inspect(|sources| pool.connect_from(sources));
        let dropped = CancellationToken::new();
        tokio::spawn(maintain(pool.clone(), dropped.clone()));
        PrivatePool { pool, _in_use: dropped.drop_guard() }
    }
}

async fn maintain(pool: Pool, dropped: CancellationToken) {
    dropped.run_until_cancelled(pool.clone().sweep()).await;
    // HTTP/1 connections close with the pool, but each HTTP/2 connection belongs to its own task.
    while !pool.shared.http2.close_all_idle() {
        tokio::time::sleep(CLOSE_INTERVAL).await;
    }
}
