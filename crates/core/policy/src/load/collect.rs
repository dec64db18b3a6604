//! A revision's load over time: stable and panic windows for concurrency and for request rate.
//! The windows are filled by *reports*, each a [`Stat`] with one second of load from a pod or an
//! activator. The scale decision reads their averages.

use crate::load::window::{SavedWindow, Window};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Aggregation, Metric, WindowSpec};
use model::stat::Stat;

/// The highest valid concurrency or rate. A higher value is treated as a bug in the reporter.
const VALUE_MAX: f64 = 1e9;

/// The lowest valid request count. Knative's activator reports an idle revision's first request at once, and subtracts
/// that request from its next report. If that report has not counted the request yet, the result is -1.
const COUNT_MIN: f64 = -1.0;

/// The most reports that are buffered before they are written to the windows.
const BUFFER_MAX: usize = 8;

/// The smallest positive average, given that windows round to six decimals.
const LOAD_MIN: f64 = 1e-6;

/// Load as the scale decision sees it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// Averages over the two windows, in the metric's unit: concurrent requests or requests per second.
    Average {
        /// Over the stable window.
        stable: f64,
        /// Over the panic window.
        panic: f64,
    },
    /// Nothing was recorded for more than a stable window.
    NoData,
    /// There is no collection for the revision.
    NotCollecting,
}

/// How a window without reports is interpreted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// The pods should have reported, so the load is unknown.
    Unknown,
    /// No pod is scraped (`target-burst-capacity` -1), so no reports mean no load.
    Idle,
}

/// Why a report was not recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dropped {
    /// The report contains an infinity or a NaN.
    NotFinite,
    /// The report contains a negative load.
    Negative,
    /// The report contains a number beyond any real load.
    Absurd,
}

impl Dropped {
    /// All reasons, for counters.
    pub const ALL: [Dropped; 3] = [Dropped::NotFinite, Dropped::Negative, Dropped::Absurd];

    /// Returns the reason's label in logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Dropped::NotFinite => "not-finite",
            Dropped::Negative => "negative",
            Dropped::Absurd => "absurd",
        }
    }
}

/// The four windows of one revision: concurrency and requests per second,
/// each over the stable and over the panic window.
// The buffer comes first, because most reports touch nothing else.
#[derive(Clone, Debug, PartialEq)]
#[repr(C)]
pub struct Collection {
    buffer: Buffer,
    concurrency: MetricWindows,
    rps: MetricWindows,
    silence: Silence,
    compat: Compat,
}

/// Buffered reports of one second. Writing them to the windows in one batch saves cache misses.
#[derive(Clone, Debug, Default, PartialEq)]
#[repr(C)]
struct Buffer {
    /// The Unix second that the reports belong to.
    second: i64,
    /// How many entries of `reports` are in use.
    count: usize,
    reports: [BufferedReport; BUFFER_MAX],
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct BufferedReport {
    concurrency: f64,
    rps: f64,
}

/// The stable and the panic window of one metric.
#[derive(Clone, Debug, PartialEq)]
struct MetricWindows {
    stable: Window,
    panic: Window,
}

/// A [`Collection`]'s state, for persistence.
#[derive(Clone, Debug, PartialEq)]
pub struct SavedCollection {
    /// In order: stable concurrency, panic concurrency, stable rate, panic rate.
    pub windows: [SavedWindow; 4],
    /// The aggregation that the windows were created with.
    pub aggregation: Aggregation,
}

impl Collection {
    /// Creates empty windows. Their aggregation is fixed: [`Collection::resize`] does not change it.
    pub fn new(spec: &WindowSpec, silence: Silence, compat: Compat) -> Collection {
        let buffer = Buffer::default();
        Collection { buffer, concurrency: MetricWindows::new(spec), rps: MetricWindows::new(spec), silence, compat }
    }

    /// Exports the state, including buffered reports, for [`Collection::restore`].
    pub fn save(&self) -> SavedCollection {
        let mut settled = self.clone();
        settled.settle();
        let Collection { concurrency, rps, .. } = &settled;
        let windows = [&concurrency.stable, &concurrency.panic, &rps.stable, &rps.panic];
        SavedCollection { windows: windows.map(Window::save), aggregation: concurrency.stable.aggregation() }
    }

    /// Restores saved state into windows of the lengths in `spec`.
    pub fn restore(spec: &WindowSpec, silence: Silence, compat: Compat, saved: &SavedCollection) -> Collection {
        let [stable, panic, rps_stable, rps_panic] = &saved.windows;
        let concurrency = MetricWindows::restore(spec, saved.aggregation, stable, panic);
        let rps = MetricWindows::restore(spec, saved.aggregation, rps_stable, rps_panic);
        Collection { buffer: Buffer::default(), concurrency, rps, silence, compat }
    }

    /// Records one reporter's stat for the second that ended `at`.
    ///
    /// Proxied load is subtracted, because activators report it themselves. For a single report, the result may be
    /// negative.
    ///
    /// # Errors
    /// [`Dropped`] if the report is invalid and would corrupt the windows. Strict mode records it anyway.
    pub fn record(&mut self, at: Moment, stat: &Stat) -> Result<(), Dropped> {
        if self.compat == Compat::Better {
            check(stat)?;
        }
        let concurrency = stat.average_concurrency - stat.average_proxied_concurrency;
        let rps = stat.request_count - stat.proxied_request_count;
        self.add(at, concurrency, rps);
        Ok(())
    }

    /// Adds load to the second of `at`.
    pub(crate) fn add(&mut self, at: Moment, concurrency: f64, rps: f64) {
        let second = at.unix_seconds();
        if self.buffer.second != second || self.buffer.count == BUFFER_MAX {
            self.settle();
            self.buffer.second = second;
        }
        self.buffer.reports[self.buffer.count] = BufferedReport { concurrency, rps };
        self.buffer.count += 1;
    }

    /// Flushes buffered reports into the windows. Reading an average also does this.
    pub fn settle(&mut self) {
        let Buffer { second, count, reports } = &self.buffer;
        if *count > 0 {
            let reports = &reports[..*count];
            self.concurrency.record_all(*second, reports.iter().map(|report| report.concurrency));
            self.rps.record_all(*second, reports.iter().map(|report| report.rps));
            self.buffer.count = 0;
        }
    }

    /// Returns the averages of `metric` at `now`. The result is never [`Load::NotCollecting`].
    pub fn load(&mut self, metric: Metric, now: Moment) -> Load {
        self.settle();
        let windows = self.metric_windows(metric);
        if self.silence == Silence::Unknown && windows.stable.is_empty(now) {
            return Load::NoData;
        }
        let mut stable = windows.stable.average(now);
        // One fast request in a long window rounds to a concurrency of zero, but must still postpone scale-to-zero.
        // The window of the request rate shows whether there was such a request.
        if self.compat == Compat::Better && stable <= 0.0 && self.rps.stable.average(now) > 0.0 {
            stable = LOAD_MIN;
        }
        Load::Average { stable, panic: windows.panic.average(now) }
    }

    /// Returns the stable and the panic window of `metric`, without the reports that are still buffered.
    pub fn windows_of(&self, metric: Metric) -> (&Window, &Window) {
        let windows = self.metric_windows(metric);
        (&windows.stable, &windows.panic)
    }

    /// Returns the concurrency and the request rate in the Unix second `index`, or `None` if that second is unrecorded
    /// or outside the window.
    pub fn second(&mut self, index: i64) -> Option<(f64, f64)> {
        self.settle();
        Some((self.concurrency.stable.second(index)?, self.rps.stable.second(index)?))
    }

    /// Changes the lengths of the windows, and keeps what they hold.
    pub fn resize(&mut self, spec: &WindowSpec, now: Moment) {
        self.settle();
        for windows in [&mut self.concurrency, &mut self.rps] {
            windows.stable.resize(spec.stable, now, self.compat);
            windows.panic.resize(spec.panic, now, self.compat);
        }
    }

    /// Frees the buckets of windows that are empty at `now`.
    pub(crate) fn release(&mut self, now: Moment) {
        self.settle();
        for windows in [&mut self.concurrency, &mut self.rps] {
            windows.stable.release(now);
            windows.panic.release(now);
        }
    }

    pub fn heap_bytes(&self) -> usize {
        self.concurrency.heap_bytes() + self.rps.heap_bytes()
    }

    pub fn set_silence(&mut self, silence: Silence) {
        self.silence = silence;
    }

    fn metric_windows(&self, metric: Metric) -> &MetricWindows {
        match metric {
            Metric::Concurrency => &self.concurrency,
            Metric::Rps => &self.rps,
        }
    }
}

impl MetricWindows {
    fn new(spec: &WindowSpec) -> MetricWindows {
        MetricWindows {
            stable: Window::new(spec.stable, spec.aggregation),
            panic: Window::new(spec.panic, spec.aggregation),
        }
    }

    fn restore(
        spec: &WindowSpec,
        aggregation: Aggregation,
        stable: &SavedWindow,
        panic: &SavedWindow,
    ) -> MetricWindows {
        MetricWindows {
            stable: Window::restore(spec.stable, aggregation, stable),
            panic: Window::restore(spec.panic, aggregation, panic),
        }
    }

    fn record_all(&mut self, second: i64, values: impl Iterator<Item = f64> + Clone) {
        self.stable.record_all(second, values.clone());
        self.panic.record_all(second, values);
    }

    fn heap_bytes(&self) -> usize {
        self.stable.heap_bytes() + self.panic.heap_bytes()
    }
}

/// Validates a report.
///
/// # Errors
/// [`Dropped`] if a number is not finite, negative or implausibly large.
pub fn check(stat: &Stat) -> Result<(), Dropped> {
    let averages = [stat.average_concurrency, stat.average_proxied_concurrency];
    let counts = [stat.request_count, stat.proxied_request_count];
    let mut values = averages.into_iter().chain(counts);
    if !values.clone().all(f64::is_finite) {
        return Err(Dropped::NotFinite);
    }
    if averages.iter().any(|&n| n < 0.0) || counts.iter().any(|&n| n < COUNT_MIN) {
        return Err(Dropped::Negative);
    }
    if values.any(|n| n > VALUE_MAX) {
        return Err(Dropped::Absurd);
    }
    Ok(())
}

/// Returns how many of `population` pods to scrape, rounded up.
///
/// Up to three pods are all scraped. For more pods, the sample is large enough to estimate their mean load within 5
/// requests at 95 % confidence, if the loads have a standard deviation of 10. That never takes more than 16 pods.
pub fn sample_size(population: f64) -> u32 {
    /// The sample size for an infinite population: 1.96² (95 % confidence) × 100 (variance) ÷ 25 (error squared).
    const SIZE_LIMIT: f64 = 15.3664;
    let size = if population > 3.0 {
        // This is the standard correction for a finite population.
        // The cap avoids dividing infinity by infinity.
        let n = population.min(1e12);
        n * SIZE_LIMIT / (n + SIZE_LIMIT - 1.0)
    } else {
        population
    };
    // `as` saturates, and maps NaN to 0.
    size.ceil() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::revision::Aggregation;
    use std::time::Duration;

    fn windows(stable: u64, panic: u64) -> WindowSpec {
        WindowSpec {
            stable: Duration::from_secs(stable),
            panic: Duration::from_secs(panic),
            aggregation: Aggregation::Linear,
        }
    }

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn stat(average: f64, proxied: f64, count: f64, count_proxied: f64) -> Stat {
        Stat {
            pod_name: "pod".into(),
            average_concurrency: average,
            average_proxied_concurrency: proxied,
            request_count: count,
            proxied_request_count: count_proxied,
        }
    }

    #[test]
    fn what_came_through_an_activator_is_counted_once() {
        let mut load = Collection::new(&windows(60, 6), Silence::Unknown, Compat::Better);
        load.record(second(1), &stat(5.0, 0.0, 9.0, 0.0)).unwrap();
        load.record(second(1), &stat(6.0, 5.0, 10.0, 9.0)).unwrap();
        let average = |of| Load::Average { stable: of, panic: of };
        assert_eq!(load.load(Metric::Concurrency, second(1)), average(6.0));
        assert_eq!(load.load(Metric::Rps, second(1)), average(10.0));
    }

    #[test]
    fn silence_means_unknown_or_idle_as_configured() {
        let mut load = Collection::new(&windows(60, 6), Silence::Unknown, Compat::Better);
        assert_eq!(load.load(Metric::Rps, second(1)), Load::NoData);
        load.set_silence(Silence::Idle);
        let nothing = Load::Average { stable: 0.0, panic: 0.0 };
        assert_eq!(load.load(Metric::Rps, second(1)), nothing);
    }

    #[test]
    fn nonsense_is_dropped_and_named_but_poisons_the_window_in_strict_mode() {
        let nonsense = [
            (stat(f64::NAN, 0.0, 0.0, 0.0), Dropped::NotFinite),
            (stat(0.0, 0.0, f64::INFINITY, 0.0), Dropped::NotFinite),
            (stat(-0.5, 0.0, 0.0, 0.0), Dropped::Negative),
            (stat(0.0, 0.0, -2.0, 0.0), Dropped::Negative),
            (stat(1e12, 0.0, 0.0, 0.0), Dropped::Absurd),
        ];
        let mut better = Collection::new(&windows(60, 6), Silence::Unknown, Compat::Better);
        let mut strict = Collection::new(&windows(60, 6), Silence::Unknown, Compat::Strict);
        for (stat, why) in &nonsense {
            assert_eq!(better.record(second(1), stat), Err(*why));
            assert_eq!(strict.record(second(1), stat), Ok(()));
        }
        assert_eq!(better.load(Metric::Concurrency, second(1)), Load::NoData);
        let Load::Average { stable, .. } = strict.load(Metric::Concurrency, second(1)) else {
            panic!("something was recorded");
        };
        assert!(stable.is_nan());
    }

    #[test]
    fn the_announced_request_may_be_subtracted_before_it_is_counted() {
        let mut load = Collection::new(&windows(60, 6), Silence::Unknown, Compat::Better);
        load.record(second(1), &stat(0.0, 0.0, 1.0, 0.0)).unwrap();
        load.record(second(1), &stat(0.0, 0.0, -1.0, 0.0)).unwrap();
        let nothing = Load::Average { stable: 0.0, panic: 0.0 };
        assert_eq!(load.load(Metric::Rps, second(1)), nothing);
    }

    #[test]
    fn resizing_keeps_what_was_seen() {
        let mut load = Collection::new(&windows(60, 6), Silence::Unknown, Compat::Better);
        load.record(second(1), &stat(4.0, 0.0, 4.0, 0.0)).unwrap();
        load.resize(&windows(30, 3), second(1));
        let average = Load::Average { stable: 4.0, panic: 4.0 };
        assert_eq!(load.load(Metric::Concurrency, second(1)), average);
    }

    #[test]
    fn at_most_sixteen_pods_are_scraped() {
        let sizes = [-5.0, 3.0, 5.0, 1000.0, 1e300, f64::INFINITY].map(sample_size);
        assert_eq!(sizes, [0, 3, 4, 16, 16, 16]);
        assert_eq!(sample_size(f64::NAN), 0);
    }

    #[test]
    fn the_fastest_request_is_load_for_a_whole_window() {
        let hour = Duration::from_secs(3600);
        let spec = WindowSpec { stable: hour, panic: hour / 10, aggregation: Aggregation::Linear };
        for (compat, expected) in [(Compat::Better, 3600), (Compat::Strict, 0)] {
            let mut collection = Collection::new(&spec, Silence::Idle, compat);
            let loaded = (0..8000).filter(|second| {
                let now = Moment::from_unix_millis(second * 1000);
                let requests = f64::from(*second == 4000);
                collection.add(now, requests * 1e-4, requests);
                matches!(collection.load(Metric::Concurrency, now), Load::Average { stable, .. } if stable > 0.0)
            });
            assert_eq!(loaded.count(), expected, "{compat:?}");
        }
    }
}
