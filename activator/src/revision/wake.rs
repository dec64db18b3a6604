//! Times the phases of a wake-up from zero, for metrics, logs, traces and response headers.
//!
//! A [`Wake`] is shared by all requests that wait for the first pod, and times the phases until that pod is ready. Each
//! of those requests then has a [`ColdStart`], which times the remaining phases until its response.

use crate::metrics::{Metrics, PHASES};
use crate::revision::Revision;
use http_proxy::message::fields::Fields;
use http_proxy::message::headers;
use model::revision::RevisionId;
use request_telemetry::RequestTelemetry;
use runtime::clock;
use std::fmt::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// One wake-up. Each of its times is recorded only once.
#[derive(Debug)]
pub(crate) struct Wake {
    /// When the first request was counted.
    began: Instant,
    /// When that request was reported to the autoscaler.
    signalled: OnceLock<Instant>,
    /// When the platform first listed a starting pod.
    ordered: OnceLock<Instant>,
    /// When the first pod became active.
    ready: OnceLock<Instant>,
    /// How long the app took to start, according to the platform.
    app_start: OnceLock<Duration>,
    /// Whether a response has recorded the phases in the log and the metrics.
    is_logged: AtomicBool,
    /// Whether a request's trace shows the phases.
    is_traced: AtomicBool,
}

impl Wake {
    pub(crate) fn begin() -> Wake {
        Wake {
            began: Instant::now(),
            signalled: OnceLock::new(),
            ordered: OnceLock::new(),
            ready: OnceLock::new(),
            app_start: OnceLock::new(),
            is_logged: AtomicBool::new(false),
            is_traced: AtomicBool::new(false),
        }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Records that the first request has been reported to the autoscaler.
    pub(crate) fn mark_signalled(&self) {
        let _ = self.signalled.set(Instant::now());
    }

    /// Records that the platform lists a starting pod.
    pub(crate) fn mark_ordered(&self) {
        let _ = self.ordered.set(Instant::now());
    }

    /// Records that a pod is active, and how long its app took to start.
    pub(crate) fn mark_ready(&self, app_start: Option<Duration>) {
        // The pod may never have been listed as starting.
        self.mark_ordered();
        let _ = self.ready.set(Instant::now());
        if let Some(app_start) = app_start {
            let _ = self.app_start.set(app_start);
        }
    }

    /// Returns when the pod began to start.
    ///
    /// A busy activator may learn of a starting pod late, or only once the pod is ready. The ready time minus the
    /// app's start duration is therefore used if it is earlier.
    fn start_began(&self) -> Option<Instant> {
        let app_began = self.app_began();
        let ordered = self.ordered.get().copied();
        [ordered, app_began].into_iter().flatten().min()
    }

    fn app_began(&self) -> Option<Instant> {
        self.ready.get()?.checked_sub(self.app_start()?)
    }

    /// Records a finished wake-up in the metrics and the log.
    pub(crate) fn record(&self, metrics: &Metrics, revision: &RevisionId) {
        metrics.woken(self.took(), self.app_start());
        let app_ms = self.app_start().map(|duration| duration.as_millis() as u64);
        tracing::info!(%revision, took_ms = self.took().as_millis() as u64, app_ms, "woke up");
    }

    /// Returns the time from the first request to the first active pod, or until now if no pod is active yet.
    pub(crate) fn took(&self) -> Duration {
        match self.ready.get() {
            Some(ready) => *ready - self.began,
            None => self.elapsed(),
        }
    }

    /// Returns how long the app itself took to start.
    pub(crate) fn app_start(&self) -> Option<Duration> {
        self.app_start.get().copied()
    }
}

/// The times of one request that waited for a wake-up.
pub(crate) struct ColdStart {
    wake: Arc<Wake>,
    arrived: Instant,
    /// When the request got its slot.
    granted: Instant,
    /// When the current attempt got its connection.
    connected: Arc<OnceLock<Instant>>,
}

impl ColdStart {
    /// Starts timing a request that has just been granted a slot.
    pub(crate) fn granted(wake: Arc<Wake>, arrived: Instant) -> ColdStart {
        ColdStart { wake, arrived, granted: Instant::now(), connected: Arc::default() }
    }

    /// Begins an attempt, and returns the cell in which the pool records when it has a connection.
    pub(crate) fn begin_attempt(&mut self) -> Arc<OnceLock<Instant>> {
        self.connected = Arc::default();
        self.connected.clone()
    }

    /// Adds the timing headers to the request's response.
    ///
    /// The first response of a wake-up also records the phases in the metrics and the log. The first response that is
    /// traced gets a span for each phase.
    pub(crate) fn record_response(
        &self,
        fields: &mut Fields,
        metrics: &Metrics,
        revision: &Revision,
        telemetry: &mut RequestTelemetry,
    ) {
        let phases = self.phases();
        let waited = self.granted.saturating_duration_since(self.arrived);
        let waited_millis = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
        fields.set_header(headers::COLD_START.as_str(), waited_millis.to_string().as_bytes());
        // The header is appended, so that the app's own timings stay.
        fields.append_header("server-timing", server_timing(&phases).as_bytes());
        if telemetry.is_recorded() && !self.wake.is_traced.swap(true, Ordering::Relaxed) {
            let stages: [_; PHASES.len()] = std::array::from_fn(|index| (PHASES[index], phases[index]));
            telemetry.stages("wake", clock::at(self.wake.began), &stages);
        }
        if !self.wake.is_logged.swap(true, Ordering::Relaxed) {
            metrics.cold_start(&phases);
            revision.events.lock().cold_start(phases);
            let [signal, order, start, ready, connect, first_byte] = phases.map(|phase| phase.as_micros() as u64);
            let app = self.wake.app_start().map(|duration| duration.as_micros() as u64);
            tracing::debug!(
                revision = %revision.id, signal, order, start, app, ready, connect, first_byte,
                "cold start, in microseconds"
            );
        }
    }

    /// Returns the duration of each of the [`PHASES`]. The last phase ends now.
    fn phases(&self) -> [Duration; 6] {
        let wake = &self.wake;
        let connected = self.connected.get().copied().unwrap_or(self.granted);
        let phase_ends = [
            wake.signalled.get().copied(),
            wake.start_began(),
            wake.ready.get().copied(),
            Some(self.granted),
            Some(connected),
            Some(Instant::now()),
        ];
        let mut phases = [Duration::ZERO; 6];
        let mut start = wake.began;
        for (phase, end) in phases.iter_mut().zip(phase_ends) {
            // A phase whose end was not observed stays empty, and its time counts towards the next phase.
            let end = end.unwrap_or(start).max(start);
            *phase = end - start;
            start = end;
        }
        phases
    }
}

/// Formats the phases as the value of a `Server-Timing` header, in milliseconds.
fn server_timing(phases: &[Duration; 6]) -> String {
    let mut line = String::with_capacity(160);
    for (name, duration) in PHASES.iter().zip(phases) {
        let comma = if line.is_empty() { "" } else { ", " };
        let _ = write!(line, "{comma}wake_{name};dur={:.3}", duration.as_secs_f64() * 1000.0);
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
        wake.mark_signalled();
        pass(2).await;
        wake.mark_ordered();
        pass(30).await;
        wake.mark_ready(Some(ms(20)));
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
        wake.mark_ready(Some(Duration::from_millis(25)));
        let phases = ColdStart::granted(wake, Instant::now()).phases();
        assert_eq!(phases.map(|span| span.as_millis()), [0, 5, 25, 0, 0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unobserved_phase_has_zero_duration() {
        let wake = Arc::new(Wake::begin());
        tokio::time::advance(Duration::from_millis(7)).await;
        wake.mark_ready(None);
        let phases = ColdStart::granted(wake, Instant::now()).phases();
        assert_eq!(phases.map(|span| span.as_millis()), [0, 7, 0, 0, 0, 0]);
    }
}
