//! What a pipeline sees of a new pod template.

use super::safety::{running, unready, waiting};
use super::*;
use kube_api::workload::verdict::{Success, Verdict, judge, with_dependency};

impl Model {
    fn verdict(&self) -> &'static str {
        let mut workload = self.deployment.clone();
        workload["spec"]["replicas"] = self.replicas.into();
        match judge(&from_value(self.object.clone()).unwrap(), from_value(workload).unwrap()) {
            Verdict::Passed(Success::Proven) => "passed",
            Verdict::Passed(Success::Untried) => "untried",
            Verdict::Failed(_) | Verdict::NotTried(_) => "failed",
            Verdict::GivenUp(..) => "given up",
            Verdict::Open(_) => "open",
        }
    }

    #[track_caller]
    fn expect(self, ready: &str, verdict: &str) -> Model {
        assert_eq!((self.condition("Ready").0, self.verdict()), (ready, verdict));
        self
    }
}

/// A pod of that revision, which is newer the later its letter is.
fn of_revision(revision: char, mut pod: Value) -> Value {
    let created = Timestamp::from_second(revision as i64).unwrap();
    pod["metadata"] = json!({"creationTimestamp": created, "labels": {"pod-template-hash": revision}});
    pod
}

fn unpulled(revision: char) -> Value {
    of_revision(revision, unready(running(), waiting("ErrImagePull")))
}

#[test]
fn a_failing_template_keeps_its_pod_for_a_minute_and_is_then_tried_with_a_back_off() {
    let changed = Model::at(0, Activator).expect("Managed", "passed").template("bad", [0; 3]);
    let failing = [unready(running(), waiting("CreateContainerConfigError"))];
    let trying = changed.expect("Managed", "open").pods(&failing).run(1).expect("TryingTemplate", "open");
    let failed = trying.run(3).template("bad", [1, 1, 0]).run(9).expect("TemplateFailed", "open");
    failed.clone().pods(&[json!({})]).template("bad", [1; 3]).run(9).expect("Managed", "passed");

    let overdue = failed.run(800).expect("TemplateFailed", "given up");
    let starts = overdue.log.iter().filter(|(_, write)| write == "replicas 1").map(|(second, _)| second - 40);
    assert_eq!(Vec::from_iter(starts), [0, 94, 142, 214, 322, 484, 727]);
    assert_eq!(overdue.replicas, 0);
    let healed = overdue.clone().pods(&[json!({})]).run(300).template("bad", [1; 3]).run(9);
    healed.expect("Managed", "passed");

    let fixed = overdue.template("good", [0; 3]).expect("TemplateFailed", "open");
    let trying = fixed.pods(&[json!({})]).run(1).expect("TryingTemplate", "open");
    trying.run(3).template("good", [1; 3]).run(9).expect("Managed", "passed");
}

#[test]
fn a_template_fails_although_an_older_pod_serves_and_a_rollback_is_not_blamed_for_it() {
    let crashing = of_revision('b', unready(running(), waiting("CrashLoopBackOff")));
    let overdue = json!([{"type": "Progressing", "reason": "ProgressDeadlineExceeded"}]);
    for new in [unpulled('b'), crashing] {
        let stuck = Model::at(2, Activator).pods(&[of_revision('a', json!({})), new]).template("bad", [2, 1, 1]);
        let failed = stuck.run(2).expect("TemplateFailed", "open");
        let late = failed.clone().with(|model| model.deployment["status"]["conditions"] = overdue.clone());
        late.expect("TemplateFailed", "failed");
        let rolled_back = failed.template("good", [2, 1, 1]).run(2).expect("Managed", "open");
        rolled_back.pods(&[json!({})]).template("good", [2; 3]).run(2).expect("Managed", "passed");
    }
}

#[test]
fn a_stateful_sets_broken_pod_makes_way_for_a_rollback() {
    let stateful =
        Model::at(1, Activator).spec(json!({"scaleTargetRef": {"kind": "StatefulSet"}, "scaling": {"maxScale": 1}}));
    let stateful = stateful.with(|model| model.resolved.as_mut().unwrap().target.kind = "StatefulSet".into());
    let failed = stateful.run(2).pods(&[unpulled('b')]).template("bad", [1, 1, 0]).run(9);
    assert_eq!(failed.with(|model| model.log.clear()).template("good", [1, 0, 0]).timeline(), "0: -pod web-0");
}

#[test]
fn the_first_template_is_kept_until_it_has_passed_or_failed() {
    let unschedulable = json!({"status": {"conditions": [{"type": "PodScheduled", "status": "False"}]}});
    let installed = |pod: &Value| Model::new().pods(&[of_revision('a', pod.clone())]).template("first", [2, 2, 0]);
    // The second is ready, but never for `minReadySeconds`.
    for pod in [unschedulable, json!({})] {
        let waiting = installed(&pod).order(0, Activator).run(600).expect("Managed", "open");
        assert_ne!(waiting.replicas, 0);
        waiting.clone().pods(&[json!({})]).template("first", [2; 3]).run(20).expect("Managed", "passed");
        waiting.run(120).expect("TemplateFailed", "given up");
    }
}

#[test]
fn a_workload_that_was_adopted_without_replicas_is_not_woken_and_not_called_proven() {
    let at_zero = Model::new().template("first", [0; 3]).with(|model| {
        model.resolved.as_mut().unwrap().original_replicas = 0;
        model.replicas = 0;
        model.pods = [0; 2];
    });
    let adopted = at_zero.order(0, Activator).run(20).expect("Managed", "untried");
    let woken = adopted.order(1, Activator).run(3).expect("Managed", "open").template("first", [1; 3]);
    woken.run(1).order(0, Activator).run(9).expect("Managed", "passed");
}

#[test]
fn a_template_whose_pod_cannot_be_created_fails() {
    let failure = json!([{"type": "ReplicaFailure", "reason": "FailedCreate", "message": "violates PodSecurity"}]);
    let denied = Model::at(0, Activator).template("privileged", [0; 3]);
    let denied = denied.with(|model| model.deployment["status"]["conditions"] = failure);
    let after = |seconds| (0..seconds).fold(denied.clone(), |model, _| model.with(|model| model.pods = [0; 2]).run(1));
    after(10).expect("TryingTemplate", "open");
    assert_eq!(after(90).expect("TemplateFailed", "open").replicas, 0);
}

#[test]
fn an_awaited_dependency_counts_unless_it_cannot_be_tried() {
    let passed = || Verdict::Passed(Success::Proven);
    let with = |dependency| with_dependency(passed(), "db", dependency);
    assert_eq!(with(Verdict::Failed("broken".into())), Verdict::Failed("it needs db: broken".into()));
    assert_eq!(with(Verdict::Open("starting".into())), Verdict::Open("it needs db: starting".into()));
    assert_eq!([with(passed()), with(Verdict::NotTried("OnDelete".into()))], [passed(), passed()]);
}

#[test]
fn a_template_that_cannot_be_tried_gets_no_pass() {
    let paused = Model::at(0, Activator).spec(json!({"paused": true}));
    let manual = Model::at(0, Activator).with(|model| model.deployment["spec"]["paused"] = true.into());
    for model in [paused, manual, Model::at(0, Activator).keda()] {
        model.template("new", [0; 3]).run(5).expect("Managed", "failed");
    }
}

#[test]
fn an_applier_of_the_replicas_is_remembered_until_it_leaves_them_out() {
    let owned = json!([{"manager": "helm", "operation": "Apply", "fieldsV1": {"f:spec": {"f:replicas": {}}}}]);
    let is_known = |versions: &[(&Value, i64, &str)]| {
        let last = versions.iter().fold(None, |previous, (managed, replicas, template)| {
            let spec = json!({"replicas": replicas, "template": template});
            let object = from_value(json!({"metadata": {"managedFields": managed}, "spec": spec})).unwrap();
            Some(WorkloadInfo::new(Name::new("shop", "web"), object, previous.as_ref()))
        });
        last.unwrap().replicas_applier.is_some()
    };
    let none = &Value::Null;
    assert!(is_known(&[(&owned, 1, "a"), (none, 2, "a"), (none, 1, "a")]), "scaling has taken the field");
    assert!(!is_known(&[(&owned, 1, "a"), (none, 1, "a")]), "left out");
    assert!(!is_known(&[(&owned, 1, "a"), (none, 2, "a"), (none, 2, "b")]), "left out of the next release");
}

#[test]
fn applied_replicas_get_a_second_owner_once() {
    let applied = |replicas: u32| {
        let managed = json!([{"manager": "helm", "operation": "Apply", "fieldsV1": {"f:spec": {"f:replicas": {}}}}]);
        let change = json!({"metadata": {"managedFields": managed}, "spec": {"replicas": replicas}});
        Model::at(replicas, Activator).with(|model| json_patch::merge(&mut model.deployment, &change))
    };
    check([("three", applied(3), "0: share 3"), ("the default", applied(1), ""), ("KEDA", applied(3).keda(), "")]);
    assert_eq!(applied(1).run(1).condition("Compatible").0, "ReplicasApplied");
}
