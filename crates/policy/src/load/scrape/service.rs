//! Scrapes through the Service address until enough distinct pods have responded.

use super::{Missed, Outcome, PodStat, ScrapeError, Sum};
use crate::collect::sample_size;
use model::stat::Stat;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Most attempts per sample slot.
const TRIES_MAX: u32 = 10;

#[derive(Debug)]
pub(super) struct Service {
    population: usize,
    window: Duration,
    slots: Vec<Slot>,
    seen: BTreeSet<Arc<str>>,
    old: Vec<Stat>,
    /// Stats of pods younger than the window, used only if old pods are too few.
    young: Vec<Stat>,
}

/// One index in the sample, retried until it reaches a new pod.
#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    tries: u32,
    in_flight: bool,
    ended: Option<Result<(), ScrapeError>>,
}

impl Service {
    pub(super) fn new(ready: usize, window: Duration) -> Service {
        let wanted = sample_size(ready as f64) as usize;
        Service {
            population: ready,
            window,
            slots: vec![Slot::default(); wanted],
            seen: BTreeSet::new(),
            old: Vec::new(),
            young: Vec::new(),
        }
    }

    pub(super) fn next_target(&mut self) -> Option<usize> {
        if self.is_over() {
            return None;
        }
        let open = |slot: &Slot| slot.ended.is_none() && !slot.in_flight;
        let index = self.slots.iter().position(open)?;
        self.slots[index].in_flight = true;
        self.slots[index].tries += 1;
        Some(index)
    }

    pub(super) fn record(&mut self, index: usize, result: Result<PodStat, Missed>) {
        let full = self.slots.len();
        let Some(slot) = self.slots.get_mut(index) else { return };
        slot.in_flight = false;
        let last = slot.tries >= TRIES_MAX;
        let ended = match result {
            Err(_) => last.then_some(Err(ScrapeError::Other)),
            Ok(response) if self.seen.contains(&response.stat.pod_name) => {
                last.then_some(Err(ScrapeError::DidNotReceiveStat))
            }
            Ok(response) => {
                self.seen.insert(response.stat.pod_name.clone());
                if response.uptime >= self.window.as_secs_f64() {
                    self.old.push(response.stat);
                    Some(Ok(()))
                } else if self.young.len() < full {
                    self.young.push(response.stat);
                    last.then_some(Ok(()))
                } else {
                    Some(Ok(()))
                }
            }
        };
        slot.ended = ended;
    }

    /// One failed slot ends the round, because the sample cannot be completed.
    pub(super) fn is_over(&self) -> bool {
        let failed = self.slots.iter().any(|slot| matches!(slot.ended, Some(Err(_))));
        failed || self.slots.iter().all(|slot| slot.ended.is_some())
    }

    pub(super) fn conclude(&self) -> Outcome {
        let nothing = |stat| Outcome { stat, partial: false };
        if self.population == 0 {
            return nothing(Ok(None));
        }
        if self.slots.iter().any(|slot| slot.ended == Some(Err(ScrapeError::Other))) {
            return nothing(Err(ScrapeError::Other));
        }
        let wanted = self.slots.len();
        if self.old.len() + self.young.len() < wanted {
            return nothing(Err(ScrapeError::DidNotReceiveStat));
        }
        let mut sum = Sum::default();
        self.old.iter().chain(&self.young).take(wanted).for_each(|stat| sum.add(stat));
        nothing(Ok(Some(sum.extrapolated(self.population))))
    }
}
