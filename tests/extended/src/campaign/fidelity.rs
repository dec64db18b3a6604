//! The simulator against a real `zeroscale run`.

use super::{Arguments, Failure, Tally};
use std::io::{self, Write};
use tests::scenarios::fidelity::{self, Size};

pub(super) const ABOUT: &str = "three load shapes through the simulator and through `zeroscale run`; six windows long
    --window S      stable window in seconds (60)
    --pods N        pods that the peak needs (6)
  Checked: the ready pods differ by at most one in 95 % of the seconds.";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let size = Size { window: arguments.take("window")?.unwrap_or(60), pods: arguments.take("pods")?.unwrap_or(6) };
    arguments.finish()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut tally = Tally::default();
    for comparison in runtime.block_on(fidelity::run(size)).map_err(io::Error::other)? {
        let (near, equal) = (comparison.within(1) * 100.0, comparison.within(0) * 100.0);
        writeln!(out, "== {}: within one pod {near:.1} %, equal {equal:.1} %", comparison.shape)?;
        for (name, pods) in [("simulated", &comparison.simulated), ("real", &comparison.real)] {
            let runs: Vec<String> =
                pods.chunk_by(|a, b| a == b).map(|run| format!("{}x{}s", run[0], run.len())).collect();
            writeln!(out, "  {name:<10}{:>6} ready pod-seconds: {}", pods.iter().sum::<u32>(), runs.join(" "))?;
        }
        tally.count(near >= 95.0);
    }
    Ok(tally)
}
