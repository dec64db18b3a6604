//! What the alerts see of a service, from the start of an outage to its end.

use super::safety::{running, unready, waiting};
use super::*;
use crate::controller::outages;
use kube_api::resource::status::Status;

impl Model {
    /// The state, and the reasons in the metrics for refused and for failing services.
    fn outage(&self) -> String {
        let status: Status = from_value(self.object["status"].clone()).unwrap();
        let reasons = [outages::refusal(&status), outages::failure(&status)].into_iter().flatten();
        reasons.fold(status.state.clone(), |text, reason| format!("{text} {reason}"))
    }

    #[track_caller]
    fn run_failing(mut self, seconds: u64) -> Model {
        for _ in 0..seconds {
            self = self.run(1);
            assert!(self.outage().starts_with("Failing "), "{} at {} s", self.outage(), self.second);
        }
        self
    }
}

fn unschedulable() -> Value {
    json!({"status": {"conditions": [{"type": "PodScheduled", "status": "False", "message": "no node"}]}})
}

#[test]
fn a_start_that_fails_is_an_outage_until_a_pod_is_ready_although_its_template_has_worked() {
    let woken = || Model::at(0, Activator).order(1, Activator);
    for (pod, cause) in [(unschedulable(), "no node"), (unready(running(), waiting("ErrImagePull")), "ImagePull")] {
        let failing = woken().pods(&[pod]).run(3).run_failing(20);
        let given_up = failing.order(0, Activator).run_failing(100);
        assert!(given_up.object["status"]["conditions"].to_string().contains(cause));
        // Another leader takes over, and the next request fails too.
        let again = given_up.with(|model| model.progress = Progress::default()).order(1, Activator).run_failing(20);
        let asleep = again.order(0, Activator).run_failing(100);
        let healed = asleep.pods(&[json!({})]).order(1, Activator).run(5);
        assert_eq!(healed.outage(), "Awake");
        assert_eq!(healed.order(0, Activator).run(20).outage(), "Asleep");
    }
}

#[test]
fn a_full_quota_is_remembered_after_the_workload_has_forgotten_it() {
    let failure = json!([{"type": "ReplicaFailure", "reason": "FailedCreate", "message": "exceeded quota"}]);
    let denied = Model::at(0, Activator).with(|model| model.deployment["status"]["conditions"] = failure);
    let denied = denied.order(1, Activator).run(1);
    assert_eq!(denied.outage(), "Failing ReplicaFailure");
    let given_up = denied.with(|model| model.pods = [0; 2]).order(0, Activator).run(1).with(|model| {
        model.deployment["status"]["conditions"] = json!([]);
        model.pods = [0; 2];
    });
    let given_up = given_up.run_failing(20);
    assert_eq!(given_up.condition("Active"), ("LastStartFailed", "The last start was given up: exceeded quota"));
    assert_eq!(given_up.spec(json!({"pausedReplicas": 0})).run(1).outage(), "Paused");
}

#[test]
fn a_slow_start_and_a_wait_for_a_new_node_leave_nothing_behind() {
    let starting = unready(running(), running());
    let woken = Model::at(0, Activator).order(1, Activator);
    let slow = woken.clone().pods(std::slice::from_ref(&starting)).run(100);
    assert_eq!((slow.condition("Active").0, slow.outage().as_str()), ("ProbeFailing", "Failing"));
    let scheduled = woken.pods(&[unschedulable()]).run(5).pods(&[starting]).run(1);
    assert_eq!(scheduled.outage(), "Starting");
    for model in [slow, scheduled] {
        assert_eq!(model.pods(&[json!({})]).run(5).order(0, Activator).run(20).outage(), "Asleep");
    }
}

#[test]
fn a_refusal_counts_before_and_after_the_adoption_and_until_it_is_over() {
    for (model, expected) in [
        (Model::new(), "Refused TargetNotFound"),
        (Model::at(0, Activator), "Refused TargetNotFound"),
        (Model::at(1, Activator), "Awake TargetNotFound"),
    ] {
        let valid = model.resolved.clone();
        let refused = model.with(|model| model.refusal = Reason::TargetNotFound).with(|model| model.resolved = None);
        let refused = refused.run(20);
        assert_eq!(refused.outage(), expected);
        let outage = refused.with(|model| model.resolved = valid).run(20).outage();
        assert!(["Awake", "Asleep"].contains(&outage.as_str()), "{outage}");
    }
}
