//! Tracks what last woke a revision, and how much of its time it has slept. Decisions do not depend on either.
//!
//! A stat says only that a request has arrived. Within one process the request is also described, as in `GET /`,
//! through [`Autoscaler::name_waker`]. That description may arrive shortly before or after the stat.

use crate::Autoscaler;
use crate::scaler::demand::SignalsReport;
use model::moment::Moment;
use model::revision::RevisionId;
use policy::scaling::needs::{Need, State};
use policy::signal;
use runtime::clock;
use std::time::Duration;

/// The longest time between a request's description and its stat.
const NAMING_WINDOW: Duration = Duration::from_secs(2);
/// The cause for a request without a description. An autoscaler in a cluster never gets descriptions.
const SOME_REQUEST: &str = "a request";

pub(crate) struct Wakes {
    /// When the tracking began.
    known_since: Moment,
    /// The total time without any pod, not counting the current sleep.
    slept: Duration,
    /// When the current sleep began; `None` while there are pods.
    asleep_since: Option<Moment>,
    /// Whether pods are ordered and do not doze. It follows the orders, whereas `asleep_since` follows the actual pods.
    is_awake: bool,
    /// The number of wake-ups so far.
    pub(crate) count: u64,
    /// The last wake-up.
    pub(crate) last: Option<Box<Wake>>,
    /// The description of a request that has arrived ahead of its stat.
    announced: Option<Box<Wake>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Wake {
    pub(crate) at: Moment,
    /// The words that follow "woken by".
    pub(crate) cause: String,
}

/// What may have asked for pods in one decision.
pub(crate) struct Causes<'a> {
    pub(crate) has_requests: bool,
    pub(crate) need: &'a Need,
    pub(crate) signals: Option<&'a SignalsReport>,
    /// The rule that acted last.
    pub(crate) rule: &'static str,
}

impl Wakes {
    pub(crate) fn new(has_pods: bool, now: Moment) -> Wakes {
        let asleep_since = if has_pods { None } else { Some(now) };
        Wakes {
            known_since: now,
            slept: Duration::ZERO,
            asleep_since,
            is_awake: has_pods,
            count: 0,
            last: None,
            announced: None,
        }
    }

    /// Begins or ends a sleep, according to whether the revision now has pods.
    pub(crate) fn follow_pods(&mut self, has_pods: bool, now: Moment) {
        if has_pods {
            self.slept += self.current_sleep(now);
            self.asleep_since = None;
        } else {
            self.asleep_since.get_or_insert(now);
        }
    }

    fn current_sleep(&self, now: Moment) -> Duration {
        self.asleep_since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Returns the share of its time that the revision has had no pod, from 0 to 1.
    pub(crate) fn share_asleep(&self, now: Moment) -> f64 {
        let slept = self.slept + self.current_sleep(now);
        let tracked = now.since(self.known_since);
        if tracked.is_zero() {
            return if self.asleep_since.is_some() { 1.0 } else { 0.0 };
        }
        slept.div_duration_f64(tracked).min(1.0)
    }

    /// Records a wake-up if a decision has caused one. `is_awake` says whether the decision has ordered pods that do
    /// not doze.
    pub(crate) fn note_decision(&mut self, id: &RevisionId, is_awake: bool, causes: &Causes<'_>, now: Moment) {
        let has_woken = is_awake && !self.is_awake;
        self.is_awake = is_awake;
        if !has_woken {
            return;
        }
        self.count += 1;
        let announced = self.announced.take();
        let cause = match announced {
            Some(announced) if now.since(announced.at) <= NAMING_WINDOW => announced.cause,
            _ => causes.describe(),
        };
        self.set_last(id, Wake { at: now, cause });
    }

    /// Keeps a request's description for the coming wake-up, or adds it to a wake-up that has just happened.
    fn name_cause(&mut self, id: &RevisionId, cause: String, now: Moment) {
        if !self.is_awake {
            self.announced = Some(Box::new(Wake { at: now, cause }));
        } else if let Some(last) = &self.last
            && last.cause == SOME_REQUEST
            && now.since(last.at) <= NAMING_WINDOW
        {
            self.set_last(id, Wake { at: last.at, cause });
        }
    }

    /// Stores a wake-up, and logs it unless the cause is a request without a description.
    fn set_last(&mut self, id: &RevisionId, wake: Wake) {
        if wake.cause != SOME_REQUEST {
            tracing::info!(revision = %id, "woken by {}", wake.cause);
        }
        self.last = Some(Box::new(wake));
    }

    /// Records that the revision was put to sleep by hand, so that its next order of pods counts as a wake-up.
    pub(crate) fn put_to_sleep(&mut self) {
        self.is_awake = false;
    }
}

impl Causes<'_> {
    /// Describes the likeliest cause of a wake-up. An active dependant ranks first, and any other dependant only after
    /// requests and triggers.
    fn describe(&self) -> String {
        if let Need::By { service, state: State::Active } = self.need {
            return format!("{service}, which needs it");
        }
        if self.has_requests {
            return SOME_REQUEST.to_owned();
        }
        if let Some(trigger) = self.signals.and_then(active_trigger) {
            return format!("the trigger {}", trigger.escape_debug());
        }
        if let Need::By { service, .. } = self.need {
            return format!("{service}, which needs it");
        }
        format!("the rule {}", self.rule)
    }
}

/// Returns the name of a trigger that asks for pods.
pub(crate) fn active_trigger(signals: &SignalsReport) -> Option<&str> {
    let active = signals.sources.iter().find(|source| source.state == signal::State::Active.as_str());
    active.map(|source| source.name.as_str())
}

impl Autoscaler {
    /// Describes the cause of the load that is being reported for a revision. If that load wakes the revision,
    /// diagnostics show the description.
    pub fn name_waker(&self, revision: &RevisionId, cause: String) {
        if let Some(decider) = self.deciders.lock().get_mut(revision) {
            decider.wakes.name_cause(revision, cause, clock::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Causes<'_> = Causes { has_requests: true, need: &Need::None, signals: None, rule: "load" };

    fn at(seconds: u64) -> Moment {
        Moment::default() + Duration::from_secs(seconds)
    }

    #[test]
    fn a_request_is_named_whether_its_description_or_its_stat_comes_first() {
        let id = RevisionId::new("default", "web");
        for (named_at, decided_at, expected) in
            [(9, 10, "GET /"), (11, 10, "GET /"), (1, 10, SOME_REQUEST), (20, 10, SOME_REQUEST)]
        {
            let mut wakes = Wakes::new(false, at(0));
            for second in 0..=20 {
                if second == named_at {
                    wakes.name_cause(&id, "GET /".to_owned(), at(second));
                }
                wakes.note_decision(&id, second >= decided_at, &REQUEST, at(second));
            }
            wakes.name_cause(&id, "GET /later".to_owned(), at(21));
            let last = wakes.last.unwrap();
            assert_eq!((last.at, last.cause.as_str()), (at(decided_at), expected), "named at {named_at}");
        }
    }

    #[test]
    fn a_wake_up_counts_once_however_many_decisions_and_requests_it_has() {
        let id = RevisionId::new("default", "web");
        let mut wakes = Wakes::new(true, at(0));
        let mut counts = Vec::new();
        for is_awake in [true, false, true, true, false, false, true] {
            wakes.note_decision(&id, is_awake, &REQUEST, at(1));
            wakes.name_cause(&id, "GET /".to_owned(), at(1));
            counts.push(wakes.count);
        }
        assert_eq!(counts, [0, 0, 1, 1, 1, 1, 2]);
    }

    #[test]
    fn the_share_asleep_counts_the_time_without_pods() {
        let mut wakes = Wakes::new(false, at(0));
        assert_eq!(wakes.share_asleep(at(0)), 1.0);
        for (second, has_pods) in [(10, true), (15, true), (35, false), (50, false)] {
            wakes.follow_pods(has_pods, at(second));
        }
        assert_eq!(wakes.share_asleep(at(100)), 0.75);
    }
}
