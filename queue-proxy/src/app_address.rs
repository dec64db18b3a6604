//! Finds the address at which the app listens, if several are allowed.
//!
//! Apps trust connections from loopback, so an injected sidecar lists the pod's addresses first.

use crate::readiness::connect;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// All addresses are local, so only a full accept queue or a packet filter takes this long.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the earlier addresses are tried again while a fallback is in use.
const RECHECK: Duration = Duration::from_secs(1);

pub(crate) struct AppAddress {
    /// In order of preference; never empty.
    candidates: Box<[SocketAddr]>,
    chosen: AtomicUsize,
    found: AtomicBool,
}

impl AppAddress {
    pub(crate) fn new(first: SocketAddr, fallbacks: &[IpAddr]) -> AppAddress {
        let others = fallbacks.iter().filter(|ip| **ip != first.ip()).map(|ip| SocketAddr::new(*ip, first.port()));
        let found = AtomicBool::new(fallbacks.is_empty());
        AppAddress { candidates: [first].into_iter().chain(others).collect(), chosen: AtomicUsize::new(0), found }
    }

    pub(crate) fn get(&self) -> SocketAddr {
        self.candidates[self.chosen.load(Ordering::Relaxed)]
    }

    /// Chooses the first address that accepts a connection, unless that is done. False if none does.
    pub(crate) async fn find(&self) -> bool {
        if self.found.load(Ordering::Relaxed) {
            return true;
        }
        let Some(index) = self.first_open(self.candidates.len()).await else { return false };
        // The app may have begun to listen on all addresses between two attempts.
        self.chosen.store(self.first_open(index).await.unwrap_or(index), Ordering::Relaxed);
        self.found.store(true, Ordering::Relaxed);
        true
    }

    /// Leaves a fallback for an earlier address, since some apps listen on loopback alone while they initialize.
    pub(crate) async fn follow(&self) {
        while !self.found.load(Ordering::Relaxed) || self.chosen.load(Ordering::Relaxed) > 0 {
            sleep(RECHECK).await;
            if let Some(index) = self.first_open(self.chosen.load(Ordering::Relaxed)).await {
                self.chosen.store(index, Ordering::Relaxed);
            }
        }
    }

    async fn first_open(&self, count: usize) -> Option<usize> {
        for (index, address) in self.candidates[..count].iter().enumerate() {
            if matches!(timeout(CONNECT_TIMEOUT, connect(&(*address).into())).await, Ok(Ok(_))) {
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
        assert!(!AppAddress::new(first, &[closed]).find().await);
        assert!(AppAddress::new(first, &[]).find().await, "without fallbacks the probes decide");

        let address = AppAddress::new(first, &[first.ip(), closed, last.ip()]);
        assert_eq!((address.find().await, address.get()), (true, last));
        let _preferred = TcpListener::bind(first).await.unwrap();
        address.follow().await;
        assert_eq!(address.get(), first);

        let both_open = AppAddress::new(first, &[last.ip()]);
        assert_eq!((both_open.find().await, both_open.get()), (true, first));
    }
}
