//! Computes the load that is reported to KEDA for a revision.

use crate::scaler::decider::{self, Decider};
use model::moment::Moment;
use model::revision::Metric;
use model::service::Path;
use policy::load::collect;

#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// The average concurrency, or the number of requests in flight if that is higher. The average alone would hide
    /// a burst of held requests.
    pub(super) concurrency: f64,
    /// The average requests per second.
    pub(super) rps: f64,
    /// Whether a pod is ready or starting.
    pub(super) has_pods: bool,
    /// Whether ready pods fail to report their load, so that they may have requests that are not counted.
    pub(super) is_unreported: bool,
    /// Whether another service currently needs this service.
    is_needed: bool,
}

impl Load {
    /// Reads the load from a revision's decider. It is averaged over the panic or the stable window.
    pub(super) fn of(decider: &mut Decider, uses_panic_window: bool, now: Moment) -> Load {
        let concurrency = average(decider, Metric::Concurrency, uses_panic_window, now);
        let rps = average(decider, Metric::Rps, uses_panic_window, now);
        // An idle activator sends no stats, so an empty window is normal while requests go through the activator. On
        // the direct path, every sidecar should report each second.
        let (stable_window, _) = decider.collection.windows_of(Metric::Concurrency);
        let sidecars_are_silent = stable_window.is_empty(now) && decider.view.path == Path::Direct;
        let reports_are_missing = concurrency.is_none() || sidecars_are_silent;
        let ready = decider::ready(&decider.view);
        Load {
            concurrency: concurrency.unwrap_or(0.0).max(decider.reporters.in_flight()),
            rps: rps.unwrap_or(0.0).max(0.0),
            has_pods: ready > 0 || decider::starting(&decider.view) > 0,
            is_unreported: ready > 0 && reports_are_missing,
            is_needed: decider.needs.need.is_current(),
        }
    }

    /// Returns whether the revision needs a pod. A request counts whichever metric the trigger uses, because KEDA
    /// would otherwise remove the pod for which the request is waiting.
    pub(super) fn is_active(&self) -> bool {
        self.concurrency > 0.0 || self.rps > 0.0 || self.is_needed
    }
}

/// Returns a metric's average over the panic or the stable window, or `None` if there is no data.
fn average(decider: &mut Decider, metric: Metric, uses_panic_window: bool, now: Moment) -> Option<f64> {
    match decider.collection.load(metric, now) {
        collect::Load::Average { stable, panic } => Some(if uses_panic_window { panic } else { stable }),
        collect::Load::NoData | collect::Load::NotCollecting => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scaler::decider::Input;
    use model::revision::RevisionId;
    use model::service::{ServiceSpec, ServiceView};
    use policy::scaling::needs::{Need, State};

    #[test]
    fn a_service_without_requests_is_active_while_another_needs_it() {
        let now = Moment::default();
        let view = ServiceView::new(ServiceSpec::named("api").into(), now);
        let mut decider = Decider::new(RevisionId::new("default", "api"), view.into(), &Default::default(), now);
        for (need, is_active) in [(Need::By { service: "web".into(), state: State::Active }, true), (Need::Idle, false)]
        {
            decider.apply(&Input::Need(&need), now);
            assert_eq!(Load::of(&mut decider, false, now).is_active(), is_active);
        }
    }
}
