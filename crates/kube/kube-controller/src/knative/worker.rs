//! The task that reconciles one PodAutoscaler. Its writes never overlap, so a scale to zero cannot
//! overtake a wake-up.

use super::objects::{Family, Workload};
use super::plan::{Inputs, Plan, plan};
use super::write::Writer;
use super::{Context, probe};
use knative::pa::Write;
use kube_api::client::calls::{ERRORS, PASS_DEADLINE, code};
use kube_api::client::errors::message;
use kube_api::client::transport::within;
use kube_api::name::Name;
use model::compat::Compat;
use model::profile::Profile;
use parking_lot::Mutex;
use policy::load::scrape::ScrapeError;
use policy::scaling::decider::Status;
use policy::scaling::zero::Target;
use runtime::backoff::Backoff;
use runtime::clock;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};

/// The first pause after a failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(10);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Failed probes are normal while a Service changes its endpoints, so one warning is logged only after this many.
const WARN_AFTER_PROBE_FAILURES: u32 = 10;
/// The longest wait for the caches to show our own write.
const CACHE_LAG_MAX: Duration = Duration::from_secs(1);
/// After a wake-up, the other writes wait this long for a ready pod. Each makes Knative's controller
/// update several objects, which competes with the pod's start at the API server.
const WAKE_QUIET: Duration = Duration::from_secs(2);

/// Bounds on the concurrent requests of all workers.
pub(super) struct Limits {
    /// Separate from `writers`, so that a backlog of status updates delays no wake-up.
    scale_ups: Semaphore,
    writers: Semaphore,
    probes: Semaphore,
}

impl Limits {
    pub(super) fn new() -> Limits {
        Limits { scale_ups: Semaphore::new(64), writers: Semaphore::new(8), probes: Semaphore::new(32) }
    }
}

/// The scaler's latest results for a revision.
#[derive(Clone, Copy, Default)]
pub(super) struct Reported {
    pub(super) decision: Option<Status>,
    pub(super) scrape_error: Option<ScrapeError>,
}

/// The probe that shows an activator in the path, which the last pod waits for.
#[derive(Clone, Copy, PartialEq)]
enum Probe {
    NotSent,
    Passed,
}

/// How others reach a worker. Notifications coalesce.
#[derive(Default)]
pub(super) struct Inbox {
    reported: Mutex<Reported>,
    pub(super) changed: Notify,
}

impl Inbox {
    pub(super) fn decided(&self, decision: Status) {
        let previous = self.reported.lock().decision.replace(decision);
        let is_news = previous.is_none_or(|mut previous| previous.inform(Some(decision)));
        if is_news {
            self.changed.notify_one();
        }
    }

    pub(super) fn scraped(&self, error: Option<ScrapeError>) {
        if std::mem::replace(&mut self.reported.lock().scrape_error, error) != error {
            self.changed.notify_one();
        }
    }
}

struct Worker {
    context: Arc<Context>,
    name: Name,
    inbox: Arc<Inbox>,
    /// The Deployment that the cache showed when the replicas were last written, and those replicas.
    scaled: Option<(Arc<Workload>, u32)>,
    /// When the last scale from zero was written.
    woken: Option<Instant>,
    awaited: Option<Awaited>,
    probe_failures: u32,
    /// The learned profile, as far as this worker has written it to the Metric.
    written_profile: Profile,
    /// The problem that was logged last, kept so that it is not logged again.
    problem: Option<String>,
}

/// Writes that the caches do not show yet. Planning before they do would repeat them.
struct Awaited {
    /// The cached objects before the writes. The cache replaces an object when it sees a change.
    before: Family,
    // Which of the objects have been written.
    pa: bool,
    sks: bool,
    metric: bool,
    since: Instant,
}

/// When to reconcile again if nothing changes before.
type Recheck = Option<Duration>;

/// Reconciles until the task is aborted.
pub(super) async fn run(context: Arc<Context>, name: Name, inbox: Arc<Inbox>) {
    let mut worker = Worker {
        context,
        name,
        inbox,
        scaled: None,
        woken: None,
        awaited: None,
        probe_failures: 0,
        written_profile: Profile::default(),
        problem: None,
    };
    let mut backoff = Backoff::doubling(RETRY_MIN, RETRY_MAX);
    loop {
        // Boxed, so that an idle worker does not keep the memory of its requests.
        let recheck = match Box::pin(worker.reconcile()).await {
            Ok(recheck) => {
                backoff.reset();
                recheck
            }
            Err(error) => {
                // A conflict or a missing object only means that a cache is a moment behind.
                if !matches!(code(&error), Some(404 | 409)) {
                    metrics::counter!(ERRORS).increment(1);
                    worker.log_problem(Some(format!("a write failed and will be retried: {}", message(&error))));
                }
                Some(backoff.after_failure())
            }
        };
        let _ = timeout(recheck.unwrap_or(Duration::MAX), worker.inbox.changed.notified()).await;
    }
}

impl Worker {
    /// Writes a scale-up at once. Every other write waits for a permit of [`Limits::writers`], and is planned anew.
    async fn reconcile(&mut self) -> kube::Result<Recheck> {
        let context = self.context.clone();
        let inbox = self.inbox.clone();
        let mut place_in_queue = pin!(context.limits.writers.acquire());
        let mut write_permit = None;
        // Each round plans anew, and takes the first step that applies:
        // 1. Write a scale-up, which needs no `write_permit`, and start over.
        // 2. Return, while the caches lag behind our writes or a woken pod is starting.
        // 3. Leave the loop with the plan, if it has the permit or nothing to write.
        // 4. Wait for the permit or for a change, and start over.
        let (family, plan) = loop {
            let Some((family, plan)) = self.plan(Probe::NotSent) else { return Ok(None) };
            if let Some(pods) = plan.scale.filter(|&pods| i64::from(pods) > self.replicas(&family)) {
                let _permit = context.limits.scale_ups.acquire().await;
                self.scale(&family, pods).await?;
                continue;
            }
            self.forget_finished_waits(&family);
            if let Some(wait) = self.wait_left() {
                return Ok(Some(wait));
            }
            let has_writes = plan.scale.is_some() || !plan.writes.is_empty() || plan.metric_status.is_some();
            if write_permit.is_some() || !has_writes {
                break (family, plan);
            }
            // The place in the queue is kept while a new decision is checked for a scale-up.
            tokio::select! {
                biased;
                acquired = &mut place_in_queue => write_permit = Some(acquired),
                () = inbox.changed.notified() => {}
            }
        };
        within(PASS_DEADLINE, self.apply(&family, &plan)).await?;
        drop(write_permit);
        // Step 2 has ruled out an earlier `awaited`, so this one is from `apply`. The rest waits for the caches.
        if self.awaited.is_some() {
            return Ok(Some(CACHE_LAG_MAX));
        }
        if plan.needs_probe {
            return self.scale_to_zero(&family).await;
        }
        self.probe_failures = 0;
        self.log_problem(plan.fault.map(|fault| fault.to_string()));
        Ok(plan.recheck_after)
    }

    /// `None` before the scaler's first evaluation, and while an object is invalid or gone.
    fn plan(&mut self, probe: Probe) -> Option<(Family, Plan)> {
        let reported = *self.inbox.reported.lock();
        reported.decision?;
        let family = self.context.objects.of(&self.name)?;
        let settings = &self.context.settings;
        let inputs = Inputs {
            family: &family,
            settings,
            reported,
            target: self.target(&family),
            probe_passed: probe == Probe::Passed,
            learned_profile: self.context.profiles.get().map(|profile_of| profile_of(&self.name)).unwrap_or_default(),
            written_profile: self.written_profile,
        };
        match plan(&inputs, clock::to_wall(clock::now()), self.context.compat) {
            Ok(plan) => Some((family, plan)),
            Err(error) => {
                self.log_problem(Some(error));
                None
            }
        }
    }

    /// Returns the Deployment's replicas, or those of our last write while the cache does not show it.
    fn target(&self, family: &Family) -> Target {
        match (&self.scaled, &family.workload) {
            (Some((before, pods)), Some(cached)) if Arc::ptr_eq(before, cached) => Target::Pods(pods.cast_signed()),
            _ => family.target(),
        }
    }

    /// Returns [`Self::target`] as a number. Unset replicas and a missing Deployment count as 1.
    fn replicas(&self, family: &Family) -> i64 {
        if let Target::Pods(pods) = self.target(family) { pods.into() } else { 1 }
    }

    fn forget_finished_waits(&mut self, family: &Family) {
        self.awaited.take_if(|awaited| awaited.is_visible_in(family) || awaited.since.elapsed() >= CACHE_LAG_MAX);
        self.woken.take_if(|woken| family.ready() > 0 || woken.elapsed() >= WAKE_QUIET);
    }

    /// How long everything but a scale-up must wait.
    fn wait_left(&self) -> Option<Duration> {
        let lag = self.awaited.as_ref().map(|awaited| CACHE_LAG_MAX.saturating_sub(awaited.since.elapsed()));
        lag.or(self.woken.map(|woken| WAKE_QUIET.saturating_sub(woken.elapsed())))
    }

    async fn scale(&mut self, family: &Family, pods: u32) -> kube::Result<()> {
        let from = self.replicas(family);
        // A write that times out may still have happened. The last write is forgotten first, so that the cache decides.
        self.scaled = None;
        Writer { client: &self.context.clients.client, family }.apply(&Write::Scale(pods)).await?;
        tracing::info!(revision = %self.name, from, to = pods, "scaled");
        self.scaled = family.workload.clone().map(|workload| (workload, pods));
        if from == 0 && self.context.compat == Compat::Better {
            self.woken = Some(Instant::now());
        }
        Ok(())
    }

    async fn apply(&mut self, family: &Family, plan: &Plan) -> kube::Result<()> {
        if let Some(pods) = plan.scale {
            self.scale(family, pods).await?;
        }
        let writer = Writer { client: &self.context.clients.client, family };
        for write in &plan.writes {
            writer.apply(write).await?;
            let awaited = Awaited::get_or_begin(&mut self.awaited, family);
            match write {
                Write::CreateSks(_) | Write::UpdateSks(_) => awaited.sks = true,
                Write::CreateMetric(_) | Write::UpdateMetric(_) => awaited.metric = true,
                Write::Status(_) | Write::Scale(_) => awaited.pa = true,
            }
        }
        if let Some((status, profile)) = &plan.metric_status {
            writer.metric_status(status, *profile).await?;
            self.written_profile = profile.or(self.written_profile);
            Awaited::get_or_begin(&mut self.awaited, family).metric = true;
        }
        Ok(())
    }

    /// Removes the last pods if a probe reaches an activator and their grace period is over.
    async fn scale_to_zero(&mut self, family: &Family) -> kube::Result<Recheck> {
        let context = self.context.clone();
        let inbox = self.inbox.clone();
        // A successful probe yields a permit to write, which `probed` holds until the plan is applied.
        let probe = async {
            let _permit = context.limits.probes.acquire().await;
            probe::reaches_activator(family.pa()).await?;
            Ok::<_, String>(context.limits.writers.acquire().await)
        };
        let probed = tokio::select! {
            biased;
            // The change may be a wake-up, so the probe is abandoned and the worker plans again at once.
            () = inbox.changed.notified() => return Ok(Some(Duration::ZERO)),
            probed = probe => probed,
        };
        if let Err(error) = &probed {
            self.probe_failures = self.probe_failures.saturating_add(1);
            if self.probe_failures == WARN_AFTER_PROBE_FAILURES {
                tracing::warn!(revision = %self.name, error, "cannot scale to zero");
            }
            return Ok(Some(PROBE_INTERVAL));
        }
        let Some((family, plan)) = self.plan(Probe::Passed) else { return Ok(None) };
        within(PASS_DEADLINE, self.apply(&family, &plan)).await?;
        Ok(plan.recheck_after)
    }

    fn log_problem(&mut self, problem: Option<String>) {
        if problem != self.problem
            && let Some(error) = &problem
        {
            tracing::warn!(revision = %self.name, error, "cannot reconcile the PodAutoscaler");
        }
        self.problem = problem;
    }
}

impl Awaited {
    fn get_or_begin<'a>(awaited: &'a mut Option<Awaited>, family: &Family) -> &'a mut Awaited {
        let new = || Awaited { before: family.clone(), pa: false, sks: false, metric: false, since: Instant::now() };
        awaited.get_or_insert_with(new)
    }

    fn is_visible_in(&self, family: &Family) -> bool {
        fn same<T>(before: Option<&Arc<T>>, now: Option<&Arc<T>>) -> bool {
            before.map(Arc::as_ptr) == now.map(Arc::as_ptr)
        }
        let before = &self.before;
        let awaits_pa = self.pa && Arc::ptr_eq(&before.stored, &family.stored);
        let awaits_sks = self.sks && same(before.sks.as_ref(), family.sks.as_ref());
        let awaits_metric = self.metric && same(before.metric.as_ref(), family.metric.as_ref());
        !awaits_pa && !awaits_sks && !awaits_metric
    }
}
