//! Generates loads from a seed, and compares what the default and the strict mode make their users wait.

use simulator::model::Summary;
use simulator::scenario::Habits;
use simulator::{InputError, Scenario, Simulation};
use std::fmt::{self, Write};
use tests::support::draw::{Draw, spread};

/// The share of the loads that must wait [little longer](Comparison::waits_little) than in strict mode.
const WAITS_LITTLE_MIN: f64 = 0.99;
/// The most pod-seconds of all loads together, as a share of strict mode's.
const POD_SECONDS_MAX: f64 = 0.6;
/// The most pod-seconds of one steady load, as a share of strict mode's.
const STEADY_POD_SECONDS_MAX: f64 = 1.3;
/// Seconds of mean wait that every comparison allows.
const SLACK: f64 = 0.5;

/// How the arrivals vary over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A steady rate that begins at zero pods.
    WakeUp,
    /// A steady rate that rises by 2 to 20 times.
    Step,
    /// Requests that come at once, at zero pods or at an idle one.
    Batch,
    /// A batch every 10 to 55 s, which is within the stable window.
    Bursts,
    /// A batch every 56 to 120 s. Each mode removes its pods about when the next one comes.
    LateBursts,
}

/// How the requests' durations vary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durations {
    /// Not at all.
    Uniform,
    /// Quick ones, and up to a tenth of long ones.
    Mixed,
    /// A 99th percentile of 10 to 50 times the median.
    HeavyTailed,
    /// Quick ones, and up to a tenth of connections that stay open.
    Open,
}

/// What the autoscaler has stored of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// The mean duration and start time.
    Right,
    /// A duration that is off by 3 to 100 times, and a start time by up to 10, each in either direction.
    Wrong,
    /// Nothing.
    Missing,
}

/// A kind of client or app that the [`goals`] do not cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Special {
    /// Each client waits for its response, as wrk's do.
    ClosedLoop,
    /// Each second's requests come together, as with `hey -q 1`.
    Paced,
    /// A new pod's first requests take 1 to 10 s longer.
    WarmUp,
}

impl Special {
    /// Every kind.
    pub const ALL: [Special; 3] = [Special::ClosedLoop, Special::Paced, Special::WarmUp];
}

/// A generated load.
#[derive(Clone, Debug)]
pub struct Load {
    /// Its arrivals.
    pub shape: Shape,
    /// Its durations.
    pub durations: Durations,
    /// Its profile.
    pub profile: Profile,
    /// The scenario, for `zeroscale simulate`.
    pub yaml: String,
    /// What the scenario cannot say.
    pub habits: Habits,
}

/// One load in both modes.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The load.
    pub load: Load,
    /// In the default mode.
    pub ours: Summary,
    /// In strict mode.
    pub strict: Summary,
}

/// The results of several loads.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// All loads.
    pub loads: usize,
    /// Those that reject more requests than strict mode.
    pub rejecting: usize,
    /// Those that do not [wait little](Comparison::waits_little).
    pub slower: usize,
    /// Those that [wait twice as long](Comparison::waits_twice).
    pub twice: usize,
    /// The pod-seconds, as a share of strict mode's.
    pub pod_seconds: f64,
}

/// Compares `loads` loads of a seed. Those of a `special` kind are wake-ups and steps.
///
/// # Errors
/// If the simulator refuses a scenario.
pub fn sweep(seed: u64, loads: usize, special: Option<Special>) -> Result<Vec<Comparison>, String> {
    let mut draw = Draw::new(seed);
    (0..loads).map(|_| Comparison::new(Load::generate(&mut draw, special))).collect()
}

/// Compares `loads` steady loads of an hour each, in which some requests are slow and the limit is small.
///
/// # Errors
/// If the simulator refuses a scenario.
pub fn sweep_steady(seed: u64, loads: usize) -> Result<Vec<Comparison>, String> {
    let mut draw = Draw::new(seed);
    (0..loads).map(|_| Comparison::new(Load::steady(&mut draw))).collect()
}

/// Each goal for the loads of [`sweep_steady`], and whether they meet it.
pub fn steady_goals(loads: &[Comparison]) -> [(&'static str, bool); 3] {
    let all = Totals::new(loads.iter());
    let is_frugal = |one: &Comparison| one.ours.pod_seconds <= STEADY_POD_SECONDS_MAX * one.strict.pod_seconds;
    [
        ("no steady load takes over 1.3 of the pod-seconds", loads.iter().all(is_frugal)),
        ("steady loads together take no more pod-seconds", all.pod_seconds <= 1.0),
        ("no steady load rejects more or waits twice as long", all.rejecting + all.twice == 0),
    ]
}

impl Comparison {
    fn new(load: Load) -> Result<Comparison, String> {
        let run = |policy| {
            let yaml = format!("{}policy: {policy}\n", load.yaml);
            let mut scenario = Scenario::parse(&yaml).map_err(InputError::into_message)?;
            scenario.habits = load.habits;
            Ok::<_, String>(Simulation::new(scenario.into()).finish())
        };
        Ok(Comparison { ours: run("zeroscale")?.summary, strict: run("knative")?.summary, load })
    }

    /// Whether the [`goals`] for waiting apply to this load.
    pub fn has_waiting_goals(&self) -> bool {
        self.load.shape != Shape::LateBursts
    }

    /// Whether the default mode rejects more requests.
    pub fn rejects_more(&self) -> bool {
        self.ours.rejected_requests > self.strict.rejected_requests
    }

    /// Whether the mean wait is at most 1.3 times strict mode's, plus half a second.
    pub fn waits_little(&self) -> bool {
        self.ours.wait_mean_seconds <= 1.3 * self.strict.wait_mean_seconds + SLACK
    }

    /// Whether the mean wait is over twice strict mode's, plus half a second.
    pub fn waits_twice(&self) -> bool {
        self.ours.wait_mean_seconds > 2.0 * self.strict.wait_mean_seconds + SLACK
    }
}

impl fmt::Display for Comparison {
    /// The scenario, with the results in a comment.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [ours, strict] = [&self.ours, &self.strict].map(|run| {
            format!("a mean wait of {:.2} s and {:.0} rejected", run.wait_mean_seconds, run.rejected_requests)
        });
        write!(f, "# {ours}; in strict mode {strict}\n{}", self.load.yaml)
    }
}

impl Totals {
    /// Adds up the comparisons.
    pub fn new<'a>(all: impl Iterator<Item = &'a Comparison> + Clone) -> Totals {
        let count = |holds: fn(&Comparison) -> bool| all.clone().filter(|one| holds(one)).count();
        let sum = |figure: fn(&Comparison) -> f64| all.clone().map(figure).sum::<f64>();
        Totals {
            loads: all.clone().count(),
            rejecting: count(Comparison::rejects_more),
            slower: count(|one| !one.waits_little()),
            twice: count(Comparison::waits_twice),
            pod_seconds: sum(|one| one.ours.pod_seconds) / sum(|one| one.strict.pod_seconds),
        }
    }
}

/// Each goal, and whether the loads meet it.
///
/// The goals for waiting leave out [`Shape::LateBursts`]. The default mode scales down a few seconds before strict
/// mode does, and a period that ends within those seconds costs it a start for each burst.
pub fn goals(loads: &[Comparison]) -> [(&'static str, bool); 4] {
    let all = Totals::new(loads.iter());
    let timely = Totals::new(loads.iter().filter(|one| one.has_waiting_goals()));
    [
        ("no load rejects more requests", all.rejecting == 0),
        ("99 % wait little longer", (timely.loads - timely.slower) as f64 >= WAITS_LITTLE_MIN * timely.loads as f64),
        ("none waits twice as long", timely.twice == 0),
        ("at most 0.6 of the pod-seconds", all.pod_seconds <= POD_SECONDS_MAX),
    ]
}

impl Load {
    fn steady(draw: &mut Draw) -> Load {
        let durations = draw.of(&[Durations::Mixed, Durations::HeavyTailed]);
        let requests = durations.generate(draw);
        let limit = draw.of(&[1, 1, 2, 4]);
        // The rate whose work needs a third of a pod to five pods.
        let rate = (spread(draw, 0.3, 5.0) * f64::from(limit) / requests.mean).clamp(0.2, 200.0);
        let yaml = format!(
            "duration: 1h\ncontainer-concurrency: {limit}\nrequest-duration: {}\nmax-scale: 100\narrivals: poisson\n\
             seed: {}\npod-start: {:.2}s\nload: {{unit: rps, constant: {rate:.2}}}\n",
            requests.text,
            draw.below(1 << 31),
            spread(draw, 1.0, 30.0),
        );
        Load { shape: Shape::WakeUp, durations, profile: Profile::Missing, yaml, habits: Habits::default() }
    }

    fn generate(draw: &mut Draw, special: Option<Special>) -> Load {
        let shape = if special.is_some() { draw.of(&[Shape::WakeUp, Shape::Step]) } else { draw.of(&Shape::ALL) };
        let durations = match (draw.of(&Durations::ALL), special) {
            // A connection that stays open would end its client's loop.
            (Durations::Open, Some(Special::ClosedLoop)) => Durations::Uniform,
            (durations, _) => durations,
        };
        let profile = draw.of(&Profile::ALL);
        // The simulator warms a pod up slot by slot, which needs a limit.
        let lowest_limit = i32::from(special == Some(Special::WarmUp));
        let limit = draw.of(&[lowest_limit, 1, 1, 2, 4, 10, 10, 50]);
        let start = spread(draw, 1.0, 30.0);
        let requests = durations.generate(draw);

        let mut yaml = format!("duration: 5m\ncontainer-concurrency: {limit}\nrequest-duration: {}\n", requests.text);
        let mut set = |key: &str, value: String| _ = writeln!(yaml, "{key}: {value}");
        set("max-scale", draw.of(&[100, 300, 1000]).to_string());
        set("arrivals", draw.of(&["even", "poisson", "poisson"]).to_owned());
        set("seed", draw.below(1 << 31).to_string());
        match draw.one_in(3) {
            true => set("pod-start", format!("{:.2}s..{:.2}s", 0.8 * start, 1.2 * start)),
            false => set("pod-start", format!("{start:.2}s")),
        }
        if draw.one_in(10) {
            set("first-pod-start", format!("{:.2}s", start + spread(draw, 5.0, 45.0)));
        } else if draw.one_in(4) {
            set("wait-limit", format!("{:.0}s", 5.0 + start * spread(draw, 1.2, 4.0)));
        }
        let errors = match profile {
            Profile::Right => Some((1.0, 1.0)),
            Profile::Wrong => Some((error(draw, 3.0, 100.0), error(draw, 1.0, 10.0))),
            Profile::Missing => None,
        };
        if let Some((of_request, of_start)) = errors {
            set("profile", format!("{{request: {:.4}s, start: {:.2}s}}", requests.mean * of_request, start * of_start));
        }
        // The rate that needs 1 to 30 pods. Open connections count with what three minutes add up to.
        let concurrency = spread(draw, 1.0, 30.0) * 0.7 * f64::from(if limit == 0 { 100 } else { limit });
        let rate = (concurrency / (requests.mean + 180.0 * requests.open_share)).clamp(0.2, 200.0);
        if special == Some(Special::ClosedLoop) {
            set("clients", "closed".to_owned());
            set("load", format!("{{unit: concurrency, {}}}", shape.generate(draw, concurrency.ceil())));
        } else {
            set("load", format!("{{unit: rps, {}}}", shape.generate(draw, rate)));
        }
        let habits = Habits {
            paced_at: (special == Some(Special::Paced)).then(|| draw.below(simulator::model::STEPS)),
            warm_up: if special == Some(Special::WarmUp) { spread(draw, 1.0, 10.0) } else { 0.0 },
        };
        Load { shape, durations, profile, yaml, habits }
    }
}

impl Profile {
    /// Every kind.
    pub const ALL: [Profile; 3] = [Profile::Right, Profile::Wrong, Profile::Missing];
}

impl Shape {
    /// Every kind.
    pub const ALL: [Shape; 5] = [Shape::WakeUp, Shape::Step, Shape::Batch, Shape::Bursts, Shape::LateBursts];

    fn generate(self, draw: &mut Draw, rate: f64) -> String {
        let from = draw.between(1, 4);
        let seconds = draw.between(1, 3);
        let burst = spread(draw, 5.0, 200.0) / seconds as f64;
        match self {
            Shape::WakeUp => format!("steps: {{{from}: {rate:.2}, {}: 0}}", from + 180),
            Shape::Step => {
                let before = (rate / spread(draw, 2.0, 20.0)).max(0.01);
                format!("steps: {{1: {before:.2}, {}: {rate:.2}}}", from + 140)
            }
            Shape::Batch => {
                let before = draw.of(&[0.0, 0.1]);
                format!("steps: {{1: {before}, {}: {burst:.1}, {}: 0}}", from + 140, from + 140 + seconds)
            }
            Shape::Bursts | Shape::LateBursts => {
                let period = if self == Shape::Bursts { draw.between(10, 55) } else { draw.between(56, 120) };
                format!("bursts: {{value: {burst:.1}, from: {from}, every: {period}, for: {seconds}}}")
            }
        }
    }
}

/// A value of `request-duration`.
struct Requests {
    text: String,
    /// The mean seconds of those that end.
    mean: f64,
    open_share: f64,
}

impl Durations {
    /// Every kind.
    pub const ALL: [Durations; 4] = [Durations::Uniform, Durations::Mixed, Durations::HeavyTailed, Durations::Open];

    fn generate(self, draw: &mut Draw) -> Requests {
        let quick = spread(draw, 0.01, 0.3);
        let percent = draw.between(1, 10);
        let share = percent as f64 / 100.0;
        let mix = |rare: &str| format!("{}% {quick:.3}s + {percent}% {rare}", 100 - percent);
        match self {
            Durations::Uniform => {
                let mean = spread(draw, 0.02, 30.0);
                Requests { text: format!("{mean:.3}s"), mean, open_share: 0.0 }
            }
            Durations::Mixed => {
                let long = spread(draw, 2.0, 30.0);
                Requests { text: mix(&format!("{long:.1}s")), mean: quick + share * (long - quick), open_share: 0.0 }
            }
            Durations::HeavyTailed => {
                let median = spread(draw, 0.02, 1.0);
                let ratio = spread(draw, 10.0, 50.0);
                // A log-normal distribution has its 99th percentile at 2.326 standard deviations.
                let mean = median * ((ratio.ln() / 2.326).powi(2) / 2.0).exp();
                Requests { text: format!("p50={median:.3}s p99={:.3}s", median * ratio), mean, open_share: 0.0 }
            }
            Durations::Open => Requests { text: mix("open"), mean: quick, open_share: share },
        }
    }
}

/// A factor between the two, or its inverse.
fn error(draw: &mut Draw, least: f64, most: f64) -> f64 {
    spread(draw, least, most).powi(draw.of(&[1, -1]))
}
