//! The latest readings of a revision's signals.

use super::{Reading, SignalSpec, TriggerSpec, TriggerValue, Usage};
use crate::hpa::Controller;
use model::moment::Moment;
use std::sync::Arc;

/// Characters of an error text that are kept.
const ERROR_MAX: usize = 400;

/// What a revision with signals keeps between evaluations.
#[derive(Clone, Debug, PartialEq)]
pub struct Signals {
    /// The settings. Change them with [`Signals::configure`].
    pub spec: Arc<SignalSpec>,
    /// The latest usage reading.
    pub usage: Option<UsageState>,
    /// One per trigger of `spec`, in its order.
    pub triggers: Vec<TriggerState>,
    /// The last evaluation at which a trigger was active.
    pub last_active: Option<Moment>,
    /// Until when an absence of requests proves nothing, because the windows are younger than the
    /// pods. `None` before the first evaluation.
    pub blind_until: Option<Moment>,
    /// The HPA's recent proposals and changes.
    pub controller: Controller,
}

#[derive(Clone, Debug, PartialEq)]
pub struct UsageState {
    /// When it arrived.
    pub at: Moment,
    /// The usage, or the error.
    pub value: Result<Arc<Usage>, Arc<str>>,
}

/// What is known of one trigger.
#[derive(Clone, Debug, PartialEq)]
pub struct TriggerState {
    /// When it was last polled or, before that, configured.
    pub at: Moment,
    /// The result of that poll.
    pub value: Option<Result<TriggerValue, Arc<str>>>,
    /// Ready pods at that poll. A `Value` target multiplies these and not the current ones, or
    /// one reading would compound with each pod that it starts.
    pub ready: u32,
    /// Failed polls in a row.
    pub failures: u32,
    /// Whether it has pushed an activation since that poll.
    pub pushed: bool,
}

impl TriggerState {
    /// How many times its reading has expired without a new one.
    pub(super) fn missed(&self, spec: &TriggerSpec, now: Moment) -> u32 {
        u32::try_from(now.since(self.at).as_nanos() / spec.max_age.as_nanos().max(1)).unwrap_or(u32::MAX)
    }
}

impl Signals {
    /// Signals without readings.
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
        let state = |new: &TriggerSpec| {
            let mut known = self.spec.triggers.iter().zip(&self.triggers);
            known.find(|(old, _)| old.name == new.name && old.kind == new.kind).map_or(&unread, |found| found.1).clone()
        };
        self.triggers = spec.triggers.iter().map(state).collect();
        self.spec = spec;
    }

    /// Forgets past decisions and keeps the readings, for a new decider to start from.
    pub fn restart(&mut self) {
        self.last_active = None;
        self.blind_until = None;
        self.controller = Controller::default();
    }

    /// Stores a reading that was taken with `ready` pods. One for an unknown trigger is ignored.
    pub fn observe(&mut self, reading: &Reading, ready: u32, now: Moment) {
        match reading {
            Reading::Usage(value) => self.usage = Some(UsageState { at: now, value: value.clone().map_err(bounded) }),
            Reading::Trigger { name, value } => {
                let Some(state) = self.trigger(name) else { return };
                let value = value.clone().map_err(bounded).and_then(usable);
                let failures = if value.is_ok() { 0 } else { state.failures.saturating_add(1) };
                // The decision that a push triggered may still be due, so the push must not be lost.
                let was_pushed = std::mem::take(&mut state.pushed);
                *state = TriggerState { at: now, value: Some(value), ready, failures, pushed: false };
                if was_pushed {
                    self.last_active = Some(now);
                }
            }
            Reading::Activated { name } => {
                if let Some(state) = self.trigger(name) {
                    state.pushed = true;
                }
            }
        }
    }

    /// Heap memory in use, without the shared settings and usage.
    pub fn heap_bytes(&self) -> usize {
        let Controller { recommendations, events, .. } = &self.controller;
        size_of_val(&*self.triggers)
            + size_of_val(&*recommendations.0)
            + size_of_val(&*events.up)
            + size_of_val(&*events.down)
    }

    fn trigger(&mut self, name: &str) -> Option<&mut TriggerState> {
        let index = self.spec.triggers.iter().position(|trigger| *trigger.name == *name)?;
        self.triggers.get_mut(index)
    }
}

fn usable(read: TriggerValue) -> Result<TriggerValue, Arc<str>> {
    if !read.value.is_finite() {
        return Err(format!("the value is {}", read.value).into());
    }
    if !(read.target.is_finite() && read.target > 0.0) {
        return Err(format!("the target is {}, but must be above zero", read.target).into());
    }
    Ok(read)
}

fn bounded(error: Arc<str>) -> Arc<str> {
    match error.char_indices().nth(ERROR_MAX) {
        Some((end, _)) => format!("{}…", &error[..end]).into(),
        None => error,
    }
}
