//! Tells a sidecar of its revision's other pods, so that it knows whether its clients have anywhere better to go.

use super::Autoscaler;
use super::decider::ready;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::world::Path;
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
        // The current second still lacks the reports of some pods.
        let (load, _) = decider.collection.second(now.unix_seconds() - 1).unwrap_or_default();
        Some(Balance {
            capacity,
            mean_load: load / f64::from(ready(view).max(1)),
            through_activator: view.path == Path::Activator && now.since(view.path_since) >= SWITCH_TIME,
            has_other_pods: view.ready_pods().any(|other| *other.name != *pod),
            is_wanted: decider.requested != Some(0),
        })
    }
}
