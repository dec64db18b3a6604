//! Computes on another thread, so that the caller's thread goes on with its other tasks.

/// Returns what `work` returns, or passes its panic on. Never resolves if the runtime shuts down before `work` starts.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(output) => output,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_shutting_down) => std::future::pending().await,
    }
}
