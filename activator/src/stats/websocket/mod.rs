//! Reports stats over Knative's WebSocket stat link. [`super::grpc`] is our own transport.
//!
//! One task sends, so batches stay in order; while disconnected they wait in the `backlog`. Pokes
//! are delivered at least once: one that no pong has confirmed is resent after reconnecting.
//!
//! Strict mode, like Knative, drops stats while disconnected.

mod backlog;
mod backoff;
mod connection;

use crate::metrics::LinkMetrics;
use backlog::Backlog;
use backoff::{Backoff, Pause};
use connection::Connection;
use http_proxy::protocol::websocket::client::Client;
use model::compat::Compat;
use model::stat::StatBatch;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSource;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

/// How long a connection and its handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Where the autoscaler takes stats.
const PATH: &str = "/";

/// Whether the autoscaler is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Never connected.
    NeverYet,
    Up,
    /// Disconnected after an earlier connection.
    Lost,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `host:port` of the autoscaler.
    pub autoscaler: String,
    /// Strict: what cannot be sent at once is lost.
    pub compat: Compat,
}

/// Sends all that comes from `stats`, until `shutdown` drains and what was
/// there has been sent, or cannot be.
pub async fn run(settings: Settings, stats: StatSource, reach: watch::Sender<Reach>, shutdown: Shutdown) {
    let metrics = LinkMetrics::new();
    let mut link = Link { backlog: Backlog::default(), stats, settings, metrics, news: false };
    let mut backoff = Backoff::new(link.settings.compat);
    loop {
        link.news = false;
        let mut pause = Pause::default();
        match link.meanwhile(&shutdown, open(&link.settings.clone())).await {
            None => return,
            Some(Err(error)) => {
                tracing::warn!(autoscaler = link.settings.autoscaler, error, "the autoscaler cannot be reached");
                pause = backoff.failed();
            }
            Some(Ok(connection)) => {
                tracing::info!(autoscaler = link.settings.autoscaler, "connected to the autoscaler");
                reach.send_replace(Reach::Up);
                let since = Instant::now();
                let ended = connection.run(&mut link, &shutdown).await;
                reach.send_replace(Reach::Lost);
                match ended {
                    Ok(()) => return,
                    Err(why) => {
                        link.metrics.lost();
                        tracing::warn!(
                            autoscaler = link.settings.autoscaler,
                            why,
                            "lost the connection to the autoscaler"
                        );
                        pause = backoff.lost_after(since.elapsed()).max(pause);
                    }
                }
            }
        }
        if link.rest(&shutdown, pause).await.is_none() {
            return;
        }
    }
}

/// The state that survives a reconnect.
struct Link {
    backlog: Backlog,
    stats: StatSource,
    settings: Settings,
    metrics: LinkMetrics,
    /// Whether stats arrived since the last connection attempt.
    news: bool,
}

impl Link {
    /// Queues stats while `work` runs; `None` on shutdown.
    async fn meanwhile<F: Future>(&mut self, shutdown: &Shutdown, work: F) -> Option<F::Output> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return Some(done),
                () = shutdown.draining() => return None,
                batch = self.stats.next() => self.keep(batch?),
            }
        }
    }

    /// Backs off, for less time if stats arrive; `None` on shutdown.
    async fn rest(&mut self, shutdown: &Shutdown, pause: Pause) -> Option<()> {
        let began = Instant::now();
        loop {
            let span = if self.news { pause.with_news } else { pause.quiet };
            tokio::select! {
                () = sleep_until(began + span) => return Some(()),
                () = shutdown.draining() => return None,
                batch = self.stats.next() => self.keep(batch?),
            }
        }
    }

    /// Queues a batch while disconnected.
    fn keep(&mut self, batch: StatBatch) {
        self.take(batch);
        self.news = true;
        if self.settings.compat == Compat::Strict {
            self.backlog.clear();
        }
        self.metrics.dropped(self.backlog.take_dropped());
    }

    fn take(&mut self, batch: StatBatch) {
        self.backlog.push(batch);
    }
}

async fn open(settings: &Settings) -> Result<Connection, String> {
    let connecting = timeout(HANDSHAKE_TIMEOUT, Client::connect(&settings.autoscaler, PATH));
    let client = connecting.await.map_err(|_| format!("no connection within {HANDSHAKE_TIMEOUT:?}"))??;
    Ok(Connection::new(client, settings.compat))
}
