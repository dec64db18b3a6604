//! Seeded edits go to an app with a database, and to a plain twin of the app.
//!
//! No claim is deleted, no running pod loses its database, no copy leads to the original, and both rollouts get the
//! same verdict.

use crate::support::*;
use fastrand::Rng;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

const SEQUENCES: usize = 4;
const EDITS: usize = 8;
/// After this time a rollout counts as failed.
const DEADLINE_SECONDS: u32 = 40;

struct Twins<'a> {
    ours: &'a Namespace,
    plain: &'a Namespace,
    app: App,
    deletes_claims: bool,
    random: Rng,
    seed: u64,
    verdicts: &'a [AtomicUsize; 2],
}

impl Twins<'_> {
    fn note(&self, what: &str) {
        println!("seed {}: {what}", self.seed);
    }

    fn set(&self, spec: Value) {
        self.ours.patch("scaledservices/web", json!({"spec": spec}));
    }

    /// Waits until all that may sleep does.
    fn sleep(&self) {
        self.note("asleep");
        self.ours.until_pods("web", 0);
        match self.deletes_claims {
            true => until("only its claims need it", || self.ours.why("db").contains("needed by its volume claims")),
            false => drop(self.ours.until_pods("db", 0)),
        }
    }

    /// Lets the other dependant wake and sleep, after which the database would go.
    fn tempt(&self) {
        self.ours.curl("api");
        self.ours.until_pods("api", 0);
    }

    fn replace_scaled_service(&self, app: &App) {
        // No ScaledService speaks for the app in between.
        let wake = |time| sh(&format!("zeroscale wake db --kube -n {} --for {time}", self.ours.0));
        wake("1h");
        self.ours.kubectl("delete scaledservice web --timeout 150s");
        self.ours.apply(&app.scaled.to_string());
        until("a verdict", || condition(&self.ours.get("scaledservices/web"), "Ready")["status"].is_string());
        wake("0s");
    }

    fn edit(&mut self) {
        match self.random.u8(..10) {
            0 | 1 => {
                self.deletes_claims = !self.deletes_claims;
                let policy = if self.deletes_claims { "Delete" } else { "Retain" };
                self.note(&format!("whenScaled: {policy}"));
                self.ours.set_claim_policy(policy);
                self.ours.curl("web");
                self.sleep();
            }
            2 => {
                self.note("the app is refused from the start");
                self.replace_scaled_service(&self.app.clone().scaled(json!({"timeouts": {"total": "0s"}})));
                self.tempt();
                self.ours.apply(&self.app.scaled.to_string());
                self.ours.until_routed("web");
            }
            3 => {
                let typo = json!({"needs": [{"name": "bd", "ready": true}], "scaling": {"minScale": 1}});
                let edit = self.random.choice([json!({"pausedReplicas": 1}), typo]).unwrap();
                self.note(&edit.to_string());
                self.ours.curl("web");
                self.set(edit);
                self.tempt();
                let needs = &self.app.scaled["spec"]["needs"];
                self.set(json!({"pausedReplicas": null, "needs": needs, "scaling": {"minScale": 0}}));
            }
            4 => {
                self.sleep();
                self.note("the database is paused at zero");
                self.ours.patch("scaledservices/db", json!({"spec": {"pausedReplicas": 0}}));
                until("the pause", || condition(&self.ours.get("scaledservices/db"), "Paused").is_object());
                self.ours.patch("scaledservices/db", json!({"spec": {"pausedReplicas": null}}));
                until("its end", || condition(&self.ours.get("scaledservices/db"), "Paused").is_null());
            }
            5 => self.restore(),
            _ => self.release(),
        }
    }

    fn restore(&mut self) {
        let kinds = ["services", "endpoints", "endpointslices", "deployments", "scaledservices"];
        let kinds = &kinds[..self.random.usize(3..=5)];
        self.note(&format!("a copy of {kinds:?}"));
        let copy = Namespace::without_client("copy", json!({}));
        self.ours.restore_into(&copy, kinds);
        until("the copy to lead elsewhere", || !copy.leads_to(self.ours));
        let responder = self.ours.curl("web")["pod"].take();
        assert!(self.ours.pods("web").iter().any(|pod| responder == name(pod)), "the copy has responded");
    }

    fn release(&mut self) {
        if self.random.bool() {
            self.sleep();
        } else {
            self.ours.curl("web");
        }
        let secret = format!("keys-{}", self.random.u32(..));
        let kind = self.random.choice(["good", "no image", "no node", "no Secret", "late Secret"]).unwrap();
        let pod = match kind {
            "good" => pod_spec(json!({"env": [{"name": "RELEASE", "value": secret}]})),
            "no image" => pod_spec(json!({"image": "localhost/missing:1"})),
            "no node" => merged(pod_spec(json!({})), json!({"nodeSelector": {"pool": "absent"}})),
            _ => pod_spec(json!({"envFrom": [{"secretRef": {"name": secret}}]})),
        };
        self.note(&format!("a release: {kind}"));
        let late_secret = (kind == "late Secret").then_some(secret.as_str());
        if !self.roll_out(&pod, late_secret) {
            assert!(self.roll_out(&pod_spec(json!({})), None), "the rollback");
        }
    }

    /// Returns whether the release has passed, on which both commands must agree.
    fn roll_out(&self, pod: &Value, late_secret: Option<&str>) -> bool {
        let patch = json!([{"op": "replace", "path": "/spec/template/spec", "value": pod}]).to_string();
        let in_namespace = |ns: &Namespace, command: &str| {
            request_as("PATCH", &path(&ns.0, "deployments/web"), "application/json-patch+json", &patch).unwrap();
            if let Some(secret) = late_secret {
                let has_failed = |pod: &Value| pod.to_string().contains("CreateContainerConfigError");
                until("a pod that lacks its Secret", || ns.pods("web").iter().any(has_failed));
                ns.kubectl(&format!("create secret generic {secret}"));
            }
            try_sh(&format!("{command} -n {} --timeout 150s", ns.0), b"")
        };
        let (ours, plain) = std::thread::scope(|scope| {
            // Just after a rollback, kubectl can still read the failed rollout's condition.
            let command = "kubectl rollout status deployment/web";
            let again = move || try_sh(&format!("sleep 3; {command} -n {} --timeout 150s", self.plain.0), b"");
            let plain = scope.spawn(move || in_namespace(self.plain, command).or_else(|_| again()));
            (in_namespace(self.ours, "zeroscale rollout-status web"), plain.join().unwrap())
        });
        assert_eq!(ours.is_ok(), plain.is_ok(), "seed {}: {ours:?}, but {plain:?}", self.seed);
        assert!(ours.as_ref().err().is_none_or(|error| !error.contains("no verdict")), "{ours:?}");
        self.verdicts[usize::from(ours.is_ok())].fetch_add(1, Relaxed);
        ours.is_ok()
    }
}

/// Checks what must hold at every moment, until `is_over`.
fn watch(ns: &Namespace, members: usize, claims: &[Value], is_over: &AtomicBool) {
    let running = || Vec::from_iter(ns.pods("web").iter().filter(|pod| is_ready(pod)).map(|pod| name(pod).to_owned()));
    while !is_over.load(Relaxed) {
        assert_eq!(ns.claims(), claims, "a claim was deleted in {}", ns.0);
        let before = running();
        let replicas = ns.get("statefulsets/db")["spec"]["replicas"].take();
        let has_run = running().iter().any(|pod| before.contains(pod));
        assert!(!has_run || replicas == members, "the app runs with {replicas} of {members} members in {}", ns.0);
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn run(seed: u64, verdicts: &[AtomicUsize; 2]) {
    let mut random = Rng::with_seed(seed);
    let [ours, plain] = &["state", "state-twin"].map(Namespace::new);
    let members = random.usize(1..=3);
    let deletes_claims = random.bool();
    let database = App::database(ours, members);
    ours.add_volumes(members);
    ours.apply(&database.workload.to_string());
    ours.until_pods("db", members);
    ours.set_claim_policy(if deletes_claims { "Delete" } else { "Retain" });
    let claims = ours.claims();

    let timeouts = json!({"start": format!("{DEADLINE_SECONDS}s")});
    let spec = json!({"needs": [{"name": "db", "ready": true}], "timeouts": timeouts});
    let app = App::new("web").workload(json!({"progressDeadlineSeconds": DEADLINE_SECONDS})).scaled(spec.clone());
    plain.start_plain(app.clone());
    ours.apply(&database.scaled.to_string());
    ours.deploy(&app);
    ours.deploy(&App::new("api").scaled(spec));

    let mut twins = Twins { ours, plain, app, deletes_claims, random, seed, verdicts };
    twins.note(&format!("{members} members, and claims are deleted: {deletes_claims}"));
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watcher = scope.spawn(|| watch(ours, members, &claims, &is_over));
        let edits = scope.spawn(move || {
            for _ in (0..EDITS).take_while(|_| !watcher.is_finished()) {
                twins.edit();
            }
        });
        let result = edits.join();
        is_over.store(true, Relaxed);
        result.unwrap();
    });
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn no_claim_or_dependency_is_lost_and_the_verdicts_agree_on_own_node() {
    let first: usize = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let verdicts = [0, 0].map(AtomicUsize::new);
    in_parallel(0..SEQUENCES, |sequence| run((first * SEQUENCES + sequence) as u64, &verdicts));
    let [failed, passed] = verdicts.map(AtomicUsize::into_inner);
    println!("figure: {} edits; both commands passed {passed} releases and failed {failed}", SEQUENCES * EDITS);
    assert!(passed > 0 && failed > 0);
}
