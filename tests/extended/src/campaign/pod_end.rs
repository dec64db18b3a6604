//! Pod shutdown with long requests and an open WebSocket.

use super::report::table;
use super::{Arguments, Failure, Tally};
use std::io::Write;
use std::time::Duration;
use tests::scenarios::pod_end;

pub(super) const ABOUT: &str = "the end of a sidecar: a request of 45 s, late requests, a websocket that never ends
    --second MS     how long each second takes (1000)";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let second = Duration::from_millis(arguments.take("second")?.unwrap_or(1000));
    arguments.finish()?;
    let mut tally = Tally::default();
    table(&format!("seconds of {second:?}"), pod_end::run(second), &mut tally, out)?;
    Ok(tally)
}
