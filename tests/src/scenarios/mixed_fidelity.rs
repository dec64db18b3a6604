//! Gives the same quick and long requests to the simulator and to a real `zeroscale run`, in both
//! modes, and compares their mean waits.

use super::fidelity::next_period;
use crate::support::draw::Draw;
use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp};
use anyhow::{Context, anyhow};
use simulator::{Input, Plan};
use std::fmt::Write;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const START_MILLIS: u64 = 5000;
const MAX_SCALE: u32 = 20;
/// The values of `compat`.
pub const MODES: [&str; 2] = ["better", "strict"];

/// Requests of different durations.
#[derive(Clone, Debug)]
pub struct Load {
    /// What it is.
    pub name: &'static str,
    limit: u32,
    /// For each second, the milliseconds that its requests take.
    seconds: Vec<Vec<u64>>,
}

/// The mean waits in seconds, for each of [`MODES`].
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// In the simulation.
    pub simulated: [f64; 2],
    /// In the real runs.
    pub real: [f64; 2],
}

/// Three loads, which begin at zero pods and without a profile.
pub fn loads() -> [Load; 3] {
    let mut draw = Draw::new(1);
    let mut load = |name, limit, count: fn(u64) -> u64, millis: fn(u64, &mut Draw) -> u64| {
        let requests = |second| (0..count(second)).map(|_| millis(second, &mut draw)).collect();
        Load { name, limit, seconds: (0..45).map(requests).collect() }
    };
    [
        load("a tenth takes 4 s", 2, |_| 15, |_, draw| if draw.one_in(10) { 4000 } else { 50 }),
        load(
            "heavy-tailed bursts",
            1,
            |second| if second % 15 == 0 { 25 } else { 0 },
            |_, draw| 10_000 / draw.between(2, 100),
        ),
        load("streams join pages", 10, |_| 20, |second, draw| if second >= 15 && draw.one_in(8) { 20_000 } else { 20 }),
    ]
}

impl Waits {
    /// Whether both find the same mode quicker.
    pub fn rank_alike(&self) -> bool {
        (self.simulated[0] < self.simulated[1]) == (self.real[0] < self.real[1])
    }

    /// The larger difference of the two modes, as a share of the real wait.
    pub fn error(&self) -> f64 {
        self.simulated.iter().zip(self.real).map(|(simulated, real)| (simulated / real - 1.0).abs()).fold(0.0, f64::max)
    }
}

impl Load {
    /// Runs both modes at the same time.
    ///
    /// # Errors
    /// If an instance does not start or a request fails.
    pub async fn compare(&self) -> anyhow::Result<Waits> {
        let simulated = [self.simulate(MODES[0])?, self.simulate(MODES[1])?];
        Ok(Waits { simulated, real: tokio::try_join!(self.run(MODES[0]), self.run(MODES[1]))?.into() })
    }

    /// Each request's arrival and duration. A second's requests come at equal intervals, as in the simulator.
    fn requests(&self) -> impl Iterator<Item = (Duration, u64)> {
        self.seconds.iter().enumerate().flat_map(|(second, requests)| {
            let at = move |index: usize| second as f64 + (index as f64 + 0.5) / requests.len() as f64;
            requests.iter().enumerate().map(move |(index, millis)| (Duration::from_secs_f64(at(index)), *millis))
        })
    }

    fn settings(&self, mode: &str) -> [String; 3] {
        [format!("compat={mode}"), format!("container-concurrency={}", self.limit), format!("max-scale={MAX_SCALE}")]
    }

    fn simulate(&self, mode: &str) -> anyhow::Result<f64> {
        let mut table = "seconds,duration_ms\n".to_owned();
        for (at, millis) in self.requests() {
            writeln!(table, "{:.3},{millis}", at.as_secs_f64())?;
        }
        let trace = tempfile::NamedTempFile::new()?;
        std::fs::write(&trace, table)?;
        let model = ["load.unit=events".to_owned(), "duration=2m".to_owned(), format!("pod-start={START_MILLIS}ms")];
        let set = self.settings(mode).into_iter().chain(model).map(|setting| ("--set", setting)).collect();
        let input = Input { trace: Some(trace.path().to_owned()), set, ..Input::default() };
        let report = Plan::read(&input).and_then(|plan| plan.run(|_| {})).map_err(|error| anyhow!(error))?;
        let report: serde_json::Value = serde_json::from_str(&report.json(false))?;
        report["runs"][0]["wait_mean_seconds"].as_f64().context("the report has no mean wait")
    }

    async fn run(&self, mode: &str) -> anyhow::Result<f64> {
        let app = TestApp::new(&format!("--open-after {START_MILLIS}"))?;
        let flags = self.settings(mode).map(|setting| format!("--{setting} ")).concat();
        let instance = Instance::start(&flags, &app.command).await?;
        let address = instance.address;
        let begins = next_period()?;
        let mut requests = JoinSet::new();
        for (at, millis) in self.requests() {
            sleep_until(begins + at).await;
            requests.spawn(async move {
                let sent = Instant::now();
                let request = Request::get("").path(format!("/work/{millis}"));
                let response = request.send_without_timeout("app.localhost", address).await?;
                anyhow::ensure!(response.is_good(), "a request failed: {}", response.text);
                Ok(sent.elapsed().saturating_sub(Duration::from_millis(millis)).as_secs_f64())
            });
        }
        let waits = requests.join_all().await.into_iter().collect::<anyhow::Result<Vec<f64>>>()?;
        Ok(waits.iter().sum::<f64>() / waits.len() as f64)
    }
}
