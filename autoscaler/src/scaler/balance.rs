//! Tells a sidecar of its revision's other pods, so that it knows whether its clients have anywhere better to go.

use super::Autoscaler;
use super::decider::ready;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::Path;
use proto::balance::Balance;
use std::time::Duration;

/// The time that kube-proxy gets to follow a change of the path.
const SWITCH_TIME: Duration = Duration::from_secs(1);

impl Autoscaler {
    /// Returns the reply to `pod`, or `None` if the revision's connections are to stay where they are.
    pub(crate) fn balance(&self, revision: &RevisionId, pod: &str, now: Moment) -> Option<Balance> {
        let mut deciders = self.deciders.lock();
        let decider = deciders.get_mut(revision).filter(|decider| decider.compat == Compat::Better)?;
        let view = &decider.view;
        let capacity = match (view.spec.container_concurrency, view.spec.scale.metric) {
            (0, Metric::Concurrency) => view.spec.scale.total.ceil() as u32,
            (0, _) => 0,
            (limit, _) => limit,
        };
        // A second's total can lack pods: a new sidecar skips one second as it aligns its reports to the clock, and
        // late reports fall into the next. The last reports have no such gaps, but lack the pods that are scraped.
        let (of_last_second, _) = decider.collection.second(now.unix_seconds() - 1).unwrap_or_default();
        let load = decider.reporters.in_flight().max(of_last_second);
        Some(Balance {
            capacity,
            mean_load: load / f64::from(ready(view).max(1)),
            through_activator: view.path == Path::Activator && now.since(view.path_since) >= SWITCH_TIME,
            has_other_pods: view.ready_pods().any(|other| *other.name != *pod),
            is_wanted: decider.bounded_with_needs != Some(0),
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::scaler::{Autoscaler, Config};
    use model::moment::Moment;
    use model::revision::RevisionId;
    use model::service::{Pod, PodState, ServiceSpec, ServiceView, Snapshot};
    use model::stat::{Stat, StatBatch};
    use policy::load::timeline::{next_report, report_time};
    use std::sync::Arc;

    #[test]
    fn equally_loaded_pods_are_told_their_own_load_as_the_mean_whenever_they_have_started() {
        let id = RevisionId::new("default", "shop");
        let at = |millis: i64| Moment::from_unix_millis(1_000_000 + millis);
        for start in (0..1000).step_by(50) {
            let pod = |name: &str| Pod::new(name.into(), ([127, 0, 0, 1], 1).into(), PodState::Ready, at(0));
            let pods = ["a", "b", "c"].map(pod).into();
            let view = Arc::new(ServiceView { pods, ..ServiceView::new(Arc::new(ServiceSpec::named("shop")), at(0)) });
            let autoscaler = Autoscaler::new(Config::default());
            autoscaler
                .apply(&Snapshot { revisions: [(id.clone(), view.clone())].into(), ..Snapshot::default() }, at(0));
            let mut now = at(start);
            for second in 0..40 {
                now = next_report(now);
                for pod in &view.pods {
                    let stat = Stat {
                        pod_name: pod.name.clone(),
                        average_concurrency: 14.0,
                        average_proxied_concurrency: 0.0,
                        request_count: 20.0,
                        proxied_request_count: 0.0,
                    };
                    let batch = StatBatch { at: report_time(now), stats: vec![(id.clone(), stat)], poke: false };
                    autoscaler.record_stats(&batch, now);
                    let mean = autoscaler.balance(&id, &pod.name, now).unwrap().mean_load;
                    assert!(second == 0 || mean >= 14.0, "{mean} in second {second} after a start at {start} ms");
                }
            }
        }
    }
}
