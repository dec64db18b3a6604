//! Limits on time that do not depend on the host's speed. The tests of kube-watch include this file too.

use std::time::Duration;

/// The guard against hanging.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The length of a timer that must not fire.
pub(crate) const NEVER: Duration = Duration::from_secs(3600);

/// Runs `work` while the runtime's clock stands still, so that it cannot wait for a timer.
pub(crate) async fn without_timers<T>(work: impl Future<Output = T>) -> T {
    tokio::time::pause();
    // A paused clock does not skip ahead while a blocking task runs. That task is also the guard against hanging.
    let (_working, done) = std::sync::mpsc::channel::<()>();
    let guard = tokio::task::spawn_blocking(move || done.recv_timeout(TIMEOUT));
    let outcome = tokio::select! {
        biased;
        _ = guard => panic!("it hangs, or waits for a timer"),
        outcome = work => outcome,
    };
    tokio::time::resume();
    outcome
}

/// Moves the clock within [`without_timers`], and lets all tasks run after each millisecond.
pub(crate) async fn advance(span: Duration) {
    for _ in 0..span.as_millis() {
        tokio::time::advance(Duration::from_millis(1)).await;
    }
}
