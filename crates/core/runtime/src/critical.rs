//! Tasks that a process cannot serve without.
//!
//! The runtime swallows a task's panic, which would leave a process that listens
//! and does nothing. `main` waits for [`ended`] next to its signals and exits
//! non-zero. It stops waiting when it starts to drain, so tasks may return then.

use std::future::Future;
use tokio::sync::SetOnce;
use tokio::task::JoinHandle;

static FIRST_ENDED: SetOnce<&'static str> = SetOnce::const_new();

/// Spawns `task` under [`watch`].
pub fn spawn<F: Future<Output: Send> + Send + 'static>(name: &'static str, task: F) -> JoinHandle<F::Output> {
    tokio::spawn(watch(name, task))
}

/// Runs `task`, and wakes [`ended`] if it returns or panics. Cancelling it does not.
pub async fn watch<F: Future>(name: &'static str, task: F) -> F::Output {
    watch_in(&FIRST_ENDED, name, task).await
}

/// Resolves, with an error message, once a critical task has ended.
pub async fn ended() -> String {
    format!("the {} task ended unexpectedly", FIRST_ENDED.wait().await)
}

async fn watch_in<F: Future>(ended: &SetOnce<&'static str>, name: &'static str, task: F) -> F::Output {
    let _on_panic = OnPanic(ended, name);
    let output = task.await;
    let _ = ended.set(name);
    output
}

struct OnPanic<'a>(&'a SetOnce<&'static str>, &'static str);

impl Drop for OnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = self.0.set(self.1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn returning_and_panicking_are_reported_and_cancelling_is_not() {
        static ENDED: [SetOnce<&str>; 3] = [const { SetOnce::const_new() }; 3];
        let cancelled = tokio::spawn(watch_in(&ENDED[0], "cancelled", std::future::pending::<()>()));
        tokio::spawn(watch_in(&ENDED[1], "returned", async {})).await.unwrap();
        tokio::spawn(watch_in(&ENDED[2], "panicked", async { panic!("on purpose") })).await.unwrap_err();
        cancelled.abort();
        cancelled.await.unwrap_err();
        assert_eq!(ENDED.each_ref().map(|ended| ended.get().copied()), [None, Some("returned"), Some("panicked")]);
    }
}
