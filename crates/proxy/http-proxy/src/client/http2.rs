//! The HTTP/2 connection pool.

use super::connect::{Connector, Patience};
use super::{Pool, SendError};
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::h1::Break;
use crate::protocol::h1::limits::ANSWER_HEAD_BYTES_MAX;
use crate::protocol::http2::{Cancels, Driver, Error, Link};
use crate::scheduling::wheel::{TICK, Wheel};
use parking_lot::Mutex;
use runtime::net::fds::{Room, Taken};
use std::collections::HashMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// What one connection carries at most.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// Concurrent streams.
    streams: u32,
    cancels: Cancels,
    /// Streams in its whole life.
    requests: u64,
}

/// To a sidecar, or for one client alone. Netty ends a connection that has had over 200 cancels.
pub(super) const SHARED: Limits = Limits { streams: 100, cancels: Cancels::up_to(200), requests: u64::MAX };
/// To an app. Tomcat runs 20 streams at a time of the 100 that it announces, and bears only three cancels on a new
/// connection. The crate h2, and so tonic, ends a connection at 21 cancels that its server has not seen yet.
pub(super) const SHARED_AT_APP: Limits = Limits { cancels: Cancels { first: 3, most: 100, at_once: 20 }, ..SHARED };
/// One request at a time, and none after a cancel, as in HTTP/1. Hypercorn drops a connection's 1,001st request.
pub(super) const EXCLUSIVE: Limits = Limits { streams: 1, cancels: Cancels::up_to(1), requests: 500 };

/// With this many connections to a server, streams share them although they may harm each other.
const SAFE_CONNECTIONS_MAX: usize = 256;
/// The same once the server has greeted no new connection for this long while a request has waited.
const SAFE_CONNECTION_WAIT: Duration = Duration::from_secs(1);
/// A spare connection closes after a whole period without a stream. Twice the period is below the usual idle timeout of
/// 5 s, so the server does not close the connection under a request.
const SPARE_PERIOD: Duration = Duration::from_secs(2);

pub(super) struct Http2 {
    pub(super) connector: Connector,
    limits: Limits,
    servers: Arc<Servers>,
}

type Servers = Mutex<HashMap<SocketAddr, Server, foldhash::fast::RandomState>>;

#[derive(Default)]
struct Server {
    connections: Vec<Multiplexed>,
    /// Held while connecting: requests that come together share the connection.
    gate: Arc<tokio::sync::Mutex<Connecting>>,
}

/// What a request at the gate leaves for the next in line.
#[derive(Default)]
struct Connecting {
    /// The connection whose SETTINGS are awaited.
    pending: Option<Multiplexed>,
    last_greeted: Option<Instant>,
}

#[derive(Clone)]
struct Multiplexed {
    link: Link,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    streams: AtomicU32,
    requests: AtomicU64,
    closed: AtomicBool,
}

/// Counts a stream on its connection.
pub(crate) struct Stream(Arc<State>);

impl Stream {
    /// Keeps further requests off this stream's connection.
    pub(super) fn retire_connection(&self) {
        self.0.closed.store(true, Ordering::Relaxed);
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.0.streams.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Server {
    /// A connection with capacity for one more stream. Unless `takes_any`, that stream is safe from the others.
    fn with_capacity(&self, limits: Limits, takes_any: bool) -> Option<(Link, Stream)> {
        let takes_any = takes_any || self.connections.len() >= SAFE_CONNECTIONS_MAX;
        let with_capacity = |Multiplexed { link, state }: &&Multiplexed| {
            !state.closed.load(Ordering::Relaxed)
                && state.streams.load(Ordering::Relaxed) < limits.streams
                && state.requests.load(Ordering::Relaxed) < limits.requests
                && if takes_any { link.has_capacity() } else { link.has_safe_capacity() }
        };
        // The newest comes first, because it was opened when the others were taken.
        self.connections.iter().rev().find(with_capacity).map(Multiplexed::stream)
    }

    fn forget_closed(&mut self) {
        self.connections.retain(|connection| !connection.state.closed.load(Ordering::Relaxed));
    }
}

impl Multiplexed {
    fn stream(&self) -> (Link, Stream) {
        self.state.streams.fetch_add(1, Ordering::Relaxed);
        self.state.requests.fetch_add(1, Ordering::Relaxed);
        (self.link.clone(), Stream(self.state.clone()))
    }
}

impl Http2 {
    pub(super) fn new(connector: Connector, limits: Limits) -> Http2 {
        Http2 { connector, limits, servers: Arc::default() }
    }

    /// Closes one connection whose streams have all ended. False if there is none.
    pub(super) fn close_idle(&self, address: SocketAddr) -> bool {
        let connections = self.servers.lock().get(&address).map(|server| server.connections.clone());
        let mut used = connections.into_iter().flatten().filter(|it| it.state.requests.load(Ordering::Relaxed) > 0);
        used.any(|connection| connection.link.close_if_idle())
    }

    /// Closes the connections that have no streams. True if all connections had ended already.
    pub(super) fn close_all_idle(&self) -> bool {
        let connections: Vec<_> = self.servers.lock().values().flat_map(|server| server.connections.clone()).collect();
        for connection in &connections {
            connection.link.close_if_idle();
        }
        connections.is_empty()
    }

    /// A connection for one more stream. A new one is used only after the server's
    /// SETTINGS, which hold its stream limit.
    pub(super) async fn link(
        &self,
        address: SocketAddr,
        patience: Patience,
        tls: Option<&UpstreamTls>,
        pool: &Pool,
    ) -> Result<(Link, Stream), SendError> {
        if let Some(found) = self.with_capacity(address, false) {
            return Ok(found);
        }
        if self.limits.streams > 1 {
            return Box::pin(self.shared_link(address, patience, tls, pool)).await;
        }
        let exclusive = self.exclusive_link(address, patience, tls);
        Box::pin(pool.unblocking(address, exclusive, Result::is_ok)).await
    }

    fn with_capacity(&self, address: SocketAddr, takes_any: bool) -> Option<(Link, Stream)> {
        self.servers.lock().get(&address)?.with_capacity(self.limits, takes_any)
    }

    async fn exclusive_link(
        &self,
        address: SocketAddr,
        patience: Patience,
        tls: Option<&UpstreamTls>,
    ) -> Result<(Link, Stream), SendError> {
        let (link, stream) = self.connect(address, patience, tls).await?.stream();
        greeting(&link).await?;
        Ok((link, stream))
    }

    async fn shared_link(
        &self,
        address: SocketAddr,
        patience: Patience,
        tls: Option<&UpstreamTls>,
        pool: &Pool,
    ) -> Result<(Link, Stream), SendError> {
        let began = Instant::now();
        let gate = self.servers.lock().entry(address).or_default().gate.clone();
        let Connecting { pending, last_greeted } = &mut *gate.lock().await;
        loop {
            // A burst of uploads may stand in line for long, although each gets its connection quickly.
            let waited = last_greeted.map_or(began, |greeted| greeted.max(began)).elapsed();
            // Checked every tick: a server that takes one connection at a time
            // never greets a second, but streams of the first become free.
            let takes_any = waited >= SAFE_CONNECTION_WAIT || self.connector.fds.room() != Room::Free;
            if let Some(found) = self.with_capacity(address, takes_any) {
                return Ok(found);
            }
            let connection = match pending.take().filter(|known| !known.state.closed.load(Ordering::Relaxed)) {
                Some(connection) => connection,
                None => match self.connect(address, patience, tls).await {
                    Ok(connection) => connection,
                    Err(error) => return self.with_capacity(address, true).ok_or(error),
                },
            };
            *pending = Some(connection.clone());
            let greeted = tokio::select! {
                biased;
                greeted = greeting(&connection.link) => greeted,
                () = self.connector.wheel.sleep(TICK) => {
                    // Such a server's one connection may be another worker's.
                    pool.siblings().any(|sibling| sibling.close_idle(address));
                    continue;
                }
            };
            *pending = None;
            greeted?;
            *last_greeted = Some(Instant::now());
            // Other requests may have filled it meanwhile. An unused one is taken
            // in any case: opening the stream then waits, or reports the close.
            if connection.state.requests.load(Ordering::Relaxed) == 0 {
                return Ok(connection.stream());
            }
        }
    }

    async fn connect(
        &self,
        address: SocketAddr,
        patience: Patience,
        tls: Option<&UpstreamTls>,
    ) -> Result<Multiplexed, SendError> {
        let opened = self.connector.open(address, patience, tls).await;
        let (socket, fd) = opened.map_err(|cause| SendError::NotSent { cause })?;
        let driver = Driver::of_server(socket, self.limits.streams, ANSWER_HEAD_BYTES_MAX);
        let connection = Multiplexed { link: driver.link().clone(), state: Arc::default() };
        connection.link.limit_cancels(self.limits.cancels);
        let mut servers = self.servers.lock();
        let server = servers.entry(address).or_default();
        server.forget_closed();
        let is_spare = self.limits.streams == 1 || server.connections.iter().any(|other| other.link.has_capacity());
        server.connections.push(connection.clone());
        tokio::spawn(drive(driver, connection.state.clone(), self.servers.clone(), address, fd));
        if is_spare {
            tokio::spawn(close_when_unused(connection.clone(), self.connector.wheel.clone()));
        }
        Ok(connection)
    }
}

/// Waits for the server's SETTINGS. A connection that closes first is no error here, because opening a stream reports it.
async fn greeting(link: &Link) -> Result<(), SendError> {
    match poll_fn(|cx| link.poll_settings(cx)).await {
        Err(Error::Broken(_)) => Err(SendError::broken("the server does not speak HTTP/2", Break::Version)),
        _ => Ok(()),
    }
}

/// Runs a connection until it ends.
async fn drive(mut driver: Driver, state: Arc<State>, servers: Arc<Servers>, address: SocketAddr, _fd: Taken) {
    if let Err(error) = poll_fn(|cx| driver.poll(cx)).await {
        tracing::debug!(%address, %error, "a connection to a pod or app ended with an error");
    }
    state.closed.store(true, Ordering::Relaxed);
    forget_closed(&servers, address);
}

/// Closes a spare connection, which was opened only to keep streams apart. A burst of uploads would leave one for each.
async fn close_when_unused(Multiplexed { link, state }: Multiplexed, wheel: Wheel) {
    while !state.closed.load(Ordering::Relaxed) {
        let requests = state.requests.load(Ordering::Relaxed);
        wheel.sleep(SPARE_PERIOD).await;
        if state.requests.load(Ordering::Relaxed) == requests {
            link.close_if_idle();
        }
    }
}

/// Removes closed connections, and addresses without any, so that the table does not grow as pods are replaced.
fn forget_closed(servers: &Servers, address: SocketAddr) {
    let mut servers = servers.lock();
    if let Some(server) = servers.get_mut(&address) {
        server.forget_closed();
        if server.connections.is_empty() && server.gate.try_lock().is_ok() {
            servers.remove(&address);
        }
    }
}
