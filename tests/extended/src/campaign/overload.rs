//! Generated healthy loads, overloads and failures, with the plain behaviour and with our rules.

use super::{Arguments, Failure, Tally};
use crate::simulation::overload::{Row, capacity, ejection, healthy, queue};
use std::io::{self, Write};

pub(super) const ABOUT: &str = "healthy loads, impatient clients, failing pods and apps with few workers, simulated
    --seed N        (1)
    --loads N       (1000) healthy ones
    --runs N        (20) of each case of the queue and of ejection
    --rounds N      (6) of 95 loads of 15 minutes, with learn-capacity
  A count of 0 leaves that part out. Checked, against arrival order and pods in turn: at most 1 % of the healthy loads
  lose a point more of their requests, and at most 1 % take over 1.2 times the pods; goodput of 90 %, or 85 % with
  sticky or direct callers; patient clients wait at most 1.25 timeouts plus 2 s; a light client gets 95 %; moved and
  direct clients wait at most 1.2 times as long as each other; a failing pod costs at most 5 %, and a shared failure
  2 points more; a learned capacity serves 90 % for one worker and 85 % of impatient clients where pods help, takes at
  most 1.3 times the pods elsewhere, and harms at most 2 % of the loads.";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let seed = arguments.take("seed")?.unwrap_or(1);
    let loads = arguments.take("loads")?.unwrap_or(1000);
    let runs = arguments.take("runs")?.unwrap_or(20);
    let rounds = arguments.take("rounds")?.unwrap_or(6);
    arguments.finish()?;
    let mut tally = Tally::default();
    writeln!(out, "{:>81}{:>7}", "plain", "ours")?;
    if loads > 0 {
        let sweep = healthy::sweep(seed, loads).map_err(io::Error::other)?;
        report(Ok(sweep.rows), &mut tally, out)?;
        sweep.failures.iter().try_for_each(|failure| writeln!(out, "  {failure}"))?;
    }
    if runs > 0 {
        report(queue::sweep(seed, runs), &mut tally, out)?;
        report(ejection::sweep(seed, runs), &mut tally, out)?;
    }
    if rounds > 0 {
        report(capacity::sweep(seed, rounds, 900), &mut tally, out)?;
    }
    Ok(tally)
}

fn report(rows: Result<Vec<Row>, String>, tally: &mut Tally, out: &mut dyn Write) -> io::Result<()> {
    for row in rows.map_err(io::Error::other)? {
        writeln!(out, "{row}")?;
        row.is_met.into_iter().for_each(|is_met| tally.count(is_met));
    }
    Ok(())
}
