//! Chooses the pods to scrape each second, and extrapolates a revision's load from the sample.
//!
//! A [`Scrape`] is one round: the caller fetches the targets that [`Scrape::ask`] names, passes in
//! the results, and takes the [`Outcome`]. The algorithm is Knative's, except that with
//! [`Compat::Better`] one failing pod does not void the round.
//!
//! Pods are scraped at their own addresses (`pods`), or through their Service if a mesh prevents
//! that (`service`); [`way`] chooses between the two. Pods that *push*, which means that they send
//! their stats unasked, are tracked by [`crate::load::reporters`] instead.

pub mod news;
mod pods;
mod service;
#[cfg(test)]
mod tests;
pub mod way;

use model::compat::Compat;
use model::moment::Moment;
use model::stat::Stat;
use pods::PodSample;
use service::ServiceSample;
use std::time::Duration;
use way::Way;

/// The pod name of the stat that is extrapolated from a sample.
pub(crate) const SCRAPER: &str = "service-scraper";

/// A pod that may be scraped: ready and not terminating.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// When the pod started.
    pub since: Moment,
}

/// A scrape target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ask {
    /// The pod at this index among the candidates.
    Pod(usize),
    /// Any pod behind the Service. The number tells [`Scrape::answer`] which slot of the sample the result is for.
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
    /// The scrape failed for any other reason.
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
    /// Returns the error's label in logs and metrics.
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

/// The result of a round.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The total load of all pods; `None` if there is no pod to scrape.
    pub stat: Result<Option<Stat>, ScrapeError>,
    /// Whether the sample is incomplete, so that the missing pods' load was estimated.
    pub partial: bool,
}

impl Outcome {
    /// Returns whether there is a stat to record. A revision without pods has no stat, rather than a stat of zero.
    pub fn is_recorded(&self) -> bool {
        matches!(self.stat, Ok(Some(_)))
    }
}

/// What the caller knows about the candidates from outside this round.
pub trait Known {
    /// Returns whether the pod at `index` pushes its stats, which excludes it from the estimate.
    fn pushes(&self, index: usize) -> bool;
    /// Returns the last stat of the pod at `index`, if that stat is recent.
    fn last(&self, index: usize) -> Option<Stat>;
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

/// One round of scraping for one revision.
#[derive(Debug)]
pub struct Scrape {
    way: Way,
    compat: Compat,
    stage: Stage,
    stable_window: Duration,
    ready_pods: usize,
}

/// The sample that a round is taking. A round may fall back from the pods to the Service.
#[derive(Debug)]
enum Stage {
    Pods(PodSample),
    Service(ServiceSample),
}

impl Scrape {
    /// Starts a round. Pods older than `stable_window` are preferred. `draw(n)` returns a random number below `n`.
    pub fn new(
        way: Way,
        pods: &[Candidate],
        stable_window: Duration,
        now: Moment,
        compat: Compat,
        draw: &mut dyn FnMut(usize) -> usize,
    ) -> Scrape {
        let stage = if way.asks_pods() {
            Stage::Pods(PodSample::new(pods, stable_window, now, draw))
        } else {
            Stage::Service(ServiceSample::new(pods.len(), stable_window))
        };
        Scrape { way, compat, stage, stable_window, ready_pods: pods.len() }
    }

    /// Returns the next target and counts it as in flight. Returns `None` while no more scrapes are needed.
    pub fn ask(&mut self) -> Option<Ask> {
        match &mut self.stage {
            Stage::Pods(pods) => pods.next_target().map(Ask::Pod),
            Stage::Service(service) => service.next_target().map(Ask::Service),
        }
    }

    /// Records the result of scraping `target`.
    pub fn answer(&mut self, target: Ask, result: Result<PodStat, Missed>) {
        match (&mut self.stage, target) {
            (Stage::Pods(pods), Ask::Pod(index)) => {
                pods.record(index, result);
                // Whether to fall back depends only on the failures, so knowledge of the pods is left out.
                if pods.is_over()
                    && let Err(error) = pods.conclude(self.compat, &Nothing).stat
                    && self.way.falls_back_after(error)
                {
                    self.stage = Stage::Service(ServiceSample::new(self.ready_pods, self.stable_window));
                }
            }
            (Stage::Service(service), Ask::Service(slot)) => service.record(slot, result),
            // A pod's response may still arrive after the fallback, and is ignored.
            (Stage::Service(_), Ask::Pod(_)) | (Stage::Pods(_), Ask::Service(_)) => {}
        }
    }

    /// Returns whether the outcome is final.
    pub fn is_over(&self) -> bool {
        match &self.stage {
            Stage::Pods(pods) => pods.is_over(),
            Stage::Service(service) => service.is_over(),
        }
    }

    /// Returns the outcome so far. If the round succeeded only by falling back to the Service, this marks the pods as
    /// unaddressable in `way`, so that later rounds start with the Service.
    pub fn conclude(&self, way: &mut Way, known: &dyn Known) -> Outcome {
        match &self.stage {
            Stage::Pods(pods) => pods.conclude(self.compat, known),
            Stage::Service(service) => {
                let outcome = service.conclude();
                // `self.way` is a copy from the start of the round, so it tells whether the round began with the pods.
                let fell_back = self.way.asks_pods();
                if fell_back && outcome.is_recorded() {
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
    pods: usize,
    average_concurrency: f64,
    average_proxied_concurrency: f64,
    request_count: f64,
    proxied_request_count: f64,
}

impl Sum {
    fn add(&mut self, stat: &Stat) {
        self.pods += 1;
        self.average_concurrency += stat.average_concurrency;
        self.average_proxied_concurrency += stat.average_proxied_concurrency;
        self.request_count += stat.request_count;
        self.proxied_request_count += stat.proxied_request_count;
    }

    /// Scales the sample's mean to `population` pods.
    fn extrapolated(self, population: usize) -> Stat {
        let sampled = self.pods as f64;
        let population = population as f64;
        Stat {
            pod_name: SCRAPER.into(),
            average_concurrency: self.average_concurrency / sampled * population,
            average_proxied_concurrency: self.average_proxied_concurrency / sampled * population,
            request_count: self.request_count / sampled * population,
            proxied_request_count: self.proxied_request_count / sampled * population,
        }
    }
}
