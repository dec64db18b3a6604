//! Seeded edits go to an adopted Service and to a plain twin. Whenever the twin serves, ours does.

use crate::support::*;
use fastrand::Rng;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

const SEQUENCES: usize = 8;
const EDITS: usize = 25;
/// For kube-proxy, and for a wake-up on a busy machine.
const ATTEMPTS: usize = 10;

struct Twins {
    ours: Namespace,
    plain: Namespace,
    /// The manifests, which are the same for both.
    app: App,
    random: Rng,
    log: Vec<String>,
}

impl Twins {
    fn new(seed: u64) -> Twins {
        let app = App::new("web")
            .workload(json!({"replicas": null, "template": {"metadata": {"labels": {"version": "v1"}}}}));
        let app = app.service(json!({"selector": {"version": "v1"}, "ports": [{"port": 80, "targetPort": 8080}]}));
        let [ours, plain] = ["ours", "twin"].map(Namespace::new);
        ours.deploy(&app);
        plain.apply(&format!("{}\n{}", app.service, app.workload));
        Twins { ours, plain, app, random: Rng::with_seed(seed), log: vec![format!("seed {seed}")] }
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.usize(..choices.len())].clone()
    }

    /// `resource` is `services` or `deployments`.
    fn change(&mut self, resource: &str, spec: Value) {
        let client = self.pick(&["patch", "apply", "server-side"]);
        self.log.push(format!("{resource} by {client}: {spec}"));
        let manifest = if resource == "services" { &mut self.app.service } else { &mut self.app.workload };
        let patch = json!({"spec": spec});
        json_patch::merge(manifest, &patch);
        for ns in [&self.plain, &self.ours] {
            // The API server rejects some mixtures of clients, such as one that leaves two ports with one name.
            let flags = if client == "apply" { "" } else { "--server-side --field-manager gitops --force-conflicts" };
            let apply = || try_sh(&format!("kubectl -n {} apply {flags} -f -", ns.0), manifest.to_string().as_bytes());
            if client == "patch" || apply().is_err() {
                ns.patch(&format!("{resource}/web"), patch.clone());
            }
        }
    }

    fn edit_ports(&mut self) {
        let old = &self.app.service["spec"]["ports"];
        let mut main = old[0].clone();
        let mut has_second = old[1].is_object();
        match self.random.u8(..4) {
            0 => main["name"] = self.pick(&["http", "web"]).into(),
            1 => main["port"] = self.pick(&[80, 8000]).into(),
            2 => main["targetPort"] = self.pick(&[json!(8080), json!(9090), json!("http")]),
            _ => has_second = !has_second,
        }
        if has_second && main["name"].is_null() {
            main["name"] = "http".into();
        }
        let second = has_second.then(|| json!({"name": "metrics", "port": 9100}));
        self.change("services", json!({"ports": Vec::from_iter([main].into_iter().chain(second))}));
    }

    fn edit(&mut self) {
        match self.random.u8(..12) {
            0..=3 => self.edit_ports(),
            4..=6 => {
                let label = json!({"version": self.pick(&[json!("v1"), json!("v2"), Value::Null])});
                let selector = merged(self.app.service["spec"]["selector"].clone(), label.clone());
                // A selector that was left out comes back whole.
                let selector =
                    if selector["app"].is_null() { merged(json!({"app": "web"}), selector) } else { label.clone() };
                let mut steps = [
                    ("deployments", json!({"template": {"metadata": {"labels": label}}})),
                    ("services", json!({"selector": selector})),
                ];
                self.random.shuffle(&mut steps);
                steps.into_iter().for_each(|(resource, spec)| self.change(resource, spec));
            }
            7 => self.change("services", json!({"selector": null})),
            8 => self.change(
                "deployments",
                json!({"template": {"metadata": {"annotations": {"step": self.log.len().to_string()}}}}),
            ),
            9 => {
                let replicas = self.pick(&[json!(1), json!(2), Value::Null]);
                self.change("deployments", json!({"replicas": replicas}));
            }
            10 => {
                self.log.push("the ScaledService is renamed".to_owned());
                let old = name(&self.app.scaled).to_owned();
                self.app.scaled["metadata"]["name"] = format!("web-{}", self.log.len()).into();
                self.ours.apply(&self.app.scaled.to_string());
                self.ours.kubectl(&format!("delete scaledservice {old} --timeout 150s"));
            }
            _ => {
                self.log.push("the ScaledService is deleted".to_owned());
                self.ours.kubectl("delete scaledservices --all --timeout 150s");
                self.check();
                self.ours.apply(&self.app.scaled.to_string());
            }
        }
    }

    /// Returns false if the ScaledService is refused, as a new one is for a Service with two ports.
    fn sleep(&mut self) -> bool {
        let object = format!("scaledservices/{}", name(&self.app.scaled));
        let is_asleep = || self.ours.pods("web").is_empty();
        let is_refused = || condition(&self.ours.get(&object), "Ready")["reason"] == "InvalidPort";
        until(&format!("zero after {:#?}", self.log), || is_asleep() || is_refused());
        let is_asleep = is_asleep();
        self.log.extend(is_asleep.then(|| "asleep".to_owned()));
        is_asleep
    }

    /// The port of the app that responds through the first port of the manifest.
    fn reached(&self, ns: &Namespace, timeout: u32) -> Option<Value> {
        let url = format!("{}:{}", ns.address("web").ip(), self.app.service["spec"]["ports"][0]["port"]);
        Some(parse(&try_sh(&format!("curl -sf --connect-timeout 2 -m {timeout} {url}"), b"").ok()?)["port"].take())
    }

    /// Returns whether the twin serves.
    fn check(&self) -> bool {
        self.plain.kubectl("rollout status deployment/web --timeout 150s");
        // A twin whose selector was left out keeps the target that it had then.
        let target = &self.app.service["spec"]["ports"][0]["targetPort"];
        let expected = if target == "http" { json!(8080) } else { target.clone() };
        let mut mismatch = None;
        for _ in 0..ATTEMPTS {
            if self.reached(&self.plain, 2).is_some() {
                let reached = self.reached(&self.ours, 60);
                if reached.as_ref() == Some(&expected) {
                    return true;
                }
                mismatch = Some(format!("the twin serves, but ours reaches {reached:?} for {expected}"));
            }
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
        assert_eq!(mismatch, None, "{:#?}", self.log);
        false
    }
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn whenever_the_twin_serves_ours_does_on_own_node() {
    let first: usize = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let [asleep, compared] = [0, 0].map(AtomicUsize::new);
    in_parallel(0..SEQUENCES, |sequence| {
        let mut twins = Twins::new((first * SEQUENCES + sequence) as u64);
        for _ in 0..EDITS {
            if twins.random.u8(..3) == 0 {
                asleep.fetch_add(twins.sleep().into(), Relaxed);
            }
            twins.edit();
            compared.fetch_add(twins.check().into(), Relaxed);
        }
    });
    println!(
        "figure: {} edits, {asleep:?} of them asleep; the twin served after {compared:?}, and so did ours",
        SEQUENCES * EDITS
    );
    assert!(compared.into_inner() > SEQUENCES * EDITS / 2);
}
