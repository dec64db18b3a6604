//! Finds the TCP addresses that a pod's processes listen on, without blocking the runtime.

use crate::inspect::{self, Listener, Tree};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

/// The least time between two reads of the host's listeners, which cost more with each pod.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// Those of a process and its descendants, as of this call or later.
pub(crate) async fn of_process(pid: Option<u32>) -> BTreeSet<SocketAddr> {
    let all = of_host().await;
    spawn_blocking(move || Tree::of(pid).own_among(&all)).await.unwrap_or_default()
}

/// Calls that wait together share a read.
async fn of_host() -> Arc<[Listener]> {
    static LAST_READ: Mutex<Option<(Instant, Arc<[Listener]>)>> = Mutex::const_new(None);
    let called = Instant::now();
    let mut last_read = LAST_READ.lock().await;
    if let Some((read_at, listeners)) = &*last_read {
        if *read_at >= called {
            return listeners.clone();
        }
        sleep_until(*read_at + READ_INTERVAL).await;
    }
    let read_at = Instant::now();
    let listeners: Arc<[Listener]> = spawn_blocking(inspect::all_listeners).await.unwrap_or_default().into();
    *last_read = Some((read_at, listeners.clone()));
    listeners
}
