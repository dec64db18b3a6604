//! Looks up names, and connects to their addresses.
//!
//! The system's resolver blocks, and cannot be cancelled. Each lookup therefore gets a thread of its own, so that a name
//! server that does not reply delays neither Tokio's blocking pool nor the exit. Callers share the lookup of a name.
//! While it is slow they use the name's last addresses, so that one lost query does not stall them all.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::task::JoinSet;

/// The names that are looked up at a time. Further callers wait, within their own timeouts.
static THREADS: Semaphore = Semaphore::const_new(128);
static RUNNING: Mutex<BTreeMap<String, Lookup>> = Mutex::new(BTreeMap::new());
/// The result of each name's last lookup, unless that failed.
static LAST: Mutex<BTreeMap<String, Vec<SocketAddr>>> = Mutex::new(BTreeMap::new());
const LAST_NAMES_MAX: usize = 4096;
/// How long a caller waits for a lookup if the name has earlier addresses.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long an address gets before the next one is tried beside it, as RFC 8305 advises.
const HEAD_START: Duration = Duration::from_millis(250);

/// Holds `None` until the lookup has ended.
type Lookup = watch::Receiver<Option<Result<Vec<SocketAddr>, Arc<io::Error>>>>;
type Resolver = fn(&str) -> io::Result<Vec<SocketAddr>>;

/// Returns the addresses of a name or an IP address, which may be in brackets.
pub async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let mut addresses = shared_lookup(host, |host| Ok((host, 0).to_socket_addrs()?.collect())).await?;
    for address in &mut addresses {
        address.set_port(port);
    }
    Ok(addresses)
}

/// [`lookup`] for `HOST:PORT`.
pub async fn lookup_authority(authority: &str) -> io::Result<Vec<SocketAddr>> {
    match authority.rsplit_once(':').map(|(host, port)| (host, port.parse())) {
        Some((host, Ok(port))) => lookup(host, port).await,
        _ => Err(io::Error::new(io::ErrorKind::InvalidInput, "invalid socket address")),
    }
}

/// Connects to `HOST:PORT`. The caller sets the timeout.
pub async fn connect(authority: impl AsRef<str>) -> io::Result<TcpStream> {
    connect_to_any(lookup_authority(authority.as_ref()).await?).await
}

/// Returns the first connection that succeeds, so that an address that drops packets does not hide the others.
pub async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut untried = addresses.into_iter();
    let mut attempts = JoinSet::new();
    let mut last_error = io::Error::other("the name has no address");
    loop {
        if let Some(address) = untried.next() {
            attempts.spawn(TcpStream::connect(address));
        }
        let Ok(ended) = tokio::time::timeout(HEAD_START, attempts.join_next()).await else { continue };
        match ended.transpose()? {
            Some(Ok(stream)) => return Ok(stream),
            Some(Err(error)) => last_error = error,
            None => return Err(last_error),
        }
    }
}

async fn shared_lookup(host: &str, resolver: Resolver) -> io::Result<Vec<SocketAddr>> {
    let mut lookup = std::pin::pin!(fresh_lookup(host, resolver));
    if let Ok(result) = tokio::time::timeout(PATIENCE, &mut lookup).await {
        return result;
    }
    let last = LAST.lock().get(host).cloned();
    match last {
        Some(addresses) => Ok(addresses),
        None => lookup.await,
    }
}

fn remember(host: &str, addresses: Option<&Vec<SocketAddr>>) {
    let mut last = LAST.lock();
    last.remove(host);
    if last.len() >= LAST_NAMES_MAX {
        last.pop_first();
    }
    last.extend(addresses.map(|addresses| (host.to_owned(), addresses.clone())));
}

async fn fresh_lookup(host: &str, resolver: Resolver) -> io::Result<Vec<SocketAddr>> {
    let permit = THREADS.acquire().await.map_err(io::Error::other)?;
    let mut lookup = RUNNING.lock().entry(host.to_owned()).or_insert_with(|| start(host, resolver, permit)).clone();
    loop {
        if let Some(result) = lookup.borrow_and_update().clone() {
            return result.map_err(|error| io::Error::new(error.kind(), error));
        }
        lookup.changed().await.map_err(io::Error::other)?;
    }
}

fn start(host: &str, resolver: Resolver, permit: SemaphorePermit<'static>) -> Lookup {
    let (sender, lookup) = watch::channel(None);
    let host = host.to_owned();
    let permit = Arc::new(permit);
    let work = move || {
        let result = resolver(&host).map_err(Arc::new);
        remember(&host, result.as_ref().ok());
        RUNNING.lock().remove(&host);
        sender.send_replace(Some(result));
        drop(permit);
    };
    if std::thread::Builder::new().name("dns".to_owned()).spawn(work.clone()).is_err() {
        // At the host's limit on processes, the pool still has a thread.
        tokio::task::spawn_blocking(work);
    }
    lookup
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpSocket};

    fn hanging(_: &str) -> io::Result<Vec<SocketAddr>> {
        loop {
            std::thread::park();
        }
    }

    #[test]
    fn lookups_that_hang_delay_no_other_name_no_blocking_work_and_no_exit() {
        crate::executor::for_thread().unwrap().block_on(async {
            for poll in 0..400 {
                let name = format!("{}.far.test", poll % 40);
                assert!(tokio::time::timeout(Duration::ZERO, shared_lookup(&name, hanging)).await.is_err());
            }
            assert_eq!(RUNNING.lock().keys().filter(|name| name.ends_with(".far.test")).count(), 40);
            assert_eq!(lookup_authority("localhost:81").await.unwrap()[0].port(), 81);
            tokio::task::spawn_blocking(|| ()).await.unwrap();
        });
    }

    #[tokio::test]
    async fn a_slow_lookup_yields_the_last_addresses_unless_the_last_lookup_failed() {
        let found: Resolver = |_| Ok(vec![([192, 0, 2, 1], 0).into()]);
        let failing: Resolver = |_| Err(io::ErrorKind::NotFound.into());
        let addresses = shared_lookup("slow.test", found).await.unwrap();
        assert_eq!(shared_lookup("slow.test", hanging).await.unwrap(), addresses);

        shared_lookup("gone.test", found).await.unwrap();
        shared_lookup("gone.test", failing).await.unwrap_err();
        assert!(tokio::time::timeout(2 * PATIENCE, shared_lookup("gone.test", hanging)).await.is_err());
    }

    #[tokio::test]
    async fn an_address_that_drops_packets_does_not_hide_the_next() {
        // A listener with a full backlog drops further handshakes.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let full = socket.listen(0).unwrap();
        let _queued = TcpStream::connect(full.local_addr().unwrap()).await.unwrap();
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [&full, &open].map(|listener| listener.local_addr().unwrap());
        assert_eq!(connect_to_any(addresses.to_vec()).await.unwrap().peer_addr().unwrap(), addresses[1]);
    }
}
