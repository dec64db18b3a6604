//! Overrides of the signals' settings for a replay.

use super::changes::{HOUR, number, span};
use policy::hpa::{Resource, ResourceTarget};
use policy::signal::{Reading, Requests, ResourceSpec, SignalSpec, Signals, TriggerValue};
use std::time::Duration;

/// The names of these settings, for messages.
pub(super) const KEYS: &str =
    "target.SIGNAL, cooldown-period, scale-up-stabilization, scale-down-stabilization, tolerance, fallback-replicas";

const MIB: f64 = 1024.0 * 1024.0;

/// The overrides; none by default.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SignalChanges {
    /// By signal name, the last one winning.
    targets: Vec<(String, f64)>,
    /// The plain `target`, which is the resource's for a service that scales on one alone.
    target: Option<f64>,
    cooldown: Option<Duration>,
    up_window: Option<Duration>,
    down_window: Option<Duration>,
    tolerance: Option<f64>,
    fallback: Option<i32>,
}

impl SignalChanges {
    /// Returns false for a key that is not only about signals.
    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<bool, String> {
        let target = || number(value.trim_end_matches('%'), 0.001..=1e15);
        match key {
            "target" => {
                self.target = target().ok();
                return Ok(false);
            }
            "cooldown-period" => self.cooldown = Some(span(value, Duration::ZERO..=24 * HOUR)?),
            "scale-up-stabilization" => self.up_window = Some(span(value, Duration::ZERO..=HOUR)?),
            "scale-down-stabilization" => self.down_window = Some(span(value, Duration::ZERO..=HOUR)?),
            "tolerance" => self.tolerance = Some(number(value, 0.0..=10.0)?),
            "fallback-replicas" => self.fallback = Some(number(value, 0..=i32::MAX)?),
            _ => match key.strip_prefix("target.") {
                Some(name) => self.targets.push((name.to_owned(), target()?)),
                None => return Ok(false),
            },
        }
        Ok(true)
    }

    /// The signals that a target is set for.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().map(|(name, _)| name.as_str())
    }

    fn target_of(&self, signal: &str) -> Option<f64> {
        self.targets.iter().rfind(|(name, _)| name == signal).map(|(_, target)| *target)
    }

    pub(super) fn spec(&self, mut spec: SignalSpec) -> SignalSpec {
        let has_one_metric = spec.requests == Requests::Wake && spec.resources.len() == 1;
        let plain = if has_one_metric { self.target } else { None };
        for resource in &mut spec.resources {
            if let Some(target) = self.target_of(&resource.name()).or(plain) {
                resource.target = retargeted(resource, target);
            }
        }
        spec.cooldown = self.cooldown.unwrap_or(spec.cooldown);
        let behavior = &mut spec.behavior;
        for (rules, window) in [(&mut behavior.scale_up, self.up_window), (&mut behavior.scale_down, self.down_window)]
        {
            rules.stabilization_window = window.or(rules.stabilization_window);
            rules.tolerance = self.tolerance.or(rules.tolerance);
        }
        if let Some(fallback) = &mut spec.fallback {
            fallback.replicas = self.fallback.unwrap_or(fallback.replicas);
        }
        spec
    }

    /// Applies the overrides to the state that a recording starts with.
    pub(super) fn checkpoint(&self, signals: &mut Signals) {
        signals.spec = self.spec(SignalSpec::clone(&signals.spec)).into();
        for (trigger, state) in signals.spec.triggers.iter().zip(&mut signals.triggers) {
            if let Some(Ok(value)) = &mut state.value {
                self.value(&trigger.name, value);
            }
        }
    }

    fn value(&self, trigger: &str, value: &mut TriggerValue) {
        value.target = self.target_of(trigger).unwrap_or(value.target);
    }

    pub(super) fn reading(&self, mut reading: Reading) -> Reading {
        if let Reading::Trigger { name, value: Ok(value) } = &mut reading {
            self.value(name, value);
        }
        reading
    }
}

/// A target of the recorded kind, from a number in percent, cores or MiB.
fn retargeted(spec: &ResourceSpec, target: f64) -> ResourceTarget {
    match (spec.target, spec.resource) {
        (ResourceTarget::Utilization(_), _) => ResourceTarget::Utilization((target.round() as i32).max(1)),
        (_, Resource::Cpu) => ResourceTarget::AverageValue((target * 1000.0).round() as i64),
        (_, Resource::Memory) => ResourceTarget::AverageValue((target * MIB * 1000.0).round() as i64),
    }
}
