//! Pushes stats to `ZEROSCALE_STATS_ADDR`, in addition to being scraped.
//!
//! One call runs at a time and only the newest report waits, so a slow receiver just misses
//! reports.

use crate::readiness::{Target, connect};
use crate::report::WireReport;
use http_proxy::protocol::grpc::{Call, Link};
use model::duration;
use model::revision::RevisionId;
use proto::push::PUSH;
use proto::stats::{WireStatMessage, WireStatMessages};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The `User-Agent` of our calls.
pub(crate) const AGENT: &str = concat!("zeroscale-queue-proxy/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this long, the report in flight is stale.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The response is empty.
const RESPONSE_BYTES_MAX: usize = 1024;
/// The first retry delay, which doubles with each failure.
const PAUSE_FIRST: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(16);

/// How often the receiver's replicas are resolved. It is below the shortest window, so a new replica gets a pod's stats
/// before it could consider the pod idle.
const RESOLVE_EVERY: Duration = Duration::from_secs(5);
/// Most addresses used per name.
const REPLICAS_MAX: usize = 64;

/// The addresses behind a headless Service, in one IP family so that each replica is there once.
pub(crate) async fn resolve(name: &Target) -> std::io::Result<BTreeSet<SocketAddr>> {
    let all: Vec<SocketAddr> = tokio::net::lookup_host((name.host.as_str(), name.port)).await?.collect();
    Ok(all.iter().filter(|address| address.is_ipv4() == all[0].is_ipv4()).take(REPLICAS_MAX).copied().collect())
}

/// Pushes one revision's stats to a receiver.
#[derive(Clone)]
pub(crate) struct Push {
    pub(crate) receiver: Target,
    pub(crate) revision: RevisionId,
    pub(crate) token_file: Option<PathBuf>,
    /// Each report as it is made.
    pub(crate) reports: watch::Receiver<WireReport>,
}

impl Push {
    /// Pushes each report, for ever.
    pub(crate) async fn run(self) {
        if self.token_file.is_some() { self.push_to_all().await } else { self.push().await }
    }

    /// On Kubernetes every autoscaler replica decides, so each needs the stats.
    async fn push_to_all(self) {
        let mut pushes = BTreeMap::<SocketAddr, JoinSet<()>>::new();
        loop {
            match resolve(&self.receiver).await {
                Ok(replicas) => {
                    pushes.retain(|address, _| replicas.contains(address));
                    for address in replicas {
                        let start = || JoinSet::from_iter([Push { receiver: address.into(), ..self.clone() }.push()]);
                        pushes.entry(address).or_insert_with(start);
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot resolve ZEROSCALE_STATS_ADDR; keeping the last addresses")
                }
            }
            sleep(RESOLVE_EVERY).await;
        }
    }

    async fn push(mut self) {
        let receiver = self.receiver.authority();
        let mut failures = None;
        loop {
            let (error, taken) = self.connection(&receiver, failures).await;
            // A receiver that accepted stats before failing is likely to be back soon.
            let row = if taken { 0 } else { failures.unwrap_or(0) };
            if row == 0 {
                tracing::warn!(receiver, error, "stats cannot be pushed");
            } else {
                tracing::debug!(receiver, error, "stats cannot be pushed still");
            }
            failures = Some(row.saturating_add(1));
            // Jitter keeps sidecars that lost the same receiver from reconnecting together.
            sleep(pause(row).mul_f64(0.5 + fastrand::f64() / 2.0)).await;
        }
    }

    /// Pushes over one connection until it fails. Returns the error, and whether any report was accepted.
    async fn connection(&mut self, receiver: &str, failures: Option<u32>) -> (String, bool) {
        let opened = timeout(CONNECT_TIMEOUT, async {
            let stream = connect(&self.receiver).await?;
            runtime::net::keepalive::on_upstream(&stream);
            Link::open(stream).await.map_err(|error| error.to_string())
        });
        let mut link = match opened.await {
            Ok(Ok(link)) => link,
            Ok(Err(error)) => return (error, false),
            Err(_) => return (format!("no connection within {}", duration::text(CONNECT_TIMEOUT)), false),
        };
        let mut taken = false;
        loop {
            tokio::select! {
                closed = link.closed() => return (closed.to_string(), taken),
                // The sender lives as long as the sidecar.
                _ = self.reports.changed() => {}
            }
            let message = self.message();
            let headers = match runtime::config::token::headers(self.token_file.as_deref()) {
                Ok(headers) => headers,
                Err(error) => return (error, taken),
            };
            let call = Call {
                authority: receiver,
                path: PUSH,
                user_agent: AGENT,
                fields: &headers,
                message: &message,
                timeout: CALL_TIMEOUT,
                answer_max: RESPONSE_BYTES_MAX,
            };
            match timeout(CALL_TIMEOUT, link.call(&call)).await {
                Ok(Ok(_)) if taken => {}
                Ok(Ok(_)) => {
                    taken = true;
                    let again = failures.is_some();
                    tracing::info!(receiver, again, "stats are pushed");
                }
                Ok(Err(error)) => return (error.to_string(), taken),
                Err(_) => return (format!("no response within {}", duration::text(CALL_TIMEOUT)), taken),
            }
        }
    }

    /// Encodes the newest report.
    fn message(&mut self) -> Vec<u8> {
        let WireReport { stat, responses } = self.reports.borrow_and_update().clone();
        let message = WireStatMessage {
            namespace: self.revision.namespace.as_bytes().to_vec(),
            name: self.revision.name.as_bytes().to_vec(),
            stat: Some(stat),
        };
        proto::responses::encode_with(&WireStatMessages { messages: vec![message] }, responses)
    }
}

/// The retry delay after `row` earlier consecutive failures.
fn pause(row: u32) -> Duration {
    PAUSE_FIRST.saturating_mul(2_u32.saturating_pow(row)).min(PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pauses_grow_to_a_cap() {
        let pauses: Vec<_> = (0..7).map(|row| pause(row).as_millis()).collect();
        assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 16_000, 16_000]);
        assert_eq!(pause(u32::MAX), PAUSE_MAX);
    }
}
