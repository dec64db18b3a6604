//! Looks up the names of ExternalName Services.

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The system's resolver does not tell a record's lifetime.
pub(super) const REFRESH: Duration = Duration::from_secs(10);
/// Includes the wait for a turn, so it also bounds how long DNS delays readiness.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A name and its addresses, or `None` if the lookup failed.
type Outcome = (Arc<str>, Option<Vec<IpAddr>>);

/// The lookups in progress, at most one per name.
#[derive(Default)]
pub(crate) struct Lookups {
    names: HashSet<Arc<str>>,
    running: FuturesUnordered<BoxFuture<'static, Outcome>>,
}

impl Lookups {
    pub(super) fn start(&mut self, host: Arc<str>) {
        if self.names.insert(host.clone()) {
            self.running.push(Box::pin(async move {
                let result = async { tokio::time::timeout(TIMEOUT, resolve(host.clone())).await? }.await;
                let found = result.inspect_err(|error| tracing::warn!(%host, %error, "cannot resolve an ExternalName"));
                (host, found.ok())
            }));
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.names.is_empty()
    }

    pub(super) async fn next(&mut self) -> Option<Outcome> {
        self.running.next().await.inspect(|(host, _)| _ = self.names.remove(host))
    }
}

async fn resolve(host: Arc<str>) -> std::io::Result<Vec<IpAddr>> {
    let addresses = runtime::net::dns::lookup(&host, 0).await?;
    Ok(addresses.iter().map(|address| address.ip()).filter(is_allowed).collect())
}

/// The API server's rule for endpoints. It keeps a route from exposing the pod's loopback or a link-local service.
pub(super) fn is_allowed(ip: &IpAddr) -> bool {
    let ip = ip.to_canonical();
    let link_local = match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !(link_local || ip.is_loopback() || ip.is_unspecified() || ip.is_multicast())
}

#[cfg(test)]
mod tests {
    #[test]
    fn local_addresses_are_not_backends() {
        let is_allowed = |text: &str| super::is_allowed(&text.parse().unwrap());
        assert!(["10.0.0.1", "fd00::1"].into_iter().all(is_allowed));
        assert!(!["127.0.0.2", "::ffff:127.0.0.1", "0.0.0.0", "169.254.0.1", "fe80::1"].into_iter().any(is_allowed));
    }
}
