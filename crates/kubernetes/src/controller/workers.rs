//! When each ScaledService is reconciled. Each has a task, so that its passes never overlap, and
//! the tasks share slots in such a way that slow or failing services do not delay the others.

use super::plan::Plan;
use super::{CONCURRENCY, Context, ERRORS, PASS_DEADLINE, backoff, code, reconcile};
use crate::cluster::Name;
use crate::cluster::cache::RETRY;
use crate::cluster::errors::message;
use crate::cluster::transport::within;
use futures::FutureExt;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};

/// Catches what no watch reports, such as a workload that is deleted at zero.
const RESYNC: Duration = Duration::from_secs(600);
/// A pass that takes longer is slow, and goes on without its slot.
const SLOT_TIME: Duration = Duration::from_secs(1);
/// The first pause after an error. Most are conflicts, from a cache that was a moment behind.
const RETRY_MIN: Duration = Duration::from_millis(200);

/// Runs until a pass panics.
pub(super) async fn run(context: Arc<Context>) {
    let (slots, mut tasks) = (Arc::new(Slots::new()), JoinSet::new());
    let mut workers = HashMap::<Name, (Arc<Notify>, AbortHandle)>::new();
    loop {
        tokio::select! {
            () = context.changes.wait() => {}
            Some(ended) = tasks.join_next() => if ended.is_err_and(|error| error.is_panic()) {
                return;
            },
        }
        for name in context.changes.take() {
            if context.cluster.scaled.get(&name).is_none() {
                context.progress.lock().remove(&name);
            }
            if context.objects.get(&name).is_none() {
                workers.remove(&name).inspect(|(_, task)| task.abort());
                continue;
            }
            let (changed, _) = workers.entry(name.clone()).or_insert_with(|| {
                let changed = Arc::<Notify>::default();
                (changed.clone(), tasks.spawn(work(context.clone(), name, changed, slots.clone())))
            });
            changed.notify_one();
        }
    }
}

async fn work(context: Arc<Context>, name: Name, changed: Arc<Notify>, slots: Arc<Slots>) {
    let (mut failing, mut was_slow) = (Failing::default(), false);
    loop {
        let is_bound = context.cluster.scaled.get(&name).is_some_and(|scaled| scaled.binding.is_some());
        let pass = async {
            // The pass sees every change that came while it waited for its slot.
            changed.notified().now_or_never();
            let object = context.objects.get(&name).filter(|_| context.is_leading())?;
            // Boxed, so that an idle task does not keep the memory of its requests.
            let result = Box::pin(within(PASS_DEADLINE, reconcile::reconcile(&object, &context))).await;
            Some((object.metadata.generation, result))
        };
        let done;
        (done, was_slow) = slots.run(is_bound && !was_slow, pass).await;
        if let Some((_, Err(error))) = &done
            && !matches!(code(error), Some(404 | 409))
        {
            metrics::counter!(ERRORS).increment(1);
            tracing::warn!(service = %name, error = message(error), "reconcile failed");
        }
        let pause = done.map_or(Duration::MAX, |(generation, result)| failing.pause(generation, result.ok().as_ref()));
        let _ = timeout(pause, changed.notified()).await;
    }
}

/// Bounds the load on the API server.
struct Slots {
    /// For services that are bound and whose last pass was not slow.
    proven: Semaphore,
    others: Semaphore,
}

impl Slots {
    fn new() -> Slots {
        Slots { proven: Semaphore::new(CONCURRENCY), others: Semaphore::new(CONCURRENCY) }
    }

    /// Also returns whether the pass was slow.
    async fn run<T>(&self, is_proven: bool, pass: impl Future<Output = T>) -> (T, bool) {
        let slot = if is_proven { &self.proven } else { &self.others }.acquire().await;
        let mut pass = std::pin::pin!(pass);
        let in_time = timeout(SLOT_TIME, &mut pass).await;
        drop(slot);
        match in_time {
            Ok(output) => (output, false),
            Err(_) => (pass.await, true),
        }
    }
}

/// The generation of a spec, and the reason why it is refused or `None` for an error.
type Cause = (Option<i64>, Option<&'static str>);

/// Since when passes have failed for the same cause.
#[derive(Default)]
struct Failing(Option<(Cause, Instant)>);

impl Failing {
    /// The time until the next pass, unless something changes before. `None` is a pass that ended in an error.
    fn pause(&mut self, generation: Option<i64>, outcome: Option<&Plan>) -> Duration {
        let cause = (generation, outcome.and_then(|outcome| outcome.refusal));
        let since = self.0.take().filter(|(old, _)| *old == cause).map_or_else(Instant::now, |(_, since)| since);
        let pause = match outcome.map(|plan| (plan.recheck_after.unwrap_or(RESYNC), plan.refusal)) {
            Some((next, None)) => return next,
            Some((next, _)) => next.min(backoff(since)),
            // Held requests may be waiting for the API server to come back.
            None => since.elapsed().clamp(RETRY_MIN, RETRY),
        };
        self.0 = Some((cause, since));
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep};

    #[tokio::test(start_paused = true)]
    async fn passes_that_hang_delay_a_proven_service_not_at_all_and_a_new_one_briefly() {
        let (slots, began) = (Arc::new(Slots::new()), Instant::now());
        let mut hanging = JoinSet::new();
        for slots in std::iter::repeat_n(slots.clone(), CONCURRENCY) {
            hanging.spawn(async move { slots.run(false, sleep(PASS_DEADLINE)).await.1 });
        }
        tokio::task::yield_now().await;
        assert_eq!(slots.run(true, async { began.elapsed() }).await, (Duration::ZERO, false));
        assert_eq!(slots.run(false, async { began.elapsed() }).await, (SLOT_TIME, false));
        assert_eq!(hanging.join_all().await, [true; CONCURRENCY]);
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_while_the_cause_stays_and_start_over_when_it_changes() {
        let outcome = |refusal| Some(Plan { refusal, ..Plan::default() });
        let mut failing = Failing::default();
        let mut pauses = async |count, generation, outcome: Option<Plan>| {
            let mut millis = Vec::new();
            for _ in 0..count {
                let pause = failing.pause(Some(generation), outcome.as_ref());
                advance(pause).await;
                millis.push(pause.as_millis());
            }
            millis
        };
        let missing = || outcome(Some("TargetNotFound"));
        assert_eq!(pauses(8, 1, missing()).await, [1000, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
        assert_eq!(pauses(3, 2, missing()).await, [1000, 1000, 2000]);
        assert_eq!(pauses(1, 2, outcome(Some("Conflict"))).await, [1000]);
        assert_eq!(pauses(7, 2, None).await, [200, 200, 400, 800, 1600, 2000, 2000]);
        assert_eq!(pauses(1, 2, outcome(None)).await, [600_000]);
        assert_eq!(pauses(1, 2, None).await, [200]);
    }
}
