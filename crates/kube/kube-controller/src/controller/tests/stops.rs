//! Zeros that somebody else writes.

use super::simulation::{Simulation, deployment, scaled_service, service};
use super::*;
use fastrand::Rng;
use kube_api::names::LAST_APPLIED_ANNOTATION;

/// The ways to write a workload's replicas.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Tool {
    Scale,
    Patch,
    ClientSideApply,
    ServerSideApply,
    Helm3,
}

const MANIFEST_TOOLS: [Tool; 3] = [Tool::ClientSideApply, Tool::ServerSideApply, Tool::Helm3];

impl Tool {
    /// The workload as the API server hands it to the webhook.
    fn writing(self, old: &Value, replicas: i64) -> Value {
        let mut new = old.clone();
        new["spec"]["replicas"] = replicas.into();
        let (manager, operation) = match self {
            Tool::Scale | Tool::Patch => ("", ""),
            Tool::ClientSideApply => ("kubectl-client-side-apply", "Update"),
            Tool::ServerSideApply => ("gitops", "Apply"),
            Tool::Helm3 => ("helm", "Update"),
        };
        if self == Tool::ClientSideApply {
            let manifest = json!({"spec": {"replicas": replicas}}).to_string();
            new["metadata"]["annotations"][LAST_APPLIED_ANNOTATION] = manifest.into();
        }
        // Only server-side apply comes to own a field whose value it does not change.
        if self == Tool::ServerSideApply || old["spec"]["replicas"] != replicas {
            let owner = json!({"manager": manager, "operation": operation, "fieldsV1": {"f:spec": {"f:replicas": {}}}});
            new["metadata"]["managedFields"] = if manager.is_empty() { Value::Null } else { json!([owner]) };
        }
        new
    }

    /// Returns the webhook's denial.
    fn write(self, simulation: &mut Simulation, replicas: i64, has_webhook: bool) -> Option<String> {
        let old = simulation.deployment.clone();
        let new = self.writing(&old, replicas);
        let scale = |workload: &Value| json!({"kind": "Scale", "spec": {"replicas": workload["spec"]["replicas"]}});
        let denial = match self {
            _ if !has_webhook => None,
            Tool::Scale => simulation.denial(&scale(&new), &scale(&old)),
            _ => simulation.denial(&new, &old),
        };
        match denial {
            Some(_) => {}
            None if has_webhook && self != Tool::Scale => simulation.update_deployment(new),
            None => simulation.store_deployment(new),
        }
        denial
    }
}

/// Created by this tool, adopted, and running one pod under load.
fn running(tool: Tool, replicas: i64) -> Simulation {
    let mut blank = deployment(0);
    blank["spec"]["replicas"].take();
    let mut simulation = Simulation::new(tool.writing(&blank, replicas), service());
    simulation.create("web", scaled_service());
    simulation.settle();
    assert_eq!(simulation.replicas(), 1);
    simulation
}

fn is_stopped(simulation: &mut Simulation) -> bool {
    simulation.wake(0);
    simulation.wake(1);
    simulation.settle();
    let scaled = entry::<Scaled>("web", simulation.objects["web"].clone());
    let is_stopped = simulation.replicas() == 0;
    assert_eq!(scaled.is_paused_at_zero(&[]), is_stopped, "requests get 503");
    assert_eq!(simulation.condition("Paused").contains("kubectl scale deployment/web"), is_stopped);
    is_stopped
}

#[tokio::test]
async fn a_new_zero_holds_until_somebody_raises_it_also_under_a_new_leader() {
    for creator in MANIFEST_TOOLS {
        for tool in [Tool::Scale, Tool::Patch, creator] {
            for (has_webhook, is_watched) in [(true, true), (false, true), (true, false), (false, false)] {
                let case = format!("{creator:?}, {tool:?}, webhook: {has_webhook}, watched: {is_watched}");
                let mut simulation = running(creator, 1);
                assert_eq!(tool.write(&mut simulation, 0, has_webhook), None, "{case}");
                if !is_watched {
                    simulation.change_leader();
                }
                assert!(is_stopped(&mut simulation), "{case}");
                assert_eq!(tool.write(&mut simulation, 0, has_webhook), None, "{case}, again");
                simulation.change_leader();
                assert!(is_stopped(&mut simulation), "{case}, later");
                tool.write(&mut simulation, 1, has_webhook);
                assert!(!is_stopped(&mut simulation), "{case}, raised");
            }
        }
    }
}

#[tokio::test]
async fn a_manifest_that_is_applied_again_stops_nothing() {
    for tool in MANIFEST_TOOLS {
        for has_webhook in [true, false] {
            let mut resumed = running(tool, 1);
            tool.write(&mut resumed, 0, has_webhook);
            assert!(is_stopped(&mut resumed));
            Tool::Scale.write(&mut resumed, 1, has_webhook);
            resumed.settle();
            for mut simulation in [running(tool, 0), resumed] {
                for is_asleep in [false, false, true, true, false] {
                    simulation.wake(u32::from(!is_asleep));
                    simulation.skip(100);
                    simulation.settle();
                    assert_eq!(tool.write(&mut simulation, 0, has_webhook), None, "{tool:?}");
                    assert!(!is_stopped(&mut simulation), "{tool:?}, webhook: {has_webhook}, asleep: {is_asleep}");
                }
                Tool::Scale.write(&mut simulation, 0, has_webhook);
                assert!(is_stopped(&mut simulation), "{tool:?}: a command still stops it");
            }
        }
    }
}

#[tokio::test]
async fn a_zero_over_a_sleep_is_denied_with_the_command_that_pauses() {
    for (creator, tool) in [
        (Tool::Helm3, Tool::Scale),
        (Tool::ClientSideApply, Tool::ClientSideApply),
        (Tool::ServerSideApply, Tool::ServerSideApply),
    ] {
        let mut simulation = running(creator, 1);
        simulation.order.0 = 0;
        simulation.settle();
        let denial = tool.write(&mut simulation, 0, true).unwrap();
        assert!(denial.ends_with(r#"patch scaledservice web --type merge -p '{"spec": {"pausedReplicas": 0}}'"#));

        let mut release = creator.writing(&simulation.deployment, 0);
        release["spec"]["template"]["spec"]["containers"][0]["image"] = "next".into();
        assert_eq!(simulation.denial(&release, &simulation.deployment), None, "an exported release");
        simulation.patch("web", &json!({"spec": {"pausedReplicas": 0}}));
        assert_eq!(tool.write(&mut simulation, 0, true), None, "{tool:?}, paused");
    }
}

#[tokio::test]
async fn a_workload_that_is_created_anew_at_zero_is_asleep() {
    let mut simulation = running(Tool::Helm3, 1);
    let mut new = deployment(0);
    new["metadata"]["generation"] = 1.into();
    simulation.store_deployment(new);
    assert!(!is_stopped(&mut simulation));
}

#[test]
fn a_stop_outlasts_the_scaled_service_but_not_a_pause() {
    let stopped = || Model::at(2, Activator).scaled_by_hand(0).run(100);
    assert_eq!(stopped().object["status"]["state"], "Paused");
    assert_eq!(stopped().template("new", [0; 3]).run(9).replicas, 0, "a release");
    assert_eq!(stopped().with(|model| model.has_hpa = true).run(9).replicas, 0, "an HPA");
    assert_eq!(stopped().with(|model| model.progress = Progress::default()).deleted().run(9).replicas, 0);
    for paused in [stopped().paused(), Model::at(2, Activator).paused().run(2).scaled_by_hand(0)] {
        assert_eq!(paused.run(2).spec(json!({"paused": false})).run(2).replicas, 2);
    }
}

#[test]
fn no_zero_of_ours_is_taken_for_a_stop_whenever_a_write_fails_or_the_leader_changes() {
    let awake = Model::at(1, Activator);
    for seed in 0..40 {
        let mut random = Rng::with_seed(seed);
        let mut model = awake.clone();
        for _ in 0..15 {
            let call = model.calls + random.usize(1..5);
            model.failing.0 = call..call + random.usize(..2);
            if random.u8(..4) == 0 {
                model.progress = Progress::default();
            }
            model = model.order(random.u32(..2), Activator).run(random.u64(1..7));
            assert_eq!(model.object["status"]["stopped"], Value::Null, "seed {seed}");
        }
    }
}
