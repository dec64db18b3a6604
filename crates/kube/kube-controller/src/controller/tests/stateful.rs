//! Workloads with state, and owners who set the replicas themselves.

use super::*;
use fastrand::Rng;
use kube_api::names::OVERRULED_ANNOTATION;

impl Model {
    /// A StatefulSet of three members, at rest.
    pub(super) fn stateful(is_worker: bool) -> Model {
        let model = Model::new().with(|model| {
            let binding = model.resolved.as_mut().unwrap();
            binding.target.kind = "StatefulSet".into();
            binding.original_replicas = 3;
            binding.route.take_if(|_| is_worker);
            model.object["spec"]["scaleTargetRef"]["kind"] = "StatefulSet".into();
            model.deployment["spec"]["volumeClaimTemplates"] = json!([{}]);
            model.replicas = 3;
            model.pods = [3; 2];
            model.pod_changes = vec![json!({"metadata": {"ownerReferences": null}})];
        });
        let model = if is_worker { model.spec(json!({"service": null})) } else { model };
        model.order(3, Activator).run(20).with(|model| model.log.clear())
    }

    fn needed(self) -> Model {
        self.with(|model| model.is_dependency = true)
    }

    fn when_scaled(self, policy: &str) -> Model {
        self.with(|model| {
            model.deployment["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] = policy.into()
        })
    }

    pub(super) fn scaled_by_hand(self, replicas: i64) -> Model {
        self.with(|model| model.replicas = replicas)
    }

    /// The webhook has kept the replicas from a manifest that has this number.
    pub(super) fn overruled(self, replicas: u32) -> Model {
        let record = json!({"replicas": replicas, "time": self.time()}).to_string();
        self.with(|model| model.deployment["metadata"]["annotations"][OVERRULED_ANNOTATION] = record.into())
    }

    pub(super) fn paused(self) -> Model {
        self.spec(json!({"paused": true}))
    }

    fn state(&self) -> &str {
        self.object["status"]["state"].as_str().unwrap()
    }
}

#[test]
fn a_set_that_would_lose_its_claims_is_never_scaled_down_and_says_so() {
    for is_worker in [false, true] {
        let held = Model::stateful(is_worker).when_scaled("Delete").order(0, Activator).run(30);
        assert_eq!((held.replicas, held.condition("Compatible").0), (3, "DeletesClaims"));
        assert_eq!(held.object["status"]["lastDecision"]["desiredReplicas"], 3);
        let paused = held.clone().spec(json!({"pausedReplicas": 0})).run(9);
        assert_eq!((paused.replicas, paused.condition("Paused").0), (3, "DeletesClaims"));
        let released = held.when_scaled("Retain").run(9);
        assert_eq!((released.replicas, released.condition("Compatible").0), (0, "NoWarnings"));
    }
}

/// [`Model::write`] checks the claims.
#[test]
fn no_sequence_of_edits_deletes_a_claim_or_runs_a_needed_set_short_of_members() {
    for seed in 0..60 {
        let mut random = Rng::with_seed(seed);
        let mut model = Model::stateful(random.bool()).needed();
        let valid = model.resolved.clone();
        for step in 0..12 {
            model = match random.u8(..10) {
                0..=2 => model.order(random.u32(..3), Activator),
                3 | 4 => model.when_scaled(if random.bool() { "Delete" } else { "Retain" }),
                5 => model.spec(json!({"pausedReplicas": random.bool().then(|| random.u32(..2))})),
                6 => model.spec(json!({"paused": random.bool()})).overruled(0),
                7 => model.with(|model| model.resolved = valid.clone().filter(|_| random.bool())),
                8 => model.template(&step.to_string(), [random.i64(..2).clamp(0, 1); 3]),
                _ => model.with(|model| model.progress = Progress::default()).order(0, Activator),
            };
            let before = model.replicas;
            model = model.run(random.u64(1..8));
            let spec = &model.object["spec"];
            let is_paused = spec["paused"] == true || spec["pausedReplicas"].is_number();
            let members = model.object["status"]["members"].as_i64().unwrap();
            assert!(is_paused || model.replicas == before || !(1..members).contains(&model.replicas), "seed {seed}");
        }
        model.overruled(0).deleted().run(10);
    }
}

#[test]
fn a_needed_set_runs_with_all_members_unless_its_owner_says_otherwise() {
    let needed = || Model::stateful(true).needed().order(1, Activator);
    let woken = |model: Model| model.run(5).order(0, Activator).run(5).order(1, Activator).run(5).replicas;
    assert_eq!(needed().timeline(), "");
    assert_eq!(woken(needed()), 3);
    let limited = needed().spec(json!({"scaling": {"maxScale": 1}})).run(5);
    assert_eq!(woken(limited.clone()), 1);
    assert_eq!(woken(limited.spec(json!({"scaling": {"maxScale": 10}}))), 3);
    assert_eq!(needed().spec(json!({"scaling": {"activationScale": 2}})).order(2, Activator).run(5).replicas, 2);
    assert_eq!(woken(needed().scaled_by_hand(12)), 12, "grown by a manifest");
    assert_eq!(woken(needed().paused().scaled_by_hand(2).run(3).spec(json!({"paused": false}))), 2, "shrunk");
    assert_eq!(needed().order(0, Activator).run(5).template("new", [0; 3]).run(2).replicas, 3, "a trial");
}

#[test]
fn a_stop_is_obeyed_whichever_object_is_written_first() {
    let running = || Model::at(2, Activator);
    let end = |model: Model| model.run(9).replicas;
    for give_up in [Model::paused, Model::deleted] {
        assert_eq!(end(give_up(running().overruled(0).run(3))), 0, "kept by the webhook");
        assert_eq!(end(give_up(running().scaled_by_hand(0).run(3))), 0, "held");
        assert_eq!(end(give_up(running().scaled_by_hand(0))), 0, "at the same moment");
        assert_eq!(end(give_up(running()).run(1).scaled_by_hand(0)), 0, "the other order");
        assert_eq!(end(give_up(running().overruled(0).run(61))), 2, "another release");
    }
    assert_eq!(end(running().scaled_by_hand(5).run(3).paused()), 5);
    assert_eq!(end(running().overruled(0).paused().run(5).scaled_by_hand(1)), 1, "by hand afterwards");
}

#[test]
fn the_state_tells_the_cases_apart() {
    let broken = |model: &mut Model| model.startup.broken_dependency = Some("it needs db".into());
    for (model, state) in [
        (Model::at(1, Activator), "Awake"),
        (Model::at(0, Activator), "Asleep"),
        (Model::at(0, Activator).order(1, Activator), "Starting"),
        (Model::at(1, Activator).paused(), "Paused"),
        (Model::at(0, Activator).paused(), "Paused"),
        (Model::at(0, Activator).with(broken), "Failing"),
        (Model::new().with(|model| model.resolved = None), "Refused"),
    ] {
        assert_eq!(model.run(1).state(), state);
    }
}
