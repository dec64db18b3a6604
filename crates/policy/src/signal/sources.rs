//! Turns each signal's latest reading into a metric of the HPA.

use super::demand::{SignalDemand, State, Unit};
use super::state::{TriggerState, UsageState};
use super::{MetricType, ResourceSpec, SignalSpec, TriggerSpec, TriggerValue};
use crate::hpa::{Metric, MetricError, Pod, Proposal, Reason, Resource, ResourceTarget, TotalKind, TotalTarget};
use model::moment::Moment;
use std::time::Duration;

/// How long after a pod's start the lack of a sample is normal: two of metrics-server's longest
/// usual intervals.
const FIRST_SAMPLE_WITHIN: Duration = Duration::from_secs(120);

/// Stands for a signal without a value, which blocks scaling down.
pub(super) const UNKNOWN: Metric<'static> =
    Metric::Invalid { reason: Reason::FailedGetExternalMetric, message: "there is no current reading" };

/// One signal at one moment.
pub(super) struct Source<'a> {
    pub(super) shown: SignalDemand,
    pub(super) metric: Metric<'a>,
    /// Whether it wakes the revision.
    pub(super) active: bool,
}

impl<'a> Source<'a> {
    pub(super) fn resource(
        of: &'a ResourceSpec,
        spec: &SignalSpec,
        usage: Option<&'a UsageState>,
        now: Moment,
    ) -> Self {
        let ResourceSpec { resource, target, .. } = *of;
        let (state, error, metric) = match usage {
            None => (State::Unread, None, UNKNOWN),
            Some(usage) if now.since(usage.at) >= spec.usage_max_age => (State::Stale, None, UNKNOWN),
            Some(UsageState { value: Err(error), .. }) => (State::Failing, Some(error.clone()), UNKNOWN),
            Some(UsageState { value: Ok(read), .. }) => {
                let container = of.container.as_deref();
                let pods = &read.pods[..];
                let usage = Ok(&read.metrics[..]);
                (State::Measured, None, Metric::Resource { resource, container, target, pods, usage })
            }
        };
        let (unit, target) = match (target, resource) {
            (ResourceTarget::Utilization(percent), _) => (Unit::Percent, f64::from(percent)),
            (ResourceTarget::AverageValue(milli), Resource::Cpu) => (Unit::Cores, whole(milli)),
            (ResourceTarget::AverageValue(milli), Resource::Memory) => (Unit::Bytes, whole(milli)),
        };
        let name = of.name().into();
        let kind = resource.as_str().into();
        let target = Some(target);
        let shown = SignalDemand { name, kind, state, unit, value: None, target, pods: None, failures: 0, error };
        Source { shown, metric, active: false }
    }

    pub(super) fn trigger(
        of: &'a TriggerSpec,
        known: &TriggerState,
        spec: &SignalSpec,
        current: i32,
        now: Moment,
    ) -> Self {
        let missed = known.missed(of, now);
        let failures = known.failures.saturating_add(missed);
        let fallback = spec.fallback.and_then(|fallback| fallback.pods(failures, current));
        let read = match &known.value {
            Some(Ok(value)) if missed == 0 => Some(value),
            _ => None,
        };
        let error = known.value.as_ref().and_then(|value| value.as_ref().err()).cloned();
        let (state, metric, active) = match (read, fallback) {
            (Some(read), _) => {
                let state = if read.active || known.pushed { State::Active } else { State::Inactive };
                (state, external(&of.name, read, known.ready), read.active)
            }
            (None, Some(replicas)) => (State::Fallback, Metric::Replicas { name: &of.name, replicas }, replicas > 0),
            (None, None) if error.is_some() => (State::Failing, UNKNOWN, false),
            (None, None) if known.value.is_some() => (State::Stale, UNKNOWN, false),
            (None, None) => (State::Unread, UNKNOWN, false),
        };
        let shown = SignalDemand {
            name: of.name.clone(),
            kind: of.kind.clone(),
            state,
            unit: if read.is_some_and(|read| read.metric_type == MetricType::Value) {
                Unit::Total
            } else {
                Unit::PerPod
            },
            value: read.map(|read| read.value),
            target: read.map(|read| read.target),
            pods: None,
            failures,
            error,
        };
        Source { shown, metric, active: active || known.pushed }
    }

    /// Adds what the HPA made of the metric.
    pub(super) fn note(&mut self, proposal: &Result<Proposal, MetricError>, now: Moment) {
        let is_new = |pod: &Pod| pod.started.is_none_or(|started| now.since(started) < FIRST_SAMPLE_WITHIN);
        let all_new = matches!(self.metric, Metric::Resource { pods, .. } if pods.iter().all(is_new));
        let shown = &mut self.shown;
        shown.pods = proposal.as_ref().ok().map(|made| made.replicas.max(0));
        match (proposal, shown.state) {
            (Ok(made), State::Measured) => shown.value = Some(made.utilization.map_or(whole(made.usage), f64::from)),
            (Err(error), State::Measured) if all_new && error.lacks_samples() => shown.state = State::Unread,
            (Err(error), State::Measured) => {
                shown.state = State::Failing;
                shown.error = Some((*error.message).into());
            }
            _ => {}
        }
    }
}

fn external<'a>(name: &'a str, read: &TriggerValue, ready: u32) -> Metric<'a> {
    let target = milli(read.target).max(1);
    let target = match read.metric_type {
        MetricType::AverageValue => TotalTarget::AverageValue(target),
        MetricType::Value => TotalTarget::Value(target),
    };
    let ready = Some(i32::try_from(ready.max(1)).unwrap_or(i32::MAX));
    Metric::Total { kind: TotalKind::External, name, target, value: Ok(milli(read.value).max(0)), ready }
}

fn milli(number: f64) -> i64 {
    (number * 1000.0).round() as i64
}

fn whole(milli: i64) -> f64 {
    milli as f64 / 1000.0
}
