//! Two-stage shutdown: drain (accept no new work), then stop.

use std::future::Future;
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::{TaskTracker, TaskTrackerToken};

/// The shutdown signal that all tasks receive. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    drain: CancellationToken,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Shutdown {
    /// Neither draining nor stopping.
    pub fn new() -> Shutdown {
        Shutdown::default()
    }

    /// Starts draining when `drain` is cancelled.
    pub fn with_drain(drain: CancellationToken) -> Shutdown {
        Shutdown { drain, ..Shutdown::default() }
    }

    /// Starts the first stage: finish current work and accept none.
    pub fn drain(&self) {
        self.drain.cancel();
    }

    /// Starts the second stage: end immediately.
    pub fn stop(&self) {
        self.drain.cancel();
        self.stop.cancel();
    }

    /// True once draining has started.
    pub fn is_draining(&self) -> bool {
        self.drain.is_cancelled()
    }

    /// Completes when draining starts.
    pub async fn draining(&self) {
        self.drain.cancelled().await;
    }

    /// Completes when the second stage starts.
    pub async fn stopping(&self) {
        self.stop.cancelled().await;
    }

    /// Runs a task that [`Shutdown::finished`] waits for.
    pub fn spawn<F>(&self, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.spawn(task);
    }

    /// Tracks a future that is run elsewhere.
    pub fn track<F: Future>(&self, task: F) -> impl Future<Output = F::Output> + use<F> {
        self.tasks.track_future(task)
    }

    /// Counts as a tracked task until it is dropped.
    pub fn token(&self) -> TaskTrackerToken {
        self.tasks.token()
    }

    /// Ready once no tracked task is left. Call it after [`Shutdown::drain`].
    pub async fn finished(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Tracked tasks that still run.
    pub fn unfinished(&self) -> usize {
        self.tasks.len()
    }
}
