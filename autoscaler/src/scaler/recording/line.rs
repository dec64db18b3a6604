//! The lines of a recording: one JSON object each.

use super::capacity::RecordedResponses;
use super::checkpoint::Checkpoint;
use super::decided::Decided;
use super::need::RecordedNeed;
use super::number::{Number, nanos};
use super::signal::{RecordedReading, RecordedSpec};
use super::view::View;
use crate::scaler::config::Config;
use crate::scaler::decider::{Decider, Input};
use crate::scaler::schedule::Entry;
use model::compat::Compat;
use model::moment::Moment;
use model::stat::Stat;
use policy::load::collect::Silence;
use policy::load::scrape::{Outcome, ScrapeError};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The version of the format.
pub(crate) const FORMAT: u32 = 1;

/// One line of a recording. In all lines, `now` is the time of the event, `n` is the number that a
/// [`RevisionLine`] has given the revision, and times are Unix nanoseconds.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Line {
    /// Starts a file, and resets the reader's state.
    Head(Head),
    /// Introduces a revision.
    Revision(Box<RevisionLine>),
    /// An input, with the decision that it caused, if any.
    Input(Box<InputLine>),
    /// A revision was deleted or moved to another replica.
    Gone(Gone),
    /// Inputs were dropped because the reader was too slow.
    Gap(Gap),
}

/// The first line of a file, with the autoscaler's settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Head {
    pub(crate) format: u32,
    /// The program's version.
    pub(crate) version: String,
    pub(crate) at: i64,
    /// The file's index, from 0.
    pub(crate) part: u64,
    pub(crate) mode: Mode,
    /// What an empty window means for a scraped revision.
    pub(crate) silence: RecordedSilence,
    pub(crate) tick_nanos: u64,
    /// The names of the recorded services or revisions; empty means all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) services: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) schedules: Vec<Entry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Mode {
    Default,
    Strict,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RecordedSilence {
    Unknown,
    Idle,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RevisionLine {
    /// The number by which later lines refer to the revision.
    pub(crate) n: u32,
    pub(crate) now: i64,
    /// The revision, as `namespace/name`.
    pub(crate) id: String,
    pub(crate) view: View,
    /// The decider's state, or `None` if the decider is new.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<Checkpoint>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct InputLine {
    pub(crate) n: u32,
    pub(crate) now: i64,
    /// The input.
    pub(crate) got: RecordedInput,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) decided: Option<Decided>,
}

/// The recorded form of [`Input`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RecordedInput {
    View(View),
    Stat(RecordedStat),
    Responses(RecordedResponses),
    Scraped(Round),
    Signals(Option<RecordedSpec>),
    Reading(RecordedReading),
    Need(RecordedNeed),
    Due,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordedStat {
    pub(crate) at: i64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) urgent: bool,
    pub(crate) stat: Numbers,
}

/// The result of a scrape round.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Round {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stat: Option<Numbers>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

/// The recorded form of [`Stat`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Numbers {
    pub(crate) pod: Arc<str>,
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub(crate) concurrency: Number,
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub(crate) proxied_concurrency: Number,
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub(crate) requests: Number,
    #[serde(default, skip_serializing_if = "Number::is_zero")]
    pub(crate) proxied_requests: Number,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Gone {
    pub(crate) n: u32,
    pub(crate) now: i64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Gap {
    pub(crate) now: i64,
    /// The number of dropped inputs.
    pub(crate) lost: u64,
}

impl Head {
    pub(crate) fn of(config: &Config, services: Vec<String>, now: Moment) -> Head {
        Head {
            format: FORMAT,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            at: now.unix_nanos(),
            part: 0,
            mode: config.compat.into(),
            silence: match config.silence {
                Silence::Unknown => RecordedSilence::Unknown,
                Silence::Idle => RecordedSilence::Idle,
            },
            tick_nanos: nanos(config.tick),
            services,
            schedules: config.schedules.iter().map(Entry::from).collect(),
        }
    }

    pub(crate) fn config(&self) -> Result<Config, String> {
        let schedules: Result<Vec<_>, String> = self.schedules.iter().map(Entry::schedule).collect();
        Ok(Config {
            compat: self.mode.into(),
            silence: match self.silence {
                RecordedSilence::Unknown => Silence::Unknown,
                RecordedSilence::Idle => Silence::Idle,
            },
            tick: Duration::from_nanos(self.tick_nanos),
            schedules: schedules?.into(),
            ..Config::default()
        })
    }
}

impl From<Compat> for Mode {
    fn from(compat: Compat) -> Mode {
        match compat {
            Compat::Strict => Mode::Strict,
            Compat::Better => Mode::Default,
        }
    }
}

impl From<Mode> for Compat {
    fn from(mode: Mode) -> Compat {
        match mode {
            Mode::Strict => Compat::Strict,
            Mode::Default => Compat::Better,
        }
    }
}

impl RecordedInput {
    /// Converts an input that `decider` has not applied yet. A new view is recorded as a change to the decider's view.
    pub(crate) fn of(input: &Input<'_>, decider: &Decider) -> RecordedInput {
        match input {
            Input::View(view) => RecordedInput::View(View::change(&decider.view, view)),
            Input::Stat { at, stat, urgent } => {
                RecordedInput::Stat(RecordedStat { at: at.unix_nanos(), urgent: *urgent, stat: Numbers::of(stat) })
            }
            Input::Responses(responses) => RecordedInput::Responses((*responses).into()),
            Input::Scraped { outcome, .. } => RecordedInput::Scraped(Round::of(outcome)),
            Input::Signals(spec) => RecordedInput::Signals(spec.map(|spec| RecordedSpec::of(spec))),
            Input::Reading(reading) => RecordedInput::Reading(RecordedReading::of(reading)),
            Input::Need(need) => RecordedInput::Need(RecordedNeed::of(need)),
            Input::Due => RecordedInput::Due,
        }
    }
}

impl Round {
    fn of(outcome: &Outcome) -> Round {
        match &outcome.stat {
            Ok(stat) => Round { stat: stat.as_ref().map(Numbers::of), error: None },
            Err(error) => Round { stat: None, error: Some(error.as_str().to_owned()) },
        }
    }

    pub(crate) fn outcome(self) -> Outcome {
        let stat = match self.error {
            // The kind of error does not affect decisions.
            Some(_) => Err(ScrapeError::Other),
            None => Ok(self.stat.map(Numbers::stat)),
        };
        Outcome { stat, partial: false }
    }
}

impl Numbers {
    fn of(stat: &Stat) -> Numbers {
        Numbers {
            pod: stat.pod_name.clone(),
            concurrency: Number(stat.average_concurrency),
            proxied_concurrency: Number(stat.average_proxied_concurrency),
            requests: Number(stat.request_count),
            proxied_requests: Number(stat.proxied_request_count),
        }
    }

    pub(crate) fn stat(self) -> Stat {
        Stat {
            pod_name: self.pod,
            average_concurrency: self.concurrency.get(),
            average_proxied_concurrency: self.proxied_concurrency.get(),
            request_count: self.requests.get(),
            proxied_request_count: self.proxied_requests.get(),
        }
    }
}
