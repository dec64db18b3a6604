//! Counters of dropped telemetry.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts of dropped telemetry. Telemetry never blocks a request or grows without bound, so a full queue drops.
#[derive(Debug, Default)]
pub(crate) struct Dropped {
    spans: AtomicU64,
    exports: AtomicU64,
    /// Metric data points that a collector rejected.
    points: AtomicU64,
}

impl Dropped {
    /// Dropped lines of the request log and the process log.
    pub(crate) fn lines(&self) -> u64 {
        runtime::telemetry::log_writer::dropped()
    }

    pub(crate) fn spans(&self) -> u64 {
        self.spans.load(Ordering::Relaxed)
    }

    /// Exports that no collector accepted.
    pub(crate) fn exports(&self) -> u64 {
        self.exports.load(Ordering::Relaxed)
    }

    pub(crate) fn add_spans(&self, count: usize) {
        self.spans.fetch_add(u64::try_from(count).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(crate) fn add_points(&self, count: usize) {
        self.points.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Each counter with the value of its `what` label.
    pub(crate) fn by_label(&self) -> [(&'static str, u64); 4] {
        let points = self.points.load(Ordering::Relaxed);
        [("exports", self.exports()), ("lines", self.lines()), ("points", points), ("spans", self.spans())]
    }

    pub(crate) fn add_export(&self) {
        self.exports.fetch_add(1, Ordering::Relaxed);
    }
}
