//! The HTTP/1 connection pool. Each address has a LIFO stack, so surplus connections age out.

use super::connect::Connector;
use super::{FastOutcome, Pool, Received, SendError, SendOptions, pass_on};
use crate::body::Body;
use crate::body::replay::PREFIX_BYTES_MAX;
use crate::client::idle::{IDLE_MAX, IdleLimit, Stake};
use crate::message::headers;
use crate::net::fds::Taken;
use crate::net::socket::keepalive;
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::h1::{self, Break, Called, Connection, FastRequest, Options, Outgoing};
use http::header::{EXPECT, UPGRADE};
use http::{HeaderMap, Request, Response, StatusCode, Version};
use http_body::Body as _;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Wake, Waker};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Idle connections kept for one address; further ones are closed.
pub(super) const IDLE_CONNECTIONS_MAX: usize = 1000;
/// From this many addresses on, those without idle connections are forgotten.
const LEARNED_MAX: usize = 1024;
/// Expired connections are closed in batches, at most this late.
const SWEEP_SLACK: Duration = Duration::from_secs(5);

pub(super) struct Http1 {
    connector: Connector,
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
    /// See [`Http1::close_next`].
    close_next: Option<Weak<()>>,
}

struct Idle {
    connection: Connection<Body>,
    fd: Taken,
    since: Instant,
}

/// Returns a connection to its pool.
pub struct Home {
    pool: Arc<Http1>,
    address: SocketAddr,
    fd: Taken,
    /// The idle time that this connection survived.
    worked: Option<Duration>,
    /// The request went without [`keepalive::limit_unacknowledged`].
    may_fill_window: bool,
}

impl Home {
    pub(crate) fn put_back(self, connection: Connection<Body>, since: Instant) {
        if self.may_fill_window {
            keepalive::limit_unacknowledged(connection.socket(), true);
        }
        self.pool.put(self.address, Idle { connection, fd: self.fd, since }, self.worked);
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

    /// `app_pool` is given when the server is an app: see [`Pool::unblocking`].
    pub(super) async fn send(
        self: &Arc<Self>,
        address: SocketAddr,
        mut request: Request<Body>,
        mut send_options: SendOptions,
        app_pool: Option<&Pool>,
    ) -> Result<Response<Received>, SendError> {
        *request.version_mut() = Version::HTTP_11;
        let is_empty = request.body().is_end_stream();
        let most = request.body().size_hint().upper();
        if !is_empty && most == Some(0) {
            // The head alone would be a complete request, but its HTTP/2 stream may still fail.
            let end = poll_fn(|cx| Pin::new(request.body_mut()).poll_frame(cx)).await;
            end.transpose().map_err(|error| SendError::Broken { error: error.to_string(), at: Break::RequestBody })?;
        }
        let expects = request.headers().contains_key(EXPECT);
        let is_short = most.is_some_and(|bytes| bytes <= PREFIX_BYTES_MAX as u64);
        let may_fill_window = !address.ip().is_loopback() && (!is_short || request.headers().contains_key(UPGRADE));
        let tls = request.extensions().get::<Arc<UpstreamTls>>().cloned();
        let mut outgoing = Outgoing::from(request);
        let mut hold = std::mem::take(&mut send_options.hold);
        let mut again = !send_options.patience.is_zero();
        loop {
            let (connection, fd, reused) = match self.take(address, send_options.stake(), Instant::now()) {
                Some(idle) => (idle.connection, idle.fd, Some(idle.since)),
                None => {
                    let connecting = Box::pin(self.connector.open(address, send_options.patience, tls.as_deref()));
                    let made = match app_pool {
                        Some(pool) => Box::pin(pool.unblocking(address, connecting, |_| false)).await,
                        None => connecting.await,
                    };
                    let (socket, fd) = match made {
                        Ok(made) => made,
                        Err(error) => {
                            self.forget(address);
                            return Err(SendError::NotSent { error });
                        }
                    };
                    (Connection::over(socket), fd, None)
                }
            };
            send_options.note_connected();
            if may_fill_window {
                keepalive::limit_unacknowledged(connection.socket(), false);
            }
            let mut on_interim =
                send_options.interim.as_ref().map(|interim| |status, fields| pass_on(interim, expects, status, fields));
            let options = Options {
                on_interim: on_interim.as_mut().map(|pass| pass as &mut (dyn FnMut(StatusCode, HeaderMap) + Send)),
                hold_body: Some(&mut hold),
                head_bytes_max: send_options.head_bytes_max,
            };
            let sent = match app_pool {
                Some(pool) if reused.is_none() => {
                    let sending = Box::pin(connection.send(outgoing, options));
                    Box::pin(pool.unblocking(address, sending, Result::is_ok)).await
                }
                _ => connection.send(outgoing, options).await,
            };
            match sent {
                Ok(response) => {
                    self.learn(address, reused, response.headers());
                    let home = Home { pool: self.clone(), address, fd, worked: None, may_fill_window };
                    return Ok(response.map(|body| Received::http1(body, home)));
                }
                Err(h1::SendError::NotSent { unsent, .. }) if reused.is_some() => {
                    self.closed(address, reused);
                    outgoing = *unsent;
                }
                Err(h1::SendError::NotSent { unsent, .. }) if again => {
                    again = false;
                    outgoing = *unsent;
                }
                Err(h1::SendError::NotSent { error, .. }) => return Err(SendError::NotSent { error }),
                Err(h1::SendError::Broken { error, at: Break::BeforeAnswer, head: Some(head) })
                    if send_options.repeatable && (reused.is_some() || again) =>
                {
                    if reused.is_none() && !self.connector.is_gone(address).await {
                        return Err(SendError::Broken { error, at: Break::BeforeAnswer });
                    }
                    again &= reused.is_some();
                    outgoing = Request::from_parts(*head, Body::empty()).into();
                }
                Err(h1::SendError::Broken { at: Break::Version, head: Some(head), .. }) if is_empty => {
                    return Err(SendError::OtherVersion { head });
                }
                Err(h1::SendError::Broken { error, at, .. }) => return Err(SendError::Broken { error, at }),
            }
        }
    }

    /// Sends a fast request on a pooled connection.
    #[expect(clippy::manual_async_fn, reason = "`async fn` stores its arguments twice, enlarging the future")]
    pub(super) fn call(
        self: Arc<Self>,
        address: SocketAddr,
        mut request: FastRequest,
        stake: Stake,
        now: Instant,
    ) -> impl Future<Output = FastOutcome> {
        async move {
            while let Some(Idle { connection, fd, since }) = self.take(address, stake, now) {
                match connection.call(&mut request).await {
                    Called::Answered(source) => {
                        if let Some(limit) = source.kept_for().and_then(headers::timeout_in) {
                            self.learned(address, None, Some(limit));
                        }
                        let worked = Some(source.came_at().saturating_duration_since(since));
                        return FastOutcome::Fast(
                            source,
                            Home { pool: self, address, fd, worked, may_fill_window: false },
                        );
                    }
                    Called::Whole(connection) => {
                        let home = Home { pool: self.clone(), address, fd, worked: None, may_fill_window: false };
                        let sent = Box::pin(self.read_general(connection, home, since, &request)).await;
                        return FastOutcome::General(Box::new(sent), request);
                    }
                    Called::NotSent => self.closed(address, Some(since)),
                    // The general path retries it.
                    Called::Broken(_) if stake == Stake::Nothing => break,
                    Called::Broken(error) => {
                        let broken = SendError::Broken { error, at: Break::BeforeAnswer };
                        return FastOutcome::General(Box::new(Err(broken)), request);
                    }
                }
            }
            FastOutcome::NotSent(request)
        }
    }

    /// Reads a response that needs the general parser.
    async fn read_general(
        &self,
        connection: Connection<Body>,
        home: Home,
        since: Instant,
        request: &FastRequest,
    ) -> Result<Response<Received>, SendError> {
        let interim = request.interim();
        let mut on_interim = |status, fields| pass_on(&interim, false, status, fields);
        let options = Options { on_interim: Some(&mut on_interim), ..Options::default() };
        match connection.answer(request.method().clone(), options).await {
            Ok(response) => {
                self.learn(home.address, Some(since), response.headers());
                Ok(response.map(|body| Received::http1(body, home)))
            }
            Err(h1::SendError::NotSent { error, .. }) => Err(SendError::Broken { error, at: Break::BeforeAnswer }),
            Err(h1::SendError::Broken { error, at, .. }) => Err(SendError::Broken { error, at }),
        }
    }

    fn take(&self, address: SocketAddr, stake: Stake, now: Instant) -> Option<Idle> {
        let mut servers = self.servers.lock();
        let server = servers.by_address.get_mut(&address)?;
        while let Some(idle) = server.idle.pop() {
            let age = now.saturating_duration_since(idle.since);
            if idle.connection.is_stale() {
                server.limit.closed_after(age);
                continue;
            }
            if age > server.limit.reuse_max(Stake::Nothing) {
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
            return Some(idle);
        }
        None
    }

    fn put(&self, address: SocketAddr, idle: Idle, worked: Option<Duration>) {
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
        if let Some(worked) = worked {
            server.limit.worked_after(worked);
        }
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

    /// Updates the estimate of the server's idle timeout from a response.
    fn learn(&self, address: SocketAddr, reused: Option<Instant>, fields: &HeaderMap) {
        let worked = reused.map(|since| since.elapsed());
        self.learned(address, worked, headers::keep_alive_timeout(fields));
    }

    fn learned(&self, address: SocketAddr, reused: Option<Duration>, hint: Option<Duration>) {
        if reused.is_none() && hint.is_none() {
            return;
        }
        let mut servers = self.servers.lock();
        let server = servers.by_address.entry(address).or_default();
        if let Some(worked) = reused {
            server.limit.worked_after(worked);
        }
        if let Some(limit) = hint {
            server.limit.hint(limit);
        }
    }

    /// A connection that was taken for reuse turned out to be closed.
    fn closed(&self, address: SocketAddr, reused: Option<Instant>) {
        if let (Some(since), Some(server)) = (reused, self.servers.lock().by_address.get_mut(&address)) {
            server.limit.closed_after(since.elapsed());
        }
    }

    fn forget(&self, address: SocketAddr) {
        if let Some(server) = self.servers.lock().by_address.get_mut(&address) {
            server.limit.forget();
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
        for server in servers.by_address.values_mut() {
            let Server { idle, limit, .. } = server;
            idle.retain(|idle| {
                let age = now.saturating_duration_since(idle.since);
                let open = idle.connection.watch(&self.waker);
                if !open {
                    limit.closed_after(age);
                }
                open && age < IDLE_MAX
            });
            let oldest = idle.first().map(|idle| idle.since + IDLE_MAX);
            due = due.into_iter().chain(oldest).min();
        }
        servers.watched = due.is_some();
        due
    }
}
