//! Turns each signal's latest reading into a metric of the HPA.

use super::demand::{SignalDemand, State, Unit};
use super::state::{TriggerState, UsageState};
use super::{MetricType, ResourceSpec, SignalSpec, TriggerSpec, TriggerValue};
use crate::hpa::{self, Metric, Proposal, Resource, ResourceTarget, TotalTarget};
use model::moment::Moment;
use std::time::Duration;

/// For this long after its start, a pod may lack a usage sample without that being an error. It is twice the longest
/// interval at which metrics-server usually samples.
const FIRST_SAMPLE_WITHIN: Duration = Duration::from_secs(120);

/// One signal's latest reading, in the forms that a decision needs.
pub(super) struct Source<'a> {
    /// What the decision reports about the signal.
    pub(super) report: SignalDemand,
    /// The input for the HPA.
    pub(super) metric: Metric<'a>,
    /// Whether the signal wakes the revision.
    pub(super) is_active: bool,
}

impl<'a> Source<'a> {
    /// Returns the sources of all signals: first the resources, then the triggers.
    pub(super) fn all(
        spec: &'a SignalSpec,
        usage: Option<&'a UsageState>,
        triggers: &[TriggerState],
        current_pods: i32,
        now: Moment,
    ) -> Vec<Self> {
        let resources = spec.resources.iter().map(|resource| Source::resource(resource, spec, usage, now));
        let triggers = spec.triggers.iter().zip(triggers);
        let triggers = triggers.map(|(trigger, state)| Source::trigger(trigger, state, spec, current_pods, now));
        resources.chain(triggers).collect()
    }

    /// Returns the source for a CPU or memory target.
    fn resource(resource: &'a ResourceSpec, spec: &SignalSpec, usage: Option<&'a UsageState>, now: Moment) -> Self {
        let mut report = unread_report(resource);
        let mut metric = Metric::Unknown;
        match usage {
            None => {}
            Some(usage) if now.since(usage.at) >= spec.usage_max_age => report.state = State::Stale,
            Some(UsageState { value: Err(error), .. }) => {
                report.state = State::Failing;
                report.error = Some(error.clone());
            }
            Some(UsageState { value: Ok(usage), .. }) => {
                report.state = State::Measured;
                metric = Metric::Resource {
                    resource: resource.resource,
                    container: resource.container.as_deref(),
                    target: resource.target,
                    pods: &usage.pods,
                    usage: &usage.metrics,
                };
            }
        }
        Source { report, metric, is_active: false }
    }

    /// Returns the source for a trigger, given its last poll. The source uses a current reading if there is one, then
    /// the fallback, and is otherwise unknown. An activation that the trigger has pushed counts in all three cases.
    pub(super) fn trigger(
        trigger: &TriggerSpec,
        poll: &TriggerState,
        spec: &SignalSpec,
        current_pods: i32,
        now: Moment,
    ) -> Self {
        let missed_polls = poll.missed(trigger, now);
        let failures = poll.failures.saturating_add(missed_polls);
        let fallback_pods = spec.fallback.and_then(|fallback| fallback.pods(failures, current_pods));
        let error = match &poll.value {
            Some(Err(error)) => Some(error.clone()),
            _ => None,
        };
        let mut report = SignalDemand {
            name: trigger.name.clone(),
            kind: trigger.kind.clone(),
            state: State::Unread,
            unit: Unit::PerPod,
            value: None,
            target: None,
            pods: None,
            failures,
            error,
        };

        if let Some(Ok(reading)) = &poll.value
            && missed_polls == 0
        {
            let is_active = reading.active || poll.pushed;
            report.state = if is_active { State::Active } else { State::Inactive };
            report.unit = if reading.metric_type == MetricType::Value { Unit::Total } else { Unit::PerPod };
            report.value = Some(reading.value);
            report.target = Some(reading.target);
            return Source { report, metric: external_metric(reading, poll.ready), is_active };
        }
        if let Some(replicas) = fallback_pods {
            report.state = State::Fallback;
            let metric = Metric::Replicas(replicas);
            return Source { report, metric, is_active: replicas > 0 || poll.pushed };
        }
        report.state = match poll.value {
            Some(Err(_)) => State::Failing,
            Some(Ok(_)) => State::Stale,
            None => State::Unread,
        };
        Source { report, metric: Metric::Unknown, is_active: poll.pushed }
    }

    /// Adds the HPA's result for this signal to the report.
    pub(super) fn record_proposal(&mut self, proposal: &Result<Proposal, String>, now: Moment) {
        self.report.pods = proposal.as_ref().ok().map(|proposal| proposal.replicas.max(0));
        // The HPA computes a value only for CPU and memory. A trigger's report already has its value.
        if self.report.state != State::Measured {
            return;
        }
        match proposal {
            Ok(proposal) => {
                let value = match proposal.utilization {
                    Some(percent) => f64::from(percent),
                    None => from_milli(proposal.usage),
                };
                self.report.value = Some(value);
            }
            Err(_) if self.awaits_first_sample(now) => self.report.state = State::Unread,
            Err(error) => {
                self.report.state = State::Failing;
                self.report.error = Some(error.as_str().into());
            }
        }
    }

    /// Returns whether the metric has no sample because all pods are too new to have one.
    fn awaits_first_sample(&self, now: Moment) -> bool {
        let Metric::Resource { pods, .. } = self.metric else { return false };
        let are_all_new =
            pods.iter().all(|pod| pod.started.is_none_or(|started| now.since(started) < FIRST_SAMPLE_WITHIN));
        are_all_new && hpa::lacks_samples(&self.metric, &hpa::Settings::KUBERNETES, now)
    }
}

/// Returns the report for a resource that has no reading.
fn unread_report(spec: &ResourceSpec) -> SignalDemand {
    let (unit, target) = match (spec.target, spec.resource) {
        (ResourceTarget::Utilization(percent), _) => (Unit::Percent, f64::from(percent)),
        (ResourceTarget::AverageValue(milli), Resource::Cpu) => (Unit::Cores, from_milli(milli)),
        (ResourceTarget::AverageValue(milli), Resource::Memory) => (Unit::Bytes, from_milli(milli)),
    };
    SignalDemand {
        name: spec.name().into(),
        kind: spec.resource.as_str().into(),
        state: State::Unread,
        unit,
        value: None,
        target: Some(target),
        pods: None,
        failures: 0,
        error: None,
    }
}

/// Converts a trigger's reading into an external metric. `ready` is the number of ready pods at the poll.
fn external_metric(reading: &TriggerValue, ready: u32) -> Metric<'static> {
    // A tiny target must not be rounded to zero.
    let milli_target = to_milli(reading.target).max(1);
    let target = match reading.metric_type {
        MetricType::AverageValue => TotalTarget::AverageValue(milli_target),
        MetricType::Value => TotalTarget::Value(milli_target),
    };
    // A `Value` target multiplies the ready pods, so with none it could never ask for a pod.
    let ready = Some(i32::try_from(ready.max(1)).unwrap_or(i32::MAX));
    Metric::Total { target, value: to_milli(reading.value).max(0), ready }
}

/// Converts a number to thousandths, in which the HPA calculates.
fn to_milli(number: f64) -> i64 {
    (number * 1000.0).round() as i64
}

fn from_milli(milli: i64) -> f64 {
    milli as f64 / 1000.0
}
