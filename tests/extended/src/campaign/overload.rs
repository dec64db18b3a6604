//! Generated overloads and failures, with Knative's rules and with ours.

use super::{Arguments, Failure, Tally};
use crate::simulation::overload::{capacity, ejection, queue};
use std::io::{self, Write};

pub(super) const ABOUT: &str = "impatient clients, failing pods and apps with few workers, through the simulator
    --seed N        (1)
    --runs N        (20) of each case of the queue and of ejection
    --rounds N      (6) of 95 loads of 15 minutes, without a limit or a target
  Checked: goodput of 90 %; patient clients wait at most 1.25 timeouts plus 2 s; a light client gets 95 %; a failing
  pod costs at most 3 %, and a shared failure 2 points more than with Knative's rules; a learned capacity serves 90 %
  of impatient clients where pods help, takes at most 1.3 times the pods elsewhere, and harms at most 2 % of the loads.";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let seed = arguments.take("seed")?.unwrap_or(1);
    let runs = arguments.take("runs")?.unwrap_or(20);
    let rounds = arguments.take("rounds")?.unwrap_or(6);
    arguments.finish()?;
    let mut tally = Tally::default();
    writeln!(out, "{:>81}{:>7}", "Knative", "ours")?;
    let parts: [&dyn Fn() -> _; 3] =
        [&|| queue::sweep(seed, runs), &|| ejection::sweep(seed, runs), &|| capacity::sweep(seed, rounds, 900)];
    for part in parts {
        for row in part().map_err(io::Error::other)? {
            writeln!(out, "{row}")?;
            row.is_met.into_iter().for_each(|is_met| tally.count(is_met));
        }
    }
    Ok(tally)
}
