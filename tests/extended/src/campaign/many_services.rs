//! The cost of 40 and of 400 services at zero.

use super::report::table;
use super::{Arguments, Failure, Tally};
use std::io::Write;
use std::time::Duration;
use tests::scenarios::local::many_services::{self, Size};

pub(super) const ABOUT: &str = "memory and CPU time of `up` with 40 and 400 services at zero, and forty woken at once
    --seconds N     how long to measure each (60)";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let time = Duration::from_secs(arguments.take("seconds")?.unwrap_or(60));
    arguments.finish()?;
    let mut tally = Tally::default();
    for (services, mib_max) in [(40, 20), (400, 30)] {
        let size = Size { services, idle: Some((time, mib_max)) };
        table(&format!("{services} services"), many_services::run(size), &mut tally, out)?;
    }
    Ok(tally)
}
