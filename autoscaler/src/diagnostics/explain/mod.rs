//! Replays a recording ([`super::record`]) through the autoscaler's own decision code, and
//! reports where the results differ.
//!
//! Overridden settings ([`changes`]) affect only the decisions: pods still start and stop as
//! they did in the recording.

pub mod changes;
mod signals;
mod words;

use super::why::time::rfc3339;
use crate::Config;
use crate::scaler::decider::{Decider, Input};
pub use crate::scaler::recording::decided::{Decided, Difference, Outcome};
use crate::scaler::recording::line::{FORMAT, Head, InputLine, Line, RecordedInput, RevisionLine};
use changes::Changes;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::ServiceView;
use policy::signal::{ResourceSpec, SignalSpec};
use serde::Serialize;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// Maximum length of a line, in bytes.
pub const LINE_MAX: usize = 64 << 20;
/// The latest valid timestamp (in 2096), in Unix nanoseconds. Later ones could overflow.
const TIMESTAMP_MAX: i64 = 4_000_000_000_000_000_000;

/// Replays a recording line by line.
pub struct Replay {
    changes: Changes,
    /// The configuration from the latest `head` line; `None` before the first.
    config: Option<Config>,
    /// The revisions, by the number with which the recording refers to them.
    revisions: HashMap<u32, ReplayedRevision>,
    /// The names of all signals that have occurred in the recording so far.
    signal_names: BTreeSet<String>,
}

struct ReplayedRevision {
    decider: Decider,
    /// The revision's latest settings and pods, without the overrides. A recording stores each view as its changes to
    /// the previous view.
    recorded_view: ServiceView,
}

/// The result of replaying one line.
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Told {
    /// The start of a recording or of one of its files.
    Head {
        /// Version of the program that made the recording.
        version: String,
        /// `default` or `strict`.
        mode: &'static str,
        /// The start time, in UTC.
        at: String,
    },
    /// An input that led to a decision in the recording, the replay or both.
    Decision(Box<Step>),
    /// Inputs are missing, because the client read the recording too slowly.
    Gap {
        /// The time at which recording resumed, in UTC.
        at: String,
        /// The number of missing inputs.
        lost: u64,
    },
    /// A line that led to no decision.
    Nothing,
}

/// One decision: as recorded, and as replayed.
#[derive(Debug, Serialize)]
pub struct Step {
    /// The decision's time, in UTC.
    pub at: String,
    /// `namespace/name`.
    pub revision: String,
    /// The revision's service.
    pub service: Arc<str>,
    /// The recorded decision, if the input caused one.
    pub recorded: Option<Decided>,
    /// The replayed decision, if the input causes one.
    pub now: Option<Decided>,
    /// The first input, limit or result that differs.
    pub differs: Option<Difference>,
    /// `at` as a timestamp.
    #[serde(skip)]
    pub moment: Moment,
    #[serde(skip)]
    pub(crate) metric: Metric,
}

/// The error for an invalid line.
#[derive(Debug, PartialEq, Eq)]
pub struct Fault {
    /// The column, counted from 1, if known.
    pub column: Option<usize>,
    /// A message that names the invalid field.
    pub what: String,
}

impl From<String> for Fault {
    fn from(what: String) -> Fault {
        Fault { column: None, what }
    }
}

impl Fault {
    fn invalid_json(error: serde_json::Error) -> Fault {
        // The parser sees one line at a time, so the line number at the end of its message would mislead.
        let message = error.to_string();
        let what = match message.rsplit_once(" at line ") {
            Some((what, _position)) => what.to_owned(),
            None => message,
        };
        Fault { column: Some(error.column()), what }
    }
}

impl Replay {
    /// Starts a replay with the given overrides.
    pub fn new(changes: Changes) -> Replay {
        Replay { changes, config: None, revisions: HashMap::new(), signal_names: BTreeSet::new() }
    }

    /// Returns the names in `target.SIGNAL` overrides that have not occurred in the recording so far.
    pub fn unknown_signals(&self) -> Vec<&str> {
        self.changes.signals.names().filter(|name| !self.signal_names.contains(*name)).collect()
    }

    /// Replays the next line.
    ///
    /// # Errors
    /// If the line is invalid. The replay cannot continue after that.
    pub fn line(&mut self, line: &[u8]) -> Result<Told, Fault> {
        let line = serde_json::from_slice(line).map_err(Fault::invalid_json)?;
        match (line, &self.config) {
            (Line::Head(head), _) => self.restart(&head),
            (_, None) => Err("a recording must start with a `head` line".to_owned().into()),
            (Line::Revision(line), Some(config)) => {
                let number = line.n;
                let revision = ReplayedRevision::new(*line, &self.changes, config)?;
                if let Some(signals) = &revision.decider.signals {
                    self.signal_names.extend(signal_names(&signals.spec));
                }
                self.revisions.insert(number, revision);
                Ok(Told::Nothing)
            }
            (Line::Input(input), _) => self.replay_input(*input),
            (Line::Gone(gone), _) => {
                self.revisions.remove(&gone.n);
                Ok(Told::Nothing)
            }
            (Line::Gap(gap), _) => {
                let resumed_at = checked_time("now", gap.now)?;
                Ok(Told::Gap { at: rfc3339(resumed_at), lost: gap.lost })
            }
        }
    }

    /// Takes the configuration from a `head` line, and forgets all revisions.
    fn restart(&mut self, head: &Head) -> Result<Told, Fault> {
        if head.format != FORMAT {
            return Err(format!("`format`: unsupported version {}; expected {FORMAT}", head.format).into());
        }
        let mut config = head.config().map_err(|error| format!("`schedules`: {error}"))?;
        config.compat = self.changes.compat.unwrap_or(config.compat);
        self.config = Some(config);
        self.revisions.clear();
        let started_at = checked_time("at", head.at)?;
        Ok(Told::Head { version: head.version.clone(), mode: mode_name(head.mode.into()), at: rfc3339(started_at) })
    }

    /// Gives a recorded input to its revision's decider, and compares the result with the recorded decision.
    fn replay_input(&mut self, line: InputLine) -> Result<Told, Fault> {
        let InputLine { n: number, now, got: input, decided: recorded } = line;
        let Some(ReplayedRevision { decider, recorded_view }) = self.revisions.get_mut(&number) else {
            return Err(format!("`n`: unknown revision {number}").into());
        };
        let now = checked_time("now", now)?;
        let effect = match input {
            RecordedInput::View(view_changes) => {
                *recorded_view = view_changes.after(recorded_view);
                decider.apply(&Input::View(&self.changes.apply_to_view(recorded_view)), now)
            }
            RecordedInput::Stat(pushed) => {
                let at = Moment::from_unix_nanos(pushed.at);
                let urgent = pushed.urgent;
                let stat = pushed.stat.stat();
                decider.apply(&Input::Stat { at, stat: &stat, urgent }, now)
            }
            RecordedInput::Responses(responses) => decider.apply(&Input::Responses(responses.into()), now),
            RecordedInput::Scraped(round) => {
                decider.apply(&Input::Scraped { outcome: &round.outcome(), took: Duration::ZERO }, now)
            }
            RecordedInput::Signals(None) => decider.apply(&Input::Signals(None), now),
            RecordedInput::Signals(Some(recorded_spec)) => {
                let spec = recorded_spec.spec()?;
                self.signal_names.extend(signal_names(&spec));
                let spec = Arc::new(self.changes.signals.apply_to_spec(spec));
                decider.apply(&Input::Signals(Some(&spec)), now)
            }
            RecordedInput::Reading(recorded_reading) => {
                let reading = self.changes.signals.apply_to_reading(recorded_reading.reading());
                decider.apply(&Input::Reading(&reading), now)
            }
            RecordedInput::Need(need) => decider.apply(&Input::Need(&need.need()?), now),
            RecordedInput::Due => decider.apply(&Input::Due, now),
        };
        let replayed = effect.decided().map(Decided::of);
        if recorded.is_none() && replayed.is_none() {
            return Ok(Told::Nothing);
        }
        Ok(Told::Decision(Box::new(Step {
            at: rfc3339(now),
            revision: decider.id.to_string(),
            service: decider.view.spec.service.clone(),
            differs: difference(recorded.as_ref(), replayed.as_ref()),
            recorded,
            now: replayed,
            moment: now,
            metric: decider.view.spec.scale.metric,
        })))
    }
}

impl ReplayedRevision {
    /// Creates a revision's decider, with the overrides and with the state that the recording starts from.
    fn new(line: RevisionLine, changes: &Changes, config: &Config) -> Result<ReplayedRevision, Fault> {
        let RevisionLine { now, id, view, state, .. } = line;
        let now = checked_time("now", now)?;
        let (namespace, name) = id.split_once('/').ok_or_else(|| format!("`id`: `{id}` is not namespace/name"))?;
        let id = RevisionId::new(namespace, name);
        let recorded_view = view.view()?;
        let changed_view = changes.apply_to_view(&recorded_view);
        let Some(checkpoint) = state else {
            return Ok(ReplayedRevision { decider: Decider::new(id, changed_view, config, now), recorded_view });
        };

        // The checkpoint's windows have the recorded lengths, so the overrides apply only after it is restored.
        let mut decider = Decider::new(id, Arc::new(recorded_view.clone()), config, now);
        decider.restore_checkpoint(checkpoint).map_err(|error| format!("`state`: {error}"))?;
        let has_overrides = !changes.is_none();
        if has_overrides {
            decider.apply(&Input::View(&changed_view), now);
        }
        if let Some(signals) = &mut decider.signals {
            changes.signals.apply_to_checkpoint(signals);
        }
        Ok(ReplayedRevision { decider, recorded_view })
    }
}

fn signal_names(spec: &SignalSpec) -> impl Iterator<Item = String> {
    let resources = spec.resources.iter().map(ResourceSpec::name);
    let triggers = spec.triggers.iter().map(|trigger| trigger.name.to_string());
    resources.chain(triggers)
}

/// Returns the first difference between two decisions. If only one of them was made, that is the difference.
fn difference(recorded: Option<&Decided>, replayed: Option<&Decided>) -> Option<Difference> {
    match (recorded, replayed) {
        (Some(recorded), Some(replayed)) => recorded.difference(replayed),
        // In a `Difference`, the field `now` holds the replayed value.
        (Some(_), None) => Some(Difference { what: "decided", recorded: "yes".to_owned(), now: "no".to_owned() }),
        (None, Some(_)) => Some(Difference { what: "decided", recorded: "no".to_owned(), now: "yes".to_owned() }),
        (None, None) => None,
    }
}

/// Converts a recorded timestamp in Unix nanoseconds. The error names the `field` that held it.
fn checked_time(field: &str, nanos: i64) -> Result<Moment, Fault> {
    match nanos {
        0..=TIMESTAMP_MAX => Ok(Moment::from_unix_nanos(nanos)),
        _ => Err(format!("`{field}`: {nanos} is not a valid timestamp").into()),
    }
}

fn mode_name(compat: Compat) -> &'static str {
    match compat {
        Compat::Better => "default",
        Compat::Strict => "strict",
    }
}
