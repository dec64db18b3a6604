//! From zero and back: no process before the first request, none when idle,
//! and a second request wakes the service again.

use crate::support::local::Instance;
use crate::support::local::client::Request;
use crate::support::report::Report;
use std::ffi::OsString;
use std::time::{Duration, Instant};

/// From the last request to the last process.
const TO_ZERO: Duration = Duration::from_secs(15);

/// Serves `command` through `rounds` sleeps.
pub async fn run(command: &[OsString], rounds: usize) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let instance = Instance::start("--window 6s", command).await?;
    report.count("processes of the app before the first request", instance.apps().len(), 0);
    for round in 1..=rounds {
        let response = Request::get(round).send(instance.address).await?;
        report.holds(format!("request {round} at zero"), response.is_good(), response.status);
        report.count(format!("processes of the app after request {round}"), instance.apps().len(), 1);
        let began = Instant::now();
        instance.until_zero().await?;
        report.time(format!("idle to zero, time {round}"), began.elapsed(), TO_ZERO);
    }
    Ok(report)
}
