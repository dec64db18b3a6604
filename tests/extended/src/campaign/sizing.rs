//! Generated loads in the default and in strict mode.

use super::{Arguments, Failure, Tally};
use crate::simulation::sizing::{
    Comparison, Durations, Profile, Shape, Special, Totals, goals, steady_goals, sweep, sweep_steady,
};
use std::io::{self, Write};

pub(super) const ABOUT: &str = "generated loads through the simulator, strict and default mode
    --seed N        (1)
    --loads N       (1300)
  Prints the scenario of each load that misses a goal, for `zeroscale simulate`.
  Checked: no load rejects more requests than in strict mode; 99 % have a mean wait of at most 1.3 times
  strict mode's plus 0.5 s, and none of over twice plus 0.5 s; together at most 0.6 of its pod-seconds.
  The waiting of bursts that come later than a stable window is only reported. So are closed loops,
  paced clients and apps that warm up, of which there are a tenth as many each.
  A tenth as many steady loads of an hour have slow requests at a small limit. None may take over 1.3
  times strict mode's pod-seconds, reject more or wait twice as long, and together they take no more.";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let seed = arguments.take("seed")?.unwrap_or(1);
    let loads = arguments.take("loads")?.unwrap_or(1300);
    arguments.finish()?;
    let all = sweep(seed, loads, None).map_err(io::Error::other)?;
    for one in all.iter().filter(|one| one.rejects_more() || !one.waits_little()) {
        writeln!(out, "{one}")?;
    }
    writeln!(out, "{:<12}{:>7}{:>11}{:>8}{:>7}{:>13}", "", "loads", "rejecting", "slower", "twice", "pod-seconds")?;
    let mut row = |name: String, belongs: &dyn Fn(&&Comparison) -> bool| {
        write_row(out, &name, Totals::new(all.iter().filter(belongs)))
    };
    for shape in Shape::ALL {
        row(format!("{shape:?}"), &|one| one.load.shape == shape)?;
    }
    for durations in Durations::ALL {
        row(format!("{durations:?}"), &|one| one.load.durations == durations)?;
    }
    for profile in Profile::ALL {
        row(format!("{profile:?}"), &|one| one.load.profile == profile)?;
    }
    row("All but late".to_owned(), &|one| one.has_waiting_goals())?;
    row("All".to_owned(), &|_| true)?;
    for special in Special::ALL {
        let apart = sweep(seed, loads.div_ceil(10), Some(special)).map_err(io::Error::other)?;
        write_row(out, &format!("{special:?}"), Totals::new(apart.iter()))?;
    }
    let steady = sweep_steady(seed, loads.div_ceil(10)).map_err(io::Error::other)?;
    write_row(out, "Steady", Totals::new(steady.iter()))?;
    let mut tally = Tally::default();
    for (goal, is_met) in goals(&all).into_iter().chain(steady_goals(&steady)) {
        writeln!(out, "{}: {goal}", if is_met { "met" } else { "FAILED" })?;
        tally.count(is_met);
    }
    Ok(tally)
}

fn write_row(out: &mut dyn Write, name: &str, totals: Totals) -> io::Result<()> {
    let Totals { loads, rejecting, slower, twice, pod_seconds } = totals;
    writeln!(out, "{name:<12}{loads:>7}{rejecting:>11}{slower:>8}{twice:>7}{pod_seconds:>13.3}")
}
