//! Overrides of the signals' settings for a replay.

use model::duration;
use policy::hpa::{Resource, ResourceTarget};
use policy::signal::{Reading, Requests, ResourceSpec, SignalSpec, Signals, TriggerValue};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

/// The names of these settings, for messages.
pub(super) const KEYS: &str =
    "target.SIGNAL, cooldown-period, scale-up-stabilization, scale-down-stabilization, tolerance, fallback-replicas";

const HOUR: Duration = Duration::from_secs(3600);
const MIB: f64 = 1024.0 * 1024.0;

/// The signals' settings that a replay overrides. The default overrides none.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SignalChanges {
    /// The signal's name and the value of each `target.SIGNAL`. If a name repeats, its last value applies.
    targets: Vec<(String, f64)>,
    /// The value of the bare key `target`. It applies to the resource of a service that scales on only one resource.
    bare_target: Option<f64>,
    cooldown: Option<Duration>,
    scale_up_window: Option<Duration>,
    scale_down_window: Option<Duration>,
    tolerance: Option<f64>,
    fallback_replicas: Option<i32>,
}

impl SignalChanges {
    /// Stores an override, and returns whether the key belongs to the signals alone. If not, the caller must also look
    /// for the key among the service's settings.
    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<bool, String> {
        if let Some(signal) = key.strip_prefix("target.") {
            self.targets.push((signal.to_owned(), parse_target(value)?));
            return Ok(true);
        }
        match key {
            // A service has a `target` too, so the caller reports an invalid value.
            "target" => {
                self.bare_target = parse_target(value).ok();
                return Ok(false);
            }
            "cooldown-period" => self.cooldown = Some(parse_duration(value, 24 * HOUR)?),
            "scale-up-stabilization" => self.scale_up_window = Some(parse_duration(value, HOUR)?),
            "scale-down-stabilization" => self.scale_down_window = Some(parse_duration(value, HOUR)?),
            "tolerance" => self.tolerance = Some(parse_number(value, 0.0..=10.0)?),
            "fallback-replicas" => self.fallback_replicas = Some(parse_number(value, 0..=i32::MAX)?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns the names of the signals whose target is overridden.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().map(|(name, _)| name.as_str())
    }

    fn target_of(&self, signal: &str) -> Option<f64> {
        self.targets.iter().rfind(|(name, _)| name == signal).map(|(_, target)| *target)
    }

    /// Applies the overrides to the signals' recorded settings.
    pub(super) fn apply_to_spec(&self, mut spec: SignalSpec) -> SignalSpec {
        let scales_on_one_resource = spec.requests == Requests::Wake && spec.resources.len() == 1;
        let bare_target = if scales_on_one_resource { self.bare_target } else { None };
        for resource in &mut spec.resources {
            if let Some(target) = self.target_of(&resource.name()).or(bare_target) {
                resource.target = resource_target(resource, target);
            }
        }
        spec.cooldown = self.cooldown.unwrap_or(spec.cooldown);

        let scale_up = &mut spec.behavior.scale_up;
        scale_up.stabilization_window = self.scale_up_window.or(scale_up.stabilization_window);
        scale_up.tolerance = self.tolerance.or(scale_up.tolerance);
        let scale_down = &mut spec.behavior.scale_down;
        scale_down.stabilization_window = self.scale_down_window.or(scale_down.stabilization_window);
        scale_down.tolerance = self.tolerance.or(scale_down.tolerance);

        if let Some(fallback) = &mut spec.fallback {
            fallback.replicas = self.fallback_replicas.unwrap_or(fallback.replicas);
        }
        spec
    }

    /// Applies the overrides to the state that a recording starts with.
    pub(super) fn apply_to_checkpoint(&self, signals: &mut Signals) {
        signals.spec = self.apply_to_spec(SignalSpec::clone(&signals.spec)).into();
        for (trigger, state) in signals.spec.triggers.iter().zip(&mut signals.triggers) {
            if let Some(Ok(value)) = &mut state.value {
                self.apply_to_trigger_value(&trigger.name, value);
            }
        }
    }

    /// Applies the overrides to a recorded reading, because each reading of a trigger carries the trigger's target.
    pub(super) fn apply_to_reading(&self, mut reading: Reading) -> Reading {
        if let Reading::Trigger { name, value: Ok(value) } = &mut reading {
            self.apply_to_trigger_value(name, value);
        }
        reading
    }

    fn apply_to_trigger_value(&self, trigger: &str, value: &mut TriggerValue) {
        value.target = self.target_of(trigger).unwrap_or(value.target);
    }
}

/// Converts a number in percent, cores or MiB to a target of the kind that `recorded` has. An average value is stored
/// in thousandths of a core or of a byte.
fn resource_target(recorded: &ResourceSpec, target: f64) -> ResourceTarget {
    match (recorded.target, recorded.resource) {
        (ResourceTarget::Utilization(_), _) => ResourceTarget::Utilization((target.round() as i32).max(1)),
        (_, Resource::Cpu) => ResourceTarget::AverageValue((target * 1000.0).round() as i64),
        (_, Resource::Memory) => ResourceTarget::AverageValue((target * MIB * 1000.0).round() as i64),
    }
}

fn parse_target(text: &str) -> Result<f64, String> {
    parse_number(text.trim_end_matches('%'), 0.001..=1e15)
}

fn parse_number<N: FromStr + PartialOrd + Display>(text: &str, range: RangeInclusive<N>) -> Result<N, String> {
    match text.parse() {
        Ok(number) if range.contains(&number) => Ok(number),
        _ => Err(format!("`{text}` is not a number from {} to {}", range.start(), range.end())),
    }
}

fn parse_duration(text: &str, max: Duration) -> Result<Duration, String> {
    let parsed = duration::parse(text)?;
    if parsed > max {
        return Err(format!("`{text}` is not between {} and {}", duration::text(Duration::ZERO), duration::text(max)));
    }
    Ok(parsed)
}
