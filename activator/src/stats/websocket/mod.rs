//! Reports stats over Knative's WebSocket stat link. [`super::grpc`] is our own transport.
//!
//! One task sends all batches, so they stay in order. While the link is down, they wait in the `backlog`. Pokes are
//! delivered at least once: a poke that no pong has confirmed is sent again after reconnecting.
//!
//! Strict mode, like Knative, drops stats while disconnected.

mod backlog;
mod backoff;
mod connection;

use crate::metrics::{LinkMetrics, count_lost_connection};
use backlog::Backlog;
use backoff::{Backoff, Delay};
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
/// The path at which the autoscaler accepts stats.
const PATH: &str = "/";

/// The state of the activator's connection to the autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The activator has never been connected.
    NeverYet,
    /// The activator is connected.
    Up,
    /// The activator has lost its connection.
    Lost,
}

/// The settings of the WebSocket link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The autoscaler's `host:port`.
    pub autoscaler: String,
    /// In strict mode, stats that cannot be sent at once are dropped.
    pub compat: Compat,
}

/// Sends the batches from `stats` to the autoscaler, and publishes the connection's state in `reach`. When `shutdown`
/// drains, it tries to send the remaining batches and returns.
pub async fn run(settings: Settings, stats: StatSource, reach: watch::Sender<Reach>, shutdown: Shutdown) {
    let Settings { autoscaler, compat } = settings;
    let mut link =
        Link { backlog: Backlog::default(), stats, compat, metrics: LinkMetrics::new(), has_new_stats: false };
    let mut backoff = Backoff::new(compat);
    loop {
        link.has_new_stats = false;
        let Some(connected) = link.queue_stats_during(&shutdown, connect(&autoscaler, compat)).await else { return };
        let delay = match connected {
            Ok(connection) => {
                tracing::info!(autoscaler, "connected to the autoscaler");
                reach.send_replace(Reach::Up);
                let connected_at = Instant::now();
                let result = connection.run(&mut link, &shutdown).await;
                reach.send_replace(Reach::Lost);
                let Err(why) = result else { return };
                count_lost_connection();
                tracing::warn!(autoscaler, why, "lost the connection to the autoscaler");
                backoff.after_lost_connection(connected_at.elapsed())
            }
            Err(error) => {
                tracing::warn!(autoscaler, error, "the autoscaler cannot be reached");
                backoff.after_failure()
            }
        };
        if link.back_off(&shutdown, delay).await.is_none() {
            return;
        }
    }
}

/// The state that survives a reconnect.
struct Link {
    backlog: Backlog,
    stats: StatSource,
    compat: Compat,
    metrics: LinkMetrics,
    /// Whether stats have arrived since the last connection attempt began.
    has_new_stats: bool,
}

impl Link {
    /// Awaits `work`, and queues stats meanwhile. Returns `None` at shutdown, or when the source of stats closes.
    async fn queue_stats_during<F: Future>(&mut self, shutdown: &Shutdown, work: F) -> Option<F::Output> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                output = &mut work => return Some(output),
                () = shutdown.draining() => return None,
                batch = self.stats.next() => self.queue_while_disconnected(batch?),
            }
        }
    }

    /// Waits before the next attempt to connect, and queues stats meanwhile. New stats shorten the wait. Returns `None`
    /// at shutdown, or when the source of stats closes.
    async fn back_off(&mut self, shutdown: &Shutdown, delay: Delay) -> Option<()> {
        let began = Instant::now();
        loop {
            let wait = if self.has_new_stats { delay.with_stats } else { delay.idle };
            tokio::select! {
                () = sleep_until(began + wait) => return Some(()),
                () = shutdown.draining() => return None,
                batch = self.stats.next() => self.queue_while_disconnected(batch?),
            }
        }
    }

    fn queue_while_disconnected(&mut self, batch: StatBatch) {
        self.backlog.push(batch);
        self.has_new_stats = true;
        if self.compat == Compat::Strict {
            self.backlog.clear();
        }
        self.metrics.count_dropped(self.backlog.take_dropped());
    }
}

async fn connect(autoscaler: &str, compat: Compat) -> Result<Connection, String> {
    let connecting = timeout(HANDSHAKE_TIMEOUT, Client::connect(autoscaler, PATH));
    let client = connecting.await.map_err(|_| format!("no connection within {HANDSHAKE_TIMEOUT:?}"))??;
    Ok(Connection::new(client, compat))
}
