//! The latest readings of a revision's signals.

use super::{Reading, SignalSpec, TriggerSpec, TriggerValue, Usage};
use crate::hpa::Controller;
use model::moment::Moment;
use std::sync::Arc;

/// The most characters of an error text that are kept.
const ERROR_CHARS_MAX: usize = 400;

/// What a revision with signals keeps between evaluations.
#[derive(Clone, Debug, PartialEq)]
pub struct Signals {
    /// The settings. Change them with [`Signals::configure`].
    pub spec: Arc<SignalSpec>,
    /// The latest usage reading.
    pub usage: Option<UsageState>,
    /// The state of each trigger, in the order of `spec.triggers`.
    pub triggers: Vec<TriggerState>,
    /// The last evaluation at which a trigger was active.
    pub last_active: Option<Moment>,
    /// Until this time, an absence of requests counts as an unknown load, because the pods were running before the load
    /// windows began. `None` before the first evaluation.
    pub blind_until: Option<Moment>,
    /// The HPA's recent proposals and changes.
    pub controller: Controller,
}

/// The latest reading of CPU and memory usage.
#[derive(Clone, Debug, PartialEq)]
pub struct UsageState {
    /// When the reading arrived.
    pub at: Moment,
    /// The usage, or the error.
    pub value: Result<Arc<Usage>, Arc<str>>,
}

/// The result of one trigger's latest poll.
#[derive(Clone, Debug, PartialEq)]
pub struct TriggerState {
    /// When the trigger was last polled or, before its first poll, when it was configured.
    pub at: Moment,
    /// The value or the error. `None` before the first poll.
    pub value: Option<Result<TriggerValue, Arc<str>>>,
    /// The ready pods at the time of the poll. A `Value` target multiplies this number rather than the pods that are
    /// ready now. Otherwise the same reading would ask for more pods each time that a pod became ready.
    pub ready: u32,
    /// Failed polls in a row.
    pub failures: u32,
    /// Whether a [`Reading::Activated`] has arrived since the poll.
    pub pushed: bool,
}

impl TriggerState {
    /// Returns how many periods of `max_age` have passed without a new reading.
    pub(super) fn missed(&self, spec: &TriggerSpec, now: Moment) -> u32 {
        let periods = now.since(self.at).as_nanos() / spec.max_age.as_nanos().max(1);
        u32::try_from(periods).unwrap_or(u32::MAX)
    }
}

impl Signals {
    /// Returns signals without readings.
    pub fn new(spec: Arc<SignalSpec>, now: Moment) -> Signals {
        let mut signals = Signals {
            spec: spec.clone(),
            usage: None,
            triggers: Vec::new(),
            last_active: None,
            blind_until: None,
            controller: Controller::default(),
        };
        signals.configure(spec, now);
        signals
    }

    /// Changes the settings. Triggers that keep their name and type keep their readings.
    pub fn configure(&mut self, spec: Arc<SignalSpec>, now: Moment) {
        let unread = TriggerState { at: now, value: None, ready: 0, failures: 0, pushed: false };
        self.triggers = spec.triggers.iter().map(|trigger| self.state_of(trigger).unwrap_or(&unread).clone()).collect();
        self.spec = spec;
    }

    /// Returns the state of the current trigger that has the same name and type as `trigger`.
    fn state_of(&self, trigger: &TriggerSpec) -> Option<&TriggerState> {
        let mut current = self.spec.triggers.iter().zip(&self.triggers);
        let (_, state) = current.find(|(spec, _)| spec.name == trigger.name && spec.kind == trigger.kind)?;
        Some(state)
    }

    /// Forgets past decisions and keeps the readings, for a new decider to start from.
    pub fn restart(&mut self) {
        self.last_active = None;
        self.blind_until = None;
        self.controller = Controller::default();
    }

    /// Stores a reading that was taken with `ready` pods. A reading for an unknown trigger is ignored.
    pub fn observe(&mut self, reading: &Reading, ready: u32, now: Moment) {
        match reading {
            Reading::Usage(value) => self.usage = Some(UsageState { at: now, value: value.clone().map_err(shorten) }),
            Reading::Trigger { name, value } => {
                let Some(state) = self.trigger_mut(name) else { return };
                let value = value.clone().map_err(shorten).and_then(validate);
                let failures = if value.is_ok() { 0 } else { state.failures.saturating_add(1) };
                let was_pushed = state.pushed;
                *state = TriggerState { at: now, value: Some(value), ready, failures, pushed: false };
                // This poll clears the pushed activation, perhaps before any decision has seen it. Starting the
                // cooldown keeps that activation from being lost.
                if was_pushed {
                    self.last_active = Some(now);
                }
            }
            Reading::Activated { name } => {
                if let Some(state) = self.trigger_mut(name) {
                    state.pushed = true;
                }
            }
        }
    }

    /// Returns the heap memory in use, without the shared settings and usage.
    pub fn heap_bytes(&self) -> usize {
        let Controller { recommendations, events, .. } = &self.controller;
        size_of_val(&*self.triggers)
            + size_of_val(&*recommendations.0)
            + size_of_val(&*events.up)
            + size_of_val(&*events.down)
    }

    fn trigger_mut(&mut self, name: &str) -> Option<&mut TriggerState> {
        let index = self.spec.triggers.iter().position(|trigger| *trigger.name == *name)?;
        self.triggers.get_mut(index)
    }
}

/// Turns a reading with an unusable value or target into an error.
fn validate(reading: TriggerValue) -> Result<TriggerValue, Arc<str>> {
    if !reading.value.is_finite() {
        return Err(format!("the value is {}", reading.value).into());
    }
    if !(reading.target.is_finite() && reading.target > 0.0) {
        return Err(format!("the target is {}, but must be above zero", reading.target).into());
    }
    Ok(reading)
}

/// Cuts an error text to [`ERROR_CHARS_MAX`] characters.
fn shorten(error: Arc<str>) -> Arc<str> {
    match error.char_indices().nth(ERROR_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &error[..end]).into(),
        None => error,
    }
}
