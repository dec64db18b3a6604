//! Waits for a state that nothing announces.

use anyhow::{Context, Result, ensure};
use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The guard against hanging, and a test's only upper limit on real time.
///
/// A timer that must not fire in a test is set to [`NEVER`], so that waiting for it trips this guard.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The length of a timer that must not fire.
pub const NEVER: Duration = Duration::from_secs(3600);

/// Calls `observe` until `accept` takes its result, and returns that. After `timeout` the error shows the last one.
pub async fn poll<T: Debug>(
    timeout: Duration,
    mut observe: impl AsyncFnMut() -> T,
    mut accept: impl FnMut(&T) -> bool,
) -> Result<T> {
    let began = Instant::now();
    loop {
        let last = observe().await;
        if accept(&last) {
            return Ok(last);
        }
        tokio::time::sleep(next_pause(began, timeout, last)?).await;
    }
}

/// [`poll`] for code that is not `async`.
pub fn poll_blocking<T: Debug>(
    timeout: Duration,
    mut observe: impl FnMut() -> T,
    mut accept: impl FnMut(&T) -> bool,
) -> Result<T> {
    let began = Instant::now();
    loop {
        let last = observe();
        if accept(&last) {
            return Ok(last);
        }
        std::thread::sleep(next_pause(began, timeout, last)?);
    }
}

/// Pauses grow with the wait, so that a long wait leaves the CPU to other tests.
fn next_pause(began: Instant, timeout: Duration, last: impl Debug) -> Result<Duration> {
    ensure!(began.elapsed() < timeout, "timed out after {timeout:?}; last seen: {last:#?}");
    Ok((began.elapsed() / 50).clamp(Duration::from_millis(1), Duration::from_millis(20)))
}

/// Waits for a condition in this process. Panics with `what` after [`TIMEOUT`].
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    poll(TIMEOUT, async || holds(), |holds| *holds).await.expect(what);
}

/// Waits for a condition that depends on other processes. Returns how long that took.
pub async fn wait_for(what: &str, holds: impl AsyncFnMut() -> bool) -> Result<Duration> {
    let began = Instant::now();
    poll(TIMEOUT, holds, |holds| *holds).await.with_context(|| what.to_owned())?;
    Ok(began.elapsed())
}
