//! Seeded edits go to an adopted Service and to a plain twin. Whenever the twin serves, ours does.

use super::simulation::{Simulation, deployment, scaled_service, selects, service, target};
use super::*;
use fastrand::Rng;

const SEQUENCES: u64 = 200;
const EDITS: usize = 3;
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Tool {
    MergePatch,
    /// Also Helm 3, which sends the whole selector when the live object has none.
    Replace,
    ClientSideApply,
    ServerSideApply,
}

struct Twins {
    ours: Simulation,
    /// The plain Service's spec, which is also the manifest. Its first port is the one that callers use.
    plain: Value,
    /// The twin has served when its selector was left out, and keeps those endpoints.
    has_stale_endpoints: bool,
    /// The name of the ScaledService.
    object: String,
    spec: Value,
    random: Rng,
    log: Vec<String>,
}

impl Twins {
    fn new(seed: u64) -> Twins {
        let mut random = Rng::with_seed(seed);
        let mut spec = scaled_service();
        if random.bool() {
            spec["service"]["port"] = 80.into();
        }
        let is_refused = random.u8(..4) == 0;
        // Most begin at zero, because replacing a pod from before the adoption takes many ticks.
        let is_running = is_refused || random.u8(..8) == 0;
        let mut twins = Twins {
            ours: Simulation::new(deployment(is_running.into()), service()),
            plain: service()["spec"].take(),
            has_stale_endpoints: false,
            object: "first".to_owned(),
            spec,
            random,
            log: vec![format!("seed {seed}")],
        };
        if is_refused {
            twins.toggle_validity();
        }
        twins.ours.create(&twins.object, twins.spec.clone());
        twins
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.usize(..choices.len())].clone()
    }

    fn labels(&self) -> &Value {
        &self.ours.deployment["spec"]["template"]["metadata"]["labels"]
    }

    fn twin_has_pods(&self) -> bool {
        match &self.plain["selector"] {
            Value::Null => self.has_stale_endpoints,
            selector => selects(selector, self.labels()),
        }
    }

    fn edit_service(&mut self, patch: Value) {
        let mut tool = self.pick(&[Tool::MergePatch, Tool::Replace, Tool::ClientSideApply, Tool::ServerSideApply]);
        // A patch that only removes a key changes nothing, so it can be followed only if the key is the template's.
        let removes_key = patch["selector"].as_object().is_some_and(|it| it.values().any(Value::is_null));
        let is_hidden = removes_key && !self.twin_has_pods();
        if tool == Tool::MergePatch && (is_hidden || self.plain["selector"].is_null()) {
            tool = Tool::Replace;
        }
        self.log.push(format!("Service by {tool:?}: {patch}"));
        self.has_stale_endpoints = self.twin_has_pods();
        json_patch::merge(&mut self.plain, &patch);
        let mut new = self.ours.service.clone();
        match tool {
            Tool::MergePatch => json_patch::merge(&mut new["spec"], &patch),
            _ => new["spec"] = self.plain.clone(),
        }
        if tool == Tool::ClientSideApply {
            new["metadata"]["annotations"][LAST_APPLIED] = json!({"spec": self.plain}).to_string().into();
        }
        let owner = json!({"manager": "gitops", "operation": "Apply", "fieldsV1": {"f:spec": {"f:selector": {}}}});
        new["metadata"]["managedFields"] = if tool == Tool::ServerSideApply { json!([owner]) } else { Value::Null };
        self.ours.update_service(new);
    }

    fn edit_ports(&mut self) {
        let mut main = self.plain["ports"][0].clone();
        let mut has_second = self.plain["ports"][1].is_object();
        match self.random.u8(..5) {
            0 => main["name"] = self.pick(&["http", "web", "main"]).into(),
            1 => main["port"] = self.pick(&[80, 8000]).into(),
            2 => main["targetPort"] = self.pick(&[json!(8080), json!(8081), json!("http")]),
            _ => has_second = !has_second,
        }
        let mut ports = vec![main];
        if has_second {
            if ports[0]["name"] == "" {
                ports[0]["name"] = "http".into();
            }
            ports.push(json!({"name": "metrics", "port": 9100, "protocol": "TCP", "targetPort": 9100}));
        }
        self.edit_service(json!({"ports": ports}));
    }

    fn edit_template(&mut self, patch: Value) {
        self.log.push(format!("template: {patch}"));
        let mut new = self.ours.deployment.clone();
        json_patch::merge(&mut new["spec"]["template"], &patch);
        self.ours.update_deployment(new);
    }

    /// In the template, in the selector, or in both in any order.
    fn edit_label(&mut self) {
        let key = self.pick(&["version", "version", "tier"]);
        let value = self.pick(&[json!("v1"), json!("v2"), Value::Null, Value::Null]);
        let steps = self.pick(&["t", "s", "ts", "st", "t-s", "s-t"]);
        for step in steps.chars() {
            match step {
                't' => self.edit_template(json!({"metadata": {"labels": {key: value}}})),
                's' if self.plain["selector"].is_null() => self.edit_service(json!({"selector": self.labels()})),
                's' => self.edit_service(json!({"selector": {key: value}})),
                _ => self.ours.settle(),
            }
        }
    }

    fn toggle_validity(&mut self) {
        let total = if self.spec["timeouts"]["total"].is_null() { json!("0s") } else { Value::Null };
        self.log.push(format!("timeouts.total: {total}"));
        let patch = json!({"timeouts": {"total": total}});
        json_patch::merge(&mut self.spec, &patch);
        if self.ours.objects.contains_key(&self.object) {
            self.ours.patch(&self.object, &json!({"spec": patch}));
        }
    }

    /// Makes a change that must stop no pod.
    fn keeping_pods(&mut self, what: &str, change: impl FnOnce(&mut Twins)) {
        self.log.push(what.to_owned());
        // More than any edit has left, so that the autoscaler wants none of them gone.
        self.ours.order.0 = if self.ours.serving().is_empty() { 0 } else { 3 };
        let before = self.ours.serving();
        change(self);
        self.ours.settle();
        let after = self.ours.serving();
        assert!(before.iter().all(|pod| after.contains(pod)), "a pod was stopped: {:#?}", self.log);
    }

    fn replace_object(&mut self) {
        let old = self.object.clone();
        self.object.push('+');
        self.ours.create(&self.object, self.spec.clone());
        self.ours.tick();
        if self.ours.objects.contains_key(&old) {
            self.ours.delete(&old);
        }
    }

    fn edit(&mut self) {
        match self.random.u8(..16) {
            0..=3 => self.edit_ports(),
            4..=7 => self.edit_label(),
            8 => self.edit_service(json!({"selector": null})),
            9 => {
                let ports = json!([{"name": "http", "containerPort": self.pick(&[8080, 8081])}]);
                let container = json!({"name": "app", "image": self.log.len().to_string(), "ports": ports});
                self.edit_template(json!({"spec": {"containers": [container]}}));
            }
            10 => self.toggle_validity(),
            11 => self.keeping_pods("the ScaledService is renamed", Twins::replace_object),
            12 => {
                self.keeping_pods("the ScaledService is deleted", |twins| twins.ours.delete(&twins.object));
                self.check();
                self.replace_object();
            }
            13 if self.ours.objects[&self.object]["status"]["binding"].is_object() => {
                self.keeping_pods("replicas are left out", |twins| {
                    let mut new = twins.ours.deployment.clone();
                    new["spec"]["replicas"] = 1.into();
                    twins.ours.update_deployment(new);
                });
                // A deletion in the same release would put the manifest's number in force.
                self.ours.skip(60);
            }
            _ => {
                self.log.push("the pods are replaced".to_owned());
                self.ours.serving().iter().for_each(|pod| self.ours.delete_pod(pod));
            }
        }
    }

    fn check(&mut self) {
        self.ours.settle();
        if !self.twin_has_pods() {
            return;
        }
        let ports = self.plain["ports"].as_array().unwrap();
        if self.ours.serving().is_empty() {
            assert!(self.ours.wakes(&ports[0]), "the port neither serves nor wakes: {:#?}", self.log);
            self.ours.order.0 = 1;
            self.ours.settle();
        }
        for port in ports {
            let expected = target(port, &self.ours.deployment["spec"]["template"]);
            let reached = self.ours.destinations(port);
            let is_right = !reached.is_empty() && reached.iter().all(|it| *it == expected);
            assert!(is_right, "{port} leads to {reached:?}, and the twin to {expected:?}: {:#?}", self.log);
        }
    }

    fn run(mut self) {
        for index in 0..EDITS {
            let order = self.pick(&[(0, Activator), (0, Activator), (1, Activator), (1, Activator), (2, Direct)]);
            self.log.push(format!("{order:?} is ordered"));
            if std::mem::replace(&mut self.ours.order, order) != order || index == 0 {
                self.ours.settle();
            }
            self.edit();
            self.check();
        }
    }
}

/// `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_SETS` choose other and more sequences.
fn run_sequences(parity: u64) {
    let round: u64 = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let count: u64 = std::env::var("ZEROSCALE_TEST_SETS").map_or(SEQUENCES, |count| count.parse().unwrap());
    for seed in (round * count + parity..(round + 1) * count).step_by(2) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let _entered = runtime.enter();
        Twins::new(seed).run();
    }
}

#[test]
fn whenever_the_twin_serves_ours_does_for_even_seeds() {
    run_sequences(0);
}

#[test]
fn whenever_the_twin_serves_ours_does_for_odd_seeds() {
    run_sequences(1);
}
