//! Counts a revision's requests, and turns the counts into the reports that [`crate::stats`] sends to the autoscaler.
//!
//! A regular report is made at each *tick*, once per second. A *poke* is an immediate report of the first request after
//! idleness. A *quiet* connection has carried no data for the service's `quiet_after`.

use crate::RevisionLoad;
use crate::revision::Revision;
use crate::revision::wake::Wake;
use http_proxy::body::quiet::OpenStream;
use policy::admission::admit::Admission;
use policy::load::timeline::MeterReport;
use runtime::clock;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The result of counting a request.
pub(crate) struct Entered {
    pub(crate) in_flight: InFlightGuard,
    /// Whether the request is the first after idleness, and so must be reported at once.
    pub(crate) needs_poke: bool,
    /// Whether this request is the one that has begun the wake-up.
    pub(crate) starts_wake: bool,
    /// The wake-up that is under way.
    pub(crate) wake: Option<Arc<Wake>>,
    /// Whether the load exceeds the existing pods' capacity, and so must be reported early.
    pub(crate) starts_burst: bool,
}

/// Counts a request until it is dropped.
pub(crate) struct InFlightGuard {
    revision: Arc<Revision>,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let now = clock::now();
        self.revision.last_used.store(now.unix_nanos(), Ordering::Relaxed);
        self.revision.meter.lock().leave(now);
    }
}

impl Revision {
    /// Counts a request until the returned guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> Entered {
        let mut meter = self.meter.lock();
        let now = clock::now();
        let needs_poke = meter.enter(now);
        let counted_requests = meter.in_progress();
        drop(meter);
        let starts_burst = self.burst.begins(counted_requests, self.state.read().capacity, now);
        let joined = if self.has_no_ready_pod() { self.join_wake() } else { None };
        let starts_wake = joined.as_ref().is_some_and(|joined| joined.is_new);
        let wake = joined.map(|joined| joined.wake);
        Entered { in_flight: InFlightGuard { revision: self.clone() }, needs_poke, starts_wake, wake, starts_burst }
    }

    /// Claims another report of a burst that has grown since its last report. If this returns true, the caller must
    /// send that report.
    pub(crate) fn try_begin_burst_report(&self) -> bool {
        let counted_requests = self.meter.lock().in_progress();
        self.burst.begins(counted_requests, self.state.read().capacity, clock::now())
    }

    /// Returns an early report of the requests in a burst that have not been reported yet.
    pub(crate) fn announce(&self) -> Option<MeterReport> {
        let mut meter = self.meter.lock();
        self.burst.note_early_report(meter.in_progress());
        meter.announce(self.reported(), clock::now())
    }

    /// Ends the current second, and returns its report if there was activity.
    pub(crate) fn tick(&self) -> Option<MeterReport> {
        if self.is_retired() {
            return None;
        }
        let mut meter = self.meter.lock();
        let mut report = meter.tick(clock::now())?;
        let is_quiet = self.update_quiet(meter.in_progress());
        // Quiet connections count as no load only in a second without new requests. They still take slots, so they
        // count in full beside any other request.
        if is_quiet && report.request_count == 0.0 {
            report.average_concurrency = 0.0;
        }
        self.burst.note_tick(meter.in_progress());
        self.reported_concurrency.store(report.average_concurrency.to_bits(), Ordering::Relaxed);
        Some(report)
    }

    /// Returns whether the next tick may have a report.
    pub(crate) fn may_have_report(&self) -> bool {
        !self.is_retired() && self.meter.lock().is_tracked()
    }

    /// Returns the average concurrency in the last tick's report.
    pub(crate) fn reported(&self) -> f64 {
        f64::from_bits(self.reported_concurrency.load(Ordering::Relaxed))
    }

    /// Marks the revision as being in the list of revisions to report. Returns false if it already was.
    pub(crate) fn mark_listed(&self) -> bool {
        !self.is_listed.swap(true, Ordering::Relaxed)
    }

    /// Clears the mark that [`Revision::mark_listed`] has set. Returns whether the mark was set.
    pub(crate) fn clear_listed(&self) -> bool {
        self.is_listed.swap(false, Ordering::Relaxed)
    }

    /// Returns whether the revision's connections stop counting as load once they are quiet.
    pub(crate) fn watches_streams(&self) -> bool {
        self.watches_streams.load(Ordering::Relaxed)
    }

    /// Starts watching a counted request's response or upgraded connection, if quiet connections stop counting.
    pub(crate) fn open_stream(&self) -> Option<OpenStream> {
        if !self.watches_streams() {
            return None;
        }
        Some(self.streams.get_or_init(Arc::default).open())
    }

    /// Returns whether the revision had only quiet connections at the last tick.
    pub(crate) fn is_quiet(&self) -> bool {
        self.is_quiet.load(Ordering::Relaxed)
    }

    /// Stores and returns whether all counted requests are quiet connections.
    fn update_quiet(&self, counted_requests: u32) -> bool {
        let Some(streams) = self.streams.get() else { return false };
        let quiet_after = self.state.read().spec.quiet_after;
        let is_quiet = quiet_after.is_some_and(|after| streams.check_quiet(counted_requests, after, clock::now()));
        self.is_quiet.store(is_quiet, Ordering::Relaxed);
        is_quiet
    }

    /// Returns the number of requests that are at pods.
    pub(crate) fn in_flight(&self) -> usize {
        self.limiter.read(Admission::running)
    }

    /// Returns the number of requests at pods, and the number in the queue.
    pub(crate) fn level(&self) -> (usize, usize) {
        self.limiter.read(|admission| (admission.running(), admission.waiting()))
    }

    /// Returns whether a request is queued.
    pub(crate) fn has_queued_requests(&self) -> bool {
        self.limiter.read(Admission::waiting) > 0
    }

    pub(crate) fn load(&self) -> RevisionLoad {
        self.limiter.read(|admission| RevisionLoad {
            revision: self.id.clone(),
            held: admission.waiting(),
            oldest_held_since: admission.oldest_since(),
            in_flight: admission.running(),
            pods: admission.pod_count(),
        })
    }
}
