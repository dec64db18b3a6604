//! Exports to a collector that may be slow or unreachable.

use super::connection::Connection;
use super::messages::{ExportResponse, PartialSuccess};
use super::{metrics, spans};
use crate::component::Component;
use crate::config::Export;
use crate::metrics::{Dropped, Metrics};
use crate::trace::Span;
use bytes::Bytes;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Attempts per message. The export timeout usually ends them sooner, but it can be unlimited.
const ATTEMPTS_MAX: u32 = 6;
/// Mean delay before the first retry; it doubles with each attempt.
const FIRST_BACKOFF: Duration = Duration::from_secs(1);
/// Longest delay that a collector can request.
const THROTTLE_MAX: Duration = Duration::from_secs(300);

/// Why an attempt failed.
pub(super) enum SendError {
    /// The connection failed; retry on a new one.
    Transport(String),
    /// The collector allows a retry, and may have named a delay.
    Retryable(String, Option<Duration>),
    Permanent(String),
}

impl SendError {
    pub(super) fn transport(error: impl std::fmt::Display) -> SendError {
        SendError::Transport(error.to_string())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    Metrics,
    Traces,
}

impl Signal {
    pub(super) fn method(self) -> &'static str {
        match self {
            Signal::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
            Signal::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Signal::Metrics => "metrics",
            Signal::Traces => "traces",
        }
    }
}

/// The exporter of one signal to one collector.
pub(crate) struct Exporter {
    export: Export,
    component: Component,
    signal: Signal,
    state: Mutex<State>,
    dropped: Arc<Dropped>,
}

#[derive(Default)]
struct State {
    idle: Option<Connection>,
    /// The end of a delay that the collector requested. It also holds back later messages.
    throttled_until: Option<Instant>,
    /// Failures and partial successes are logged when they begin, not for each message.
    failing: bool,
    rejecting: bool,
}

impl Exporter {
    pub(crate) fn new(export: Export, component: Component, signal: Signal, dropped: Arc<Dropped>) -> Exporter {
        Exporter { export, component, signal, state: Mutex::default(), dropped }
    }

    pub(crate) async fn send_metrics(&self, all: &Metrics) -> bool {
        let message = metrics::message(self.component, &all.read(), &self.dropped).encode_to_vec();
        self.send(message).await
    }

    pub(crate) async fn send_spans(&self, all: &[Span], resource: &[(String, String)]) -> bool {
        let message = spans::message(all, resource).encode_to_vec();
        self.send(message).await
    }

    /// True when the collector accepted the message, even in part.
    async fn send(&self, message: Vec<u8>) -> bool {
        let state = &mut *self.state.lock().await;
        if let Some(until) = state.throttled_until {
            tokio::time::sleep_until(until).await;
        }
        let sent = tokio::time::timeout(self.export.timeout, self.with_retries(state, message.into())).await;
        match sent.unwrap_or_else(|_| Err("no response within OTEL_EXPORTER_OTLP_TIMEOUT".to_owned())) {
            Ok(response) => {
                if std::mem::take(&mut state.failing) {
                    tracing::info!(signal = self.signal.name(), "the collector takes telemetry again");
                }
                self.count_rejected(state, response);
                true
            }
            Err(error) => {
                self.dropped.add_export();
                if !std::mem::replace(&mut state.failing, true) {
                    let signal = self.signal.name();
                    let collector = self.export.endpoint.authority();
                    tracing::warn!(signal, collector, error, "the collector does not take telemetry");
                }
                false
            }
        }
    }

    fn count_rejected(&self, state: &mut State, response: Bytes) {
        let partial = ExportResponse::decode(response).ok().and_then(|response| response.partial_success);
        let PartialSuccess { rejected, error_message: error } = partial.unwrap_or_default();
        let rejected = usize::try_from(rejected).unwrap_or(0);
        match self.signal {
            Signal::Metrics => self.dropped.add_points(rejected),
            Signal::Traces => self.dropped.add_spans(rejected),
        }
        // A message with nothing rejected is a warning from the collector.
        let rejecting = rejected > 0 || !error.is_empty();
        if rejecting && !state.rejecting {
            tracing::warn!(signal = self.signal.name(), rejected, error, "the collector reported a partial success");
        }
        state.rejecting = rejecting;
    }

    async fn with_retries(&self, state: &mut State, message: Bytes) -> Result<Bytes, String> {
        let started = Instant::now();
        let mut attempts = 0;
        loop {
            let reused = state.idle.is_some();
            let (error, throttle) = match self.attempt(&mut state.idle, &message).await {
                Ok(response) => return Ok(response),
                Err(SendError::Permanent(error)) => return Err(error),
                // The collector may have closed the idle connection: reconnect at once.
                Err(SendError::Transport(_)) if reused => continue,
                Err(SendError::Transport(error)) => (error, None),
                Err(SendError::Retryable(error, delay)) => (error, delay.map(|delay| delay.min(THROTTLE_MAX))),
            };
            state.throttled_until = throttle.map(|delay| Instant::now() + delay);
            // Jitter keeps the pods of a cluster from retrying in step.
            let backoff = (FIRST_BACKOFF * (1 << attempts)).mul_f64(0.5 + fastrand::f64());
            let delay = backoff.max(throttle.unwrap_or_default());
            attempts += 1;
            if attempts == ATTEMPTS_MAX || started.elapsed() + delay >= self.export.timeout {
                return Err(error);
            }
            tracing::debug!(signal = self.signal.name(), error, ?delay, "retrying an export");
            tokio::time::sleep(delay).await;
        }
    }

    /// Takes the connection out of `idle` while it is in use, so that a timeout closes it.
    async fn attempt(&self, idle: &mut Option<Connection>, message: &Bytes) -> Result<Bytes, SendError> {
        let mut connection = match idle.take() {
            Some(connection) => connection,
            None => Box::pin(Connection::open(&self.export, self.signal)).await?,
        };
        let agent = format!("zeroscale-{}/{}", self.component.name(), env!("CARGO_PKG_VERSION"));
        let sent = connection.send(&self.export, self.signal, &agent, message).await;
        if !matches!(sent, Err(SendError::Transport(_))) {
            *idle = Some(connection);
        }
        sent
    }
}
