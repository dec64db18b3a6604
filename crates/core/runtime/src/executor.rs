//! Builds the programs' Tokio runtimes, so that they outlast the host's limit on processes and give memory back.

use crate::alarm::Alarm;
use crate::host_limit::HostLimit;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinError;

/// They never exit, so they are few. Further blocking work waits for one of them.
const BLOCKING_THREADS_MAX: usize = 32;
const FOR_EVER: Duration = Duration::from_secs(u32::MAX as u64);
/// The pooled connections of a burst last 90 s, and their memory is to be back within two minutes.
const TRIM_EVERY: Duration = Duration::from_secs(10);

/// A runtime for the thread that drives it.
///
/// `spawn_blocking` panics if its pool is empty and no thread can be started. With one thread in the pool, it queues
/// the work instead. So the pool gets its first thread now, and keeps it.
///
/// # Errors
/// When its descriptors cannot be opened.
pub fn for_thread() -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().thread_keep_alive(FOR_EVER).max_blocking_threads(BLOCKING_THREADS_MAX);
    let runtime = builder.build()?;
    if catch_unwind(AssertUnwindSafe(|| runtime.spawn_blocking(|| ()))).is_err() {
        HostLimit::Processes.report();
    }
    Ok(runtime)
}

/// [`for_thread`], with the upkeep of the whole process.
///
/// # Errors
/// Those of [`for_thread`].
pub fn for_main() -> io::Result<Runtime> {
    let runtime = for_thread()?;
    runtime.spawn(async {
        let alarm = Alarm::new();
        loop {
            alarm.after(TRIM_EVERY).await;
            trim_heap();
        }
    });
    Ok(runtime)
}

/// Runs work of which there can be any amount on a `share` of the blocking pool, so that edits, passwords and saves
/// find a free thread. Work whose caller gives up while it waits for its turn never runs.
pub async fn on_share<T: Send + 'static>(
    share: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let permit = share.acquire().await;
    tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    })
    .await
}

/// By itself, glibc returns only the free memory at the top of a heap. One allocation that outlasts a burst keeps the rest.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no safe crate wraps this call")]
fn trim_heap() {
    // SAFETY: this is the signature in `malloc.h`. The function takes the allocator's locks, and accepts any number.
    unsafe extern "C" {
        safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    malloc_trim(0);
}

#[cfg(not(target_env = "gnu"))]
fn trim_heap() {}
