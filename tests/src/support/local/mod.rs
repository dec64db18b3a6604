//! Runs the `zeroscale` program and observes it through its sockets and `/proc`.

pub mod client;
pub mod instance;
pub mod jitter;
pub mod processes;
pub mod sightings;
pub mod status;

pub use instance::{Instance, TestApp};

use std::time::{Duration, Instant};

/// How long anything may take before it is given up.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// Polling slows down as a wait goes on, so that long waits leave the CPU to other tests.
fn poll_interval(waited: Duration) -> Duration {
    (waited / 50).clamp(Duration::from_millis(2), Duration::from_millis(20))
}

/// Waits until a condition holds; how long that took.
///
/// # Errors
/// Naming `what`, when it does not hold within [`PATIENCE`].
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> anyhow::Result<Duration> {
    let began = Instant::now();
    while !holds().await {
        anyhow::ensure!(began.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}");
        tokio::time::sleep(poll_interval(began.elapsed())).await;
    }
    Ok(began.elapsed())
}
