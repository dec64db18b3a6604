//! The writes that one PodAutoscaler needs now. No I/O.

use super::objects::{CONFIGURATION_LABEL, Family, REVISION_LABEL};
use super::parse::Metric;
use super::settings::Settings;
use super::worker::Reported;
use knative::metric::MetricStatus;
use knative::object::Existing;
use knative::pa::{self, Fault, Seen, Write};
use knative::pods::Counts;
use model::compat::Compat;
use model::moment::Moment;
use model::profile::Profile;
use policy::scaling::zero::{Probe, Target};
use std::time::Duration;

pub(super) struct Inputs<'a> {
    pub(super) family: &'a Family,
    pub(super) settings: &'a Settings,
    pub(super) reported: Reported,
    /// The Deployment's replicas, including a write that the cache has not seen yet.
    pub(super) target: Target,
    /// A probe has just reached an activator.
    pub(super) probe_passed: bool,
    /// What the autoscaler has learned of the revision.
    pub(super) learned_profile: Profile,
    /// What this worker has last stored.
    pub(super) written_profile: Profile,
}

pub(super) struct Plan {
    /// The replicas to write, if they must change.
    pub(super) scale: Option<u32>,
    /// The other writes, in order.
    pub(super) writes: Vec<Write>,
    /// The Metric's status and profile, if either must be written.
    pub(super) metric_status: Option<(MetricStatus, Profile)>,
    /// The last pods stay until a probe reaches an activator.
    pub(super) needs_probe: bool,
    pub(super) recheck_after: Option<Duration>,
    pub(super) fault: Option<Fault>,
}

/// `now` is the system clock's time, like those in the objects.
///
/// # Errors
/// When the ServerlessService or the Metric is invalid.
pub(super) fn plan(inputs: &Inputs<'_>, now: Moment, compat: Compat) -> Result<Plan, String> {
    let Inputs { family, settings, reported, target, probe_passed, .. } = *inputs;
    let pa = family.pa();
    let ready = family.ready();
    let sks = family.existing(family.sks.as_deref())?;
    let metric = family.existing(family.metric.as_deref())?;
    let metric_spec = metric.as_ref().map(|metric| Existing { is: metric.is.spec.clone(), owned: metric.owned });
    let is_labelled = |label| pa.meta.labels.get(label).is_some_and(|value: &String| !value.is_empty());
    let seen = Seen {
        pa,
        config: &settings.autoscaler.borrow(),
        progress_deadline: *settings.progress_deadline.borrow(),
        sks: sks.as_ref(),
        metric: metric_spec.as_ref(),
        // If a label is missing, the decision is withheld, so that `pa::reconcile` reports that label.
        decision: if is_labelled(CONFIGURATION_LABEL) && is_labelled(REVISION_LABEL) {
            reported.decision
        } else {
            None
        },
        pods: Counts { ready, ..Counts::default() },
        target,
        // At zero there is nothing left for a probe to protect.
        activator_answers: probe_passed || target == Target::Pods(0),
    };
    let mut outcome = pa::reconcile(&seen, now, compat);
    let scale = outcome.writes.iter().find_map(|write| if let Write::Scale(pods) = write { Some(*pods) } else { None });
    outcome.writes.retain(|write| !matches!(write, Write::Scale(_)));

    // An update of the spec changes the Metric's version, so its status follows in the next plan.
    let is_updated = outcome.writes.iter().any(|write| matches!(write, Write::UpdateMetric(_)));
    let metric_status = match &metric {
        Some(metric) if metric.owned && !is_updated => next_metric_status(inputs, &metric.is, now),
        _ => None,
    };
    Ok(Plan {
        scale,
        writes: outcome.writes,
        metric_status,
        needs_probe: outcome.probe == Probe::Failed && !seen.activator_answers,
        recheck_after: outcome.recheck_after,
        fault: outcome.fault,
    })
}

/// Returns the Metric's status and profile, if either must be written.
fn next_metric_status(inputs: &Inputs<'_>, metric: &Metric, now: Moment) -> Option<(MetricStatus, Profile)> {
    let ready = inputs.family.ready() as usize;
    let is_scraped = ready > 0 && !metric.spec.scrape_target.is_empty();
    let scrape_error = if is_scraped { inputs.reported.scrape_error } else { None };
    let status = metric.status.after(metric.generation, &scrape_error.into(), now);

    // The Metric's schema may prune the profile's annotation. Our last write counts as stored, so it is not repeated.
    let stored_profile = metric.profile.or(inputs.written_profile);
    // A new profile waits until all pods are ready, so that its write does not compete with them at the API server.
    let are_all_ready = ready == inputs.family.pods.len();
    if inputs.learned_profile.supersedes(stored_profile) && are_all_ready {
        return Some((status, inputs.learned_profile.or(metric.profile)));
    }
    (status != metric.status).then_some((status, metric.profile))
}
