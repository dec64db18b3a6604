//! Waits for a state that nothing announces.

use anyhow::{Context, Result, ensure};
use std::fmt::Debug;
use std::time::{Duration, Instant};

/// How long a test waits for something that should happen at once.
pub const TIMEOUT: Duration = Duration::from_secs(10);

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
            report_if_slow(began, timeout);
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
            report_if_slow(began, timeout);
            return Ok(last);
        }
        std::thread::sleep(next_pause(began, timeout, last)?);
    }
}

/// Marks a wait that would fail on a machine that is three times slower.
fn report_if_slow(began: Instant, timeout: Duration) {
    if began.elapsed() > timeout / 3 {
        eprintln!("slow wait: {:.1?} of {timeout:?}", began.elapsed());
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

/// Waits three times as long, for a condition that depends on other processes. Returns how long that took.
pub async fn wait_for(what: &str, holds: impl AsyncFnMut() -> bool) -> Result<Duration> {
    let began = Instant::now();
    poll(3 * TIMEOUT, holds, |holds| *holds).await.with_context(|| what.to_owned())?;
    Ok(began.elapsed())
}
