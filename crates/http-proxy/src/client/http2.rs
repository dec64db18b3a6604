//! The HTTP/2 connection pool.

use super::SendError;
use super::connect::{Connector, Patience};
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::cause::Cause;
use crate::protocol::h1::Break;
use crate::protocol::h1::limits::ANSWER_HEAD_BYTES_MAX;
use crate::protocol::http2::{Driver, Error, Link};
use crate::scheduling::wheel::TICK;
use parking_lot::Mutex;
use runtime::net::fds::Taken;
use std::collections::HashMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Streams put on one connection before another is made: what servers
/// commonly allow at least.
const STREAMS_PER_CONNECTION: u32 = 100;

pub(super) struct Http2 {
    pub(super) connector: Connector,
    servers: Arc<Servers>,
}

type Servers = Mutex<HashMap<SocketAddr, Server, foldhash::fast::RandomState>>;

#[derive(Default)]
struct Server {
    connections: Vec<Multiplexed>,
    /// Held while connecting: requests that come together share the connection.
    /// Holds the connection whose SETTINGS are awaited, for the next in line.
    gate: Arc<tokio::sync::Mutex<Option<Multiplexed>>>,
}

#[derive(Clone)]
struct Multiplexed {
    link: Link,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    streams: AtomicUsize,
    closed: AtomicBool,
}

/// Counts a stream on its connection.
pub(super) struct Stream(Arc<State>);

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
    /// A connection with capacity for one more stream.
    fn with_capacity(&self) -> Option<(Link, Stream)> {
        let with_capacity = |connection: &&Multiplexed| {
            !connection.state.closed.load(Ordering::Relaxed)
                && connection.state.streams.load(Ordering::Relaxed) < STREAMS_PER_CONNECTION as usize
                && connection.link.has_capacity()
        };
        self.connections.iter().find(with_capacity).map(Multiplexed::stream)
    }

    fn forget_closed(&mut self) {
        self.connections.retain(|connection| !connection.state.closed.load(Ordering::Relaxed));
    }
}

impl Multiplexed {
    fn stream(&self) -> (Link, Stream) {
        self.state.streams.fetch_add(1, Ordering::Relaxed);
        (self.link.clone(), Stream(self.state.clone()))
    }
}

impl Http2 {
    pub(super) fn new(connector: Connector) -> Http2 {
        Http2 { connector, servers: Arc::default() }
    }

    /// Closes one connection that has no streams. False if there is none.
    pub(super) fn close_idle(&self, address: SocketAddr) -> bool {
        let connections = self.servers.lock().get(&address).map(|server| server.connections.clone());
        connections.into_iter().flatten().any(|connection| connection.link.close_if_idle())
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
        extensions: &http::Extensions,
    ) -> Result<(Link, Stream), SendError> {
        let gate = {
            let mut servers = self.servers.lock();
            let server = servers.entry(address).or_default();
            match server.with_capacity() {
                Some(found) => return Ok(found),
                None => server.gate.clone(),
            }
        };
        let mut pending = gate.lock().await;
        loop {
            // Checked every tick: a server that takes one connection at a time
            // never greets a second, but streams of the first become free.
            let free = self.servers.lock().get(&address).and_then(Server::with_capacity);
            if let Some(found) = free {
                return Ok(found);
            }
            let connection = match pending.take().filter(|known| !known.state.closed.load(Ordering::Relaxed)) {
                Some(connection) => connection,
                None => {
                    let tls = extensions.get::<Arc<UpstreamTls>>().map(Arc::as_ref);
                    Box::pin(self.connect(address, patience, tls))
                        .await
                        .map_err(|cause| SendError::NotSent { cause })?
                }
            };
            *pending = Some(connection.clone());
            let greeted = tokio::select! {
                biased;
                greeted = poll_fn(|cx| connection.link.poll_settings(cx)) => greeted,
                () = self.connector.wheel.sleep(TICK) => continue,
            };
            *pending = None;
            if let Err(Error::Broken(_)) = greeted {
                return Err(SendError::broken("the server does not speak HTTP/2", Break::Version));
            }
            // Other requests may have filled it meanwhile. An unused one is taken
            // in any case: opening the stream then waits, or reports the close.
            if connection.state.streams.load(Ordering::Relaxed) == 0 {
                return Ok(connection.stream());
            }
        }
    }

    async fn connect(
        &self,
        address: SocketAddr,
        patience: Patience,
        tls: Option<&UpstreamTls>,
    ) -> Result<Multiplexed, Cause> {
        let (socket, fd) = self.connector.open(address, patience, tls).await?;
        let driver = Driver::of_server(socket, STREAMS_PER_CONNECTION, ANSWER_HEAD_BYTES_MAX);
        let link = driver.link().clone();
        let state = Arc::new(State::default());
        tokio::spawn(drive(driver, state.clone(), self.servers.clone(), address, fd));
        let connection = Multiplexed { link, state };
        let mut servers = self.servers.lock();
        let server = servers.entry(address).or_default();
        server.forget_closed();
        server.connections.push(connection.clone());
        Ok(connection)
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
