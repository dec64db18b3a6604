//! Cleanup after SIGKILL.

use super::report::table;
use super::{Arguments, Failure, Tally};
use std::io::Write;
use std::time::Duration;
use tests::scenarios::local::{crashes, kills, orphans};

pub(super) const ABOUT: &str = "kill -9 of app, zeroscale and reaper under load; orphans; a long request
    --long SECONDS  how long that goes on once its pod is to go (60)";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let long = Duration::from_secs(arguments.take("long")?.unwrap_or(60));
    arguments.finish()?;
    let mut tally = Tally::default();
    table("kill -9 of the app", kills::app(4, 40), &mut tally, out)?;
    for pods in [3, 1] {
        let size = crashes::Size { pods, rate: 200, time: Duration::from_secs(20), kills: 3 };
        table(&format!("kill -9 of apps under load, pods: {pods}"), crashes::run(size), &mut tally, out)?;
    }
    table("kill -9 of zeroscale", kills::zeroscale(), &mut tally, out)?;
    table("kill -9 of the reaper", kills::reaper(), &mut tally, out)?;
    for end in [orphans::End::ScaleDown, orphans::End::Term, orphans::End::Kill] {
        table(&format!("a daemon of the app, {end:?}"), orphans::run(end), &mut tally, out)?;
    }
    table("long requests", kills::long_requests(long), &mut tally, out)?;
    Ok(tally)
}
