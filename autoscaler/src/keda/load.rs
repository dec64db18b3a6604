//! A revision's load as KEDA gets it.

use crate::scaler::decider::{self, Decider};
use model::moment::Moment;
use model::revision::Metric;
use model::world::Path;
use policy::load::collect;

#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// At least the requests in flight: an average would hide a burst that is being held.
    pub(super) concurrency: f64,
    pub(super) rps: f64,
    /// Whether a pod is ready or starting.
    pub(super) has_pods: bool,
    /// Whether pods may have unreported requests.
    pub(super) is_unreported: bool,
    /// Whether another service needs it now.
    is_needed: bool,
}

impl Load {
    pub(super) fn of(decider: &mut Decider, panic_window: bool, now: Moment) -> Load {
        let mut average = |metric| match decider.collection.load(metric, now) {
            collect::Load::Average { stable, panic } => Some(if panic_window { panic } else { stable }),
            collect::Load::NoData | collect::Load::NotCollecting => None,
        };
        let concurrency = average(Metric::Concurrency);
        let rps = average(Metric::Rps);
        // An idle activator is silent, but on the direct path every sidecar reports each second.
        let is_silent = decider.collection.windows_of(Metric::Concurrency).0.is_empty(now);
        let reports_are_missing = concurrency.is_none() || (is_silent && decider.view.path == Path::Direct);
        let ready = decider::ready(&decider.view);
        Load {
            concurrency: concurrency.unwrap_or(0.0).max(decider.reporters.in_flight()),
            rps: rps.unwrap_or(0.0).max(0.0),
            has_pods: ready > 0 || decider::starting(&decider.view) > 0,
            is_unreported: ready > 0 && reports_are_missing,
            is_needed: decider.needs.need.is_current(),
        }
    }

    /// Any request counts, whatever the metric, or KEDA would remove the pod that it waits for.
    pub(super) fn is_active(&self) -> bool {
        self.concurrency > 0.0 || self.rps > 0.0 || self.is_needed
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
