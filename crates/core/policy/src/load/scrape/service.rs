//! Scrapes through the Service address until enough distinct pods have responded.
//!
//! The Service chooses the pod for each scrape, so a scrape may reach a pod that has already responded.
//! The sample has one *slot* for each stat that it needs. A slot is retried until it reaches a pod
//! that has not responded yet and is *old*, which means older than the stable window. The stats of
//! *young* pods are kept in reserve, in case old pods are too few.

use super::{Missed, Outcome, PodStat, ScrapeError, Sum};
use crate::load::collect::sample_size;
use model::stat::Stat;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The most attempts per slot.
const ATTEMPTS_MAX: u32 = 10;

/// A sample that is taken through the Service.
#[derive(Debug)]
pub(super) struct ServiceSample {
    /// The number of ready pods.
    population: usize,
    stable_window: Duration,
    /// One slot for each pod that the sample needs.
    slots: Vec<Slot>,
    /// The names of the pods that have responded.
    responded: BTreeSet<Arc<str>>,
    old_stats: Vec<Stat>,
    young_stats: Vec<Stat>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    attempts: u32,
    state: SlotState,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SlotState {
    /// The slot needs an attempt.
    #[default]
    Open,
    InFlight,
    Done,
    Failed(ScrapeError),
}

impl ServiceSample {
    pub(super) fn new(ready_pods: usize, stable_window: Duration) -> ServiceSample {
        let size = sample_size(ready_pods as f64) as usize;
        ServiceSample {
            population: ready_pods,
            stable_window,
            slots: vec![Slot::default(); size],
            responded: BTreeSet::new(),
            old_stats: Vec::new(),
            young_stats: Vec::new(),
        }
    }

    /// Starts an attempt for the first open slot, and returns that slot's index.
    pub(super) fn next_target(&mut self) -> Option<usize> {
        if self.is_over() {
            return None;
        }
        let index = self.slots.iter().position(|slot| slot.state == SlotState::Open)?;
        self.slots[index].state = SlotState::InFlight;
        self.slots[index].attempts += 1;
        Some(index)
    }

    /// Records the result of an attempt for the slot at `index`.
    pub(super) fn record(&mut self, index: usize, result: Result<PodStat, Missed>) {
        let Some(slot) = self.slots.get(index) else { return };
        let can_retry = slot.attempts < ATTEMPTS_MAX;
        let state = match result {
            Ok(response) => self.add_response(response, can_retry),
            Err(_) => {
                if can_retry {
                    SlotState::Open
                } else {
                    SlotState::Failed(ScrapeError::Other)
                }
            }
        };
        self.slots[index].state = state;
    }

    /// Keeps the response if the sample can use it, and returns the next state of its slot.
    fn add_response(&mut self, response: PodStat, can_retry: bool) -> SlotState {
        let is_new_pod = self.responded.insert(response.stat.pod_name.clone());
        if !is_new_pod {
            return if can_retry { SlotState::Open } else { SlotState::Failed(ScrapeError::DidNotReceiveStat) };
        }
        if response.uptime >= self.stable_window.as_secs_f64() {
            self.old_stats.push(response.stat);
            return SlotState::Done;
        }
        // Once the young pods alone can fill the sample, the slot stops looking for an old pod.
        if self.young_stats.len() >= self.slots.len() {
            return SlotState::Done;
        }
        self.young_stats.push(response.stat);
        // A slot that runs out of attempts has not failed, because the reserve now holds a stat for it.
        if can_retry { SlotState::Open } else { SlotState::Done }
    }

    /// Returns whether the round has ended. One failed slot ends it, because the sample cannot be completed.
    pub(super) fn is_over(&self) -> bool {
        let has_failed = self.slots.iter().any(|slot| matches!(slot.state, SlotState::Failed(_)));
        has_failed || self.slots.iter().all(|slot| slot.state == SlotState::Done)
    }

    pub(super) fn conclude(&self) -> Outcome {
        Outcome { stat: self.total_load(), partial: false }
    }

    /// Extrapolates the sample to all pods. Returns `None` if there are no pods.
    fn total_load(&self) -> Result<Option<Stat>, ScrapeError> {
        if self.population == 0 {
            return Ok(None);
        }
        // A slot that only met repeated pods is not fatal here, because the reserve may still fill the sample.
        if self.slots.iter().any(|slot| slot.state == SlotState::Failed(ScrapeError::Other)) {
            return Err(ScrapeError::Other);
        }
        let size = self.slots.len();
        if self.old_stats.len() + self.young_stats.len() < size {
            return Err(ScrapeError::DidNotReceiveStat);
        }
        let mut sum = Sum::default();
        for stat in self.old_stats.iter().chain(&self.young_stats).take(size) {
            sum.add(stat);
        }
        Ok(Some(sum.extrapolated(self.population)))
    }
}
