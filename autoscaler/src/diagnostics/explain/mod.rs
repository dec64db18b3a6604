//! Replays a recording ([`super::record`]) through the autoscaler's own decision code, and
//! reports where the results differ.
//!
//! Overridden settings ([`changes`]) affect only the decisions: pods still start and stop as
//! they did in the recording.

pub mod changes;
mod signals;
mod words;

use crate::Config;
use crate::scaler::decider::{Decider, Input};
pub use crate::scaler::recording::decided::{Decided, Difference, Outcome};
use crate::scaler::recording::line::{FORMAT, Head, InputLine, Line, RecordedInput, RevisionLine};
use crate::scaler::recording::signal::RecordedSpec;
use changes::Changes;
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
const NOW_MAX: i64 = 4_000_000_000_000_000_000;

/// Replays a recording line by line.
pub struct Replay {
    changes: Changes,
    /// `None` before the first head.
    config: Option<Config>,
    revisions: HashMap<u32, ReplayedRevision>,
    /// The names of all signals so far.
    signals: BTreeSet<String>,
}

struct ReplayedRevision {
    decider: Decider,
    /// The recorded view, without overrides.
    seen: ServiceView,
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
    /// The reader was too slow, and inputs are missing.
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

impl Replay {
    /// Starts a replay with the given overrides.
    pub fn new(changes: Changes) -> Replay {
        Replay { changes, config: None, revisions: HashMap::new(), signals: BTreeSet::new() }
    }

    /// The names in `target.SIGNAL` overrides that no revision so far has had.
    pub fn unknown_signals(&self) -> Vec<&str> {
        self.changes.signals.names().filter(|name| !self.signals.contains(*name)).collect()
    }

    /// Replays the next line.
    ///
    /// # Errors
    /// If the line is invalid. The replay cannot continue after that.
    pub fn line(&mut self, line: &[u8]) -> Result<Told, Fault> {
        let line = serde_json::from_slice(line).map_err(|error| {
            let what = error.to_string();
            let what = what.rsplit_once(" at line ").map_or(&*what, |(what, _)| what).to_owned();
            Fault { column: Some(error.column()), what }
        })?;
        if let Line::Head(head) = line {
            return self.head(&head);
        }
        let config = self.config.as_ref().ok_or_else(|| "a recording must start with a `head` line".to_owned())?;
        Ok(match line {
            Line::Head(_) => Told::Nothing,
            Line::Revision(begun) => {
                let (n, known) = self.changes.begin(*begun, config)?;
                self.signals.extend(known.decider.signals.iter().flat_map(|signals| names(&signals.spec)));
                self.revisions.insert(n, known);
                Told::Nothing
            }
            Line::Input(input) => self.input(*input)?,
            Line::Gone(gone) => {
                self.revisions.remove(&gone.n);
                Told::Nothing
            }
            Line::Gap(gap) => Told::Gap { at: words::time(moment("now", gap.now)?), lost: gap.lost },
        })
    }

    fn head(&mut self, head: &Head) -> Result<Told, Fault> {
        if head.format != FORMAT {
            return Err(format!("`format`: unsupported version {}; expected {FORMAT}", head.format).into());
        }
        let mut config = head.config().map_err(|why| format!("`schedules`: {why}"))?;
        config.compat = self.changes.compat.unwrap_or(config.compat);
        self.config = Some(config);
        self.revisions.clear();
        let mode = words::mode(head.mode.into());
        Ok(Told::Head { version: head.version.clone(), mode, at: words::time(moment("at", head.at)?) })
    }

    fn input(&mut self, input: InputLine) -> Result<Told, Fault> {
        let InputLine { n, now, got, decided: recorded } = input;
        let Some(ReplayedRevision { decider, seen }) = self.revisions.get_mut(&n) else {
            return Err(format!("`n`: unknown revision {n}").into());
        };
        let now = moment("now", now)?;
        let effect = match got {
            RecordedInput::View(view) => {
                *seen = view.after(seen);
                decider.apply(&Input::View(&self.changes.view(seen)), now)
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
            RecordedInput::Signals(spec) => {
                let spec = spec.map(RecordedSpec::spec).transpose()?;
                self.signals.extend(spec.iter().flat_map(names));
                decider.apply(&Input::Signals(spec.map(|spec| self.changes.signals.spec(spec).into()).as_ref()), now)
            }
            RecordedInput::Reading(reading) => {
                decider.apply(&Input::Reading(&self.changes.signals.reading(reading.reading())), now)
            }
            RecordedInput::Need(need) => decider.apply(&Input::Need(&need.need()?), now),
            RecordedInput::Due => decider.apply(&Input::Due, now),
        };
        let made = effect.decided().map(Decided::of);
        if recorded.is_none() && made.is_none() {
            return Ok(Told::Nothing);
        }
        Ok(Told::Decision(Box::new(Step {
            at: words::time(now),
            revision: decider.id.to_string(),
            service: decider.view.spec.service.clone(),
            differs: difference(recorded.as_ref(), made.as_ref()),
            recorded,
            now: made,
            moment: now,
            metric: decider.view.spec.scale.metric,
        })))
    }
}

fn names(spec: &SignalSpec) -> impl Iterator<Item = String> {
    spec.resources.iter().map(ResourceSpec::name).chain(spec.triggers.iter().map(|of| of.name.to_string()))
}

fn difference(recorded: Option<&Decided>, now: Option<&Decided>) -> Option<Difference> {
    let words = |decided: Option<&Decided>| if decided.is_some() { "yes" } else { "no" }.to_owned();
    match (recorded, now) {
        (Some(recorded), Some(now)) => recorded.difference(now),
        (None, None) => None,
        _ => Some(Difference { what: "decided", recorded: words(recorded), now: words(now) }),
    }
}

fn moment(name: &str, nanos: i64) -> Result<Moment, Fault> {
    match nanos {
        0..=NOW_MAX => Ok(Moment::from_unix_nanos(nanos)),
        _ => Err(format!("`{name}`: {nanos} is not a valid timestamp").into()),
    }
}

impl Changes {
    fn begin(&self, begun: RevisionLine, config: &Config) -> Result<(u32, ReplayedRevision), Fault> {
        let RevisionLine { n, now, id, view, state } = begun;
        let now = moment("now", now)?;
        let (namespace, name) = id.split_once('/').ok_or_else(|| format!("`id`: `{id}` is not namespace/name"))?;
        let id = RevisionId::new(namespace, name);
        let seen = view.view()?;
        let changed = self.view(&seen);
        let decider = match state {
            None => Decider::new(id, changed, config, now),
            // Restore with the recorded window lengths before applying the overrides.
            Some(checkpoint) => {
                let mut decider = Decider::new(id, Arc::new(seen.clone()), config, now);
                decider.restore_checkpoint(checkpoint).map_err(|why| format!("`state`: {why}"))?;
                if !self.is_none() {
                    decider.apply(&Input::View(&changed), now);
                }
                if let Some(signals) = &mut decider.signals {
                    self.signals.checkpoint(signals);
                }
                decider
            }
        };
        Ok((n, ReplayedRevision { decider, seen }))
    }
}
