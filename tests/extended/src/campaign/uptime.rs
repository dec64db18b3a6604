//! What the programs cost when they are left alone, after a burst, and after long use.

use super::report::table;
use super::{Arguments, Failure, Tally};
use std::io::Write;
use std::time::Duration;
use tests::scenarios::local::burst_memory::{self, Kind};
use tests::scenarios::local::{idle, uptime};

pub(super) const ABOUT_IDLE: &str = "CPU, memory and writes with used services asleep, beside nginx
    --services N    so many (30)
    --minutes N     so long (10)";

pub(super) fn idle(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let services = arguments.take("services")?.unwrap_or(30).max(1);
    let time = minutes(&mut arguments, 10)?;
    arguments.finish()?;
    let mut tally = Tally::default();
    table(&format!("{services} services"), idle::run(idle::Size { services, time }), &mut tally, out)?;
    Ok(tally)
}

pub(super) const ABOUT_BURST: &str = "the memory that is left of a burst of uploads, and of WebSockets
    --clients N     so many at once (4000)";

pub(super) fn burst(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let clients = arguments.take("clients")?.unwrap_or(4000);
    arguments.finish()?;
    let mut tally = Tally::default();
    for kind in [Kind::Uploads, Kind::WebSockets] {
        table(&format!("{clients} {kind:?}"), burst_memory::run(kind, clients), &mut tally, out)?;
    }
    Ok(tally)
}

pub(super) const ABOUT: &str =
    "pod starts, edits and clients that leave, under `up` and on files; nothing grows in the second half
    --minutes N     so long (40)
    --seed N        another run than the last (1)";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let time = minutes(&mut arguments, 40)?;
    let seed = arguments.take("seed")?.unwrap_or(1);
    arguments.finish()?;
    let mut tally = Tally::default();
    table(&format!("{time:?}"), uptime::run(uptime::Size { time, seed }), &mut tally, out)?;
    Ok(tally)
}

fn minutes(arguments: &mut Arguments, default: u32) -> Result<Duration, Failure> {
    Ok(Duration::from_secs(60) * arguments.take("minutes")?.unwrap_or(default))
}
