//! When each ScaledService is reconciled. Each has a task, so that its passes never overlap, and
//! the tasks share slots in such a way that slow or failing services do not delay the others.
//!
//! A pass that fails is retried at doubling intervals. A refused object is checked again at once when it, its Service,
//! an HPA or a conflicting ScaledService changes, or when its target gets a pod. Other causes, such as a permission,
//! are only found by the backoff.

use super::plan::Plan;
use super::{CONCURRENCY, backoff, reconcile};
use kube_api::client::calls::{ERRORS, PASS_DEADLINE, code};
use kube_api::client::errors::message;
use kube_api::client::transport::within;
use kube_api::name::Name;
use kube_api::resource::condition::Reason;
use kube_api::watch::RETRY;
use kube_state::context::Context;
use kube_state::queue::Due;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout, timeout_at};

/// Catches what no watch reports, such as a workload that is deleted at zero.
const RESYNC: Duration = Duration::from_secs(600);
/// A pass that takes longer is slow, and goes on without its slot.
const SLOT_TIME: Duration = Duration::from_secs(1);
/// The first pause after an error. Most are conflicts, from a cache that was a moment behind.
const RETRY_MIN: Duration = Duration::from_millis(200);
/// Slices that an urgent sweep writes at a time. A planned one leaves the API server to wake-ups.
const SWEEP_WIDTH: u32 = 16;
const PLANNED_SWEEP_WIDTH: u32 = 2;
/// Passes at a time after a change of leader.
const RESYNC_WIDTH: usize = 1;

type Dues = watch::Sender<BTreeSet<Due>>;

/// Runs until a pass panics.
pub(super) async fn run(context: Arc<Context>) {
    let slots = Arc::new(Slots::new());
    let mut tasks = JoinSet::new();
    let mut workers = HashMap::<Name, (Dues, AbortHandle)>::new();
    loop {
        tokio::select! {
            () = context.queue.passes.wait() => {}
            () = context.queue.scheduled.wait() => {}
            Some(ended) = tasks.join_next() => if ended.is_err_and(|error| error.is_panic()) {
                return;
            },
        }
        let passes = context.queue.passes.take().into_iter().map(|name| (name, Due::Pass));
        let mut all: Vec<_> = passes.chain(context.queue.scheduled.take()).collect();
        // Slots are granted in this order, so services with traffic leave a failed activator first.
        let is_busy = |name: &Name| context.progress.lock().get(name)?.order.as_ref().map(|order| order.wanted > 0);
        all.sort_by_cached_key(|(name, due)| (*due, is_busy(name) != Some(true)));
        for (name, due) in all {
            if context.cluster.scaled.get(&name).is_none() {
                context.progress.lock().remove(&name);
            }
            if context.caches.objects.get(&name).is_none() {
                workers.remove(&name).inspect(|(_, task)| task.abort());
                continue;
            }
            let (dues, _) = workers.entry(name.clone()).or_insert_with(|| {
                let dues = Dues::default();
                (dues.clone(), tasks.spawn(work(context.clone(), name, dues, slots.clone())))
            });
            dues.send_if_modified(|dues| dues.insert(due));
        }
    }
}

async fn work(context: Arc<Context>, name: Name, dues: Dues, slots: Arc<Slots>) {
    let mut failing = Failing::default();
    let mut was_slow = false;
    let mut changes = dues.subscribe();
    let mut next = Instant::now() + RESYNC;
    let object_if_leading = || if context.is_leading() { context.caches.objects.get(&name) } else { None };
    loop {
        let due = changes.borrow_and_update().clone();
        let is_bound = context.cluster.scaled.get(&name).is_some_and(|scaled| scaled.status.binding.is_some());
        let weight = if due.contains(&Due::UrgentSweep) { 1 } else { SWEEP_WIDTH / PLANNED_SWEEP_WIDTH };
        // Whatever becomes due meanwhile ends the wait for a slower kind of slot.
        let slot = if due.contains(&Due::Pass) || next <= Instant::now() {
            slots.for_pass(is_bound && !was_slow).await
        } else {
            tokio::select! {
                biased;
                slot = slots.sweeps.acquire_many(weight), if due.iter().any(|due| *due != Due::Resync) => {
                    dues.send_modify(|dues| dues.retain(|due| matches!(due, Due::Pass | Due::Resync)));
                    let Some(object) = object_if_leading() else { continue };
                    let sweeping = Box::pin(within(PASS_DEADLINE, reconcile::sweep(&object, &context)));
                    if !holding(slot.ok(), sweeping).await.0.is_ok_and(|is_done| is_done) {
                        next = Instant::now();
                    }
                    continue;
                }
                slot = slots.resyncs.acquire(), if due.contains(&Due::Resync) => slot.ok(),
                _ = timeout_at(next, changes.changed()) => continue,
            }
        };
        // The pass sees every change that came while it waited for its slot.
        dues.send_modify(BTreeSet::clear);
        next = Instant::now() + RESYNC;
        let Some(object) = object_if_leading() else { continue };
        // Boxed, so that an idle task does not keep the memory of its requests.
        let result;
        (result, was_slow) =
            holding(slot, Box::pin(within(PASS_DEADLINE, reconcile::reconcile(&object, &context)))).await;
        if let Err(error) = &result
            && !matches!(code(error), Some(404 | 409))
        {
            metrics::counter!(ERRORS).increment(1);
            tracing::warn!(service = %name, error = message(error), "reconcile failed");
        }
        next = Instant::now() + failing.pause(object.metadata.generation, result.ok().as_ref());
    }
}

/// Bounds the load on the API server.
struct Slots {
    /// For services that are bound and whose last pass was not slow.
    proven: Semaphore,
    others: Semaphore,
    sweeps: Semaphore,
    resyncs: Semaphore,
}

impl Slots {
    fn new() -> Slots {
        let [proven, others, sweeps, resyncs] =
            [CONCURRENCY, CONCURRENCY, SWEEP_WIDTH as usize, RESYNC_WIDTH].map(Semaphore::new);
        Slots { proven, others, sweeps, resyncs }
    }

    async fn for_pass(&self, is_proven: bool) -> Option<SemaphorePermit<'_>> {
        if is_proven { &self.proven } else { &self.others }.acquire().await.ok()
    }
}

/// Also returns whether the work was slow, and so went on without its slot.
async fn holding<T>(slot: Option<SemaphorePermit<'_>>, work: impl Future<Output = T>) -> (T, bool) {
    let mut work = std::pin::pin!(work);
    let in_time = timeout(SLOT_TIME, &mut work).await;
    drop(slot);
    match in_time {
        Ok(output) => (output, false),
        Err(_) => (work.await, true),
    }
}

/// The generation of a spec, and the reason why it is refused or `None` for an error.
type Cause = (Option<i64>, Option<Reason>);

/// Since when passes have failed for the same cause.
#[derive(Default)]
struct Failing(Option<(Cause, Instant)>);

impl Failing {
    /// The time until the next pass, unless something changes before. `None` is a pass that ended in an error.
    fn pause(&mut self, generation: Option<i64>, outcome: Option<&Plan>) -> Duration {
        let cause = (generation, outcome.and_then(|outcome| outcome.refusal.clone()));
        let since = self.0.take().filter(|(old, _)| *old == cause).map_or_else(Instant::now, |(_, since)| since);
        let pause = match outcome.map(|plan| (plan.recheck_after.unwrap_or(RESYNC), &plan.refusal)) {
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
        let slots = Arc::new(Slots::new());
        let began = Instant::now();
        let mut hanging = JoinSet::new();
        for slots in std::iter::repeat_n(slots.clone(), CONCURRENCY) {
            hanging.spawn(async move { holding(slots.for_pass(false).await, sleep(PASS_DEADLINE)).await.1 });
        }
        tokio::task::yield_now().await;
        assert_eq!(holding(slots.for_pass(true).await, async { began.elapsed() }).await, (Duration::ZERO, false));
        assert_eq!(holding(slots.for_pass(false).await, async { began.elapsed() }).await, (SLOT_TIME, false));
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
        let missing = || outcome(Some(Reason::TargetNotFound));
        assert_eq!(pauses(8, 1, missing()).await, [1000, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
        assert_eq!(pauses(3, 2, missing()).await, [1000, 1000, 2000]);
        assert_eq!(pauses(1, 2, outcome(Some(Reason::Conflict))).await, [1000]);
        assert_eq!(pauses(7, 2, None).await, [200, 200, 400, 800, 1600, 2000, 2000]);
        assert_eq!(pauses(1, 2, outcome(None)).await, [600_000]);
        assert_eq!(pauses(1, 2, None).await, [200]);
    }
}
