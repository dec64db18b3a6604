//! The state of one revision: its queue, its pods and its counts. Tasks that act on it are in
//! [`crate::probing`] and [`crate::stats`].

pub(crate) mod budgets;
mod burst;
pub(crate) mod condition;
pub(crate) mod internal_tls;
pub(crate) mod passthrough;
pub(crate) mod plain;
pub(crate) mod pods;
pub(crate) mod probe_budget;
pub(crate) mod readiness;
pub(crate) mod retirement;
pub(crate) mod share;
pub(crate) mod start_failure;
pub(crate) mod wake;

use crate::RevisionLoad;
use crate::config::Config;
use crate::metrics::Metrics;
use crate::revision::burst::{Burst, Capacity};
use crate::revision::condition::Condition;
use crate::revision::pods::{Pod, Pods};
use crate::revision::readiness::{Readiness, Select};
use crate::revision::retirement::Retirement;
use crate::revision::share::Share;
use crate::revision::start_failure::{StartFailures, Trial};
use crate::revision::wake::Wake;
use crate::traffic::Events;
use arc_swap::ArcSwapOption;
use http_proxy::admission::limiter::{Limiter, Permit};
use http_proxy::body::quiet::{OpenStream, Streams};
use http_proxy::net::tls::upstream::UpstreamTls;
use http_proxy::server::refusal::Refusal;
use model::revision::{RevisionId, Timeouts};
use model::service::{AdditionalPort, Dependency, OwnPort, ServiceSpec, ServiceView};
use model::world::{Path, PodName, Protocol};
use observe::Identity;
use observe::metrics::Series;
use parking_lot::{Mutex, RwLock};
use policy::admission::admit::{Admission, Bounds, PodKey, Refused};
use policy::admission::pick::Rule;
use policy::admission::wake::{WakeHistory, retry_while_busy};
use policy::load::timeline::{Meter, MeterReport};
use routes::ServiceRules;
use runtime::clock;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Fields that every request touches come first: with 10,000 revisions, cache misses count.
#[repr(C)]
pub(crate) struct Revision {
    pub(crate) limiter: Limiter,
    pub(crate) series: Series,
    /// See [`passthrough`].
    passed_through: bool,
    paused: AtomicBool,
    /// Its spec has `quiet_after`.
    watches_streams: AtomicBool,
    /// The protocol of a [`plain`] upstream; `None` for a revision that we scale.
    pub(crate) plain: Option<Protocol>,
    pub(crate) rules: ArcSwapOption<ServiceRules>,
    state: RwLock<State>,
    pub(crate) pods: Pods,
    meter: Mutex<Meter>,
    /// When its last request ended, in Unix nanoseconds.
    pub(crate) last_used: AtomicI64,
    /// When a request is next kept as the last one, in Unix nanoseconds.
    pub(crate) next_sample: AtomicI64,
    pub(crate) id: RevisionId,
    /// Unique in this process, unlike `id`, which a recreated revision shares.
    pub(crate) number: u64,
    pub(crate) port: Option<OwnPort>,
    /// Set where the platform may list its pods' TLS ports.
    pub(crate) tls: Option<Arc<UpstreamTls>>,
    /// `None` where the platform probes the pods itself.
    pub(crate) readiness: Option<Box<Readiness>>,
    metrics: Arc<Metrics>,
    pub(crate) budgets: budgets::Budgets,
    pub(crate) burst: Burst,
    /// The average that was reported last, as bits.
    reported: AtomicU64,
    streams: OnceLock<Arc<Streams>>,
    /// At the last tick it had only connections that have gone quiet.
    is_quiet: AtomicBool,
    start_failures: Arc<StartFailures>,
    wakes: Mutex<Wakes>,
    pub(crate) events: Mutex<Events>,
    /// It is in the list of revisions to report; changed under that list's lock.
    listed: AtomicBool,
    /// It has been retired.
    gone: AtomicBool,
    /// Starts the drain of its own port, which ends by retiring it.
    pub(crate) removed: CancellationToken,
}

#[derive(Default)]
struct Wakes {
    /// Set from the first request at zero until a pod is there.
    now: Option<Arc<Wake>>,
    /// Its pods have failed to start since then.
    has_failed: bool,
    past: WakeHistory,
}

struct State {
    /// Copied from `spec`, because every request reads them.
    timeouts: Timeouts,
    progress_timeout: Option<Duration>,
    path: Path,
    without_room: bool,
    /// The platform lists a ready pod.
    some_ready: bool,
    capacity: Capacity,
    spec: Arc<ServiceSpec>,
    /// Derived from `spec`.
    identity: Arc<Identity>,
    additional_ports: Vec<AdditionalPort>,
    needs: Arc<[Dependency]>,
}

/// The result of counting a request.
pub(crate) struct Entered {
    pub(crate) in_flight: InFlightGuard,
    /// It is the first after idleness, and is to be reported at once.
    pub(crate) poke: bool,
    /// It began this wake-up.
    pub(crate) starts_wake: bool,
    /// The wake-up that is under way.
    pub(crate) wake: Option<Arc<Wake>>,
    /// The load exceeds the existing pods' capacity, and is to be reported early.
    pub(crate) burst: bool,
}

impl Revision {
    /// `number` is unique in this process. `config` and `budgets` bound its queue.
    pub(crate) fn new(
        id: RevisionId,
        view: &ServiceView,
        number: u64,
        (config, budgets): (&Config, budgets::Budgets),
        retirement: &Arc<Retirement>,
        readiness: Option<Box<Readiness>>,
        metrics: Arc<Metrics>,
    ) -> Revision {
        let bounds = Bounds { waiting_max: config.held_per_revision_max, places_max: usize::MAX };
        let rule = Rule::in_mode(view.spec.container_concurrency, config.compat);
        let retiring = retirement.clone();
        let limiter = Limiter::new(bounds, rule, Some(Box::new(move |pod| retiring.end(number, pod))));
        let spec = view.spec.clone();
        let identity = identity(&id, &view.spec);
        let state = State {
            timeouts: spec.timeouts,
            progress_timeout: spec.progress_timeout,
            path: view.path,
            without_room: false,
            some_ready: false,
            capacity: Capacity::new(0, 0, &spec),
            spec,
            identity,
            additional_ports: Vec::new(),
            needs: Arc::default(),
        };
        Revision {
            id,
            port: view.port.clone(),
            pods: Pods::new(limiter.clone(), number, retirement.clone()),
            limiter,
            passed_through: readiness.as_ref().is_some_and(|readiness| readiness.settings.passthrough),
            paused: AtomicBool::new(false),
            watches_streams: AtomicBool::new(false),
            streams: OnceLock::new(),
            is_quiet: AtomicBool::new(false),
            metrics,
            readiness,
            plain: None,
            number,
            tls: None,
            rules: ArcSwapOption::empty(),
            state: RwLock::new(state),
            meter: Mutex::new(Meter::new()),
            last_used: AtomicI64::new(0),
            next_sample: AtomicI64::new(0),
            reported: AtomicU64::new(0),
            budgets,
            series: Series::default(),
            burst: Burst::default(),
            start_failures: Arc::default(),
            wakes: Mutex::default(),
            events: Mutex::default(),
            listed: AtomicBool::new(false),
            gone: AtomicBool::new(false),
            removed: CancellationToken::new(),
        }
    }

    pub(crate) fn apply(&self, view: &Arc<ServiceView>) {
        {
            let mut state = self.state.write();
            if !Arc::ptr_eq(&state.spec, &view.spec) {
                state.spec = view.spec.clone();
                state.timeouts = view.spec.timeouts;
                state.progress_timeout = view.spec.progress_timeout;
                state.identity = identity(&self.id, &view.spec);
            }
            state.path = view.path;
            state.without_room = view.over_limit > 0;
            let made = view.count(|pod| !pod.is_leaving());
            let ready = view.count(|pod| pod.takes_requests());
            state.capacity = Capacity::new(made, ready, &view.spec);
            state.some_ready = ready > 0;
            state.additional_ports.clone_from(&view.additional_ports);
            state.needs.clone_from(&view.needs);
        }
        self.watches_streams.store(view.spec.quiet_after.is_some(), Ordering::Relaxed);
        if !self.paused.swap(view.paused, Ordering::Relaxed) && view.paused {
            // Each of these requests then finds the revision paused.
            self.limiter.update(|admission, woken| admission.refuse_all(Refused::StartFailed, woken));
        }
        if let Some(readiness) = &self.readiness {
            return readiness.listed(view, self.selector());
        }
        // The platform has probed these pods, and all their sidecars are ours.
        let ready = view.ready_pods().map(|pod| {
            let secret = pod.secret.as_ref().and_then(|secret| secret.parse().ok());
            Pod::with_secret(pod.name.clone(), pod.address, Condition::new(true), secret)
        });
        let limit = Some(view.spec.container_concurrency).filter(|limit| *limit > 0);
        self.selector()(Share { pods: ready.collect(), limit }, view);
    }

    /// Sets the pods that get requests, which may end a wake-up or fail the queue.
    pub(crate) fn selector(&self) -> impl Select {
        |Share { pods, limit }, view: &ServiceView| {
            self.pods.choose(pods, limit);
            self.fail_queue_if_unstartable(view);
            if let Some(wake) = self.follow_wake(view) {
                wake.record(&self.metrics, &self.id);
                self.events.lock().starts.woke(wake.took());
            }
        }
    }

    /// Takes a pod out of the ready set until it passes a probe again.
    pub(crate) fn eject_unreachable(&self, key: PodKey) {
        if let Some((readiness, pod)) = self.readiness.as_ref().zip(self.pods.get(key)) {
            readiness.eject(&pod, self.selector());
        }
    }

    /// Asks for TLS if `address` is the TLS port of its pods.
    pub(crate) fn secure(&self, request: &mut http::Extensions, address: SocketAddr) {
        if let Some(tls) = self.tls.as_ref()
            && internal_tls::PORTS.contains(&address.port())
        {
            request.insert(tls.clone());
        }
    }

    /// The protocol that the app is declared to speak.
    pub(crate) fn protocol(&self) -> Option<Protocol> {
        self.plain.or_else(|| self.state.read().spec.protocol)
    }

    /// The app's port and protocol that the additional port `number` leads to in one pod.
    pub(crate) fn additional_target(&self, number: u16, pod: &PodName) -> Option<(u16, Option<Protocol>)> {
        let state = self.state.read();
        let port = state.additional_ports.iter().find(|port| port.number == number)?;
        Some((*port.targets.get(pod)?, port.protocol))
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused.load(Ordering::Relaxed)
    }

    /// Advances the current wake-up, and returns it if it has ended.
    fn follow_wake(&self, view: &ServiceView) -> Option<Arc<Wake>> {
        let mut wakes = self.wakes.lock();
        let wake = wakes.now.as_ref()?;
        if self.pods.is_empty() {
            if view.pods.iter().any(|pod| pod.is_starting()) {
                wake.ordered();
            }
            wakes.has_failed |= view.trouble.is_some();
            // The platform has given up, so the next request begins another wake-up.
            if wakes.has_failed && view.trouble.is_none() && view.pods.iter().all(|pod| pod.is_leaving()) {
                wakes.has_failed = false;
                wakes.now = None;
            }
            return None;
        }
        wake.ready(view.ready_pods().next().and_then(|first| first.start_took));
        let wake = wakes.now.take()?;
        wakes.has_failed = false;
        wakes.past.note(wake.took());
        Some(wake)
    }

    /// How long the current wake-up has lasted.
    pub(crate) fn waking_for(&self) -> Option<Duration> {
        self.wakes.lock().now.as_ref().map(|wake| wake.elapsed())
    }

    pub(crate) fn needs(&self) -> Arc<[Dependency]> {
        self.state.read().needs.clone()
    }

    /// Why its pods cannot be started.
    pub(crate) fn start_failure_text(&self) -> Option<String> {
        self.start_failures.text()
    }

    pub(crate) fn wait_limit(&self) -> Option<Duration> {
        self.state.read().spec.wait_limit
    }

    /// False for the view of a recreated revision, or of one on another port.
    pub(crate) fn is_shown_by(&self, view: &ServiceView) -> bool {
        self.port == view.port
    }

    /// The platform no longer has it.
    pub(crate) fn remove(&self) {
        if self.drains_on_removal() { self.removed.cancel() } else { self.retire() }
    }

    /// Whether it has a port of its own that is still being served.
    pub(crate) fn drains_on_removal(&self) -> bool {
        self.port.is_some() && !self.is_retired()
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.gone.load(Ordering::Relaxed)
    }

    /// Drops its pods and rejects its queue.
    pub(crate) fn retire(&self) {
        self.gone.store(true, Ordering::Relaxed);
        self.stop_probing();
        self.pods.retire();
        self.limiter.update(|admission, woken| admission.refuse_all(Refused::RevisionRemoved, woken));
    }

    pub(crate) fn stop_probing(&self) {
        if let Some(readiness) = &self.readiness {
            readiness.end();
        }
    }

    /// See [`passthrough`].
    pub(crate) fn is_passed_through(&self) -> bool {
        self.passed_through
    }

    /// Empties the queue, whose requests then find the revision's successor.
    pub(crate) fn hand_over_queue(&self) {
        self.limiter.update(|admission, woken| admission.refuse_all(Refused::RevisionRemoved, woken));
    }

    /// Rejects the queue because the process is draining.
    pub(crate) fn reject_queue(&self) {
        self.limiter.update(|admission, woken| admission.refuse_all(Refused::Draining, woken));
    }

    fn fail_queue_if_unstartable(&self, view: &ServiceView) {
        let trouble = if self.pods.is_empty() { view.trouble.as_ref() } else { None };
        if view.ready_pods().next().is_some() {
            self.events.lock().starts.has_ready_pod();
        }
        if let Some(kind) = self.start_failures.update(trouble) {
            self.events.lock().starts.failed();
            self.limiter.update(|admission, woken| admission.refuse_all(start_failure::refused(kind), woken));
        }
    }

    /// The refusal to give while pods cannot be started.
    pub(crate) fn start_failure(&self, client_is_owner: impl FnOnce() -> bool) -> Option<Refusal> {
        // A local cause names the command and its output; a cluster's is written for callers.
        self.start_failures.refusal(|| self.port.is_some() || client_is_owner())
    }

    /// Lets one request at a time queue despite a start failure, to trigger another start.
    pub(crate) fn trial(&self) -> Option<Trial> {
        self.start_failures.trial()
    }

    /// When a client that is refused now should come back.
    pub(crate) fn retry_after(&self) -> Duration {
        let wakes = self.wakes.lock();
        if let Some(wake) = &wakes.now {
            return wakes.past.retry_while_waking(wake.elapsed());
        }
        let oldest = self.limiter.read(|admission| admission.oldest_since());
        retry_while_busy(oldest.map_or(Duration::ZERO, |since| clock::now().since(since)))
    }

    /// True while no pod may be chosen.
    pub(crate) fn is_at_zero(&self) -> bool {
        self.pods.is_empty()
    }

    /// True while `--max-pods` keeps desired pods from starting.
    pub(crate) fn is_at_pod_limit(&self) -> bool {
        self.state.read().without_room
    }

    /// Its names, as telemetry has them.
    pub(crate) fn identity(&self) -> Arc<Identity> {
        self.state.read().identity.clone()
    }

    /// True if its pods have a concurrency limit, so that a slot is scarce.
    pub(crate) fn has_limit(&self) -> bool {
        self.state.read().spec.container_concurrency > 0
    }

    /// Its timeouts, and its progress timeout.
    pub(crate) fn timeouts(&self) -> (Timeouts, Option<Duration>) {
        let state = self.state.read();
        (state.timeouts, state.progress_timeout)
    }

    pub(crate) fn spec(&self) -> Arc<ServiceSpec> {
        self.state.read().spec.clone()
    }

    /// True if its connections stop counting once they are quiet.
    pub(crate) fn watches_streams(&self) -> bool {
        self.watches_streams.load(Ordering::Relaxed)
    }

    /// Watches a counted request's response or upgraded connection, if it may go quiet.
    pub(crate) fn open_stream(&self) -> Option<OpenStream> {
        self.watches_streams().then(|| self.streams.get_or_init(Arc::default).open())
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.is_quiet.load(Ordering::Relaxed)
    }

    fn check_quiet(&self, in_progress: u32) -> bool {
        let Some(streams) = self.streams.get() else { return false };
        let after = self.state.read().spec.quiet_after;
        let is_quiet = after.is_some_and(|after| streams.check_quiet(in_progress, after, clock::now()));
        self.is_quiet.store(is_quiet, Ordering::Relaxed);
        is_quiet
    }

    /// A slot on the direct path, when that is the path.
    pub(crate) fn direct_slot(&self) -> Option<Permit> {
        let direct = self.state.read().path == Path::Direct;
        if direct { self.limiter.take_beyond_limit() } else { None }
    }

    /// Counts a request until the guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> Entered {
        let (poke, in_flight) = {
            let mut meter = self.meter.lock();
            (meter.enter(clock::now()), meter.in_progress())
        };
        let burst = self.burst.begins(in_flight, self.state.read().capacity);
        let (starts_wake, wake) = if self.is_without_pods() { self.begin_wake() } else { (false, None) };
        Entered { in_flight: InFlightGuard { revision: self.clone() }, poke, starts_wake, wake, burst }
    }

    /// No pod is usable, and none is merely waiting for our probe.
    pub(crate) fn is_without_pods(&self) -> bool {
        self.pods.is_empty() && !self.state.read().some_ready
    }

    /// Would the next request begin a wake-up?
    pub(crate) fn is_asleep(&self) -> bool {
        self.is_without_pods() && self.wakes.lock().now.is_none()
    }

    /// The wake-up that is under way, and whether it begins here.
    fn begin_wake(&self) -> (bool, Option<Arc<Wake>>) {
        let mut wakes = self.wakes.lock();
        // A pod may have become ready since the check, and nothing would end this wake-up.
        if !self.is_without_pods() {
            return (false, None);
        }
        let begins = wakes.now.is_none();
        let wake = wakes.now.get_or_insert_with(|| Arc::new(Wake::begin()));
        (begins, Some(wake.clone()))
    }

    /// Whether a burst has grown since its last report.
    pub(crate) fn burst_begins(&self) -> bool {
        let in_flight = self.meter.lock().in_progress();
        self.burst.begins(in_flight, self.state.read().capacity)
    }

    /// The requests of a burst that are not reported yet.
    pub(crate) fn announce(&self) -> Option<MeterReport> {
        let mut meter = self.meter.lock();
        self.burst.announced(meter.in_progress());
        meter.announce_beyond(f64::from_bits(self.reported.load(Ordering::Relaxed)), clock::now())
    }

    /// The report for the past second, if there was activity.
    pub(crate) fn tick(&self) -> Option<MeterReport> {
        if self.gone.load(Ordering::Relaxed) {
            return None;
        }
        let mut meter = self.meter.lock();
        let mut report = meter.tick(clock::now())?;
        // Quiet connections still take slots, so they count in full as soon as anything else happens.
        if self.check_quiet(meter.in_progress()) && report.request_count == 0.0 {
            report.average_concurrency = 0.0;
        }
        self.burst.reported(meter.in_progress());
        self.reported.store(report.average_concurrency.to_bits(), Ordering::Relaxed);
        Some(report)
    }

    /// Whether the next tick may have a report.
    pub(crate) fn is_reported(&self) -> bool {
        !self.gone.load(Ordering::Relaxed) && self.meter.lock().is_tracked()
    }

    /// Marks it as tracked; false if it already was.
    pub(crate) fn list(&self) -> bool {
        !self.listed.swap(true, Ordering::Relaxed)
    }

    /// Ends [`Revision::list`].
    pub(crate) fn unlist(&self) -> bool {
        self.listed.swap(false, Ordering::Relaxed)
    }

    /// The average concurrency that was reported last.
    pub(crate) fn reported(&self) -> f64 {
        f64::from_bits(self.reported.load(Ordering::Relaxed))
    }

    /// Requests that are at pods.
    pub(crate) fn in_flight(&self) -> usize {
        self.limiter.read(Admission::running)
    }

    /// Requests at pods, and requests in the queue.
    pub(crate) fn level(&self) -> (usize, usize) {
        self.limiter.read(|admission| (admission.running(), admission.waiting()))
    }

    /// Whether a request is queued.
    pub(crate) fn is_waited_for(&self) -> bool {
        self.level().1 > 0
    }

    pub(crate) fn load(&self) -> RevisionLoad {
        self.limiter.read(|admission| RevisionLoad {
            revision: self.id.clone(),
            held: admission.waiting(),
            oldest_held_since: admission.oldest_since(),
            in_flight: admission.running(),
            pods: admission.pod_count(),
        })
    }
}

fn identity(id: &RevisionId, spec: &ServiceSpec) -> Arc<Identity> {
    Arc::new(Identity {
        namespace: id.namespace.clone(),
        service: spec.service.clone(),
        configuration: spec.configuration.clone(),
        revision: id.name.clone(),
        ..Identity::default()
    })
}

/// Counts a request until it is dropped.
pub(crate) struct InFlightGuard {
    revision: Arc<Revision>,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let now = clock::now();
        self.revision.last_used.store(now.unix_nanos(), Ordering::Relaxed);
        self.revision.meter.lock().leave(now);
    }
}
