//! Lets concurrent callers share one running readiness check.

use http_proxy::server::worker::Worker;
use parking_lot::Mutex;
use runtime::shutdown::Shutdown;
use std::future::Future;
use std::sync::Arc;
use tokio::sync::watch;

/// Receives whether a check has passed. The value is `None` while the check runs.
type ResultReceiver = watch::Receiver<Option<bool>>;

/// The check in progress, if any. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct SharedCheck {
    running: Arc<Mutex<Option<ResultReceiver>>>,
}

impl SharedCheck {
    /// Joins the check in progress, or starts `check` on `worker`. Returns whether the check has passed.
    ///
    /// A check outlives a caller that is cancelled, so that the next caller can use its result. It fails when
    /// `shutdown` drains.
    pub(crate) async fn run<F>(&self, worker: &Worker, shutdown: &Shutdown, check: impl FnOnce() -> F) -> bool
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let mut receiver = self.join_or_start(worker, shutdown, check);
        match receiver.wait_for(Option::is_some).await {
            Ok(passed) => *passed == Some(true),
            // The check's task was dropped before it had a result.
            Err(_) => false,
        }
    }

    fn join_or_start<F>(&self, worker: &Worker, shutdown: &Shutdown, check: impl FnOnce() -> F) -> ResultReceiver
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let mut running = self.running.lock();
        if let Some(receiver) = &*running {
            return receiver.clone();
        }
        let (sender, receiver) = watch::channel(None);
        *running = Some(receiver.clone());
        drop(running);
        let check = check();
        let shutdown = shutdown.clone();
        let guard = ClearOnDrop { shared: self.clone() };
        worker.spawn(async move {
            let passed = tokio::select! {
                passed = check => passed,
                () = shutdown.draining() => false,
            };
            // The check is cleared before its result is sent, so that a later caller cannot get a stale result.
            drop(guard);
            let _ = sender.send(Some(passed));
        });
        receiver
    }
}

/// Clears the check in progress however it ends, so that the next caller starts a new one.
struct ClearOnDrop {
    shared: SharedCheck,
}

impl Drop for ClearOnDrop {
    fn drop(&mut self) {
        *self.shared.running.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::net::fds::Budget;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn callers_share_one_check_and_cancelled_ones_do_not_end_it() {
        let end = Shutdown::new();
        let worker = Worker::here(&end, Budget::unlimited());
        let share = SharedCheck::default();
        let checks = Arc::new(AtomicUsize::new(0));
        let check = || {
            checks.fetch_add(1, Ordering::SeqCst);
            async {
                tokio::time::sleep(Duration::from_millis(500)).await;
                true
            }
        };
        let gone = tokio::time::timeout(Duration::from_millis(100), share.run(&worker, &end, check));
        assert!(gone.await.is_err());
        let (one, two) = tokio::join!(share.run(&worker, &end, check), share.run(&worker, &end, check));
        assert_eq!((one, two, checks.load(Ordering::SeqCst)), (true, true, 1));
        assert!(share.run(&worker, &end, check).await);
        assert_eq!(checks.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_drain_or_a_panic_fails_a_check_and_the_next_starts_afresh() {
        let end = Shutdown::new();
        let worker = Worker::here(&end, Budget::unlimited());
        let share = SharedCheck::default();
        assert!(!share.run(&worker, &end, || async { panic!("a check that fails of itself") }).await);
        assert!(share.run(&worker, &end, || async { true }).await);
        end.drain();
        assert!(!share.run(&worker, &end, std::future::pending).await);
    }
}
