//! The offered load: from shapes, a trace or a recording.

mod recording;
mod shapes;
mod trace;
mod unit;

pub(crate) use trace::Trace;
pub use unit::Demand;
pub(crate) use unit::Unit;

use crate::error::InputError;
use crate::scenario::document::Document;
use crate::scenario::values;
use crate::text;
use std::sync::Arc;
use std::time::Duration;

/// The longest run: 31 days.
pub(crate) const SECONDS_MAX: usize = 31 * 86_400;
/// The highest load in any unit.
pub(crate) const VALUE_MAX: f64 = 1e9;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Second {
    /// The concurrency that the load causes when no request waits.
    pub offered: f64,
    /// Start time in seconds of a pod that is scheduled in this second.
    pub start: f64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Load {
    /// The name shown in reports.
    pub name: String,
    /// One entry per second.
    pub seconds: Vec<Second>,
    /// The autoscaler is killed at the beginning of these seconds.
    pub restarts: Vec<usize>,
}

/// A request of a trace.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sample {
    /// The second of the run in which it arrives.
    pub(crate) second: u32,
    /// In seconds.
    pub(crate) duration: f32,
}

impl Sample {
    /// The samples of a second, or a neighbour if it has none. `all` is in order of arrival, and not empty.
    pub(crate) fn standing_for(all: &[Sample], second: u64) -> &[Sample] {
        let first = all.partition_point(|sample| u64::from(sample.second) < second);
        let count = all[first..].partition_point(|sample| u64::from(sample.second) == second);
        &all[first.min(all.len() - 1)..][..count.max(1)]
    }
}

/// The load as the user gave it. All runs of a sweep share it.
#[derive(Debug)]
pub(crate) struct Profile {
    /// One value per second, in the base unit of the demand.
    pub(crate) values: Vec<f64>,
    pub(crate) unit: Unit,
    /// What a recording has measured.
    pub(crate) request_duration: Option<Duration>,
    pub(crate) pod_start: Option<Duration>,
    /// The requests whose duration is known, in order of arrival.
    pub(crate) durations: Arc<[Sample]>,
    /// How the input was interpreted.
    pub(crate) notes: Vec<String>,
}

impl Profile {
    fn new(values: Vec<f64>, unit: Unit) -> Profile {
        Profile { values, unit, request_duration: None, pod_start: None, durations: Arc::default(), notes: Vec::new() }
    }

    /// Adds up the trace and the shapes. `fallback` is the unit of shapes alone, unless the scenario names one.
    pub(crate) fn read(document: &Document, trace: Option<Trace<'_>>, fallback: Unit) -> Result<Profile, InputError> {
        let unit = document.get("load.unit", Unit::parse)?;
        let mut profile = match trace {
            Some(trace) => trace.read(document, unit)?,
            None => Profile::new(Vec::new(), unit.unwrap_or(fallback)),
        };
        let shapes = shapes::read(document, profile.unit)?;
        if trace.is_none() && shapes.is_empty() {
            let choices = "constant, steps, ramp, sine, bursts or trace";
            return Err(document.error("load", format!("missing; give {choices}, or use --trace")));
        }
        if trace.is_none() && document.has("load.service") && !document.is_chosen_by_service {
            return Err(document.error("load.service", "there is no trace, and no such service, to select"));
        }
        let longest = Duration::from_secs(SECONDS_MAX as u64);
        let seconds = match document.get("duration", values::whole_seconds(Duration::from_secs(1), longest))? {
            Some(duration) => duration.as_secs() as usize,
            None if trace.is_some() => profile.values.len(),
            None => return Err(document.error("duration", "missing; say how long to simulate, such as 1h")),
        };
        if trace.is_some() && seconds != profile.values.len() {
            let length = text::duration(Duration::from_secs(profile.values.len() as u64));
            let effect = if seconds < profile.values.len() { "the rest is ignored" } else { "then its load is zero" };
            profile.notes.push(format!("The trace lasts {length}, which differs from `duration`: {effect}."));
        }
        profile.values.resize(seconds, 0.0);
        for (second, value) in profile.values.iter_mut().enumerate() {
            *value += shapes.iter().map(|shape| shape.at(second as f64)).sum::<f64>();
        }
        Ok(profile)
    }
}
