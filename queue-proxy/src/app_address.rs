//! Finds the address at which the app listens, if several are allowed.
//!
//! Apps often grant more to a peer that is loopback, or that has the connection's local address. An injected sidecar is
//! neither if it connects from the pod's address to loopback. Only an app that listens on the pod's address alone is
//! called there.

use crate::readiness::{Target, connect};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The timeout of one connection attempt. All addresses are local, so only a full accept queue or a packet filter takes
/// this long.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the preferred addresses are tried again while a fallback is in use.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Where an app that listens on all addresses is called. It may have another site on 127.0.0.1, for local users only.
const ANY_IPV4: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 6);

pub(crate) struct AppAddress {
    /// The allowed addresses, in order of preference. There is at least one.
    candidates: Box<[SocketAddr]>,
    /// The index of the candidate in use.
    chosen: AtomicUsize,
    /// Whether a candidate has accepted a connection. Without fallbacks there is nothing to choose, so it starts true.
    found: AtomicBool,
}

impl AppAddress {
    /// Loopback comes first in each family that has an address among `sources`.
    pub(crate) fn new(configured: SocketAddr, fallbacks: &[IpAddr], sources: &[IpAddr]) -> AppAddress {
        let has_source = |ip: &IpAddr| sources.iter().any(|source| source.is_ipv4() == ip.is_ipv4());
        let loopback = [ANY_IPV4.into(), Ipv6Addr::LOCALHOST.into()].into_iter().filter(has_source);
        let mut candidates = Vec::new();
        for ip in loopback.chain([configured.ip()]).chain(fallbacks.iter().copied()) {
            let address = SocketAddr::new(ip, configured.port());
            if !candidates.contains(&address) {
                candidates.push(address);
            }
        }
        let found = AtomicBool::new(candidates.len() == 1);
        AppAddress { candidates: candidates.into(), chosen: AtomicUsize::new(0), found }
    }

    pub(crate) fn get(&self) -> SocketAddr {
        self.candidates[self.chosen.load(Ordering::Relaxed)]
    }

    /// Chooses the first candidate that accepts a connection, unless the app has already been found. Returns false if
    /// no candidate accepts.
    pub(crate) async fn find(&self) -> bool {
        if self.found.load(Ordering::Relaxed) {
            return true;
        }
        let Some(first_hit) = self.first_open(self.candidates.len()).await else { return false };
        // The app may have begun to listen on all addresses during the search, so the better ones are tried again.
        let index = self.first_open(first_hit).await.unwrap_or(first_hit);
        self.chosen.store(index, Ordering::Relaxed);
        self.found.store(true, Ordering::Relaxed);
        true
    }

    /// A full accept queue counts as listening.
    pub(crate) async fn is_listening(&self) -> bool {
        !matches!(timeout(CONNECT_TIMEOUT, connect(&Target::from(self.get()))).await, Ok(Err(_)))
    }

    /// Moves from a fallback to a more preferred address when that opens, and returns once the app is found at the
    /// first candidate. Some apps listen only on loopback while they initialize.
    pub(crate) async fn move_to_preferred(&self) {
        while !self.found.load(Ordering::Relaxed) || self.chosen.load(Ordering::Relaxed) > 0 {
            sleep(RECHECK_INTERVAL).await;
            let chosen = self.chosen.load(Ordering::Relaxed);
            if let Some(index) = self.first_open(chosen).await {
                self.chosen.store(index, Ordering::Relaxed);
            }
        }
    }

    /// Tries the first `count` candidates in order, and returns the index of the first that accepts a connection.
    async fn first_open(&self, count: usize) -> Option<usize> {
        for (index, address) in self.candidates[..count].iter().enumerate() {
            let target = Target::from(*address);
            if let Ok(Ok(_stream)) = timeout(CONNECT_TIMEOUT, connect(&target)).await {
                return Some(index);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn the_first_open_address_is_chosen_and_an_earlier_one_replaces_it() {
        let fallback = TcpListener::bind("127.0.28.3:0").await.unwrap();
        let last = fallback.local_addr().unwrap();
        let port = fallback.local_addr().unwrap().port();
        let first = SocketAddr::from(([127, 0, 28, 1], port));
        let closed = IpAddr::from([127, 0, 28, 2]);
        assert!(!AppAddress::new(first, &[closed], &[]).find().await);
        assert!(AppAddress::new(first, &[], &[]).find().await, "without fallbacks the probes decide");

        let address = AppAddress::new(first, &[first.ip(), closed, last.ip()], &[]);
        assert_eq!((address.find().await, address.get()), (true, last));
        let _preferred = TcpListener::bind(first).await.unwrap();
        address.move_to_preferred().await;
        assert_eq!(address.get(), first);

        let both_open = AppAddress::new(first, &[last.ip()], &[]);
        assert_eq!((both_open.find().await, both_open.get()), (true, first));
    }
}
