//! Seeded load and edits go to an app with one writer, and to a plain twin of it.
//!
//! Ours never has more pods than the twin, and loses no write that it has acknowledged.

use super::safety::{running, unready, waiting};
use super::simulation::{Simulation, deployment, scaled_service, service, with_claim};
use super::*;
use fastrand::Rng;

const SEQUENCES: u64 = 12;
/// No wait of the controller or of the simulated Kubernetes takes this long.
const TICKS_MAX: usize = 60;

/// What happens after the step to zero, before the next requests.
#[derive(Clone, Copy, Debug)]
enum Event {
    Nothing,
    Release,
    ManifestIsApplied,
    ScaledServiceIsReplaced,
    SidecarFails,
}

/// An app that reads its file when it starts, and writes all of it after each request and when it stops.
#[derive(Default)]
struct App {
    /// The writes in the file.
    stored: u64,
    /// The writes that each pod knows.
    memory: BTreeMap<String, u64>,
    acknowledged: u64,
}

impl App {
    fn follow(&mut self, pods: &BTreeMap<String, Value>) {
        for (_, known) in self.memory.extract_if(.., |pod, _| !pods.contains_key(pod)) {
            self.stored = known;
        }
        for pod in pods.keys() {
            self.memory.entry(pod.clone()).or_insert(self.stored);
        }
    }

    fn write(&mut self, pod: &str) {
        let known = self.memory.get_mut(pod).unwrap();
        *known += 1;
        self.stored = *known;
        self.acknowledged += 1;
    }
}

#[derive(Default)]
struct Outcome {
    /// Steps in which ours had more pods than the twin.
    steps_with_more_pods: usize,
    /// Writes that were lost although the twin never had two pods.
    lost_writes: u64,
    log: Vec<String>,
}

struct Twins {
    ours: Simulation,
    plain: Simulation,
    app: App,
    spec: Value,
    /// The name of the ScaledService.
    object: String,
    /// The most pods that ours has had in this step.
    our_peak: usize,
    plain_peak: usize,
    random: Rng,
    outcome: Outcome,
}

impl Twins {
    fn new(seed: u64, spec: Value) -> Twins {
        let mut random = Rng::with_seed(seed);
        let mut manifest =
            if spec["scaling"]["maxScale"].is_null() { deployment(1) } else { with_claim(deployment(1)) };
        manifest["spec"]["strategy"]["type"] = random.choice(["Recreate", "RollingUpdate"]).into();
        let stop_ticks = random.u64(1..6);
        let log = vec![format!("seed {seed}: {}, stops in {stop_ticks} ticks", manifest["spec"]["strategy"])];
        let mut plain = Simulation::new(manifest.clone(), service());
        plain.stop_ticks = stop_ticks;
        manifest["spec"]["replicas"] = u8::from(random.u8(..4) == 0).into();
        let mut ours = Simulation::new(manifest, service());
        ours.stop_ticks = stop_ticks;
        let object = "web".to_owned();
        ours.create(&object, spec.clone());
        ours.settle();
        let outcome = Outcome { log, ..Outcome::default() };
        Twins { ours, plain, app: App::default(), spec, object, our_peak: 0, plain_peak: 0, random, outcome }
    }

    fn note(&mut self, what: &str) {
        self.outcome.log.push(what.to_owned());
    }

    fn tick(&mut self) {
        self.ours.tick();
        self.plain.tick();
        self.app.follow(&self.ours.pods);
        self.our_peak = self.our_peak.max(self.ours.pods.len());
        self.plain_peak = self.plain_peak.max(self.plain.pods.len());
    }

    fn until(&mut self, what: &str, holds: impl Fn(&Twins) -> bool) {
        for _ in 0..TICKS_MAX {
            if holds(self) {
                return;
            }
            self.tick();
        }
        panic!("never {what}: {:#?}", self.outcome.log);
    }

    /// Sends requests for which the autoscaler would order so many pods, if it knew nothing of the claim.
    fn send(&mut self, pods: u32) {
        self.note(&format!("requests for {pods} pods"));
        self.ours.wake(pods);
        self.until("served", |twins| !twins.ours.serving().is_empty());
        for _ in 0..3 + 2 * self.ours.write_ticks {
            self.ours.serving().iter().for_each(|pod| self.app.write(pod));
            self.tick();
        }
    }

    /// Goes to some moment after the step to zero.
    fn begin_to_sleep(&mut self) {
        self.ours.order.0 = 0;
        self.until("at zero", |twins| twins.ours.replicas() == 0);
        let ticks = self.random.choice([0, 0, 1, 2, 9]).unwrap();
        self.note(&format!("{ticks} ticks after the step to zero"));
        (0..ticks).for_each(|_| self.tick());
    }

    /// Applies the manifest, which has one replica, to both. Without `image` the template stays.
    fn apply(&mut self, image: Option<&str>) {
        for twin in [&mut self.ours, &mut self.plain] {
            let mut new = twin.deployment.clone();
            new["spec"]["replicas"] = 1.into();
            if let Some(image) = image {
                new["spec"]["template"]["spec"]["containers"][0]["image"] = image.into();
            }
            twin.update_deployment(new);
        }
    }

    fn replace_object(&mut self) {
        self.ours.delete(&self.object);
        self.until("deleted", |twins| twins.ours.objects.is_empty());
        self.object.push('+');
        self.ours.create(&self.object, self.spec.clone());
        self.until("adopted", |twins| twins.ours.condition("Ready").contains("Managed"));
    }

    /// The app of the next pod runs, but its sidecar does not, so the pod is replaced.
    fn break_sidecar(&mut self) {
        let old: BTreeSet<_> = self.ours.pods.keys().cloned().collect();
        self.ours.wake(1);
        self.until("a new pod", |twins| twins.ours.pods.keys().any(|pod| !old.contains(pod)));
        let new = self.ours.pods.keys().find(|pod| !old.contains(*pod)).unwrap().clone();
        self.ours.patch_pod(&new, &unready(waiting("ErrImagePull"), running()));
    }

    fn step(&mut self, event: Event) {
        self.ours.write_ticks = self.random.choice([0, 1, 3]).unwrap();
        self.note(&format!("{event:?}, while writes take {} ticks", self.ours.write_ticks));
        self.begin_to_sleep();
        match event {
            Event::Nothing => {}
            Event::Release => self.apply(Some("next")),
            Event::ManifestIsApplied => self.apply(None),
            Event::ScaledServiceIsReplaced => self.replace_object(),
            Event::SidecarFails => self.break_sidecar(),
        }
        let pods = self.random.u32(1..5);
        self.send(pods);
        self.ours.order.0 = 1;
        self.until("one pod", |twins| [&twins.ours, &twins.plain].into_iter().all(has_one_pod));
    }

    fn run(mut self) -> Outcome {
        self.app.follow(&self.ours.pods);
        let mut events = [
            Event::Nothing,
            Event::Release,
            Event::ManifestIsApplied,
            Event::ScaledServiceIsReplaced,
            Event::SidecarFails,
        ];
        self.random.shuffle(&mut events);
        for event in events {
            self.our_peak = 0;
            self.plain_peak = 0;
            self.step(event);
            self.outcome.steps_with_more_pods += usize::from(self.our_peak > self.plain_peak);
            let kept = self.app.memory[&self.ours.serving()[0]];
            // A rolling update loses writes without Zeroscale too.
            if self.plain_peak == 1 {
                self.outcome.lost_writes += self.app.acknowledged.saturating_sub(kept);
            }
            self.app.acknowledged = kept;
        }
        self.outcome
    }
}

fn has_one_pod(twin: &Simulation) -> bool {
    twin.replicas() == 1 && twin.pods.len() == 1 && twin.serving().len() == 1
}

/// `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_SETS` choose other and more sequences.
#[tokio::test]
async fn ours_has_no_more_pods_than_the_twin_and_loses_no_write() {
    let round: u64 = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let count: u64 = std::env::var("ZEROSCALE_TEST_SETS").map_or(SEQUENCES, |count| count.parse().unwrap());
    for seed in round * count..(round + 1) * count {
        // A claim limits an app whose spec allows several pods, and no claim is needed otherwise.
        let mut spec = scaled_service();
        spec["scaling"]["maxScale"] = json!((seed % 2 == 0).then_some(5));
        let Outcome { steps_with_more_pods, lost_writes, log } = Twins::new(seed, spec).run();
        assert_eq!((steps_with_more_pods, lost_writes), (0, 0), "steps with more pods, and lost writes: {log:#?}");
    }
}

#[tokio::test]
async fn the_twins_differ_in_both_once_the_owner_lifts_the_rule() {
    let mut spec = scaled_service();
    spec["acknowledge"] = json!(["shared-claim"]);
    spec["scaling"]["maxScale"] = 5.into();
    let outcomes = Vec::from_iter((0..3).map(|seed| Twins::new(seed, spec.clone()).run()));
    assert!(outcomes.iter().any(|outcome| outcome.steps_with_more_pods > 0));
    assert!(outcomes.iter().any(|outcome| outcome.lost_writes > 0));
}
