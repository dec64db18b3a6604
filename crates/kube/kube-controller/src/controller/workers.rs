//! When each ScaledService is reconciled. Each has a task, so that its passes never overlap, and
//! the tasks share permits in such a way that slow or failing services do not delay the others.
//!
//! A *pass* reconciles everything. A *resync* is a pass that nothing waits for, as after a change of leader. A *sweep*
//! only rewrites the activators in the slices: it is *urgent* after an activator has failed, and otherwise *planned*.
//!
//! A pass that fails is retried at doubling intervals. A refused object is checked again at once when it, its Service,
//! an HPA or a conflicting ScaledService changes, or when its target gets a pod. Other causes, such as a permission,
//! are only found by the backoff.

use super::plan::{FAST_POLL, Pass};
use super::reconcile::{self, Sweep};
use super::{CONCURRENCY, backoff};
use kube_api::client::calls::{ERRORS, PASS_DEADLINE, code};
use kube_api::client::errors::message;
use kube_api::client::transport::within;
use kube_api::name::Name;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::ScaledService;
use kube_api::watch::RETRY;
use kube_checks::context::Context;
use kube_checks::queue::Due;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout, timeout_at};

/// The longest time between two passes. It catches what no watch reports, such as a workload that is deleted at zero.
const RESYNC: Duration = Duration::from_secs(600);
/// A pass that takes longer is slow, and goes on without its permit.
const PERMIT_TIME: Duration = Duration::from_secs(1);
/// The first pause after an error. Most are conflicts, from a cache that was a moment behind.
const RETRY_MIN: Duration = Duration::from_millis(200);
/// How long a standby leaves a terminating pod in the slices to the leader. A sidecar serves for several times as long.
const LEADER_PATIENCE: Duration = Duration::from_millis(1500);
/// Slices that an urgent sweep writes at a time. A planned sweep writes fewer, so that it delays no wake-up.
const SWEEP_WIDTH: u32 = 16;
const PLANNED_SWEEP_WIDTH: u32 = 2;
/// Passes at a time after a change of leader.
const RESYNC_WIDTH: usize = 1;

/// The kinds of work that one service waits for.
type Dues = watch::Sender<BTreeSet<Due>>;

/// Runs until a pass panics.
pub(super) async fn run(context: Arc<Context>) {
    let permits = Arc::new(Permits::new());
    let mut tasks = JoinSet::new();
    let mut by_service = HashMap::<Name, (Dues, AbortHandle)>::new();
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
        // Permits are granted in this order: passes, urgent sweeps, planned sweeps, resyncs. Within each, services with
        // traffic come first.
        all.sort_by_cached_key(|(name, due)| (*due, is_idle(&context, name)));
        for (name, due) in all {
            // A deleted ScaledService leaves two caches, in either order. Orders follow `cluster.scaled`, so the
            // progress goes with that entry. Passes read `caches.objects`, so the task goes with that one.
            if context.cluster.scaled.get(&name).is_none() {
                context.progress.lock().remove(&name);
            }
            if context.caches.objects.get(&name).is_none() {
                if let Some((_, task)) = by_service.remove(&name) {
                    task.abort();
                }
                continue;
            }
            let (dues, _) = by_service.entry(name.clone()).or_insert_with(|| {
                let dues = Dues::default();
                let task = ServiceTask::new(context.clone(), name, dues.clone());
                (dues, tasks.spawn(task.run(permits.clone())))
            });
            dues.send_if_modified(|dues| dues.insert(due));
        }
    }
}

fn is_idle(context: &Context, name: &Name) -> bool {
    let progress = context.progress.lock();
    let order = progress.get(name).and_then(|progress| progress.order.as_ref());
    order.is_none_or(|order| order.wanted == 0)
}

/// The task of one ScaledService.
struct ServiceTask {
    context: Arc<Context>,
    name: Name,
    dues: Dues,
    failing: Failing,
    was_slow: bool,
    /// When a pass runs even if nothing has changed.
    next_pass: Instant,
    /// Since when this standby has seen a terminating pod in the slices.
    stale_since: Option<Instant>,
}

enum Job {
    Pass,
    /// Only the activators in the service's slices are rewritten.
    Sweep,
}

impl ServiceTask {
    fn new(context: Arc<Context>, name: Name, dues: Dues) -> ServiceTask {
        ServiceTask {
            context,
            name,
            dues,
            failing: Failing::default(),
            was_slow: false,
            next_pass: Instant::now() + RESYNC,
            stale_since: None,
        }
    }

    async fn run(mut self, permits: Arc<Permits>) {
        loop {
            match self.next_job(&permits).await {
                (Job::Pass, permit) => self.pass(permit).await,
                (Job::Sweep, permit) => self.sweep(permit).await,
            }
        }
    }

    /// Waits until a job is due and has a permit.
    async fn next_job<'s>(&self, permits: &'s Permits) -> (Job, Permit<'s>) {
        let mut changes = self.dues.subscribe();
        loop {
            let due = changes.borrow_and_update().clone();
            if due.contains(&Due::Pass) || self.next_pass <= Instant::now() {
                let is_proven = self.is_bound() && !self.was_slow;
                return (Job::Pass, permits.for_pass(is_proven).await);
            }
            let is_urgent = due.contains(&Due::UrgentSweep);
            let needs_sweep = is_urgent || due.contains(&Due::Sweep);
            // A planned sweep takes several permits, so that fewer of them run at a time.
            let weight = if is_urgent { 1 } else { SWEEP_WIDTH / PLANNED_SWEEP_WIDTH };
            tokio::select! {
                biased;
                permit = permits.sweeps.acquire_many(weight), if needs_sweep => return (Job::Sweep, permit.ok()),
                permit = permits.resyncs.acquire(), if due.contains(&Due::Resync) => return (Job::Pass, permit.ok()),
                // Whatever becomes due meanwhile ends the wait for a slower kind of permit.
                _ = timeout_at(self.next_pass, changes.changed()) => {}
            }
        }
    }

    async fn sweep(&mut self, permit: Permit<'_>) {
        self.dues.send_modify(|dues| dues.retain(|due| !matches!(due, Due::Sweep | Due::UrgentSweep)));
        let Some(object) = self.object_if_leading() else { return };
        let sweep = Box::pin(within(PASS_DEADLINE, reconcile::sweep(&object, &self.context)));
        let (result, _) = holding(permit, sweep).await;
        match result {
            Ok(Sweep::Done) => {}
            // A sweep that fails falls back to a pass, which reports the error if it lasts.
            Ok(Sweep::NeedsPass) | Err(_) => self.next_pass = Instant::now(),
        }
    }

    async fn pass(&mut self, permit: Permit<'_>) {
        // The pass sees every change that came while it waited for its permit.
        self.dues.send_modify(BTreeSet::clear);
        self.next_pass = Instant::now() + RESYNC;
        let Some(object) = self.object_if_leading() else { return self.stand_by(permit).await };
        self.stale_since = None;
        // The future is boxed, so that an idle task does not keep the memory of its requests.
        let pass = Box::pin(within(PASS_DEADLINE, reconcile::reconcile(&object, &self.context)));
        let (result, was_slow) = holding(permit, pass).await;
        self.was_slow = was_slow;
        if let Err(error) = &result
            && !matches!(code(error), Some(404 | 409))
        {
            metrics::counter!(ERRORS).increment(1);
            tracing::warn!(service = %self.name, error = message(error), "reconcile failed");
        }
        self.next_pass = Instant::now() + self.failing.pause(object.metadata.generation, result.ok().as_ref());
    }

    async fn stand_by(&mut self, permit: Permit<'_>) {
        let Some(object) = self.context.caches.objects.get(&self.name) else { return };
        let may_write = self.stale_since.is_some_and(|since| since.elapsed() >= LEADER_PATIENCE);
        let pass = Box::pin(timeout(PASS_DEADLINE, reconcile::stand_in(&object, &self.context, may_write)));
        let is_stale = holding(permit, pass).await.0.unwrap_or(true);
        // The wait starts over after each attempt, so that a standby whose cache is behind cannot flood the API server.
        let since = self.stale_since.filter(|_| !may_write).unwrap_or_else(Instant::now);
        self.stale_since = is_stale.then_some(since);
        if is_stale {
            self.next_pass = since + LEADER_PATIENCE;
        }
    }

    fn is_bound(&self) -> bool {
        self.context.cluster.scaled.get(&self.name).is_some_and(|scaled| scaled.status.binding.is_some())
    }

    fn object_if_leading(&self) -> Option<Arc<ScaledService>> {
        if self.context.is_leading() { self.context.caches.objects.get(&self.name) } else { None }
    }
}

/// Bounds the load on the API server.
struct Permits {
    /// For the passes of services that are bound and whose last pass was not slow.
    proven: Semaphore,
    /// For the passes of all other services.
    unproven: Semaphore,
    sweeps: Semaphore,
    resyncs: Semaphore,
}

/// It is `None` only if its semaphore is closed, which never happens.
type Permit<'a> = Option<SemaphorePermit<'a>>;

impl Permits {
    fn new() -> Permits {
        Permits {
            proven: Semaphore::new(CONCURRENCY),
            unproven: Semaphore::new(CONCURRENCY),
            sweeps: Semaphore::new(SWEEP_WIDTH as usize),
            resyncs: Semaphore::new(RESYNC_WIDTH),
        }
    }

    async fn for_pass(&self, is_proven: bool) -> Permit<'_> {
        let permits = if is_proven { &self.proven } else { &self.unproven };
        permits.acquire().await.ok()
    }
}

/// Runs `work`, and holds the permit for at most [`PERMIT_TIME`]. Also returns whether the work took longer.
async fn holding<T>(permit: Permit<'_>, work: impl Future<Output = T>) -> (T, bool) {
    let mut work = std::pin::pin!(work);
    let in_time = timeout(PERMIT_TIME, &mut work).await;
    drop(permit);
    match in_time {
        Ok(output) => (output, false),
        Err(_) => (work.await, true),
    }
}

/// Why a pass has failed.
#[derive(PartialEq)]
struct Cause {
    generation: Option<i64>,
    /// `None` for an error.
    refusal: Option<Reason>,
}

/// Since when passes have failed for the same cause.
#[derive(Default)]
struct Failing(Option<(Cause, Instant)>);

impl Failing {
    /// Returns the time until the next pass, unless something changes before. `outcome` is `None` after an error.
    fn pause(&mut self, generation: Option<i64>, outcome: Option<&Pass>) -> Duration {
        let Some(pass) = outcome else {
            let since = self.since(Cause { generation, refusal: None });
            // Held requests may be waiting for the API server to come back, so this pause stays short.
            return since.elapsed().clamp(RETRY_MIN, RETRY);
        };
        let planned = match pass {
            Pass::Continues => FAST_POLL,
            Pass::Released => RESYNC,
            Pass::Accepted { recheck_after } | Pass::Refused { recheck_after, .. } => recheck_after.unwrap_or(RESYNC),
        };
        let Pass::Refused { reason, .. } = pass else {
            self.0 = None;
            return planned;
        };
        let since = self.since(Cause { generation, refusal: Some(reason.clone()) });
        planned.min(backoff(since))
    }

    /// Notes a failure, and returns when its cause began.
    fn since(&mut self, cause: Cause) -> Instant {
        let since = match &self.0 {
            Some((previous, since)) if *previous == cause => *since,
            _ => Instant::now(),
        };
        self.0 = Some((cause, since));
        since
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep};

    #[tokio::test(start_paused = true)]
    async fn passes_that_hang_delay_a_proven_service_not_at_all_and_a_new_one_briefly() {
        let permits = Arc::new(Permits::new());
        let began = Instant::now();
        let mut hanging = JoinSet::new();
        for permits in std::iter::repeat_n(permits.clone(), CONCURRENCY) {
            hanging.spawn(async move { holding(permits.for_pass(false).await, sleep(PASS_DEADLINE)).await.1 });
        }
        tokio::task::yield_now().await;
        assert_eq!(holding(permits.for_pass(true).await, async { began.elapsed() }).await, (Duration::ZERO, false));
        assert_eq!(holding(permits.for_pass(false).await, async { began.elapsed() }).await, (PERMIT_TIME, false));
        assert_eq!(hanging.join_all().await, [true; CONCURRENCY]);
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_while_the_cause_stays_and_start_over_when_it_changes() {
        let refused = |reason| Some(Pass::Refused { reason, recheck_after: None });
        let mut failing = Failing::default();
        let mut pauses = async |count, generation, outcome: Option<Pass>| {
            let mut millis = Vec::new();
            for _ in 0..count {
                let pause = failing.pause(Some(generation), outcome.as_ref());
                advance(pause).await;
                millis.push(pause.as_millis());
            }
            millis
        };
        let missing = || refused(Reason::TargetNotFound);
        assert_eq!(pauses(8, 1, missing()).await, [1000, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
        assert_eq!(pauses(3, 2, missing()).await, [1000, 1000, 2000]);
        assert_eq!(pauses(1, 2, refused(Reason::Conflict)).await, [1000]);
        assert_eq!(pauses(7, 2, None).await, [200, 200, 400, 800, 1600, 2000, 2000]);
        assert_eq!(pauses(1, 2, Some(Pass::Accepted { recheck_after: None })).await, [600_000]);
        assert_eq!(pauses(1, 2, None).await, [200]);
        assert_eq!(pauses(3, 2, Some(Pass::Continues)).await, [1000; 3]);
        assert_eq!(pauses(1, 2, None).await, [200]);
        assert_eq!(pauses(1, 2, Some(Pass::Released)).await, [600_000]);
    }
}
