//! The model of requests, pods and nodes around the real decision code.
//!
//! Time advances in steps of 50 ms. Nodes, the scheduler and the HPA act on whole seconds, in the
//! order of [`Simulation::step`].

mod cluster;
mod events;
#[cfg(test)]
mod fallback_tests;
mod flow;
mod hpa;
mod nodes;
mod outcome;
mod queue;
pub(crate) mod requests;
#[cfg(test)]
mod tests;
mod times;
mod traffic;
mod waits;
#[cfg(test)]
mod wake_tests;
mod zeroscale;

pub use events::{Event, EventKind};
pub use hpa::HpaSync;
pub use outcome::{Outcome, State, Summary};
pub use requests::{Call, End};
pub use zeroscale::DOWNTIME;

use crate::scenario::{Policy, Scenario};
use cluster::Cluster;
use flow::Flow;
use hpa::{Hpa, Meter};
use model::moment::Moment;
use outcome::Totals;
use std::sync::Arc;
use std::time::Duration;
use zeroscale::Zeroscale;

/// Steps in a second.
pub const STEPS: u64 = 20;
const STEP_SECONDS: f64 = 1.0 / STEPS as f64;
/// The time at which every run begins.
const BEGINS: Moment = Moment::from_unix_millis(1_700_000_000_000);

/// One run in progress.
pub struct Simulation {
    scenario: Arc<Scenario>,
    step: u64,
    scaler: Scaler,
    cluster: Cluster,
    traffic: Flow,
    meter: Meter,
    totals: Totals,
    dozing_steps: u64,
}

enum Scaler {
    Zeroscale(Box<Zeroscale>),
    Hpa(Box<Hpa>),
    Fixed(u32),
}

impl Simulation {
    /// A run before its first step.
    pub fn new(scenario: Arc<Scenario>) -> Simulation {
        let scaler = match scenario.policy {
            Policy::Zeroscale { compat, silence, burst_reports } => {
                let config = autoscaler::Config { compat, silence, ..autoscaler::Config::default() };
                Scaler::Zeroscale(Zeroscale::new(scenario.clone(), config, burst_reports).into())
            }
            Policy::Hpa => Scaler::Hpa(Hpa::new(scenario.clone()).into()),
            Policy::Fixed(replicas) => Scaler::Fixed(replicas),
        };
        Simulation {
            step: 0,
            scaler,
            cluster: Cluster::new(&scenario),
            traffic: Flow::new(&scenario),
            meter: Meter::new(scenario.clone()),
            totals: Totals::default(),
            dozing_steps: 0,
            scenario,
        }
    }

    /// Also records the autoscaler, as `zeroscale record` does. Call it before the first step.
    pub fn record(&mut self) {
        if let Scaler::Zeroscale(zeroscale) = &mut self.scaler {
            zeroscale.record();
        }
    }

    /// Advances by one step, or returns false at the end of the load.
    pub fn step(&mut self) -> bool {
        let Simulation { scenario, step, scaler, cluster, traffic, meter, totals, .. } = self;
        let Some(second) = scenario.load.seconds.get((*step / STEPS) as usize) else { return false };
        let second_begins = step.is_multiple_of(STEPS);
        cluster.step = *step;
        if second_begins {
            cluster.starts.usual = steps(second.start);
            let ended = std::mem::take(traffic.sums());
            meter.add(&ended, second.offered, cluster.counts.ready);
            if let Scaler::Zeroscale(zeroscale) = scaler {
                zeroscale.begin_second(&ended, traffic.inside(), cluster);
            }
            cluster.boot_nodes();
        }
        cluster.share_cpu(scenario.start_cpu, scenario.nodes.map_or(0, |group| group.cpu));
        cluster.advance_pods();
        match scaler {
            Scaler::Zeroscale(zeroscale) => zeroscale.decide(meter, cluster),
            Scaler::Hpa(hpa) => hpa.sync(meter, cluster),
            Scaler::Fixed(replicas) => cluster.scale(*replicas, &[]),
        }
        if second_begins {
            cluster.autoscale_nodes();
        }
        let arrived = traffic.step(second.offered, scenario.service.container_concurrency, cluster);
        if let Scaler::Zeroscale(zeroscale) = scaler {
            if arrived > 0.0 {
                zeroscale.announce(traffic, cluster);
            } else {
                zeroscale.note_pause(traffic, cluster);
            }
        }
        *step += 1;
        totals.add(cluster.state(traffic.waiting()), step.is_multiple_of(STEPS));
        self.dozing_steps += u64::from(cluster.dozes && cluster.counts.ready > 0);
        true
    }

    /// The time so far in which a pod has dozed.
    pub(crate) fn dozing_seconds(&self) -> f64 {
        self.dozing_steps as f64 / STEPS as f64
    }

    /// The calls that have ended so far, if the scenario follows single requests.
    pub fn calls(&self) -> Option<&[requests::Call]> {
        self.traffic.calls()
    }

    /// The events so far.
    pub fn events(&self) -> &[Event] {
        &self.cluster.events.0
    }

    /// The pods, nodes and waiting requests after the last step.
    pub fn state(&self) -> State {
        self.cluster.state(self.traffic.waiting())
    }

    /// The latest sync of [`Policy::Hpa`].
    pub fn last_sync(&self) -> Option<&HpaSync> {
        match &self.scaler {
            Scaler::Hpa(hpa) => hpa.last.as_ref(),
            _ => None,
        }
    }

    /// Runs the remaining steps and sums them up.
    pub fn finish(mut self) -> Outcome {
        while self.step() {}
        let recording = match self.scaler {
            Scaler::Zeroscale(zeroscale) => zeroscale.into_recording(),
            _ => Vec::new(),
        };
        let summary = self.totals.summary(&self.cluster, &self.traffic.finish(self.step));
        Outcome { summary, timeline: self.totals.timeline, events: self.cluster.events.0, recording }
    }
}

fn steps(seconds: f64) -> u64 {
    (seconds * STEPS as f64).round() as u64
}

fn elapsed(step: u64) -> Duration {
    Duration::from_millis(step * 1000 / STEPS)
}
