//! Scrapes a sample of pods directly, and substitutes another pod for each that fails.

use super::{Candidate, Known, Missed, Outcome, PodStat, ScrapeError, Sum};
use crate::load::collect::sample_size;
use model::compat::Compat;
use model::moment::Moment;
use model::stat::Stat;
use std::time::Duration;

/// A sample that is taken from the pods directly. Pods are identified by their index among the candidates.
#[derive(Debug)]
pub(super) struct PodSample {
    /// All candidates, in the order in which they are scraped.
    order: Vec<usize>,
    /// How many scrapes have started. Their targets are the first pods of `order`.
    started: usize,
    in_flight: usize,
    /// How many responses complete the sample.
    size: usize,
    /// Each pod that responded, with its stat.
    responses: Vec<(usize, Stat)>,
    mesh_failures: usize,
    other_failures: usize,
}

impl PodSample {
    pub(super) fn new(
        pods: &[Candidate],
        stable_window: Duration,
        now: Moment,
        draw: &mut dyn FnMut(usize) -> usize,
    ) -> PodSample {
        let size = sample_size(pods.len() as f64) as usize;
        let (mut old, mut young): (Vec<usize>, Vec<usize>) =
            (0..pods.len()).partition(|&pod| now.since(pods[pod].since) >= stable_window);
        // Pods older than the stable window are scraped first. Only the group in which the sample ends needs a random
        // order: the young pods if the sample takes all old pods, and otherwise the old pods.
        if old.len() < size {
            shuffle(&mut young, draw);
        } else {
            shuffle(&mut old, draw);
        }
        let mut order = old;
        order.append(&mut young);
        let responses = Vec::with_capacity(size);
        PodSample { order, started: 0, in_flight: 0, size, responses, mesh_failures: 0, other_failures: 0 }
    }

    /// Returns the next pod to scrape, unless the scrapes in flight can complete the sample or no pod is left.
    pub(super) fn next_target(&mut self) -> Option<usize> {
        if self.responses.len() + self.in_flight >= self.size {
            return None;
        }
        let pod = *self.order.get(self.started)?;
        self.started += 1;
        self.in_flight += 1;
        Some(pod)
    }

    pub(super) fn record(&mut self, pod: usize, result: Result<PodStat, Missed>) {
        self.in_flight = self.in_flight.saturating_sub(1);
        match result {
            Ok(response) => self.responses.push((pod, response.stat)),
            Err(Missed::Mesh) => self.mesh_failures += 1,
            Err(Missed::Other) => self.other_failures += 1,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        let is_exhausted = self.in_flight == 0 && self.started == self.order.len();
        self.is_complete() || is_exhausted
    }

    /// Extrapolates the responses so far to all pods that do not push their stats.
    pub(super) fn conclude(&self, compat: Compat, known: &dyn Known) -> Outcome {
        let population = self.order.iter().filter(|&&pod| !known.pushes(pod)).count();
        if population == 0 {
            return Outcome { stat: Ok(None), partial: false };
        }
        match self.sum(compat, known) {
            Ok(sum) => Outcome { stat: Ok(Some(sum.extrapolated(population))), partial: !self.is_complete() },
            Err(error) => Outcome { stat: Err(error), partial: false },
        }
    }

    fn is_complete(&self) -> bool {
        self.responses.len() >= self.size
    }

    /// Adds up the load of the sampled pods that do not push their stats.
    fn sum(&self, compat: Compat, known: &dyn Known) -> Result<Sum, ScrapeError> {
        let only_mesh_failures = self.mesh_failures > 0 && self.other_failures == 0;
        if self.responses.is_empty() && only_mesh_failures {
            return Err(ScrapeError::DirectNotAvailable);
        }
        let mut sum = Sum::default();
        for (pod, stat) in &self.responses {
            if !known.pushes(*pod) {
                sum.add(stat);
            }
        }
        // Either no pod responded, or every pod that did has started pushing.
        if sum.pods == 0 {
            return Err(ScrapeError::PodsExhausted);
        }
        if !self.is_complete() {
            match compat {
                Compat::Better => self.add_silent_pods(&mut sum, known),
                Compat::Strict => return Err(ScrapeError::PodsExhausted),
            }
        }
        Ok(sum)
    }

    /// Adds an estimate for each scraped pod that has not responded. The estimate is the sample's mean, or the pod's
    /// last load if that is higher, because the pod may be silent from overload.
    fn add_silent_pods(&self, sum: &mut Sum, known: &dyn Known) {
        let mean = sum.extrapolated(1);
        for &pod in &self.order[..self.started] {
            if known.pushes(pod) || self.has_responded(pod) {
                continue;
            }
            match known.last(pod) {
                Some(last) if direct_concurrency(&last) > direct_concurrency(&mean) => sum.add(&last),
                _ => sum.add(&mean),
            }
        }
    }

    fn has_responded(&self, pod: usize) -> bool {
        self.responses.iter().any(|(responder, _)| *responder == pod)
    }
}

/// Returns the concurrency that did not come through an activator.
fn direct_concurrency(stat: &Stat) -> f64 {
    stat.average_concurrency - stat.average_proxied_concurrency
}

/// Applies a Fisher-Yates shuffle. `draw(n)` returns a random number below `n`.
fn shuffle(pods: &mut [usize], draw: &mut dyn FnMut(usize) -> usize) {
    for last in (1..pods.len()).rev() {
        pods.swap(last, draw(last + 1).min(last));
    }
}
