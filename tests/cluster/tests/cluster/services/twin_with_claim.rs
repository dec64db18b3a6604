//! Seeded load and edits go to an app with one writer, and to a plain twin of it.
//!
//! Ours never has more pods on the claim than the twin, and loses no write that it has acknowledged.

use crate::support::*;
use fastrand::Rng;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const SEQUENCES: usize = 2;
/// Six times what one pod takes at a time.
const BURST: u64 = 60;

/// What happens just after the step to zero, before the next requests.
#[derive(Clone, Copy, Debug)]
enum Event {
    Nothing,
    PodIsGone,
    Release,
    ManifestIsApplied,
    ScaledServiceIsReplaced,
}

struct Twins<'a> {
    ours: &'a Namespace,
    plain: &'a Namespace,
    app: App,
    acknowledged: u64,
}

impl Twins<'_> {
    fn burst(&mut self) {
        let report = parse(&self.ours.exec(&format!("fixture burst http://web/500 {BURST}")));
        assert_eq!((&report["ok"], &report["failures"]), (&json!(BURST), &json!({})));
        self.acknowledged += BURST;
    }

    fn apply(&self) {
        [self.ours, self.plain].iter().for_each(|ns| ns.apply(&self.app.workload.to_string()));
    }

    fn step(&mut self, event: Event) {
        until("the step to zero", || self.ours.get("deployments/web")["spec"]["replicas"] == 0);
        match event {
            Event::Nothing => {}
            Event::PodIsGone => drop(self.ours.until_pods("web", 0)),
            Event::ManifestIsApplied => self.apply(),
            Event::Release => {
                let annotations = json!({"release": self.acknowledged.to_string()});
                self.app = self.app.clone().workload(json!({"template": {"metadata": {"annotations": annotations}}}));
                self.apply();
            }
            Event::ScaledServiceIsReplaced => {
                self.ours.kubectl("delete scaledservice web --timeout 150s");
                self.ours.apply(&self.app.scaled.to_string());
                self.ours.until_routed("web");
            }
        }
        self.burst();
    }

    /// The writes that a new pod finds in the file.
    fn kept(&self) -> u64 {
        self.ours.until_pods("web", 0);
        self.ours.curl("web")["count"].as_u64().unwrap() - 1
    }
}

/// The most pods that may have run at once, until `is_over`.
fn peak(ns: &Namespace, is_over: &AtomicBool) -> usize {
    let mut peak = 0;
    while !is_over.load(Relaxed) {
        let pods = ns.pods("web");
        let running = pods.iter().filter(|pod| !matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed"));
        let running = Vec::from_iter(running.map(|pod| (name(pod), pod["metadata"]["deletionTimestamp"].as_str())));
        if running.len() > peak.max(1) {
            println!("{} has these pods, with their deadlines: {running:?}", ns.0);
        }
        peak = peak.max(running.len());
        std::thread::sleep(Duration::from_millis(300));
    }
    peak
}

fn run(seed: u64) {
    let mut random = Rng::with_seed(seed);
    let [ours, plain] = &["claim", "claim-twin"].map(Namespace::new);
    let mut events = vec![Event::Nothing, Event::PodIsGone, Event::ManifestIsApplied, Event::ScaledServiceIsReplaced];
    let mut app = App::new("web").with_ledger(random.u32(5_000..10_000)).scaled(json!({"timeouts": {"wait": "2m"}}));
    // A rolling update runs two pods without Zeroscale too.
    if seed.is_multiple_of(2) {
        app = app.workload(json!({"strategy": {"type": "Recreate"}}));
        events.push(Event::Release);
    }
    random.shuffle(&mut events);
    ours.add_claim();
    plain.add_claim();
    ours.deploy(&app);
    let app = plain.start_plain(app);

    let mut twins = Twins { ours, plain, app, acknowledged: 0 };
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watchers = [ours, plain].map(|ns| scope.spawn(move || peak(ns, is_over)));
        let steps = scope.spawn(move || {
            twins.burst();
            for event in events {
                let webhook = random.bool().then(|| HangingWebhook::of_workloads(ours, 3));
                println!("seed {seed}: {event:?}, with slow writes: {}", webhook.is_some());
                twins.step(event);
            }
            (twins.acknowledged, twins.kept())
        });
        let result = steps.join();
        is_over.store(true, Relaxed);
        let [our_peak, plain_peak] = watchers.map(|watcher| watcher.join().unwrap());
        let (acknowledged, kept) = result.unwrap();
        println!(
            "figure: seed {seed}: at most {our_peak} pods, the twin {plain_peak}; kept {kept} of {acknowledged} writes"
        );
        assert_eq!((our_peak, kept), (plain_peak, acknowledged));
    });
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn ours_has_no_more_pods_on_the_claim_than_the_twin_and_loses_no_write_on_own_node() {
    let first: usize = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    in_parallel(0..SEQUENCES, |sequence| run((first * SEQUENCES + sequence) as u64));
}
