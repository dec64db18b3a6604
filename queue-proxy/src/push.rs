//! Pushes stats to a *receiver*, the autoscaler at `ZEROSCALE_STATS_ADDR`. The stats can still be scraped too.
//!
//! One call runs at a time and only the newest report waits, so a slow receiver just misses
//! reports.

use crate::readiness::{Target, connect};
use crate::report::WireReport;
use crate::sidecar::Sidecar;
use http_proxy::protocol::grpc::{Call, Link};
use model::duration;
use proto::push::PUSH;
use proto::stats::{WireStatMessage, WireStatMessages};
use runtime::alarm::Alarm;
use runtime::backoff::Backoff;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The `User-Agent` of the sidecar's gRPC calls.
pub(crate) const USER_AGENT: &str = concat!("zeroscale-queue-proxy/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of one call. After this long, the report in flight is stale.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The size limit of the receiver's response.
const RESPONSE_BYTES_MAX: usize = 1024;
/// The first retry delay, which doubles with each failure.
const BACKOFF_FIRST: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(16);

/// How often the receiver's replicas are resolved. The interval is below the autoscaler's shortest window, so a new
/// replica gets a pod's stats before it could consider the pod idle.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(5);
/// The most addresses that are used for one name.
const REPLICAS_MAX: usize = 64;

/// Returns the addresses behind a headless Service. Only the IP family of the first address is kept, so that each
/// replica appears once.
pub(crate) async fn resolve(name: &Target) -> std::io::Result<BTreeSet<SocketAddr>> {
    let addresses = runtime::net::dns::lookup(&name.host, name.port).await?;
    let Some(first) = addresses.first() else { return Ok(BTreeSet::new()) };
    let same_family = addresses.iter().filter(|address| address.is_ipv4() == first.is_ipv4());
    Ok(same_family.take(REPLICAS_MAX).copied().collect())
}

/// Pushes one revision's stats to a receiver.
#[derive(Clone)]
pub(crate) struct Push {
    pub(crate) receiver: Target,
    pub(crate) sidecar: Arc<Sidecar>,
    /// The sidecar's newest report.
    pub(crate) reports: watch::Receiver<WireReport>,
}

/// How a connection to the receiver ended.
struct Disconnect {
    error: String,
    /// Whether the receiver accepted at least one report on the connection.
    accepted_any: bool,
}

impl Push {
    /// Pushes each report, for ever. An injected sidecar, which is one with a token, pushes to every replica.
    pub(crate) async fn run(self) {
        let is_injected = self.sidecar.config.is_injected();
        if is_injected { self.push_to_all_replicas().await } else { self.push_with_retries().await }
    }

    /// Runs one task for each address of the receiver. On Kubernetes every autoscaler replica computes its own
    /// decisions, so each needs the stats.
    async fn push_to_all_replicas(self) {
        // Each task has a `JoinSet` of its own, which aborts the task when the address is removed.
        let mut tasks = BTreeMap::<SocketAddr, JoinSet<()>>::new();
        let alarm = Alarm::new();
        loop {
            match resolve(&self.receiver).await {
                Ok(replicas) => {
                    tasks.retain(|address, _| replicas.contains(address));
                    for address in replicas {
                        tasks.entry(address).or_insert_with(|| self.spawn_push_to(address));
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot resolve ZEROSCALE_STATS_ADDR; keeping the last addresses")
                }
            }
            alarm.after(RESOLVE_INTERVAL).await;
        }
    }

    fn spawn_push_to(&self, replica: SocketAddr) -> JoinSet<()> {
        let push = Push { receiver: replica.into(), ..self.clone() };
        let mut task = JoinSet::new();
        task.spawn(push.push_with_retries());
        task
    }

    /// Pushes to the receiver for ever, and reconnects with a backoff after each failure.
    async fn push_with_retries(mut self) {
        let authority = self.receiver.authority();
        let mut backoff = Backoff::doubling_with_jitter(BACKOFF_FIRST, BACKOFF_MAX);
        loop {
            let is_reconnect = backoff.has_failed();
            let Disconnect { error, accepted_any } = self.push_until_disconnected(&authority, is_reconnect).await;
            // A receiver that accepted stats before failing is likely to be back soon.
            if accepted_any {
                backoff.reset();
            }
            if backoff.has_failed() {
                tracing::debug!(receiver = authority, error, "stats cannot be pushed still");
            } else {
                tracing::warn!(receiver = authority, error, "stats cannot be pushed");
            }
            sleep(backoff.after_failure()).await;
        }
    }

    /// Opens one connection, and pushes each report over it until something fails.
    async fn push_until_disconnected(&mut self, authority: &str, is_reconnect: bool) -> Disconnect {
        let mut accepted_any = false;
        let mut link = match self.open_link().await {
            Ok(link) => link,
            Err(error) => return Disconnect { error, accepted_any },
        };
        loop {
            tokio::select! {
                closed = link.closed() => return Disconnect { error: closed.to_string(), accepted_any },
                // `changed` cannot fail, because the sender lives as long as the sidecar.
                _ = self.reports.changed() => {}
            }
            if let Err(error) = self.push_report(&mut link, authority).await {
                return Disconnect { error, accepted_any };
            }
            if !accepted_any {
                accepted_any = true;
                tracing::info!(receiver = authority, again = is_reconnect, "stats are pushed");
            }
        }
    }

    async fn open_link(&self) -> Result<Link<TcpStream>, String> {
        let opening = async {
            let stream = connect(&self.receiver).await?;
            runtime::net::keepalive::on_upstream(&stream);
            Link::open(stream).await.map_err(|error| error.to_string())
        };
        match timeout(CONNECT_TIMEOUT, opening).await {
            Ok(result) => result,
            Err(_) => Err(format!("no connection within {}", duration::text(CONNECT_TIMEOUT))),
        }
    }

    /// Sends the newest report, and waits until the receiver has accepted it.
    async fn push_report(&mut self, link: &mut Link<TcpStream>, authority: &str) -> Result<(), String> {
        let message = self.encode_report();
        let headers = runtime::config::token::headers(self.sidecar.config.token_file.as_deref())?;
        let call = Call {
            authority,
            path: PUSH,
            user_agent: USER_AGENT,
            fields: &headers,
            message: &message,
            timeout: CALL_TIMEOUT,
            answer_max: RESPONSE_BYTES_MAX,
        };
        match timeout(CALL_TIMEOUT, link.call(&call)).await {
            Ok(Ok(reply)) => {
                self.sidecar.retirement.note_balance(proto::decode(&reply, RESPONSE_BYTES_MAX).unwrap_or_default());
                Ok(())
            }
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("no response within {}", duration::text(CALL_TIMEOUT))),
        }
    }

    /// Encodes the newest report, and marks it as seen.
    fn encode_report(&mut self) -> Vec<u8> {
        let WireReport { stat, responses } = self.reports.borrow_and_update().clone();
        let message = WireStatMessage {
            namespace: self.sidecar.config.revision.namespace.as_bytes().to_vec(),
            name: self.sidecar.config.revision.name.as_bytes().to_vec(),
            stat: Some(stat),
        };
        proto::responses::encode_with(&WireStatMessages { messages: vec![message] }, responses)
    }
}
