//! Objects that an earlier release has stored, and objects that a backup has kept without their status.

use super::simulation::{Simulation, deployment, service};
use super::*;
use kube_api::names::{LAST_APPLIED_ANNOTATION, RECORD_ANNOTATION};

/// What the API server filled in up to release 0.7.
fn filled_in() -> Value {
    json!({"scaling": {"maxScale": 10, "window": "60s", "scaleDownDelay": "0s", "retention": "0s"}})
}

impl Model {
    /// As an earlier release has left it, with this edition of the defaults.
    fn stored_earlier(self, defaults: Option<i64>) -> Model {
        let stored = json!({
            "metadata": {"annotations": {RECORD_ANNOTATION: null}},
            "status": {"defaults": defaults, "keepsReplicas": null},
        });
        self.spec(filled_in()).with(|model| {
            json_patch::merge(&mut model.object, &stored);
            model.progress.settled_at = None;
        })
    }

    fn adopted_with(self, replicas: i64) -> Model {
        self.with(|model| {
            model.resolved.as_mut().unwrap().original_replicas = replicas;
            model.object["status"]["binding"]["originalReplicas"] = replicas.into();
        })
    }

    fn most_pods(&self) -> i32 {
        entry::<Scaled>("web", self.object.clone()).settings.revision.bounds.max_scale
    }
}

#[test]
fn a_maximum_that_was_filled_in_is_no_consent_unless_the_service_is_scaled_out() {
    let manifest = json!({"annotations": {LAST_APPLIED_ANNOTATION: json!({"spec": filled_in()}).to_string()}});
    let fields = json!({"f:spec": {"f:scaling": {"f:maxScale": {}}}});
    let applier = json!({"managedFields": [{"manager": "flux", "operation": "Apply", "fieldsV1": fields}]});
    for defaults in [None, Some(1), Some(2)] {
        for (case, original, pods, metadata, most) in [
            ("asleep", 1, 0, json!({}), 1),
            ("one pod", 1, 1, json!({}), 1),
            ("scaled out", 1, 3, json!({}), 10),
            ("had several", 2, 1, json!({}), 10),
            ("last applied", 1, 1, manifest.clone(), 10),
            ("applied server-side", 1, 1, applier.clone(), 10),
        ] {
            let stored = Model::at(pods, Activator).adopted_with(original).stored_earlier(defaults);
            let stored = stored.with(|model| json_patch::merge(&mut model.object["metadata"], &metadata));
            let upgraded = stored.clone().run(5);
            assert_eq!((upgraded.replicas, upgraded.most_pods()), (pods.into(), most), "{case}");
            assert_eq!(upgraded.object["spec"], stored.object["spec"]);
            assert_eq!(upgraded.order(0, Activator).run(20).most_pods(), most, "{case}, after a sleep");
        }
    }
}

#[test]
fn a_default_that_the_owner_writes_after_the_upgrade_counts() {
    let upgraded = Model::at(1, Activator).adopted_with(1).stored_earlier(Some(2)).run(5);
    let guesses_work = |model: &Model| !entry::<Scaled>("web", model.object.clone()).settings.revision.has_idle_time;
    assert!(guesses_work(&upgraded));
    assert_eq!(upgraded.clone().scaled_by_hand(3).run(5).most_pods(), 1, "a later raise is no migration");

    let edited = upgraded.clone().spec(json!({"scaling": {"maxScale": 5, "window": "30s"}})).run(2);
    let applied = upgraded.with(|model| {
        let manifest = json!({"spec": filled_in()}).to_string();
        model.object["metadata"]["annotations"][LAST_APPLIED_ANNOTATION] = manifest.into();
    });
    let new = Model::at(1, Activator).adopted_with(1);
    for model in [edited, applied, new] {
        let written = model.spec(filled_in()).run(2);
        assert_eq!((written.most_pods(), guesses_work(&written)), (10, false));
    }
}

#[test]
fn a_service_whose_migration_is_denied_keeps_its_pods_and_still_wakes() {
    let denied = |model: Model| model.adopted_with(1).stored_earlier(Some(2)).with(|it| it.denies_record = true);
    let scaled_out = denied(Model::at(3, Activator)).order(1, Activator).run(20);
    assert_eq!((scaled_out.replicas, scaled_out.ready()), (3, &json!("WriteDenied")));
    assert_eq!(denied(Model::at(0, Activator)).order(4, Activator).run(5).replicas, 1);
}

#[test]
fn a_store_that_load_has_scaled_keeps_every_member_and_gains_none() {
    for (pods, members) in [(0, 3), (1, 3), (3, 3), (5, 5)] {
        for known in [None, Some(3)] {
            let stored = Model::stateful(known.is_some()).stored_earlier(Some(1)).with(|model| {
                model.object["status"]["members"] = json!(known);
                (model.replicas, model.pods) = (pods, [pods; 2]);
            });
            let upgraded = stored.order(pods as u32, Activator).run(5);
            assert_eq!(upgraded.replicas, if pods == 0 { 0 } else { members }, "{pods} pods");
            assert_eq!(upgraded.under_orders([8, 1, 0, 1]), [members, members, 0, members], "{pods} pods");
        }
    }
}

#[test]
fn a_stateful_set_without_volumes_that_is_scaled_out_keeps_its_maximum() {
    let stored = Model::stateful(false).stored_earlier(Some(2)).with(|model| {
        model.deployment["spec"]["volumeClaimTemplates"].take();
        model.object["status"]["members"].take();
    });
    assert_eq!(stored.clone().under_orders([3, 8, 1]), [3, 3, 3]);
    assert_eq!(stored.scaled_by_hand(5).under_orders([5, 8, 1]), [5, 8, 3]);
}

/// A new cluster with these objects, which have lost their status.
fn restored(backup: &Simulation, edit: impl FnOnce(&mut Value)) -> Simulation {
    let mut copy = Simulation::new(backup.deployment.clone(), service());
    let mut object = backup.objects["web"].clone();
    object["metadata"] = json!({"generation": 1, "annotations": object["metadata"]["annotations"].take()});
    edit(&mut object);
    copy.create("web", object["spec"].take());
    copy.patch("web", &json!({"metadata": object["metadata"]}));
    copy.order.0 = 4;
    copy.settle();
    copy
}

#[tokio::test]
async fn the_original_replicas_survive_a_backup_without_the_status() {
    for (original, most) in [(1, 1), (3, 4)] {
        for pods in [0, 1] {
            let mut simulation = Simulation::new(deployment(original), service());
            simulation.create("web", super::simulation::scaled_service());
            simulation.order.0 = pods;
            (0..40).for_each(|_| simulation.tick());
            assert_eq!(simulation.replicas(), i64::from(pods));
            assert_eq!(restored(&simulation, |_| {}).replicas(), most);

            let other = json!({"workload": "other", "replicas": 3}).to_string();
            let copied = restored(&simulation, |it| it["metadata"]["annotations"][RECORD_ANNOTATION] = other.into());
            assert_eq!(copied.replicas(), 1, "another workload's record");
            let from_earlier_release = restored(&simulation, |it| {
                it["metadata"]["annotations"] = json!({LAST_APPLIED_ANNOTATION: json!({"spec": {}}).to_string()});
                it["spec"]["scaling"]["maxScale"] = 10.into();
            });
            assert_eq!(from_earlier_release.replicas(), 1, "a maximum that was filled in");
        }
    }
}

#[test]
fn the_members_are_recorded_before_the_store_sleeps() {
    let grown = Model::stateful(false).scaled_by_hand(5).with(|model| model.denies_record = true);
    let idle = grown.order(0, Activator).run(100);
    assert_eq!(idle.replicas, 5);
    let asleep = idle.with(|model| model.denies_record = false).run(20);
    let record = &asleep.object["metadata"]["annotations"][RECORD_ANNOTATION];
    assert_eq!((asleep.replicas, record.as_str()), (0, Some(r#"{"replicas":5,"workload":"web"}"#)));
}
