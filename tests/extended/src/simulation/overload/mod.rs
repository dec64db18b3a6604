//! Generated overloads and failures, through the real admission state and autoscaler.
//!
//! Each case runs with the default mode's rules and without them, on the same requests. Without them, requests go in
//! their order of arrival to the pods in turn, and a client that leaves frees its slot at once. That is called *plain*.

pub mod capacity;
pub mod ejection;
pub mod healthy;
pub mod queue;

use simulator::model::{Call, End, Outcome};
use simulator::scenario::Distribution;
use simulator::scenario::overload::{Crowd, Overload};
use simulator::{InputError, Scenario, Simulation};
use std::fmt;
use std::time::Duration;
use tests::support::draw::Draw;

/// One figure of one case, averaged over its seeds.
#[derive(Clone, Debug)]
pub struct Row {
    /// The case.
    pub case: String,
    /// What is measured.
    pub measure: &'static str,
    /// With the plain behaviour.
    pub before: f64,
    /// With our rules.
    pub ours: f64,
    /// Whether the goal is met; `None` if the figure is only reported.
    pub is_met: Option<bool>,
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row { case, measure, before, ours, is_met } = self;
        let verdict = is_met.map_or("", |is_met| if is_met { "met" } else { "FAILED" });
        write!(f, "{case:<46}{measure:<28}{before:>7.1}{ours:>7.1}  {verdict}")
    }
}

fn run(yaml: &str, adjust: impl FnOnce(&mut Overload)) -> Result<(Outcome, Vec<Call>), String> {
    let mut scenario = Scenario::parse(yaml).map_err(InputError::into_message)?;
    adjust(scenario.overload.as_mut().ok_or("the scenario has no key for single requests")?);
    let mut run = Simulation::new(scenario.into());
    while run.step() {}
    let calls = run.calls().unwrap_or_default().to_vec();
    Ok((run.finish(), calls))
}

fn times(text: &str) -> Result<Distribution, String> {
    Distribution::parser(Duration::ZERO, Duration::from_secs(86_400))(text)
}

/// Clients that each have their own address, and make `share` of the load.
fn crowd(share: f64, timeout: &str) -> Result<Crowd, String> {
    Ok(Crowd::new(share, Some(times(timeout)?)))
}

/// A log-normal time with this mean in seconds, and this deviation of its logarithm.
fn around(mean: f64, sigma: f64) -> String {
    let median = mean / (sigma * sigma / 2.0).exp();
    format!("p50={median:.4}s p99={:.4}s", median * (2.326 * sigma).exp())
}

fn uniform(draw: &mut Draw, least: f64, most: f64) -> f64 {
    least + (most - least) * draw.below(1_000_001) as f64 / 1e6
}

fn percent_served<'a>(calls: impl Iterator<Item = &'a Call>) -> f64 {
    100.0 * mean(calls.map(|call| f64::from(call.end == End::Served)))
}

fn mean(values: impl Iterator<Item = f64>) -> f64 {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    sum / count
}

/// The means over `runs` seeds of a figure with the plain behaviour, and with our rules.
fn compare(seed: u64, runs: u64, figure: impl Fn(Draw, bool) -> Result<f64, String>) -> Result<(f64, f64), String> {
    let average = |has_rules| {
        let mut seeds = Draw::new(seed);
        let all: Result<Vec<f64>, String> = (0..runs).map(|_| figure(Draw::new(seeds.bits()), has_rules)).collect();
        all.map(|all| mean(all.into_iter()))
    };
    Ok((average(false)?, average(true)?))
}
