//! Gives the same load and settings to the simulator and to a real `zeroscale run`, and compares
//! their ready pods every second.

use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp};
use anyhow::anyhow;
use simulator::Simulation;
use simulator::scenario::Scenario;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const REQUEST_MILLIS: u64 = 500;
const START_MILLIS: u64 = 1000;
/// With a target of 3.5 requests, a pod carries this many per second.
const POD_RPS: f64 = 7.0;

/// The size of the experiment.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// The stable window in seconds. A run lasts six windows.
    pub window: u64,
    /// The pods that the peak load needs.
    pub pods: u32,
}

/// The ready pods at the end of each second.
#[derive(Debug)]
pub struct Comparison {
    /// The load's shape.
    pub shape: &'static str,
    /// In the simulation.
    pub simulated: Vec<u32>,
    /// In the real run.
    pub real: Vec<u32>,
}

impl Comparison {
    /// The share of seconds in which the two differ by at most `pods`.
    pub fn within(&self, pods: u32) -> f64 {
        let close =
            self.simulated.iter().zip(&self.real).filter(|(simulated, real)| simulated.abs_diff(**real) <= pods);
        close.count() as f64 / self.real.len() as f64
    }
}

/// Runs three shapes at the same time.
///
/// # Errors
/// If an instance does not start or a request fails.
pub async fn run(size: Size) -> anyhow::Result<[Comparison; 3]> {
    let peak = (f64::from(size.pods) - 0.4) * POD_RPS;
    let [w1, w2, w3, w4] = [1, 2, 3, 4].map(|windows| windows * size.window);
    let steps = format!("steps: {{2: {}, {w1}: {peak}, {w2}: {}, {w4}: 0}}", peak / 5.0, peak / 2.0);
    let ramp = format!("ramp: {{0: 0, {w2}: {peak}, {w4}: 0}}");
    let bursts = format!("bursts: {{value: {peak}, from: 2, every: {w3}, for: {}}}", size.window / 2);
    let all = tokio::try_join!(
        compare("steps", &steps, size),
        compare("ramp", &ramp, size),
        compare("bursts", &bursts, size)
    );
    Ok(all?.into())
}

async fn compare(shape: &'static str, load: &str, Size { window, .. }: Size) -> anyhow::Result<Comparison> {
    let settings =
        [("container-concurrency", "5".to_owned()), ("max-scale", "10".to_owned()), ("window", format!("{window}s"))];
    let yaml = format!(
        "duration: {}\npod-start: {START_MILLIS}ms\nrequest-duration: {REQUEST_MILLIS}ms\nload: {{unit: rps, {load}}}\n{}",
        window * 6,
        settings.each_ref().map(|(key, value)| format!("{key}: {value}\n")).concat(),
    );
    let scenario = Scenario::parse(&yaml).map_err(|error| anyhow!(error.into_message()))?;
    let simulated =
        Simulation::new(scenario.clone().into()).finish().timeline.iter().map(|state| state.ready).collect();

    let app = TestApp::new(&format!("--open-after {START_MILLIS} --work {REQUEST_MILLIS}"))?;
    let instance =
        Instance::start(&settings.map(|(key, value)| format!("--{key} {value} ")).concat(), &app.command).await?;
    let begins = next_period()?;
    let rates: Vec<f64> =
        scenario.load.seconds.iter().map(|second| second.offered / scenario.requests.duration).collect();
    let observe = async {
        let mut real = Vec::new();
        for second in 0..rates.len() as u64 {
            sleep_until(begins + Duration::from_millis(second * 1000 + 950)).await;
            real.push(instance.status().await?.pods("ready") as u32);
        }
        Ok(real)
    };
    let (real, ()) = tokio::try_join!(observe, send(instance.address, &rates, begins))?;
    Ok(Comparison { shape, simulated, real })
}

/// A time to begin a load. Both autoscalers decide in even seconds.
pub(super) fn next_period() -> anyhow::Result<Instant> {
    let into_period = SystemTime::UNIX_EPOCH.elapsed()?.as_millis() % 2000;
    Ok(Instant::now() + Duration::from_millis(4000 - into_period as u64))
}

/// Sends requests at equal intervals, without waiting for responses.
async fn send(address: SocketAddr, rates: &[f64], begins: Instant) -> anyhow::Result<()> {
    let (mut requests, mut until_next) = (JoinSet::new(), 0.5);
    for (second, rate) in rates.iter().enumerate() {
        while until_next < *rate {
            sleep_until(begins + Duration::from_secs_f64(second as f64 + until_next / rate)).await;
            requests.spawn(async move { Request::get("").send(address).await });
            until_next += 1.0;
        }
        until_next -= rate;
    }
    for response in requests.join_all().await {
        let response = response?;
        anyhow::ensure!(response.is_good(), "a request failed: {}", response.text);
    }
    Ok(())
}
