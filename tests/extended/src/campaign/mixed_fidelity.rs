//! The simulator's waits against those of a real `zeroscale run`.

use super::{Arguments, Failure, Tally};
use std::io::{self, Write};
use tests::scenarios::mixed_fidelity::{MODES, loads};

const ERROR_MAX: f64 = 0.25;

pub(super) const ABOUT: &str =
    "three loads of quick and long requests through the simulator and through `zeroscale run`,
  in both modes; three minutes long
  Checked: both find the same mode quicker, and their mean waits differ by at most 25 %.";

pub(super) fn run(arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    arguments.finish()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut tally = Tally::default();
    for load in loads() {
        let waits = runtime.block_on(load.compare()).map_err(io::Error::other)?;
        let ranking = if waits.rank_alike() { "the same ranking" } else { "another ranking" };
        writeln!(out, "== {}: {ranking}, within {:.0} %", load.name, waits.error() * 100.0)?;
        for (index, mode) in MODES.iter().enumerate() {
            writeln!(out, "  {mode:<8}simulated {:.2} s, real {:.2} s", waits.simulated[index], waits.real[index])?;
        }
        tally.count(waits.rank_alike() && waits.error() <= ERROR_MAX);
    }
    Ok(tally)
}
