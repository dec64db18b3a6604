//! Saves and restores the state of [`Reporters`].

use super::reporter::{Adjustments, Announced, Estimate, LastPush, Reporter};
use super::{REMOVED_MAX, REPORTERS_MAX, RemovedPod, Reporters};
use model::moment::Moment;
use model::service::PodName;

/// The saved state of [`Reporters`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedReporters {
    /// Each reporter's last report. The order is kept because floating-point sums depend on it.
    pub list: Vec<SavedReporter>,
    /// Recently removed pods: name, last push and time of removal.
    pub gone: Vec<(PodName, Option<Moment>, Moment)>,
}

/// The saved state of one reporter.
#[derive(Clone, Debug, PartialEq)]
pub struct SavedReporter {
    /// The name of the pod or activator.
    pub name: PodName,
    /// The time of the last report; [`Moment::MIN`] before the first.
    pub at: Moment,
    /// Requests in flight, without those that an activator proxied.
    pub concurrency: f64,
    /// Requests per second, without those that an activator proxied.
    pub rps: f64,
    /// All requests in flight, including proxied requests.
    pub inside: f64,
    /// When the pod last pushed; [`Moment::MIN`] if it never has, and `None` if the reporter is not a pod.
    pub pushed: Option<Moment>,
    /// The concurrency and the arrivals announced since the last report.
    pub announced: (f64, f64),
    /// The last Unix second that was filled in, and the estimated concurrency and request rate.
    pub filled: Option<(i64, f64, f64)>,
}

impl Reporters {
    /// Exports the state for [`Reporters::restore`].
    pub fn save(&self) -> SavedReporters {
        SavedReporters {
            list: self.list.iter().map(Reporter::save).collect(),
            gone: self.removed.iter().map(|pod| (pod.name.clone(), pod.last_push.save(), pod.removed_at)).collect(),
        }
    }

    /// Rebuilds the state that [`Reporters::save`] exported.
    pub fn restore(saved: SavedReporters) -> Reporters {
        let mut reporters = Reporters::default();
        for reporter in saved.list.into_iter().take(REPORTERS_MAX) {
            reporters.insert(Reporter::restore(reporter));
        }
        let removed = saved.gone.into_iter().take(REMOVED_MAX);
        reporters.removed = removed
            .map(|(name, pushed, removed_at)| RemovedPod { name, last_push: LastPush::restore(pushed), removed_at })
            .collect();
        reporters
    }
}

impl Reporter {
    fn save(&self) -> SavedReporter {
        let Adjustments { announced, estimate } = self.adjustments.as_deref().copied().unwrap_or_default();
        SavedReporter {
            name: self.name.clone(),
            at: self.reported_at,
            concurrency: self.concurrency,
            rps: self.rps,
            inside: self.in_flight,
            pushed: self.last_push.save(),
            announced: (announced.concurrency, announced.arrivals),
            filled: estimate.map(|estimate| (estimate.last_second, estimate.concurrency, estimate.rps)),
        }
    }

    fn restore(saved: SavedReporter) -> Reporter {
        let (concurrency, arrivals) = saved.announced;
        let adjustments = Adjustments {
            announced: Announced { concurrency, arrivals },
            estimate: saved.filled.map(|(last_second, concurrency, rps)| Estimate { last_second, concurrency, rps }),
        };
        Reporter {
            name: saved.name,
            reported_at: saved.at,
            concurrency: saved.concurrency,
            rps: saved.rps,
            in_flight: saved.inside,
            last_push: LastPush::restore(saved.pushed),
            adjustments: if adjustments.is_empty() { None } else { Some(Box::new(adjustments)) },
        }
    }
}

impl LastPush {
    fn save(self) -> Option<Moment> {
        match self {
            LastPush::NOT_A_POD => None,
            LastPush::NEVER => Some(Moment::MIN),
            LastPush { at } => Some(at),
        }
    }

    fn restore(saved: Option<Moment>) -> LastPush {
        match saved {
            None => LastPush::NOT_A_POD,
            Some(Moment::MIN) => LastPush::NEVER,
            Some(at) => LastPush { at },
        }
    }
}
