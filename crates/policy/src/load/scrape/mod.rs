//! Chooses the pods to scrape each second, and extrapolates a revision's load from the sample.
//!
//! A [`Scrape`] is one round: the caller fetches the targets that [`Scrape::ask`] names, passes in
//! the results, and takes the [`Outcome`]. The algorithm is Knative's, except that with
//! [`Compat::Better`] one failing pod does not void the round.
//!
//! [`way`] selects direct scraping (`pods`) or scraping through a mesh (`service`). Pods that push
//! their stats are tracked by [`crate::reporters`].

pub mod news;
mod pods;
mod service;
#[cfg(test)]
mod tests;
pub mod way;

/// The name in the releases.
#[doc(hidden)]
pub use PodStat as Said;

use model::compat::Compat;
use model::moment::Moment;
use model::stat::Stat;
use pods::Pods;
use service::Service;
use std::time::Duration;
use way::Way;

/// The pod name of the stat that is extrapolated from a sample.
pub const SCRAPER: &str = "service-scraper";

/// A pod that may be scraped: ready and not terminating.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// When it started.
    pub since: Moment,
}

/// A scrape target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ask {
    /// The pod at this index among the candidates.
    Pod(usize),
    /// Any pod behind the Service. The number identifies the sample slot to [`Scrape::answer`].
    Service(usize),
}

/// A pod's scrape response.
#[derive(Clone, Debug, PartialEq)]
pub struct PodStat {
    /// The pod's load in the last second.
    pub stat: Stat,
    /// Seconds since the pod started.
    pub uptime: f64,
}

/// Why a scrape failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missed {
    /// A mesh rejected the direct request to the pod (502 or 503).
    Mesh,
    /// Anything else.
    Other,
}

/// Why a round produced no stat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScrapeError {
    /// All pods were scraped, and too few responded.
    PodsExhausted,
    /// Every failure looked like a mesh's rejection.
    DirectNotAvailable,
    /// Too few distinct pods responded through the Service.
    DidNotReceiveStat,
    /// The pods are not known.
    FailedGetEndpoints,
    /// The Service did not respond.
    Other,
}

impl ScrapeError {
    /// The error's label in logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            ScrapeError::PodsExhausted => "pods-exhausted",
            ScrapeError::DirectNotAvailable => "direct-not-available",
            ScrapeError::DidNotReceiveStat => "did-not-receive-stat",
            ScrapeError::FailedGetEndpoints => "failed-get-endpoints",
            ScrapeError::Other => "other",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The total load of all pods; `None` if there is no pod to scrape.
    pub stat: Result<Option<Stat>, ScrapeError>,
    /// The sample is incomplete, and the missing pods' load was estimated.
    pub partial: bool,
}

impl Outcome {
    /// Whether there is a stat to record. A revision without pods has none, rather than a zero.
    pub fn is_recorded(&self) -> bool {
        matches!(self.stat, Ok(Some(_)))
    }
}

/// What the caller knows about the candidates from outside this round.
pub trait Known {
    /// Whether the pod at this index pushes its stats, which excludes it from the estimate.
    fn pushes(&self, place: usize) -> bool;
    /// The pod's last stat, if it is recent.
    fn last(&self, place: usize) -> Option<Stat>;
}

/// A [`Known`] with no pushing pods and no earlier stats.
#[derive(Clone, Copy, Debug)]
pub struct Nothing;

impl Known for Nothing {
    fn pushes(&self, _: usize) -> bool {
        false
    }

    fn last(&self, _: usize) -> Option<Stat> {
        None
    }
}

/// A round of one revision.
#[derive(Debug)]
pub struct Scrape {
    way: Way,
    compat: Compat,
    stage: Stage,
    window: Duration,
    ready: usize,
}

#[derive(Debug)]
enum Stage {
    Pods(Pods),
    Service(Service),
}

impl Scrape {
    /// Starts a round. Pods older than the stable `window` are preferred. `draw(n)` is a random number below `n`.
    pub fn new(
        way: Way,
        pods: &[Candidate],
        window: Duration,
        now: Moment,
        compat: Compat,
        draw: &mut dyn FnMut(usize) -> usize,
    ) -> Scrape {
        let stage = match way.asks_pods() {
            true => Stage::Pods(Pods::new(pods, window, now, draw)),
            false => Stage::Service(Service::new(pods.len(), window)),
        };
        Scrape { way, compat, stage, window, ready: pods.len() }
    }

    /// Returns the next target and counts it as in flight; `None` while no more are needed.
    pub fn ask(&mut self) -> Option<Ask> {
        match &mut self.stage {
            Stage::Pods(pods) => pods.next_target().map(Ask::Pod),
            Stage::Service(service) => service.next_target().map(Ask::Service),
        }
    }

    /// Records a scrape's result.
    pub fn answer(&mut self, asked: Ask, answer: Result<PodStat, Missed>) {
        match (&mut self.stage, asked) {
            (Stage::Pods(pods), Ask::Pod(place)) => {
                pods.record(place, answer);
                if pods.is_over() && self.way.falls_back(pods.conclude(self.compat, &Nothing).stat.as_ref().err()) {
                    self.stage = Stage::Service(Service::new(self.ready, self.window));
                }
            }
            (Stage::Service(service), Ask::Service(slot)) => service.record(slot, answer),
            // A late response from before the fallback.
            (Stage::Service(_), Ask::Pod(_)) | (Stage::Pods(_), Ask::Service(_)) => {}
        }
    }

    /// Whether the outcome is final.
    pub fn is_over(&self) -> bool {
        match &self.stage {
            Stage::Pods(pods) => pods.is_over(),
            Stage::Service(service) => service.is_over(),
        }
    }

    /// The outcome so far. Records in `way` if only the Service was reachable.
    pub fn conclude(&self, way: &mut Way, known: &dyn Known) -> Outcome {
        match &self.stage {
            Stage::Pods(pods) => pods.conclude(self.compat, known),
            Stage::Service(service) => {
                let outcome = service.conclude();
                if self.way.asks_pods() && outcome.is_recorded() {
                    way.mark_unaddressable();
                }
                outcome
            }
        }
    }
}

/// The sum of several pods' stats.
#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    numbers: [f64; 4],
    of: usize,
}

impl Sum {
    fn add(&mut self, stat: &Stat) {
        let numbers = [
            stat.average_concurrency,
            stat.average_proxied_concurrency,
            stat.request_count,
            stat.proxied_request_count,
        ];
        for (sum, number) in self.numbers.iter_mut().zip(numbers) {
            *sum += number;
        }
        self.of += 1;
    }

    /// Scales the sample's mean to `population` pods.
    fn extrapolated(self, population: usize) -> Stat {
        let [average_concurrency, average_proxied_concurrency, request_count, proxied_request_count] =
            self.numbers.map(|sum| sum / self.of as f64 * population as f64);
        Stat {
            pod_name: SCRAPER.into(),
            average_concurrency,
            average_proxied_concurrency,
            request_count,
            proxied_request_count,
        }
    }
}
