//! Measures the load that a sidecar ([`Timeline`]) or an activator ([`Meter`]) reports each second.
//!
//! Whenever a request arrives or ends, the requests in flight are multiplied by the time since the
//! last change, and added to a sum. A report divides that sum by the elapsed time, which gives the
//! average concurrency. The *receiver* of the reports is the autoscaler.

use model::moment::Moment;
use std::time::Duration;

/// The nominal time between two reports. As in Knative, request counts are divided by this period
/// rather than by the time that really passed.
pub const REPORT_PERIOD: Duration = Duration::from_secs(1);

/// The largest shift of one report towards the start of a second. A shifted report must still count as on time, so
/// this is well below [`LATENESS_MAX`] of a period.
const SHIFT_MAX: Duration = Duration::from_millis(20);

/// How far a reporter's clock may be ahead of the autoscaler's.
const CLOCK_SKEW_MAX: Duration = Duration::from_millis(50);

/// The fraction of a period by which a report may be late and still be on time. With this margin, timer jitter does not
/// turn request counts into fractions.
const LATENESS_MAX: f64 = 0.1;

/// Returns when the next report is due: one period after `previous`, shifted towards the nearest start of a second.
///
/// The receiver has one bucket per wall-clock second. An unaligned reporter would skip one bucket and fill another
/// twice whenever its timer slips.
pub fn next_report(previous: Moment) -> Moment {
    let due = previous + REPORT_PERIOD;
    let into_second = due.since(due.truncated_to_second());
    if into_second <= REPORT_PERIOD / 2 {
        due - into_second.min(SHIFT_MAX)
    } else {
        due + (REPORT_PERIOD - into_second).min(SHIFT_MAX)
    }
}

/// Returns the time at which the receiver records a periodic report. `made_at` is the report's time by
/// the receiver's clock.
///
/// A report from just before the start of a second is moved to that second. Reporters send as their
/// own second begins. Without the move, a reporter whose clock is slightly ahead would always fill
/// the previous bucket, and every decision would miss its load in the current bucket.
pub fn report_time(made_at: Moment) -> Moment {
    let second_start = (made_at + CLOCK_SKEW_MAX).truncated_to_second();
    made_at.max(second_start)
}

/// The route by which a request reached the pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Through an activator, which counts it too (`K-Proxy-Request: activator`).
    Proxied,
    /// Directly from the client or ingress.
    Direct,
}

/// The load since the previous report.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Report {
    /// Requests in flight, averaged over the elapsed time.
    pub average_concurrency: f64,
    /// The part of the concurrency that came through an activator.
    pub average_proxied_concurrency: f64,
    /// Requests that arrived, per second of the nominal period.
    pub request_count: f64,
    /// The part of the arrivals that came through an activator.
    pub proxied_request_count: f64,
}

/// An activator's report of one revision's load. [`Meter`] explains ticks, announcements and pokes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MeterReport {
    /// Average requests in flight, less those already announced.
    pub average_concurrency: f64,
    /// Arrivals, less those already announced.
    pub request_count: f64,
    /// Whether the revision was idle. Its reports then stop until its next request.
    pub drop: bool,
}

impl MeterReport {
    /// The poke that is sent for a revision's first request after idleness.
    pub const ANNOUNCEMENT: MeterReport = MeterReport { average_concurrency: 1.0, request_count: 1.0, drop: false };
}

/// Counts requests, and their time in flight, from one report to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// The time up to which the counters have been advanced.
    advanced_to: Moment,
    /// The time since the previous report.
    elapsed_nanos: u64,
    /// The part of that time with more than `capacity` requests in flight.
    overfull_nanos: u64,
    capacity: u32,
    /// The end of the app's busy lease.
    busy_until: Option<Moment>,
    all: Counter,
    /// The part of `all` that came through an activator.
    proxied: Counter,
}

/// Tracks requests of one kind: in flight, arrivals, and concurrency integrated over time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counter {
    in_flight: u32,
    /// Arrivals since the previous report.
    arrived: u64,
    /// The time that all requests have spent in flight since the previous report. The sum has 128 bits because a
    /// report may be hours late.
    request_nanos: u128,
}

impl Timeline {
    /// Starts an empty timeline at `now`.
    pub fn new(now: Moment) -> Timeline {
        Timeline {
            advanced_to: now,
            elapsed_nanos: 0,
            overfull_nanos: 0,
            capacity: u32::MAX,
            busy_until: None,
            all: Counter::default(),
            proxied: Counter::default(),
        }
    }

    /// Sets the end of the app's busy lease, or releases the lease if `until` is `None`. The lease counts as one
    /// request in flight, but not as an arrival.
    pub fn busy(&mut self, now: Moment, until: Option<Moment>) {
        self.advance(now);
        self.busy_until = until;
    }

    /// Counts a request from its arrival, including time in the queue.
    pub fn enter(&mut self, now: Moment, kind: Kind) {
        self.advance(now);
        self.all.enter();
        if kind == Kind::Proxied {
            self.proxied.enter();
        }
    }

    /// Records the end of a request, whatever its outcome.
    pub fn leave(&mut self, now: Moment, kind: Kind) {
        self.advance(now);
        self.all.leave();
        if kind == Kind::Proxied {
            self.proxied.leave();
        }
    }

    /// Turns a [`Kind::Proxied`] request into a direct one, because its activator no longer counts it.
    pub fn take_over(&mut self, now: Moment) {
        self.advance(now);
        self.proxied.leave();
    }

    /// Returns the number of requests in flight, including queued requests.
    pub fn in_progress(&self) -> u32 {
        self.all.in_flight
    }

    /// Sets the number of requests in flight above which the time counts for [`Timeline::overfull_share`].
    pub fn set_capacity(&mut self, capacity: u32) {
        self.capacity = capacity;
    }

    /// Returns the share of the time since the previous report in which the capacity was exceeded.
    pub fn overfull_share(&mut self, now: Moment) -> f64 {
        self.advance(now);
        self.overfull_nanos as f64 / self.elapsed_nanos.max(1) as f64
    }

    /// Returns the load since the previous report, and starts a new period.
    pub fn report(&mut self, now: Moment) -> Report {
        self.advance(now);
        let elapsed_nanos = std::mem::take(&mut self.elapsed_nanos);
        self.overfull_nanos = 0;
        let (average_concurrency, request_count) = self.all.report(elapsed_nanos);
        let (average_proxied_concurrency, proxied_request_count) = self.proxied.report(elapsed_nanos);
        Report { average_concurrency, average_proxied_concurrency, request_count, proxied_request_count }
    }

    /// Like [`Timeline::report`], but a late report divides arrivals by the elapsed time instead of one period.
    pub fn report_measured(&mut self, now: Moment) -> Report {
        self.advance(now);
        let periods = self.elapsed_nanos as f64 / REPORT_PERIOD.as_nanos() as f64;
        let report = self.report(now);
        if periods <= 1.0 + LATENESS_MAX {
            return report;
        }
        Report {
            request_count: report.request_count / periods,
            proxied_request_count: report.proxied_request_count / periods,
            ..report
        }
    }

    /// Adds the time up to `now` to the counters. A step back in time adds nothing.
    fn advance(&mut self, now: Moment) {
        let passed = now.since(self.advanced_to);
        if passed.is_zero() {
            return;
        }
        let nanos = u64::try_from(passed.as_nanos()).unwrap_or(u64::MAX);
        self.elapsed_nanos = self.elapsed_nanos.saturating_add(nanos);
        if self.all.in_flight > self.capacity {
            self.overfull_nanos = self.overfull_nanos.saturating_add(nanos);
        }
        self.all.advance(nanos);
        self.proxied.advance(nanos);
        if let Some(until) = self.busy_until {
            let busy_for = until.since(self.advanced_to).min(passed);
            self.all.request_nanos += busy_for.as_nanos();
        }
        self.advanced_to = now;
    }
}

impl Counter {
    fn enter(&mut self) {
        self.in_flight = self.in_flight.saturating_add(1);
        self.arrived += 1;
    }

    fn leave(&mut self) {
        debug_assert!(self.in_flight > 0, "a request that left had entered");
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    fn advance(&mut self, nanos: u64) {
        self.request_nanos += u128::from(self.in_flight) * u128::from(nanos);
    }

    /// Returns average concurrency and arrivals per second, and resets both.
    fn report(&mut self, elapsed_nanos: u64) -> (f64, f64) {
        let request_nanos = std::mem::take(&mut self.request_nanos) as f64;
        let arrived = std::mem::take(&mut self.arrived) as f64;
        let average = if elapsed_nanos == 0 { 0.0 } else { request_nanos / elapsed_nanos as f64 };
        (average, arrived / REPORT_PERIOD.as_secs_f64())
    }
}

/// An activator's load counter for one revision.
///
/// The activator reports at each one-second tick. Between ticks it may announce requests early, so that pods start
/// sooner: an idle revision's first request (a poke), or a burst. The next tick subtracts the announced requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meter {
    /// `None` while the revision is idle.
    tracked: Option<Tracked>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Tracked {
    timeline: Timeline,
    announced: Announced,
}

/// The requests that were announced since the last tick.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Announced {
    in_flight: u32,
    arrived: u64,
}

impl Meter {
    pub fn new() -> Meter {
        Meter::default()
    }

    /// Counts an arriving request. Returns true if the revision was idle. The request then counts as announced, and the
    /// caller must poke the autoscaler with [`MeterReport::ANNOUNCEMENT`].
    #[must_use = "true means that the autoscaler must be poked now"]
    pub fn enter(&mut self, now: Moment) -> bool {
        let was_idle = self.tracked.is_none();
        let poke = Announced { in_flight: 1, arrived: 1 };
        let tracked = self.tracked.get_or_insert_with(|| Tracked { timeline: Timeline::new(now), announced: poke });
        tracked.timeline.enter(now, Kind::Direct);
        was_idle
    }

    /// Records the end of a request, whatever its outcome.
    pub fn leave(&mut self, now: Moment) {
        debug_assert!(self.tracked.is_some(), "a request that left had entered");
        if let Some(tracked) = &mut self.tracked {
            tracked.timeline.leave(now, Kind::Direct);
        }
    }

    /// Returns false while the revision is idle. A tick then reports nothing.
    pub fn is_tracked(&self) -> bool {
        self.tracked.is_some()
    }

    /// Returns the number of requests in flight, including held requests.
    pub fn in_progress(&self) -> u32 {
        self.tracked.as_ref().map_or(0, |tracked| tracked.timeline.in_progress())
    }

    /// Returns an early report of the requests in flight that have not been announced since the last tick, and marks
    /// them as announced. Returns `None` if there are no such requests.
    ///
    /// It leaves out the concurrency that the last tick `reported`. The autoscaler
    /// adds both reports to the same second, so a steady load would otherwise count twice.
    pub fn announce(&mut self, reported: f64, now: Moment) -> Option<MeterReport> {
        let tracked = self.tracked.as_mut()?;
        tracked.timeline.advance(now);
        let unreported = tracked.timeline.in_progress().saturating_sub(reported.round() as u32);
        let arrived = tracked.timeline.all.arrived;
        let already_announced = tracked.announced;
        if unreported <= already_announced.in_flight {
            return None;
        }
        tracked.announced = Announced { in_flight: unreported, arrived };
        Some(MeterReport {
            average_concurrency: f64::from(unreported - already_announced.in_flight),
            request_count: arrived.saturating_sub(already_announced.arrived) as f64,
            drop: false,
        })
    }

    /// Returns the report for a one-second tick. An idle revision reports zeros once, and `None` afterwards.
    pub fn tick(&mut self, now: Moment) -> Option<MeterReport> {
        let tracked = self.tracked.as_mut()?;
        let report = tracked.timeline.report(now);
        let announced = std::mem::take(&mut tracked.announced);
        let is_idle = report.average_concurrency == 0.0 && tracked.timeline.in_progress() == 0;
        if is_idle {
            self.tracked = None;
        }
        Some(MeterReport {
            average_concurrency: (report.average_concurrency - f64::from(announced.in_flight)).max(0.0),
            request_count: report.request_count - announced.arrived as f64,
            drop: is_idle,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: i64) -> Moment {
        Moment::from_unix_millis(millis)
    }

    #[test]
    fn only_this_periods_time_above_the_capacity_is_overfull() {
        let mut timeline = Timeline::new(ms(0));
        timeline.set_capacity(1);
        timeline.enter(ms(0), Kind::Direct);
        timeline.enter(ms(750), Kind::Direct);
        assert_eq!(timeline.overfull_share(ms(1000)), 0.25);
        timeline.report(ms(1000));
        timeline.leave(ms(1500), Kind::Direct);
        assert_eq!(timeline.overfull_share(ms(2000)), 0.5);
    }

    #[test]
    fn a_report_counts_for_the_reporters_second_despite_clock_skew() {
        for skew in -50..=900 {
            assert_eq!(report_time(ms(7000 + skew)), ms(7000 + skew.max(0)));
        }
        assert_eq!(report_time(ms(6949)), ms(6949));
    }

    #[test]
    fn a_second_with_a_burst_report_adds_up_to_the_requests_in_flight() {
        for (steady, burst) in [(0, 20), (28, 1), (28, 30), (300, 5)] {
            let mut meter = Meter::new();
            (0..steady).for_each(|_| _ = meter.enter(ms(0)));
            meter.tick(ms(1000));
            let reported = meter.tick(ms(2000)).map_or(0.0, |report| report.average_concurrency);
            let first = (0..burst).filter(|_| meter.enter(ms(2000))).count() as f64;
            let announced = first + meter.announce(reported, ms(2005)).unwrap().average_concurrency;
            let in_flight = f64::from(steady + burst);
            assert_eq!(reported + announced, in_flight);
            assert_eq!(announced + meter.tick(ms(3000)).unwrap().average_concurrency, in_flight);
        }
    }

    #[test]
    fn a_request_over_the_whole_period_is_one_and_half_of_it_a_half() {
        let mut line = Timeline::new(ms(0));
        line.enter(ms(0), Kind::Direct);
        line.enter(ms(500), Kind::Proxied);
        let report = line.report(ms(1000));
        assert_eq!(report.average_concurrency, 1.5);
        assert_eq!(report.average_proxied_concurrency, 0.5);
        assert_eq!((report.request_count, report.proxied_request_count), (2.0, 1.0));
    }

    #[test]
    fn what_is_in_progress_goes_on_into_the_next_period() {
        let mut line = Timeline::new(ms(0));
        line.enter(ms(0), Kind::Proxied);
        line.report(ms(1000));
        line.leave(ms(1250), Kind::Proxied);
        let report = line.report(ms(2000));
        assert_eq!(report.average_proxied_concurrency, 0.25);
        assert_eq!((report.request_count, line.in_progress()), (0.0, 0));
    }

    #[test]
    fn counts_are_per_nominal_second_and_averages_per_measured_one() {
        let mut line = Timeline::new(ms(0));
        line.enter(ms(0), Kind::Direct);
        let late = line.report(ms(4000));
        assert_eq!((late.average_concurrency, late.request_count), (1.0, 1.0));
    }

    #[test]
    fn work_in_the_background_is_one_in_progress_until_it_ends_and_no_arrival() {
        let mut line = Timeline::new(ms(0));
        line.busy(ms(500), Some(ms(2_250)));
        let averages: Vec<f64> = (1..=4).map(|second| line.report(ms(second * 1000)).average_concurrency).collect();
        assert_eq!(averages, [0.5, 1.0, 0.25, 0.0]);
        line.enter(ms(4_000), Kind::Proxied);
        line.busy(ms(4_000), Some(ms(9_000)));
        line.busy(ms(4_500), None);
        let report = line.report(ms(5_000));
        assert_eq!((report.average_concurrency, report.average_proxied_concurrency), (1.5, 1.0));
        assert_eq!((report.request_count, line.in_progress()), (1.0, 1));
    }

    #[test]
    fn reports_move_to_the_beginning_of_the_second_by_small_steps() {
        for start in [0, 1, 130, 499, 500, 501, 870, 999] {
            let mut at = ms(start);
            for _ in 0..26 {
                let next = next_report(at);
                assert!((980..=1020).contains(&next.since(at).as_millis()), "{start}");
                at = next;
            }
            assert_eq!(at, at.truncated_to_second(), "{start}");
            assert_eq!(next_report(at), at + REPORT_PERIOD, "and there they stay");
        }
    }

    #[test]
    fn counts_of_a_late_report_are_per_measured_second() {
        let mut line = Timeline::new(ms(0));
        for at in [0, 3_999] {
            line.enter(ms(at), Kind::Proxied);
        }
        let late = line.report_measured(ms(4000));
        assert_eq!((late.request_count, late.proxied_request_count), (0.5, 0.5));
        line.enter(ms(4500), Kind::Direct);
        assert_eq!(line.report_measured(ms(5002)).request_count, 1.0, "this one was on time");
        line.enter(ms(5002), Kind::Direct);
        assert_eq!(line.report_measured(ms(5100)).request_count, 1.0, "and this one early");
    }

    #[test]
    fn a_report_without_time_is_zero_and_a_step_back_adds_nothing() {
        let mut line = Timeline::new(ms(1000));
        line.enter(ms(1000), Kind::Direct);
        assert_eq!(line.report(ms(1000)).average_concurrency, 0.0);
        line.enter(ms(200), Kind::Direct);
        assert_eq!(line.report(ms(1500)).average_concurrency, 2.0);
    }

    #[test]
    fn the_first_request_after_idleness_is_announced_and_then_subtracted() {
        let mut meter = Meter::new();
        assert!(meter.enter(ms(0)));
        assert!(!meter.enter(ms(0)));
        let first = meter.tick(ms(1000)).unwrap();
        assert_eq!((first.average_concurrency, first.request_count), (1.0, 1.0));
        let second = meter.tick(ms(2000)).unwrap();
        assert_eq!((second.average_concurrency, second.request_count), (2.0, 0.0));
    }

    #[test]
    fn a_burst_is_announced_as_it_grows_and_then_subtracted() {
        let mut meter = Meter::new();
        assert_eq!(meter.announce(0.0, ms(0)), None);
        let first = meter.enter(ms(0));
        assert!(first && meter.announce(0.0, ms(1)).is_none(), "the first one is known");
        (0..9).for_each(|n| assert!(!meter.enter(ms(n))));
        let burst = meter.announce(0.0, ms(10)).unwrap();
        assert_eq!((burst.average_concurrency, burst.request_count), (9.0, 9.0));
        assert_eq!(meter.announce(0.0, ms(11)), None);
        let report = meter.tick(ms(1000)).unwrap();
        assert_eq!((report.average_concurrency, report.request_count), (0.0, 0.0));
        // In the next second they are in progress still, and one more comes.
        let _ = meter.enter(ms(1000));
        let burst = meter.announce(0.0, ms(1010)).unwrap();
        assert_eq!((burst.average_concurrency, burst.request_count), (11.0, 1.0));
        let report = meter.tick(ms(2000)).unwrap();
        assert_eq!((report.average_concurrency, report.request_count), (0.0, 0.0));
    }

    #[test]
    fn an_idle_revision_is_reported_once_and_announced_anew() {
        let mut meter = Meter::new();
        assert!(meter.enter(ms(0)));
        meter.leave(ms(400));
        assert!(!meter.tick(ms(1000)).unwrap().drop);
        assert!(meter.tick(ms(2000)).unwrap().drop);
        assert_eq!((meter.tick(ms(3000)), meter.in_progress()), (None, 0));
        assert!(meter.enter(ms(3500)));
    }

    #[test]
    fn a_request_that_took_no_time_leaves_the_revision_idle() {
        let mut meter = Meter::new();
        assert!(meter.enter(ms(0)));
        meter.leave(ms(0));
        let report = meter.tick(ms(1000)).unwrap();
        assert_eq!((report.average_concurrency, report.request_count), (0.0, 0.0));
        assert!(report.drop);
    }

    #[test]
    fn a_running_request_keeps_its_revision_even_without_time() {
        let mut meter = Meter::new();
        assert!(meter.enter(ms(1000)));
        assert!(!meter.tick(ms(1000)).unwrap().drop);
        assert!(!meter.enter(ms(1000)));
    }

    #[test]
    fn extreme_times_do_not_panic() {
        let mut line = Timeline::new(Moment::MIN);
        for at in [i64::MIN, i64::MAX, 0].map(Moment::from_unix_nanos) {
            line.enter(at, Kind::Proxied);
            assert!(line.report(at).average_concurrency.is_finite());
        }
    }
}
