//! StatefulSets whose members each have their own volumes.

use super::*;
use fastrand::Rng;
use kube_api::names::LAST_APPLIED_ANNOTATION;

impl Model {
    /// The replicas after each of these orders.
    pub(super) fn under_orders<const N: usize>(mut self, orders: [u32; N]) -> [i64; N] {
        orders.map(|wanted| {
            self = self.clone().order(wanted, Activator).run(25);
            self.replicas
        })
    }

    fn scaling(self, scaling: Value) -> Model {
        self.spec(json!({"scaling": scaling}))
    }
}

fn store() -> Model {
    Model::stateful(false)
}

#[test]
fn load_runs_all_members_or_none_unless_the_spec_sets_a_scale() {
    for (scaling, expected) in [
        (json!({}), [3, 3, 0, 3]),
        (json!({"activationScale": 1}), [3, 3, 0, 3]),
        (json!({"maxScale": 10}), [8, 3, 0, 3]),
        (json!({"maxScale": 8}), [8, 3, 0, 3]),
        (json!({"maxScale": 8, "activationScale": 2}), [8, 2, 0, 2]),
    ] {
        assert_eq!(store().scaling(scaling.clone()).under_orders([8, 2, 0, 2]), expected, "{scaling}");
        let without_volumes = store().with(|model| model.deployment["spec"]["volumeClaimTemplates"] = Value::Null);
        assert_eq!(without_volumes.scaling(scaling.clone()).under_orders([8, 2, 0, 2]), expected, "{scaling}");
    }
    assert_eq!(store().scaling(json!({"minScale": 1})).under_orders([8, 1]), [3, 3]);
    assert_eq!(store().scaling(json!({"minScale": 4})).under_orders([8, 4]), [4, 4]);
    assert_eq!(store().scaling(json!({"minScale": 1, "maxScale": 8})).under_orders([8, 1]), [8, 1]);
    assert_eq!(store().scaling(json!({"maxScale": 2})).under_orders([2, 0, 1]), [2, 0, 2]);
}

#[test]
fn the_autoscaler_orders_no_more_than_the_members() {
    for (scaling, expected) in [(json!({}), (3, 3)), (json!({"minScale": 4}), (3, 4)), (json!({"maxScale": 8}), (3, 8))]
    {
        let scaled = entry::<Scaled>("web", store().scaling(scaling).run(2).object);
        let settings = &scaled.settings.revision;
        assert_eq!((settings.scale.activation_scale, settings.bounds.max_scale), expected);
    }
}

#[test]
fn the_owner_changes_the_members_awake_or_asleep() {
    let asleep = || store().order(0, Activator).run(20);
    let declaring_one = |model: Model| {
        let manifest = json!({"spec": {"replicas": 1}}).to_string();
        model.with(|model| model.deployment["metadata"]["annotations"][LAST_APPLIED_ANNOTATION] = manifest.into())
    };
    for (case, model, replicas, members) in [
        ("more", store(), 5, 5),
        ("fewer", store(), 2, 2),
        ("one", store(), 1, 1),
        ("stopped, and raised", store().scaled_by_hand(0).run(3), 1, 3),
        ("more, asleep", asleep(), 12, 12),
        ("fewer, asleep", asleep(), 2, 2),
        ("woken by hand", asleep(), 1, 3),
        ("one by a manifest, asleep", declaring_one(asleep()), 1, 1),
    ] {
        let changed = model.scaled_by_hand(replicas).run(3);
        assert_eq!(changed.replicas, members, "{case}");
        assert_eq!(changed.clone().run(60).under_orders([8, 0, 1]), [members, 0, members], "{case}");
        assert_eq!(changed.order(0, Activator).run(200).deleted().run(10).replicas, members, "{case}, handed back");
    }
}

#[test]
fn no_sequence_of_loads_pauses_and_restarts_changes_the_members() {
    for seed in 0..60 {
        let mut random = Rng::with_seed(seed);
        let mut model = store().with(|model| model.is_dependency = random.bool());
        let valid = model.resolved.clone();
        let mut members = 3;
        for step in 0..12 {
            let is_paused = model.object["spec"]["pausedReplicas"].is_number();
            let is_watched = model.progress.settled_at == Some(model.replicas);
            model = match random.u8(..9) {
                0..=2 => model.order(random.choice([0, 1, 10]).unwrap(), Activator),
                3 => model.spec(json!({"pausedReplicas": random.bool().then(|| random.u32(..2))})),
                4 => model.with(|model| model.resolved = valid.clone().filter(|_| random.bool())),
                5 => model.template(&step.to_string(), [random.i64(0..2); 3]),
                6 if !is_paused && is_watched => {
                    members = random.i64(2..6);
                    model.scaled_by_hand(members)
                }
                _ => model.with(|model| model.progress = Progress::default()).order(0, Activator),
            };
            let before = model.replicas;
            model = model.run(random.u64(1..8));
            assert_eq!(model.object["status"]["members"], members, "seed {seed}, step {step}");
            let is_paused = model.object["spec"]["pausedReplicas"].is_number();
            assert!(is_paused || [before, 0, members].contains(&model.replicas), "seed {seed}, step {step}");
        }
    }
}
