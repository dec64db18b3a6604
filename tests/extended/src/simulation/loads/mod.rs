//! Compares the default and the strict mode on one load, using the `simulator` crate.
//!
//! The comparison is of the decision rules alone. So requests are a fluid with no wait limit, and
//! the activator reports no bursts in either mode.

mod figures;
mod file;
pub mod shapes;

pub use figures::{record, run};
pub use file::read;
pub use shapes::{Shape, all as shapes};
pub use simulator::load::{Load, Second};
pub use simulator::model::DOWNTIME;
pub use simulator::scenario::Clients;

use model::compat::Compat;
use model::revision::{Aggregation, Bounds, Metric, NO_LIMIT, ScaleSpec, Timeouts, WindowSpec};
use model::service::ServiceSpec;
use policy::load::collect::Silence;
use simulator::Simulation;
use simulator::load::Demand;
use simulator::scenario::{Arrivals, Pods, Policy, Requests, Scenario};
use std::time::Duration;

/// Start time of pods where a load does not say.
pub const START: f64 = 2.0;

/// The revision, and the model's own settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Setting {
    /// Load that one pod should carry.
    pub target: f64,
    /// Requests that a pod serves at a time.
    pub total: u32,
    /// What load is measured in; `target` is then requests a second for `Rps`.
    pub metric: Metric,
    /// The stable window.
    pub window: Duration,
    /// `scale-down-delay`.
    pub delay: Duration,
    /// Pods that are there, ready, at the beginning.
    pub pods: u32,
    /// Seconds that a request takes at a pod.
    pub service: f64,
    /// Who sends the requests.
    pub clients: Clients,
    /// Seconds for which a removed pod stays.
    pub drain: f64,
}

impl Default for Setting {
    /// Knative's defaults, with the total as a hard limit.
    fn default() -> Setting {
        Setting {
            target: 70.0,
            total: 100,
            metric: Metric::Concurrency,
            window: Duration::from_secs(60),
            delay: Duration::ZERO,
            pods: 0,
            service: 1.0,
            clients: Clients::Open,
            drain: 0.0,
        }
    }
}

impl Setting {
    /// Pods that so much load needs.
    pub fn need(&self, offered: f64) -> u32 {
        let load = if self.metric == Metric::Rps { offered / self.service } else { offered };
        // `as` takes the nearest that fits. Less than a thousandth of a pod
        // over is a fault of arithmetic.
        (load / self.target - 1e-3).ceil().max(0.0) as u32
    }

    fn simulation(&self, load: &Load, compat: Compat) -> Simulation {
        let requests = Requests {
            duration: self.service,
            cores: 0.0,
            clients: self.clients,
            arrivals: Arrivals::Fluid,
            wait_limit: NO_LIMIT,
            held_max: f64::INFINITY,
        };
        let policy = Policy::Zeroscale { compat, silence: Silence::Unknown, burst_reports: false };
        let mut setup = Scenario::new(load.clone(), Demand::Concurrency, requests, policy, self.revision());
        setup.pods = Pods { initial: self.pods, stop: Duration::from_secs_f64(self.drain), ..Pods::default() };
        Simulation::new(setup.into())
    }

    fn revision(&self) -> ServiceSpec {
        let stable = self.window;
        ServiceSpec {
            container_concurrency: self.total,
            timeouts: Timeouts { total: Duration::from_secs(300), response_start: None, idle: None, upgrade: None },
            scale: ScaleSpec {
                metric: self.metric,
                target: self.target,
                total: f64::from(self.total),
                stable_window: stable,
                scale_down_delay: self.delay,
                initial_scale: 0,
                ..ScaleSpec::KNATIVE
            },
            windows: WindowSpec { stable, panic: WindowSpec::panic_of(stable, 10.0), aggregation: Aggregation::Linear },
            bounds: Bounds {
                min_scale: 0,
                max_scale: 0,
                scale_to_zero: true,
                grace: Duration::ZERO,
                retention: Duration::ZERO,
                progress_deadline: Duration::from_secs(600),
            },
            has_target: true,
            ..ServiceSpec::named("load")
        }
    }
}

/// What came of a load.
#[derive(Clone, Debug, PartialEq)]
pub struct Figures {
    /// Seconds times pods that exist, those that start or leave included.
    pub pod_seconds: f64,
    /// Seconds with fewer ready pods than the offered load needs.
    pub below_need: f64,
    /// How long it took at most from when the load needed a number of pods
    /// until so many were ready, or no longer needed.
    pub to_needed: f64,
    /// The most pods that were wanted at a time.
    pub peak: u32,
    /// Changes of the number of pods that are wanted.
    pub changes: u32,
    /// Requests that waited at the end of a second, on average.
    pub waiting: f64,
    /// Pods wanted at the end of each second.
    pub wanted: Vec<u32>,
    /// Ready pods at the end of each second.
    pub ready: Vec<u32>,
}

/// Both modes over one load.
#[derive(Clone, Debug, PartialEq)]
pub struct Pair {
    /// As the reference decides.
    pub strict: Figures,
    /// As the default mode decides.
    pub better: Figures,
    /// As the reference decides when nobody restarts it.
    pub undisturbed: Figures,
}

/// How many more pod-seconds than the strict mode the default may take.
pub const COST_MAX: f64 = 1.05;

impl Pair {
    /// One load in both modes.
    pub fn of(load: &Load, setting: &Setting) -> Pair {
        let strict = run(load, setting, Compat::Strict);
        let undisturbed = match load.restarts.is_empty() {
            true => strict.clone(),
            false => run(&Load { restarts: Vec::new(), ..load.clone() }, setting, Compat::Strict),
        };
        Pair { strict, better: run(load, setting, Compat::Better), undisturbed }
    }

    /// What does not hold of the better decisions: their cost, and how soon
    /// there are enough pods. Empty = all does.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        let ratio = self.better.pod_seconds / self.strict.pod_seconds.max(1e-9);
        if ratio > COST_MAX && self.better.pod_seconds > 0.0 {
            faults.push(format!("takes {ratio:.3} of strict's pod-seconds"));
        }
        // The reference panics when it is restarted, and may be sooner by that.
        let (better, strict) = (self.better.to_needed, self.strict.to_needed.max(self.undisturbed.to_needed));
        if better > strict + 1e-9 {
            faults.push(format!("{better:.2} s to the needed count, {strict:.2} s in strict mode"));
        }
        faults
    }
}
