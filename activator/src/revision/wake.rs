//! The phases of a wake-up from zero, for metrics, logs, traces and response headers.

use crate::metrics::{Metrics, PHASES};
use crate::revision::Revision;
use http::header::{HeaderMap, HeaderName, HeaderValue};
use http_proxy::message::headers;
use model::revision::RevisionId;
use observe::RequestTelemetry;
use runtime::clock;
use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

const SERVER_TIMING: HeaderName = HeaderName::from_static("server-timing");

/// One wake-up. Each time is recorded once.
#[derive(Debug)]
pub(crate) struct Wake {
    began: Instant,
    signalled: OnceLock<Instant>,
    ordered: OnceLock<Instant>,
    ready: OnceLock<Instant>,
    app_start: OnceLock<Duration>,
    logged: AtomicBool,
    /// A trace shows it.
    traced: AtomicBool,
}

impl Wake {
    pub(crate) fn begin() -> Wake {
        Wake {
            began: Instant::now(),
            signalled: OnceLock::new(),
            ordered: OnceLock::new(),
            ready: OnceLock::new(),
            app_start: OnceLock::new(),
            logged: AtomicBool::new(false),
            traced: AtomicBool::new(false),
        }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// The poke has been sent.
    pub(crate) fn signalled(&self) {
        let _ = self.signalled.set(Instant::now());
    }

    /// The platform shows a pod that starts.
    pub(crate) fn ordered(&self) {
        let _ = self.ordered.set(Instant::now());
    }

    /// A pod is ready; how long its app took to start.
    pub(crate) fn ready(&self, app_start: Option<Duration>) {
        self.ordered();
        let _ = self.ready.set(Instant::now());
        if let Some(span) = app_start {
            let _ = self.app_start.set(span);
        }
    }

    /// A busy activator may see a pod's start late, or only once it is ready. The app's own start time tells better.
    fn start_began(&self) -> Option<Instant> {
        let by_app = self.ready.get().zip(self.app_start()).and_then(|(ready, took)| ready.checked_sub(took));
        self.ordered.get().copied().into_iter().chain(by_app).min()
    }

    /// Records a finished wake-up.
    pub(crate) fn record(&self, metrics: &Metrics, revision: &RevisionId) {
        metrics.woken(self.took(), self.app_start());
        let app_ms = self.app_start().map(|span| span.as_millis() as u64);
        tracing::info!(%revision, took_ms = self.took().as_millis() as u64, app_ms, "woke up");
    }

    /// From the first request to the first ready pod.
    pub(crate) fn took(&self) -> Duration {
        self.ready.get().map_or_else(|| self.elapsed(), |ready| *ready - self.began)
    }

    /// The part of it that is the app's own start.
    pub(crate) fn app_start(&self) -> Option<Duration> {
        self.app_start.get().copied()
    }
}

/// A request that waited for a wake-up.
pub(crate) struct ColdStart {
    wake: Arc<Wake>,
    arrived: Instant,
    granted: Instant,
    connected: Arc<OnceLock<Instant>>,
}

impl ColdStart {
    /// The request has just got a slot.
    pub(crate) fn granted(wake: Arc<Wake>, arrived: Instant) -> ColdStart {
        ColdStart { wake, arrived, granted: Instant::now(), connected: Arc::default() }
    }

    /// Starts an attempt, and returns where the pool records when it has a connection.
    pub(crate) fn connecting(&mut self) -> Arc<OnceLock<Instant>> {
        self.connected = Arc::default();
        self.connected.clone()
    }

    /// Adds the timing headers. The wake-up's first response also records the phases, and its first
    /// sampled one gets their spans.
    pub(crate) fn responded(
        &self,
        fields: &mut HeaderMap,
        metrics: &Metrics,
        revision: &Revision,
        telemetry: &mut RequestTelemetry,
    ) {
        let phases = self.phases();
        let waited = self.granted.saturating_duration_since(self.arrived);
        fields.insert(headers::COLD_START, HeaderValue::from(u64::try_from(waited.as_millis()).unwrap_or(u64::MAX)));
        if let Ok(line) = HeaderValue::from_str(&server_timing(&phases)) {
            // Appended, so that the app's own timings stay.
            fields.append(SERVER_TIMING, line);
        }
        if telemetry.is_recorded() && !self.wake.traced.swap(true, Ordering::Relaxed) {
            let stages: [_; PHASES.len()] = std::array::from_fn(|at| (PHASES[at], phases[at]));
            telemetry.stages("wake", clock::at(self.wake.began), &stages);
        }
        if !self.wake.logged.swap(true, Ordering::Relaxed) {
            metrics.cold_start(&phases);
            revision.events.lock().cold_start(phases);
            let [signal, order, start, ready, connect, first_byte] = phases.map(|span| span.as_micros() as u64);
            let app = self.wake.app_start().map(|span| span.as_micros() as u64);
            tracing::info!(
                revision = %revision.id, signal, order, start, app, ready, connect, first_byte,
                "cold start, in microseconds"
            );
        }
    }

    fn phases(&self) -> [Duration; 6] {
        let wake = &self.wake;
        let mut last = wake.began;
        let connected = self.connected.get().copied().unwrap_or(self.granted);
        let moments = [
            wake.signalled.get().copied(),
            wake.start_began(),
            wake.ready.get().copied(),
            Some(self.granted),
            Some(connected),
            Some(Instant::now()),
        ];
        // A moment that was not seen makes its phase empty and the next one longer.
        moments.map(|moment| {
            let moment = moment.unwrap_or(last).max(last);
            moment - std::mem::replace(&mut last, moment)
        })
    }
}

fn server_timing(phases: &[Duration; 6]) -> String {
    let mut line = String::with_capacity(160);
    for (name, span) in PHASES.iter().zip(phases) {
        let comma = if line.is_empty() { "" } else { ", " };
        let _ = write!(line, "{comma}wake_{name};dur={:.3}", span.as_secs_f64() * 1000.0);
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_phases_follow_each_other_without_a_gap() {
        let ms = Duration::from_millis;
        let wake = Arc::new(Wake::begin());
        let arrived = Instant::now();
        let pass = |millis| tokio::time::advance(ms(millis));
        pass(1).await;
        wake.signalled();
        pass(2).await;
        wake.ordered();
        pass(30).await;
        wake.ready(Some(ms(20)));
        pass(4).await;
        let cold = ColdStart::granted(wake.clone(), arrived);
        pass(5).await;
        cold.connected.set(Instant::now()).unwrap();
        pass(6).await;
        assert_eq!(cold.phases(), [1, 2, 30, 4, 5, 6].map(ms));
        assert_eq!((wake.took(), wake.app_start()), (ms(33), Some(ms(20))));
        let line = server_timing(&cold.phases());
        assert!(line.starts_with("wake_signal;dur=1.000, wake_order;dur=2.000, wake_start;dur=30.000, "), "{line}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_apps_start_is_no_part_of_the_order_when_the_pod_is_first_seen_ready() {
        let wake = Arc::new(Wake::begin());
        tokio::time::advance(Duration::from_millis(30)).await;
        wake.ready(Some(Duration::from_millis(25)));
        let phases = ColdStart::granted(wake, Instant::now()).phases();
        assert_eq!(phases.map(|span| span.as_millis()), [0, 5, 25, 0, 0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unobserved_phase_has_zero_duration() {
        let wake = Arc::new(Wake::begin());
        tokio::time::advance(Duration::from_millis(7)).await;
        wake.ready(None);
        let phases = ColdStart::granted(wake, Instant::now()).phases();
        assert_eq!(phases.map(|span| span.as_millis()), [0, 7, 0, 0, 0, 0]);
    }
}
