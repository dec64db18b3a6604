//! Scrapes a sample of pods directly, and substitutes another pod for each that fails.

use super::{Candidate, Known, Missed, Outcome, PodStat, ScrapeError, Sum};
use crate::collect::sample_size;
use model::compat::Compat;
use model::moment::Moment;
use model::stat::Stat;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Pods {
    /// Candidate indices in scrape order.
    order: Vec<usize>,
    started: usize,
    in_flight: usize,
    /// The sample size.
    wanted: usize,
    stats: Vec<(usize, Stat)>,
    failures: [usize; 2],
}

impl Pods {
    pub(super) fn new(pods: &[Candidate], window: Duration, now: Moment, draw: &mut dyn FnMut(usize) -> usize) -> Pods {
        let is_old = |pod: &usize| now.since(pods[*pod].since) >= window;
        let (mut old, mut young): (Vec<usize>, Vec<usize>) = (0..pods.len()).partition(is_old);
        let wanted = sample_size(pods.len() as f64) as usize;
        // Old pods go first. Only the group that the sample does not exhaust needs shuffling.
        let drawn = if old.len() < wanted { &mut young } else { &mut old };
        shuffle(drawn, draw);
        old.append(&mut young);
        Pods { order: old, started: 0, in_flight: 0, wanted, stats: Vec::with_capacity(wanted), failures: [0; 2] }
    }

    pub(super) fn next_target(&mut self) -> Option<usize> {
        if self.stats.len() + self.in_flight >= self.wanted {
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
            Ok(response) => self.stats.push((pod, response.stat)),
            Err(why) => self.failures[usize::from(why == Missed::Mesh)] += 1,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.stats.len() >= self.wanted || (self.in_flight == 0 && self.started == self.order.len())
    }

    pub(super) fn conclude(&self, compat: Compat, known: &dyn Known) -> Outcome {
        let pushes = |pod: &usize| known.pushes(*pod);
        let population = self.order.iter().filter(|pod| !pushes(pod)).count();
        if population == 0 {
            return Outcome { stat: Ok(None), partial: false };
        }
        let mut sum = Sum::default();
        self.stats.iter().filter(|(pod, _)| !pushes(pod)).for_each(|(_, stat)| sum.add(stat));
        let enough = self.stats.len() >= self.wanted;
        let [other, mesh] = self.failures;
        let stat = match (enough, compat) {
            _ if self.stats.is_empty() && mesh > 0 && other == 0 => Err(ScrapeError::DirectNotAvailable),
            // Every pod that responded has started pushing, so the sample is empty.
            _ if sum.of == 0 => Err(ScrapeError::PodsExhausted),
            (true, _) => Ok(Some(sum.extrapolated(population))),
            (false, Compat::Better) => Ok(Some(self.with_silent(sum, known).extrapolated(population))),
            (false, Compat::Strict) => Err(ScrapeError::PodsExhausted),
        };
        let partial = !enough && stat.is_ok();
        Outcome { stat, partial }
    }
}

impl Pods {
    /// Counts each pod that did not respond at the sample's mean, or at its last load if higher: it may be overloaded.
    fn with_silent(&self, mut sum: Sum, known: &dyn Known) -> Sum {
        let average = sum.extrapolated(1);
        let silent = |pod: &&usize| !known.pushes(**pod) && self.stats.iter().all(|(other, _)| other != *pod);
        for pod in self.order[..self.started].iter().filter(silent) {
            let mut stat = average.clone();
            if let Some(last) = known.last(*pod) {
                let more = last.average_concurrency - last.average_proxied_concurrency
                    > stat.average_concurrency - stat.average_proxied_concurrency;
                stat = if more { last } else { stat };
            }
            sum.add(&stat);
        }
        sum
    }
}

fn shuffle(pods: &mut [usize], draw: &mut dyn FnMut(usize) -> usize) {
    for last in (1..pods.len()).rev() {
        pods.swap(last, draw(last + 1).min(last));
    }
}
