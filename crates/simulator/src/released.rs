//! What releases made public and the product no longer uses. It converts to the current model.

use crate::Simulation;
use crate::load::{Demand, Load};
use crate::scenario::{Durations, Hpa, NodeGroup, Pods, Policy, Requests, Setup};
use autoscaler::Autoscaler;
use model::moment::Moment;
use model::profile::Profile;
use policy::revision::RevisionSpec;
use policy::world::Order;
use std::sync::Arc;

/// Everything that determines a run.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The offered load.
    pub load: Load,
    /// What the load was given as. A CPU load is the pods' usage as it stands; otherwise usage
    /// follows from the requests in progress.
    pub demand: Demand,
    /// How requests arrive and wait.
    pub requests: Requests,
    /// What decides the number of pods.
    pub policy: Policy,
    /// The service's concurrency limit and scaling settings.
    pub revision: RevisionSpec,
    /// The pods.
    pub pods: Pods,
    /// The settings of the HPA algorithm.
    pub hpa: Hpa,
    /// The nodes; without them there is room for every pod.
    pub nodes: Option<NodeGroup>,
}

impl Scenario {
    /// Reads the text of a scenario file without a trace.
    ///
    /// # Errors
    /// A message that names the line and the key.
    pub fn parse(yaml: &str) -> Result<Scenario, String> {
        let Setup { load, demand, requests, policy, service, pods, hpa, nodes, variation, learned, overload, .. } =
            Setup::parse(yaml).map_err(crate::error::InputError::into_message)?;
        let unsupported = [
            ("request-duration", variation.durations != Durations::Same),
            ("pod-start", variation.starts.is_some()),
            ("first-pod-start", variation.first_start.is_some()),
            ("profile", learned != Profile::default()),
            ("client-timeout, client-tries, app-workers, app-cancels or failing-pods", overload.is_some()),
        ];
        if let Some((key, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
            return Err(format!("scenario: {key}: a `Scenario` cannot hold this value; use `Plan`"));
        }
        Ok(Scenario { load, demand, requests, policy, revision: (&*service).into(), pods, hpa, nodes })
    }
}

impl<'a> Simulation<'a> {
    /// A run before its first step.
    pub fn new(scenario: &'a Scenario) -> Simulation<'a> {
        let Scenario { load, demand, requests, policy, revision, pods, hpa, nodes } = scenario.clone();
        let setup = Setup::new(load, demand, requests, policy, (&revision).into());
        Simulation::of(Arc::new(Setup { pods, hpa, nodes, ..setup }))
    }
}

/// Evaluates every revision that is due.
pub fn due(autoscaler: &Autoscaler, now: Moment) -> Vec<Order> {
    autoscaler.evaluate_all_due(now).into_iter().map(Order::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: &str = "duration: 1m\nload: {constant: 3}\n";

    #[test]
    fn a_released_scenario_runs_as_its_file_does() {
        for keys in ["container-concurrency: 1", "policy: hpa\nnodes.cpu: 1500m"] {
            let yaml = format!("{BASE}{keys}");
            let scenario = Scenario::parse(&yaml).unwrap();
            let released = Simulation::new(&scenario).finish();
            let current = crate::internal::run(&yaml).unwrap();
            assert_eq!(released.timeline, current.timeline, "{keys}");
            assert!(released.summary.peak_pods > 0, "{keys}");
        }
    }

    #[test]
    fn the_released_scenario_refuses_what_it_cannot_hold() {
        for setting in ["request-duration: 1s..2s", "pod-start: 1s..2s", "first-pod-start: 9s", "profile: {start: 1s}"]
        {
            let error = Scenario::parse(&format!("{BASE}{setting}")).unwrap_err();
            assert!(error.contains(setting.split(':').next().unwrap()), "{error}");
        }
    }
}
