//! Formats what the signals (CPU usage, memory usage and triggers) contributed to a decision.

use super::text;
pub use crate::scaler::demand::{SignalReport, SignalsReport};
use policy::signal::{Requests, State, Unit};
use std::fmt::{self, Write};

const MIB: f64 = 1024.0 * 1024.0;

impl SignalsReport {
    /// Returns one line for each signal, and one for a running cooldown.
    pub fn lines(&self) -> Vec<String> {
        let cooldown = self.cooldown_seconds.map(|left| format!("the cooldown ends in {} s", left.ceil()));
        self.sources.iter().map(SignalReport::to_string).chain(cooldown).collect()
    }

    /// Whether request load and its target set a pod count.
    pub fn scales_on_requests(&self) -> bool {
        self.requests == Requests::Scale.as_str()
    }

    /// Whether the revision is a worker, which receives no requests.
    pub(super) fn is_worker(&self) -> bool {
        self.requests == Requests::Never.as_str()
    }

    /// Returns the phrase to show in place of the calculation of the request load, or `None` if that calculation
    /// applies. With [`Requests::Wake`], requests only keep one pod, and the signals set the pod count.
    pub(super) fn note_instead_of_load(&self) -> Option<&'static str> {
        match (Requests::parse(&self.requests), self.request_pods) {
            (Some(Requests::Never), _) => Some("a worker receives no requests"),
            (_, None) => Some("the request load is not known"),
            (Some(Requests::Wake), Some(0)) => Some("no recent requests"),
            (Some(Requests::Wake), Some(_)) => Some("recent requests keep 1 pod"),
            _ => None,
        }
    }
}

/// Describes a decision's inputs in one sentence: the calculation of the request load, and then each signal.
pub(super) fn describe_inputs(load_calculation: String, signals: Option<&SignalsReport>) -> String {
    let Some(signals) = signals else { return load_calculation };
    let mut parts = Vec::new();
    // A worker's sentence mentions requests only if it would otherwise be empty.
    if !signals.is_worker() || signals.sources.is_empty() {
        match signals.note_instead_of_load() {
            Some(note) => parts.push(note.to_owned()),
            None => parts.push(load_calculation),
        }
    }
    parts.extend(signals.sources.iter().map(SignalReport::to_string));
    parts.join("; ")
}

impl SignalReport {
    pub(super) fn has_state(&self, state: State) -> bool {
        self.state == state.as_str()
    }

    fn has_unit(&self, unit: Unit) -> bool {
        self.unit == unit.as_str()
    }

    /// Describes the state and the latest reading, such as `active, 42 / target 5 per pod`.
    fn describe_state(&self) -> String {
        if let Some(value) = self.value
            && let Some(target) = self.target
        {
            let reading = self.describe_reading(value, target);
            return if self.has_state(State::Measured) { reading } else { format!("{}, {reading}", self.state) };
        }
        if self.has_state(State::Unread) {
            "not read yet".to_owned()
        } else if self.has_state(State::Idle) {
            "not used while idle".to_owned()
        } else {
            self.state.clone()
        }
    }

    fn describe_reading(&self, value: f64, target: f64) -> String {
        if self.has_unit(Unit::Percent) {
            format!("{value}% of the request / target {target}%")
        } else if self.has_unit(Unit::Cores) {
            format!("{value} cores per pod / target {target}")
        } else if self.has_unit(Unit::Bytes) {
            format!("{:.1} MiB per pod / target {}", value / MIB, three_decimals(target / MIB))
        } else {
            let per_pod = if self.has_unit(Unit::PerPod) { " per pod" } else { "" };
            format!("{} / target {}{per_pod}", three_decimals(value), three_decimals(target))
        }
    }
}

impl fmt::Display for SignalReport {
    /// Writes one line, such as `jobs (redis) active, 42 / target 5 per pod = 9 pods`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = self.name.clone();
        if !self.name.starts_with(&self.kind) {
            write!(line, " ({})", self.kind)?;
        }
        write!(line, " {}", self.describe_state())?;
        if let Some(pods) = self.pods {
            write!(line, " = {}", text::pods(pods.into()))?;
        }
        if self.failures > 1 {
            write!(line, ", {} failures in a row", self.failures)?;
        }
        if let Some(error) = &self.error {
            write!(line, " [{error}]")?;
        }
        // Names and errors come from users and servers, and must not control the terminal.
        f.write_str(&line.replace(char::is_control, " "))
    }
}

fn three_decimals(number: f64) -> f64 {
    (number * 1000.0).round() / 1000.0
}
