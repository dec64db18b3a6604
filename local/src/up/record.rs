//! What each service should run, what it runs, and how far the way from one to the other has come. It is saved with
//! the ledger, and only an event of its own service changes it.
//!
//! ```text
//! Done -> Release -> Start -> Start alone -> Done
//!            \_________\__________\________> Failed
//! ```

use serde::{Deserialize, Serialize};
use status::Share;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    /// What the service's last valid description asks for.
    pub(super) wanted: Vec<Share>,
    /// Empty until the service's first release command has passed.
    pub(super) serving: Vec<Share>,
    pub(super) stage: Stage,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    /// What is wanted serves.
    #[default]
    Done,
    Doing(Step),
    Failed {
        step: Step,
        error: String,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    Release,
    /// The revisions that gain traffic must become ready. If there are none, the pods are replaced.
    Start,
    /// The same, after the old pods have stopped.
    StartAlone,
}

#[derive(Clone, Debug)]
pub(super) enum Event {
    /// The service's description has been read. `is_edited` if it changes how the service starts.
    Described {
        wanted: Vec<Share>,
        is_edited: bool,
    },
    /// Its first revision has only ever failed, and an edit is about to replace it.
    NeverServed,
    /// A user asks to try a failed deploy again.
    Retry,
    /// The code has changed in place.
    Restart,
    Passed,
    /// `may_be_crowded` if the cause may be the old copy, which has run meanwhile.
    Failed {
        error: String,
        may_be_crowded: bool,
    },
}

impl Record {
    /// `has_release` if the service's latest description has a release command.
    pub(super) fn after(&self, event: Event, has_release: bool) -> Record {
        let with = |stage| Record { stage, ..self.clone() };
        match (event, &self.stage) {
            (Event::Described { wanted, .. }, _) if wanted != self.wanted => {
                let next = Record { wanted, ..self.clone() };
                if next.gaining().is_empty() { next.done() } else { next.begin(has_release) }
            }
            (Event::Described { is_edited: true, .. } | Event::Retry, Stage::Failed { step, .. }) => {
                with(Stage::Doing(if *step == Step::Release { Step::Release } else { Step::Start }))
            }
            (Event::NeverServed, _) => Record::default(),
            (Event::Restart, _) => self.clone().begin(has_release),
            (Event::Passed, Stage::Doing(Step::Release)) => self.clone().released(),
            (Event::Passed, Stage::Doing(_)) => self.clone().done(),
            // There is nothing to fall back to. The pods' own state tells whether the app runs.
            (Event::Failed { .. }, Stage::Doing(Step::Start)) if self.gaining().is_empty() => with(Stage::Done),
            (Event::Failed { may_be_crowded: true, .. }, Stage::Doing(Step::Start)) => {
                with(Stage::Doing(Step::StartAlone))
            }
            (Event::Failed { error, .. }, Stage::Doing(step)) => with(Stage::Failed { step: *step, error }),
            _ => self.clone(),
        }
    }

    fn begin(self, has_release: bool) -> Record {
        if has_release { Record { stage: Stage::Doing(Step::Release), ..self } } else { self.released() }
    }

    /// A new service has nothing to lose, and starts with its first request.
    fn released(self) -> Record {
        if self.serving.is_empty() { self.done() } else { Record { stage: Stage::Doing(Step::Start), ..self } }
    }

    fn done(self) -> Record {
        Record { serving: self.wanted.clone(), stage: Stage::Done, ..self }
    }

    /// The revisions that are to get traffic, and have none.
    pub(super) fn gaining(&self) -> Vec<String> {
        with_traffic(&self.wanted).difference(&with_traffic(&self.serving)).cloned().collect()
    }

    /// Where its requests go. During the first release command, they wait at the revision that it prepares.
    pub(super) fn routed(&self) -> &[Share] {
        if self.serving.is_empty() { &self.wanted } else { &self.serving }
    }

    /// Where they go once the deploy in progress has passed.
    pub(super) fn next(&self) -> &[Share] {
        if matches!(self.stage, Stage::Doing(_)) { &self.wanted } else { self.routed() }
    }

    pub(super) fn error(&self) -> Option<&String> {
        if let Stage::Failed { error, .. } = &self.stage { Some(error) } else { None }
    }
}

pub(super) fn with_traffic(shares: &[Share]) -> BTreeSet<String> {
    shares.iter().filter(|share| share.percent > 0).map(|share| share.revision.clone()).collect()
}

pub(super) fn names(shares: &[Share], revision: &str) -> bool {
    shares.iter().any(|share| share.revision == revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_to(number: u8) -> Vec<Share> {
        vec![Share { revision: format!("web-{number}"), percent: 100, tag: None }]
    }

    #[test]
    fn any_sequence_of_events_keeps_the_promises_of_a_deploy() {
        let mut random = fastrand::Rng::with_seed(1);
        for has_release in [false, true].repeat(200) {
            let mut record = Record::default();
            // Whether the release command has passed since the deploy began.
            let mut is_released = false;
            for count in 0..40 {
                let event = match random.u8(..8) {
                    choice if choice < 2 || count == 0 => {
                        Event::Described { wanted: all_to(random.u8(..3)), is_edited: random.bool() }
                    }
                    2 => Event::Retry,
                    3 => Event::Restart,
                    4 | 5 => Event::Passed,
                    _ => Event::Failed { error: "no".into(), may_be_crowded: random.bool() },
                };
                let next = record.after(event.clone(), has_release);
                let case = format!("{record:?} + {event:?} = {next:?}");
                let is_passed = matches!(event, Event::Passed);
                if next.wanted != record.wanted || matches!(event, Event::Restart) {
                    is_released = false;
                } else if matches!(event, Event::Described { is_edited: false, .. }) {
                    assert_eq!(next, record, "another service's edit changes nothing");
                }
                is_released |= is_passed && record.stage == Stage::Doing(Step::Release);

                assert!(!next.routed().is_empty(), "{case}");
                assert!(next.stage != Stage::Done || next.serving == next.wanted, "{case}");
                assert!(next.serving == record.serving || is_passed || count == 0, "{case}");
                assert!(next.serving == record.serving || is_released || !has_release, "{case}");
                assert!(next.stage != Stage::Doing(Step::Release) || has_release && !is_released, "{case}");
                assert_eq!(serde_json::from_value::<Record>(serde_json::json!(next)).unwrap(), next);
                record = next;
            }
        }
    }

    #[test]
    fn a_start_beside_the_old_copy_is_tried_alone_once() {
        let crowded = || Event::Failed { error: "locked".into(), may_be_crowded: true };
        let record = Record { wanted: all_to(2), serving: all_to(1), stage: Stage::Doing(Step::Start) };
        let alone = record.after(crowded(), false);
        assert_eq!(alone.stage, Stage::Doing(Step::StartAlone));
        let failed = alone.after(crowded(), false);
        assert_eq!((failed.error().map(String::as_str), &failed.serving), (Some("locked"), &all_to(1)));
        assert_eq!(failed.after(Event::Retry, false), record);
    }
}
