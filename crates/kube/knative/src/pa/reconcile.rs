//! Computes the writes for a PodAutoscaler from its children and the last scaling decision.

use super::{PaStatus, PodAutoscaler, Write, activity};
use crate::annotations::{Resolved, resolve};
use crate::config::AutoscalerConfig;
use crate::metric::MetricSpec;
use crate::object::{Existing, METRIC, SERVERLESS_SERVICE};
use crate::pods::Counts;
use crate::sks::{ServerlessService, SksSpec};
use model::compat::Compat;
use model::moment::Moment;
use model::service::Path;
use policy::scaling::active::Standing;
use policy::scaling::decider::Status;
use policy::scaling::zero::{self, Probe, Target, Verdict, ZeroInput};
use std::fmt;
use std::time::Duration;

/// The activator count before the revision's pods are known.
const ACTIVATORS_AT_FIRST: u32 = 2;

/// Labels that identify the revision. Both are required.
const LABELS: [&str; 2] = ["serving.knative.dev/configuration", "serving.knative.dev/revision"];

#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    pub pa: &'a PodAutoscaler,
    /// `config-autoscaler`.
    pub config: &'a AutoscalerConfig,
    /// `progress-deadline` of `config-deployment`.
    pub progress_deadline: Duration,
    pub sks: Option<&'a Existing<ServerlessService>>,
    pub metric: Option<&'a Existing<MetricSpec>>,
    /// The last decision; `None` until the autoscaler tracks the revision.
    pub decision: Option<Status>,
    pub pods: Counts,
    /// The scale target's current replica count.
    pub target: Target,
    /// A probe through the public Service reached an activator.
    pub activator_answers: bool,
}

/// An error that ends a reconciliation early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A required label is missing.
    NoLabel(&'static str),
    /// A child has another owner.
    NotOwned { kind: &'static str, name: String },
    /// The named scale target does not exist.
    NoTarget(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::NoLabel(label) => write!(f, "label {label:?} not found or empty"),
            Fault::NotOwned { kind, name } => write!(f, "PA: {name} does not own {kind}: {name}"),
            Fault::NoTarget(name) => write!(f, "scale target {name:?} not found"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub status: PaStatus,
    /// The writes, in order. The status comes last, if it changed.
    pub writes: Vec<Write>,
    /// Reconcile again after this delay at the latest.
    pub recheck_after: Option<Duration>,
    /// Whether the activator probe was used. If it failed, the caller probes and reconciles again.
    pub probe: Probe,
    /// The error that ended the pass early.
    pub fault: Option<Fault>,
}

pub fn reconcile(seen: &Seen<'_>, now: Moment, compat: Compat) -> Outcome {
    let before = &seen.pa.status;
    let generation = seen.pa.meta.generation;
    let outcome =
        Outcome { status: before.clone(), writes: Vec::new(), recheck_after: None, probe: Probe::Unused, fault: None };
    let resolved = resolve(&seen.pa.requested_scaling(), seen.config, seen.progress_deadline, compat);
    let mut step = Step { seen, resolved, now, compat, outcome };
    step.outcome.status.conditions.begin(before.observed_generation != generation, now);
    step.outcome.fault = step.run().err();
    let mut outcome = step.outcome;
    outcome.status.conditions.settle(&before.conditions, now);
    outcome.status.observed_generation = generation;
    if outcome.status != *before {
        outcome.writes.push(Write::Status(outcome.status.clone()));
    }
    outcome
}

struct Step<'a> {
    seen: &'a Seen<'a>,
    resolved: Resolved,
    now: Moment,
    compat: Compat,
    outcome: Outcome,
}

impl Step<'_> {
    fn run(&mut self) -> Result<(), Fault> {
        let with_pods = |found: &&Existing<ServerlessService>| !found.is.status.private_service_name.is_empty();
        let Some(found) = self.seen.sks.filter(with_pods) else {
            return self.without_service();
        };
        let sks = &found.is;
        self.outcome.status.metrics_service_name = sks.status.private_service_name.clone();
        let decision = self.decision()?;
        self.metric()?;
        let verdict = self.scale(sks, decision)?;
        let ready = self.seen.pods.ready;
        // Ready pods do not matter here: without any, Knative's controller keeps the activator in the path.
        let path = match self.compat {
            Compat::Better if verdict.want < 0 => sks.spec.path,
            _ => zero::wanted_path(verdict.want, decision.excess_burst_capacity),
        };
        self.service(path, zero::num_activators(ready, &self.resolved.scale))?;
        self.outcome.status.service_name = sks.status.service_name.clone();
        activity::mark_service(&mut self.outcome.status.conditions, sks, self.now);
        self.record_scale(verdict.want, ready);
        Ok(())
    }

    /// Handles a revision without a private Service, whose pods cannot be found yet.
    fn without_service(&mut self) -> Result<(), Fault> {
        self.service(Path::Activator, ACTIVATORS_AT_FIRST)?;
        activity::mark_no_service(&mut self.outcome.status.conditions, self.now);
        self.record_scale(-1, 0);
        Ok(())
    }

    /// The last decision, or the initial one.
    fn decision(&self) -> Result<Status, Fault> {
        if let Some(decision) = self.seen.decision {
            return Ok(decision);
        }
        let labels = &self.seen.pa.meta.labels;
        match LABELS.iter().find(|&&label| labels.get(label).is_none_or(String::is_empty)) {
            Some(label) => Err(Fault::NoLabel(label)),
            None => Ok(Status::initial(&self.resolved.scale, self.compat)),
        }
    }

    fn metric(&mut self) -> Result<(), Fault> {
        let service = &self.outcome.status.metrics_service_name;
        let burst = self.resolved.scale.target_burst_capacity;
        let wanted = MetricSpec::new(&self.resolved.windows, service, burst);
        match self.seen.metric {
            None => self.outcome.writes.push(Write::CreateMetric(wanted)),
            Some(found) if !found.owned => return Err(self.not_owned(METRIC.name)),
            Some(found) if found.is != wanted => self.outcome.writes.push(Write::UpdateMetric(wanted)),
            Some(_) => {}
        }
        Ok(())
    }

    /// Computes the pod count, and adds a scale write if the target's count differs.
    fn scale(&mut self, sks: &ServerlessService, decision: Status) -> Result<Verdict, Fault> {
        let through_activators = sks.status.through_activators_since().map(|since| self.now.since(since));
        let input = ZeroInput {
            desired: decision.desired,
            excess_burst_capacity: decision.excess_burst_capacity,
            ready: self.seen.pods.ready,
            bounds: &self.resolved.bounds,
            spec: &self.resolved.scale,
            path_through_activator_for: through_activators,
            // Without a Service name there is nothing to probe.
            probe_ok: self.seen.activator_answers && !self.outcome.status.service_name.is_empty(),
        };
        let activity = activity::activity(&self.outcome.status.conditions, self.now);
        let verdict = zero::verdict(&input, &activity, sks.spec.path, self.now, self.compat);
        self.outcome.recheck_after = verdict.recheck_after;
        self.outcome.probe = verdict.probe;
        let target = &self.seen.pa.spec.target.name;
        let patch = zero::patch(verdict.order, self.seen.target).map_err(|_| Fault::NoTarget(target.clone()))?;
        self.outcome.writes.extend(patch.map(Write::Scale));
        Ok(verdict)
    }

    fn service(&mut self, path: Path, num_activators: u32) -> Result<(), Fault> {
        let spec = &self.seen.pa.spec;
        let wanted = SksSpec { path, num_activators, target: spec.target.clone(), protocol: spec.protocol };
        match self.seen.sks {
            None => self.outcome.writes.push(Write::CreateSks(wanted)),
            Some(found) if !found.owned => return Err(self.not_owned(SERVERLESS_SERVICE.name)),
            Some(found) if found.is.spec != wanted => self.outcome.writes.push(Write::UpdateSks(wanted)),
            Some(_) => {}
        }
        Ok(())
    }

    fn record_scale(&mut self, want: i32, ready: u32) {
        let status = &mut self.outcome.status;
        status.actual_scale = Some(ready);
        status.desired_scale = Some(zero::shown_scale(status.desired_scale, want));
        let standing = Standing {
            want,
            ready,
            min_scale: self.resolved.bounds.min_scale,
            initial_scale: self.resolved.scale.initial_scale,
        };
        let reached = !status.service_name.is_empty();
        activity::mark_active(&mut status.conditions, &standing, reached, self.now, self.compat);
    }

    fn not_owned(&mut self, kind: &'static str) -> Fault {
        let name = &self.seen.pa.meta.name;
        activity::mark_not_owned(&mut self.outcome.status.conditions, kind, name, self.now);
        Fault::NotOwned { kind, name: name.clone() }
    }
}
