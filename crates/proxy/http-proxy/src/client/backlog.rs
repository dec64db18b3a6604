//! Our connections that a server has not accepted yet.
//!
//! A server with a fixed number of workers, often one, accepts a new connection
//! only when another closes. If the other is idle in our pool, both sides wait.

use super::{Pool, Shared};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// Wait for a first response before a pooled connection is closed. Doubles for
/// each further one, because the app may only be slow.
const EVICT_AFTER: Duration = Duration::from_millis(20);
const EVICT_AFTER_MAX: Duration = Duration::from_secs(1);

/// State shared by the pending connections to one address.
#[derive(Default)]
pub(super) struct Backlog {
    /// Held while connecting. Holds the time of the last success.
    pub(super) connecting: tokio::sync::Mutex<Option<Instant>>,
    /// Held by the longest waiter, so that a burst does not empty the pool.
    evicting: tokio::sync::Mutex<()>,
    /// Ticket of the next connection, and the highest that has finished waiting.
    issued: AtomicU64,
    served: AtomicU64,
}

/// The backlogs in use, by address.
#[derive(Default)]
pub(super) struct Backlogs(Mutex<HashMap<SocketAddr, Weak<Backlog>>>);

impl Backlogs {
    pub(super) fn get(&self, address: SocketAddr) -> Arc<Backlog> {
        let mut all = self.0.lock();
        all.get(&address).and_then(Weak::upgrade).unwrap_or_else(|| {
            if all.len() == all.capacity() {
                all.retain(|_, backlog| backlog.strong_count() > 0);
            }
            let backlog = Arc::default();
            all.insert(address, Arc::downgrade(&backlog));
            backlog
        })
    }
}

impl Pool {
    /// Runs `exchange`, which uses a new connection to the app at `address`, and
    /// closes pooled connections for as long as they may be blocking it.
    /// `responded` returns whether the result shows that the app accepted it.
    pub async fn unblocking<T>(
        &self,
        address: SocketAddr,
        exchange: impl Future<Output = T>,
        responded: impl FnOnce(&T) -> bool,
    ) -> T {
        let shared = &self.shared;
        let backlog = shared.connector.backlogs.get(address);
        let ticket = backlog.issued.fetch_add(1, Ordering::Relaxed);
        let evict = async {
            let _turn = backlog.evicting.lock().await;
            let mut pause = EVICT_AFTER;
            // Accept queues are FIFO: a response on a later connection shows
            // that this one was accepted too.
            let may_be_blocked = || backlog.served.load(Ordering::Relaxed) <= ticket;
            let mut close_next = Vec::new();
            while may_be_blocked() {
                shared.connector.wheel.sleep(pause).await;
                close_next.clear();
                if may_be_blocked() {
                    shared.http1.note_stall(address);
                    let pools = || std::iter::once(shared.clone()).chain(self.siblings());
                    if !pools().any(|pool| pool.close_idle(address)) {
                        close_next.extend(pools().map(|pool| pool.http1.close_next(address)));
                    }
                }
                pause = (pause * 2).min(EVICT_AFTER_MAX);
            }
        };
        let mut exchange = std::pin::pin!(exchange);
        let result = tokio::select! {
            biased;
            result = &mut exchange => result,
            () = evict => exchange.await,
        };
        if responded(&result) {
            backlog.served.fetch_max(ticket, Ordering::Relaxed);
        }
        result
    }
}

impl Shared {
    /// Closes one idle connection. False if there is none.
    pub(super) fn close_idle(&self, address: SocketAddr) -> bool {
        self.http1.close_idle(address)
            || self.http2.close_idle(address)
            || self.app_http2.close_idle(address)
            || self.exclusive_http2.close_idle(address)
    }
}
