//! Formats the signals' part of a decision as text.

use super::text;
pub use crate::scaler::demand::{SignalReport, SignalsReport};
use policy::signal::{Requests, State, Unit};
use std::fmt;

const MIB: f64 = 1024.0 * 1024.0;

impl SignalsReport {
    /// One line for each signal, and one for a running cooldown.
    pub fn lines(&self) -> Vec<String> {
        let cooldown = self.cooldown_seconds.map(|left| format!("the cooldown ends in {} s", left.ceil()));
        self.sources.iter().map(SignalReport::to_string).chain(cooldown).collect()
    }

    /// Whether request load and its target set a pod count.
    pub fn scales_on_requests(&self) -> bool {
        self.requests == Requests::Scale.as_str()
    }

    /// What requests contribute, unless the usual calculation of the load applies.
    pub(super) fn instead_of_load(&self) -> Option<&'static str> {
        match (Requests::parse(&self.requests), self.request_pods) {
            (Some(Requests::Never), _) => Some("a worker receives no requests"),
            (_, None) => Some("the request load is not known"),
            (Some(Requests::Wake), Some(0)) => Some("no recent requests"),
            (Some(Requests::Wake), Some(_)) => Some("recent requests keep 1 pod"),
            _ => None,
        }
    }

    /// The inputs of a decision in one sentence. `load` is the calculation of the request load.
    pub(super) fn sentence(signals: Option<&SignalsReport>, load: String) -> String {
        let Some(signals) = signals else { return load };
        let mut parts = Vec::new();
        if signals.requests != Requests::Never.as_str() || signals.sources.is_empty() {
            parts.push(signals.instead_of_load().map_or(load, str::to_owned));
        }
        parts.extend(signals.sources.iter().map(SignalReport::to_string));
        parts.join("; ")
    }
}

impl SignalReport {
    pub(super) fn is(&self, state: State) -> bool {
        self.state == state.as_str()
    }

    fn measurement(&self, value: f64, target: f64) -> String {
        let round = |number: f64| (number * 1000.0).round() / 1000.0;
        let is = |unit: Unit| self.unit == unit.as_str();
        if is(Unit::Percent) {
            format!("{value}% of the request / target {target}%")
        } else if is(Unit::Cores) {
            format!("{value} cores per pod / target {target}")
        } else if is(Unit::Bytes) {
            format!("{:.1} MiB per pod / target {}", value / MIB, round(target / MIB))
        } else {
            format!("{} / target {}{}", round(value), round(target), if is(Unit::PerPod) { " per pod" } else { "" })
        }
    }
}

impl fmt::Display for SignalReport {
    /// One line, such as `jobs (redis) active, 42 / target 5 per pod = 9 pods`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = self.name.clone();
        if !self.name.starts_with(&self.kind) {
            line += &format!(" ({})", self.kind);
        }
        let measured = self.value.zip(self.target).map(|(value, target)| self.measurement(value, target));
        line += &match measured {
            Some(measured) if self.is(State::Measured) => format!(" {measured}"),
            Some(measured) => format!(" {}, {measured}", self.state),
            None if self.is(State::Unread) => " not read yet".to_owned(),
            None if self.is(State::Idle) => " not used while idle".to_owned(),
            None => format!(" {}", self.state),
        };
        line.extend(self.pods.map(|pods| format!(" = {}", text::pods(pods.into()))));
        line.extend((self.failures > 1).then(|| format!(", {} failures in a row", self.failures)));
        line.extend(self.error.as_ref().map(|error| format!(" [{error}]")));
        // Names and errors come from users and servers, and must not control the terminal.
        f.write_str(&line.replace(char::is_control, " "))
    }
}
