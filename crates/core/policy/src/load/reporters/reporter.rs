//! The state of one pod or activator: its last report, and when it last pushed (sent a report unasked).

use model::moment::Moment;
use model::service::PodName;
use model::stat::Stat;
use std::time::Duration;

/// How long a pod counts as pushing after a push: the report interval plus 0.5 s of delay.
///
/// After this time the pod is scraped. If a push then arrives for a second that a scrape has
/// covered, the push is not counted.
pub(crate) const PUSHES: Duration = Duration::from_millis(1500);

/// A reporter and its last report, sized to one cache line.
#[derive(Clone, Debug, PartialEq)]
#[repr(align(64))]
pub(super) struct Reporter {
    pub(super) name: PodName,
    /// The time of the last report; `Moment::MIN` before the first.
    pub(super) reported_at: Moment,
    /// Requests in flight, without those that an activator proxied. This is the reporter's part of the revision's load.
    pub(super) concurrency: f64,
    /// Requests per second, without those that an activator proxied.
    pub(super) rps: f64,
    /// All requests in flight, including proxied requests. This tells how busy a pod is.
    pub(super) in_flight: f64,
    pub(super) last_push: LastPush,
    /// Boxed to fit the cache line, because few reporters have adjustments.
    pub(super) adjustments: Option<Box<Adjustments>>,
}

/// Load that was recorded for a reporter apart from its regular reports.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Adjustments {
    pub(super) announced: Announced,
    pub(super) estimate: Option<Estimate>,
}

/// The requests that urgent reports have announced since the last regular report. The next regular
/// report omits these requests, and so may show no load while they are still in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Announced {
    pub(super) concurrency: f64,
    pub(super) arrivals: f64,
}

/// The load that was filled in for each second since a late reporter's last report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Estimate {
    /// The last Unix second that was filled in.
    pub(super) last_second: i64,
    pub(super) concurrency: f64,
    pub(super) rps: f64,
}

impl Reporter {
    /// Creates a reporter that has not reported yet, and is not known to be a pod.
    pub(super) fn new(name: &PodName) -> Reporter {
        Reporter {
            name: name.clone(),
            reported_at: Moment::MIN,
            concurrency: 0.0,
            rps: 0.0,
            in_flight: 0.0,
            last_push: LastPush::NOT_A_POD,
            adjustments: None,
        }
    }

    /// Records an urgent report, which announces requests ahead of the next regular report.
    pub(super) fn record_announcement(&mut self, at: Moment, stat: &Stat) {
        // A new reporter would otherwise count as silent since `Moment::MIN`, and be removed.
        if self.reported_at == Moment::MIN {
            self.reported_at = at;
        }
        let announced = &mut self.adjustments.get_or_insert_default().announced;
        announced.concurrency += stat.average_concurrency;
        announced.arrivals += stat.request_count;
        // The last report may already count the announced requests, so adding them could count them twice.
        self.concurrency = self.concurrency.max(announced.concurrency);
        self.rps = self.rps.max(announced.arrivals);
        self.in_flight = self.in_flight.max(announced.concurrency);
    }

    /// Keeps a regular report as the last report, and adds the announced requests that it omits.
    pub(super) fn record_report(&mut self, at: Moment, stat: &Stat) {
        // An out-of-order report does not describe the current load.
        if at < self.reported_at {
            return;
        }
        let mut announced = Announced::default();
        if let Some(adjustments) = &mut self.adjustments {
            announced = std::mem::take(&mut adjustments.announced);
            // Each late report retracts the estimate for its second, so the estimate stays until the last of them.
            if adjustments.estimate.is_some_and(|estimate| at.unix_seconds() >= estimate.last_second) {
                adjustments.estimate = None;
            }
            if adjustments.is_empty() {
                self.adjustments = None;
            }
        }
        self.reported_at = at;
        self.concurrency = stat.average_concurrency - stat.average_proxied_concurrency + announced.concurrency;
        self.rps = stat.request_count - stat.proxied_request_count + announced.arrivals;
        self.in_flight = stat.average_concurrency + announced.concurrency;
    }
}

impl Adjustments {
    pub(super) fn is_empty(&self) -> bool {
        *self == Adjustments::default()
    }
}

/// When a pod last pushed a report.
///
/// The two earliest moments are reserved as markers, because an enum would not fit in the cache line of a [`Reporter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LastPush {
    pub(super) at: Moment,
}

impl LastPush {
    /// The marker for a reporter that is not known to be a pod.
    pub(super) const NOT_A_POD: LastPush = LastPush { at: Moment::MIN };
    /// The marker for a pod that has never pushed.
    pub(super) const NEVER: LastPush = LastPush { at: Moment::from_unix_nanos(i64::MIN + 1) };

    pub(super) fn is_pod(self) -> bool {
        self != LastPush::NOT_A_POD
    }

    pub(super) fn mark_as_pod(&mut self) {
        if !self.is_pod() {
            *self = LastPush::NEVER;
        }
    }

    pub(super) fn is_recent(self, now: Moment) -> bool {
        now.since(self.at) < PUSHES
    }

    /// Records a push if the reporter is a pod. Returns true for a pod that had not pushed recently.
    pub(super) fn record(&mut self, now: Moment) -> bool {
        if !self.is_pod() {
            return false;
        }
        let begins_pushing = !self.is_recent(now);
        self.at = now.max(self.at);
        begins_pushing
    }
}
