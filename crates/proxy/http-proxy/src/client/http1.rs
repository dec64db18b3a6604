//! The HTTP/1 connection pool. Each address has a LIFO stack, so surplus connections age out.

use super::connect::Connector;
use super::resets::Resets;
use crate::body::Body;
use crate::client::idle::{IDLE_MAX, IdleLimit, Stake};
use crate::protocol::h1::{Connection, release_buffers};
use parking_lot::Mutex;
use policy::admission::retry::Failure;
use runtime::net::fds::Taken;
use runtime::net::keepalive;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::task::{Wake, Waker};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Idle connections kept for one address; further ones are closed.
const IDLE_CONNECTIONS_MAX: usize = 1000;
/// From this many addresses on, those without idle connections are forgotten.
const LEARNED_MAX: usize = 1024;
/// Expired connections are closed in batches, at most this late.
const SWEEP_SLACK: Duration = Duration::from_secs(5);

pub(super) struct Http1 {
    pub(super) connector: Connector,
    servers: Mutex<Servers>,
    sweep_signal: Arc<SweepSignal>,
    /// Wakes the sweeper when an idle connection becomes readable.
    waker: Waker,
}

#[derive(Default)]
struct Servers {
    by_address: HashMap<SocketAddr, Server, foldhash::fast::RandomState>,
    /// A sweep is scheduled.
    watched: bool,
    /// With this many addresses, some are forgotten.
    forget_at: usize,
}

#[derive(Default)]
struct Server {
    idle: Vec<Idle>,
    limit: IdleLimit,
    resets: Resets,
    /// See [`Http1::close_next`].
    close_next: Option<Weak<()>>,
    /// When a new connection last had to wait for its first response.
    last_stall: Option<Instant>,
}

pub(super) struct Idle {
    pub(super) connection: Connection<Body>,
    pub(super) fd: Taken,
    pub(super) since: Instant,
}

/// Returns a connection to its pool.
pub(crate) struct Home {
    pub(super) pool: Arc<Http1>,
    pub(super) address: SocketAddr,
    pub(super) fd: Taken,
    /// The request went without [`keepalive::limit_unacknowledged`].
    pub(super) may_fill_window: bool,
}

impl Home {
    pub(crate) fn put_back(self, connection: Connection<Body>, since: Instant) {
        if self.may_fill_window {
            keepalive::limit_unacknowledged(connection.socket(), true);
        }
        self.pool.put(self.address, Idle { connection, fd: self.fd, since });
    }
}

#[derive(Default)]
struct SweepSignal(Notify);

impl Wake for SweepSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.notify_one();
    }
}

impl Http1 {
    pub(super) fn new(connector: Connector) -> Arc<Http1> {
        let sweep_signal = Arc::new(SweepSignal::default());
        let waker = Waker::from(sweep_signal.clone());
        Arc::new(Http1 { connector, servers: Mutex::default(), sweep_signal, waker })
    }

    /// The most recent idle connection, and how long it has been idle, if a request with this stake may use it.
    pub(super) fn take(&self, address: SocketAddr, stake: Stake, now: Instant) -> Option<(Idle, Duration)> {
        let mut servers = self.servers.lock();
        let server = servers.by_address.get_mut(&address)?;
        while let Some(idle) = server.idle.pop() {
            let age = now.saturating_duration_since(idle.since);
            if idle.connection.is_stale() {
                server.limit.closed_after(age);
                continue;
            }
            if age > IDLE_MAX {
                // The remaining connections are older still.
                return None;
            }
            // The oldest open connection gives a lower bound on the server's idle timeout.
            let oldest = server.idle.first().map(|oldest| now.saturating_duration_since(oldest.since));
            let learned = oldest.filter(|age| server.limit.would_learn(*age));
            let is_open = || server.idle.first().is_some_and(|oldest| !oldest.connection.is_stale());
            let kept = match learned {
                Some(learned) if is_open() => learned,
                _ => age,
            };
            server.limit.worked_after(kept);
            if age > server.limit.reuse_max(stake) {
                server.idle.push(idle);
                return None;
            }
            if stake == Stake::Request && server.resets.take_new_connection(now) {
                // This connection is closed, because the new one will take its place in the pool.
                return None;
            }
            return Some((idle, age));
        }
        None
    }

    fn put(&self, address: SocketAddr, idle: Idle) {
        if !idle.connection.watch(&self.waker) {
            return;
        }
        let mut servers = self.servers.lock();
        let Servers { by_address, forget_at, .. } = &mut *servers;
        if by_address.len() >= LEARNED_MAX.max(*forget_at) && !by_address.contains_key(&address) {
            by_address.retain(|_, server| !server.idle.is_empty());
            // Doubling amortizes the scan.
            *forget_at = 2 * by_address.len();
        }
        let server = by_address.entry(address).or_default();
        let blocks_another = server.close_next.take().is_some_and(|waiter| waiter.strong_count() > 0);
        if !blocks_another && server.idle.len() < IDLE_CONNECTIONS_MAX {
            server.idle.push(idle);
        }
        let unwatched = !std::mem::replace(&mut servers.watched, true);
        drop(servers);
        if unwatched {
            self.sweep_signal.0.notify_one();
        }
    }

    /// Closes the oldest idle connection. False if there is none.
    pub(super) fn close_idle(&self, address: SocketAddr) -> bool {
        let mut servers = self.servers.lock();
        let server = servers.by_address.get_mut(&address).filter(|server| !server.idle.is_empty());
        server.map(|server| server.idle.remove(0)).is_some()
    }

    /// Closes the next connection that becomes idle while the result is alive.
    pub(super) fn close_next(&self, address: SocketAddr) -> Arc<()> {
        let waiter = Arc::new(());
        self.servers.lock().by_address.entry(address).or_default().close_next = Some(Arc::downgrade(&waiter));
        waiter
    }

    pub(super) fn note_stall(&self, address: SocketAddr) {
        self.servers.lock().by_address.entry(address).or_default().last_stall = Some(Instant::now());
    }

    pub(super) fn last_stall(&self, address: SocketAddr) -> Option<Instant> {
        self.servers.lock().by_address.get(&address)?.last_stall
    }

    /// Records the idle timeout that the server advertises.
    pub(super) fn note_idle_timeout(&self, address: SocketAddr, timeout: Duration) {
        self.servers.lock().by_address.entry(address).or_default().limit.closed_after(timeout);
    }

    /// Learns from a request that failed on a connection which had been idle for `age`.
    pub(super) fn note_failed_reuse(&self, address: SocketAddr, age: Duration, failure: Failure) {
        if let Some(server) = self.servers.lock().by_address.get_mut(&address) {
            match failure {
                Failure::Unread => server.limit.closed_after(age),
                Failure::Dropped { .. } => server.resets.record(Instant::now()),
            }
        }
    }

    /// Drops all that is known of a server that has exited.
    pub(super) fn forget(&self, address: SocketAddr) {
        if let Some(server) = self.servers.lock().by_address.get_mut(&address) {
            server.limit = IdleLimit::default();
            server.resets = Resets::default();
            server.idle.clear();
        }
    }

    /// See [`super::Pool::sweep`].
    pub(super) async fn sweep(&self) {
        loop {
            match self.sweep_once() {
                Some(due) => tokio::select! {
                    () = self.sweep_signal.0.notified() => {}
                    () = self.connector.wheel.sleep_until(due + SWEEP_SLACK) => {}
                },
                None => self.sweep_signal.0.notified().await,
            }
        }
    }

    /// Returns when the oldest remaining connection expires.
    fn sweep_once(&self) -> Option<Instant> {
        let now = Instant::now();
        let mut servers = self.servers.lock();
        let mut due = None;
        let mut has_closed_any = false;
        for (address, server) in &mut servers.by_address {
            let Server { idle, limit, .. } = server;
            idle.retain(|idle| {
                let age = now.saturating_duration_since(idle.since);
                let open = idle.connection.watch(&self.waker);
                if !open {
                    limit.closed_after(age);
                }
                let is_kept = open && age < IDLE_MAX;
                if !is_kept {
                    has_closed_any = true;
                    tracing::debug!(%address, ?age, by_upstream = !open, "an idle connection was closed");
                }
                is_kept
            });
            let oldest = idle.first().map(|idle| idle.since + IDLE_MAX);
            due = due.into_iter().chain(oldest).min();
        }
        servers.watched = due.is_some();
        if has_closed_any && due.is_none() {
            // The traffic has ended, and a burst may have left megabytes of buffers.
            release_buffers();
        }
        due
    }
}
