//! The state of one revision: its queue, its pods and its load.
//!
//! A *view* is what the platform currently reports of a revision. This file applies views to a [`Revision`]. [`load`]
//! counts the revision's requests, and [`waking`] follows its wake-ups. The tasks that act on a revision are in
//! [`crate::probing`] and [`crate::stats`].

pub(crate) mod budgets;
mod burst;
pub(crate) mod condition;
pub(crate) mod internal_tls;
pub(crate) mod load;
pub(crate) mod passthrough;
mod pinning;
pub(crate) mod plain;
pub(crate) mod pods;
pub(crate) mod probe_budget;
pub(crate) mod readiness;
pub(crate) mod retirement;
pub(crate) mod share;
pub(crate) mod start_failure;
pub(crate) mod sticky;
pub(crate) mod wake;
mod waking;

use crate::config::Config;
use crate::metrics::Metrics;
use crate::revision::burst::{Burst, Capacity};
use crate::revision::condition::Condition;
use crate::revision::pods::{Pod, Pods};
use crate::revision::readiness::{Readiness, ShareCallback};
use crate::revision::retirement::Retirement;
use crate::revision::share::Share;
use crate::revision::start_failure::{StartFailures, Trial};
use crate::revision::waking::Wakes;
use crate::traffic::Events;
use arc_swap::ArcSwapOption;
use http_proxy::admission::limiter::{Limiter, Permit};
use http_proxy::body::quiet::Streams;
use http_proxy::net::tls::upstream::UpstreamTls;
use http_proxy::server::refusal::Refusal;
use model::revision::{RevisionId, Timeouts};
use model::service::{AdditionalPort, Barred, Dependency, OwnPort, Path, PodName, Protocol, ServiceSpec, ServiceView};
use parking_lot::{Mutex, RwLock};
use policy::admission::admit::{Bounds, PodKey, Refused};
use policy::admission::pick::Rule;
use policy::load::timeline::Meter;
use request_telemetry::Identity;
use request_telemetry::metrics::Series;
use routes::service::ServiceRules;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A revision that Zeroscale scales, or a [`plain`] upstream.
///
/// The fields that every request touches come first, because cache misses matter with 10,000 revisions.
#[repr(C)]
pub(crate) struct Revision {
    /// The queue and the pods' slots.
    pub(crate) limiter: Limiter,
    /// The request metrics.
    pub(crate) series: Series,
    /// Whether requests to the pods use mesh [`passthrough`].
    uses_passthrough: bool,
    is_paused: AtomicBool,
    passes_forwarded_for: AtomicBool,
    /// Spares most requests the look at [`Revision::barred`].
    bars_callers: AtomicBool,
    barred: ArcSwapOption<Barred>,
    /// Whether the spec sets `quiet_after`.
    watches_streams: AtomicBool,
    /// The protocol of a [`plain`] upstream; `None` for a revision that Zeroscale scales.
    pub(crate) plain: Option<Protocol>,
    /// Set for a [`plain`] upstream that speaks TLS.
    pub(crate) backend_tls: Option<Arc<UpstreamTls>>,
    /// The service's static responses, waiting page and session affinity.
    pub(crate) rules: ArcSwapOption<ServiceRules>,
    state: RwLock<State>,
    pub(crate) pods: Pods,
    /// Measures the load for the autoscaler.
    meter: Mutex<Meter>,
    /// When the last request ended, in Unix nanoseconds.
    pub(crate) last_used: AtomicI64,
    /// The earliest time at which another request is sampled as the "last request", in Unix nanoseconds.
    pub(crate) next_sample: AtomicI64,
    /// Where the clients of a sticky service carry their tags.
    pub(crate) sticky: ArcSwapOption<sticky::Carrier>,
    /// The pods of the clients' addresses, if the affinity is by address. It outlasts each change of the rules.
    pub(crate) addresses: OnceLock<Arc<sticky::Carrier>>,
    pub(crate) id: RevisionId,
    /// A number that is unique in this process. `id` is not, because a recreated revision has the same one.
    pub(crate) number: u64,
    /// The revision's own port at the activator, where requests are routed by port.
    pub(crate) port: Option<OwnPort>,
    /// The settings for TLS to the pods, if the platform may list the pods' TLS ports.
    pub(crate) tls: Option<Arc<UpstreamTls>>,
    /// The state of the activator's probes; `None` if the platform probes the pods itself.
    pub(crate) readiness: Option<Box<Readiness>>,
    metrics: Arc<Metrics>,
    pub(crate) budgets: budgets::Budgets,
    pub(crate) burst: Burst,
    /// The average concurrency in the last tick's report, as the bits of an `f64`.
    reported_concurrency: AtomicU64,
    /// The responses and upgraded connections that may go quiet.
    streams: OnceLock<Arc<Streams>>,
    /// Whether the revision had only quiet connections at the last tick.
    is_quiet: AtomicBool,
    start_failures: Arc<StartFailures>,
    wakes: Mutex<Wakes>,
    pub(crate) events: Mutex<Events>,
    /// Whether the revision is in the list of revisions to report. It changes only under that list's lock.
    is_listed: AtomicBool,
    is_retired: AtomicBool,
    /// Cancelled to drain the revision's own port. The end of that drain retires the revision.
    pub(crate) removed: CancellationToken,
}

/// What the revision keeps of the platform's latest view.
struct State {
    /// This and `progress_timeout` are copied out of `spec`, because every request reads them.
    timeouts: Timeouts,
    progress_timeout: Option<Duration>,
    /// Whether requests take the direct path or go through the queue.
    path: Path,
    /// Whether `--max-pods` keeps desired pods from starting.
    is_at_pod_limit: bool,
    /// Whether the platform lists a ready pod.
    has_ready_pod: bool,
    capacity: Capacity,
    spec: Arc<ServiceSpec>,
    /// The names for telemetry, derived from `spec`.
    identity: Arc<Identity>,
    additional_ports: Vec<AdditionalPort>,
    /// The services that this one depends on.
    needs: Arc<[Dependency]>,
}

impl Revision {
    /// Creates a revision without pods. `number` must be unique in this process. `config` and `budgets` bound the
    /// queue.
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
        let balancing_rule = Rule::in_mode(view.spec.container_concurrency, config.compat);
        // The limiter calls back when the last request of a removed pod has ended.
        let limiter_retirement = retirement.clone();
        let limiter =
            Limiter::new(bounds, balancing_rule, Some(Box::new(move |pod| limiter_retirement.end(number, pod))));
        let spec = view.spec.clone();
        let identity = identity(&id, &view.spec);
        let state = State {
            timeouts: spec.timeouts,
            progress_timeout: spec.progress_timeout,
            path: view.path,
            is_at_pod_limit: false,
            has_ready_pod: false,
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
            uses_passthrough: readiness.as_ref().is_some_and(|readiness| readiness.settings.passthrough),
            is_paused: AtomicBool::new(false),
            passes_forwarded_for: AtomicBool::new(view.passes_forwarded_for),
            bars_callers: AtomicBool::new(view.network.barred.is_some()),
            barred: ArcSwapOption::new(view.network.barred.clone()),
            watches_streams: AtomicBool::new(false),
            streams: OnceLock::new(),
            is_quiet: AtomicBool::new(false),
            metrics,
            readiness,
            plain: None,
            backend_tls: None,
            number,
            tls: None,
            rules: ArcSwapOption::empty(),
            sticky: ArcSwapOption::empty(),
            addresses: OnceLock::new(),
            state: RwLock::new(state),
            meter: Mutex::new(Meter::new()),
            last_used: AtomicI64::new(0),
            next_sample: AtomicI64::new(0),
            reported_concurrency: AtomicU64::new(0),
            budgets,
            series: Series::default(),
            burst: Burst::default(),
            start_failures: Arc::default(),
            wakes: Mutex::default(),
            events: Mutex::default(),
            is_listed: AtomicBool::new(false),
            is_retired: AtomicBool::new(false),
            removed: CancellationToken::new(),
        }
    }

    /// Applies the platform's latest view.
    pub(crate) fn apply(&self, view: &Arc<ServiceView>) {
        // Before any request can get one of the view's pods.
        self.barred.store(view.network.barred.clone());
        self.bars_callers.store(view.network.barred.is_some(), Ordering::Relaxed);
        self.update_state(view);
        self.watches_streams.store(view.spec.quiet_after.is_some(), Ordering::Relaxed);
        self.passes_forwarded_for.store(view.passes_forwarded_for, Ordering::Relaxed);
        let was_paused = self.is_paused.swap(view.paused, Ordering::Relaxed);
        if view.paused && !was_paused {
            // Any reason will do: a refused request finds the revision paused, and tells its client that instead.
            self.refuse_queue(Refused::StartFailed);
        }
        if let Some(readiness) = &self.readiness {
            readiness.apply(view, self.share_applier());
            return;
        }
        // Without `readiness`, the platform has probed the pods itself, and they all have Zeroscale's sidecar.
        let pods = view.ready_pods().map(|pod| Pod::listed(pod, Condition::with_zeroscale_sidecar()));
        let limit = Some(view.spec.container_concurrency).filter(|limit| *limit > 0);
        self.apply_share(Share { pods: pods.collect(), limit }, view);
    }

    fn update_state(&self, view: &ServiceView) {
        let mut state = self.state.write();
        if !Arc::ptr_eq(&state.spec, &view.spec) {
            state.spec = view.spec.clone();
            state.timeouts = view.spec.timeouts;
            state.progress_timeout = view.spec.progress_timeout;
            state.identity = identity(&self.id, &view.spec);
        }
        state.path = view.path;
        state.is_at_pod_limit = view.over_limit > 0;
        let pods = view.count(|pod| !pod.is_leaving());
        let ready = view.count(|pod| pod.takes_requests());
        state.capacity = Capacity::new(pods, ready, &view.spec);
        state.has_ready_pod = ready > 0;
        state.additional_ports.clone_from(&view.additional_ports);
        state.needs.clone_from(&view.needs);
    }

    /// Returns the callback through which [`Readiness`] applies a new [`Share`] of pods to this revision.
    pub(crate) fn share_applier(&self) -> impl ShareCallback {
        |share, view: &ServiceView| self.apply_share(share, view)
    }

    /// Sets the pods that get requests. This may end a wake-up, or fail the queue if no pod can be started.
    fn apply_share(&self, share: Share, view: &ServiceView) {
        self.pods.set_active(share.pods, share.limit);
        self.fail_queue_if_unstartable(view);
        if let Some(wake) = self.advance_wake(view) {
            wake.record(&self.metrics, &self.id);
            self.events.lock().starts.woke(wake.took());
        }
    }

    /// Records whether pods can be started, and refuses the queued requests after a new failure.
    fn fail_queue_if_unstartable(&self, view: &ServiceView) {
        // A failed start matters only while no other pod serves.
        let failure = if self.pods.is_empty() { view.start_failure.as_ref() } else { None };
        if view.ready_pods().next().is_some() {
            // This call ends a series of failed starts.
            self.events.lock().starts.note_ready_pod();
        }
        if let Some(kind) = self.start_failures.update(failure) {
            self.events.lock().starts.failed();
            self.refuse_queue(start_failure::refused(kind));
        }
    }

    /// Takes an unreachable pod out of this activator's share until it passes a probe again.
    pub(crate) fn eject_unreachable(&self, key: PodKey) {
        if let Some(readiness) = &self.readiness
            && let Some(pod) = self.pods.get(key)
        {
            readiness.eject(&pod, self.share_applier());
        } else if let Some(pod) = self.pods.draining(key) {
            pod.condition.record_failure();
        }
    }

    /// Returns whether `view` can be applied to this revision. A view with another own port describes a revision that
    /// was recreated or moved, and needs a new `Revision`.
    pub(crate) fn can_apply_view(&self, view: &ServiceView) -> bool {
        self.port == view.port
    }

    /// Retires a revision that the platform no longer lists. If it has its own port, that port drains first.
    pub(crate) fn remove(&self) {
        if self.drains_on_removal() {
            self.removed.cancel();
        } else {
            self.retire();
        }
    }

    /// Returns whether the revision has its own port, and that port is still served.
    pub(crate) fn drains_on_removal(&self) -> bool {
        self.port.is_some() && !self.is_retired()
    }

    /// Removes all pods for good, and rejects the queue.
    pub(crate) fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
        self.stop_probing();
        self.pods.retire();
        self.refuse_queue(Refused::RevisionRemoved);
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }

    pub(crate) fn stop_probing(&self) {
        if let Some(readiness) = &self.readiness {
            readiness.stop();
        }
    }

    /// Empties the queue. Each request reacts to `RevisionRemoved` by moving to the revision's successor.
    pub(crate) fn hand_over_queue(&self) {
        self.refuse_queue(Refused::RevisionRemoved);
    }

    /// Rejects the queue because the process is draining.
    pub(crate) fn reject_queue(&self) {
        self.refuse_queue(Refused::Draining);
    }

    fn refuse_queue(&self, reason: Refused) {
        self.limiter.update(|admission, woken| admission.refuse_all(reason, woken));
    }

    /// Returns the refusal for a request while pods cannot be started.
    pub(crate) fn start_failure(&self, client_is_owner: impl FnOnce() -> bool) -> Option<Refusal> {
        // The cause names the app's command and output, or its container and image.
        self.start_failures.refusal(client_is_owner)
    }

    /// Returns why pods cannot be started.
    pub(crate) fn start_failure_text(&self) -> Option<String> {
        self.start_failures.text()
    }

    /// Lets one request at a time queue despite a start failure, to trigger another start.
    pub(crate) fn begin_trial(&self) -> Option<Trial> {
        self.start_failures.trial()
    }

    /// Takes a slot without queueing, if the revision uses the direct path and has a pod. The concurrency limit is
    /// ignored, because the sidecars enforce it on that path.
    pub(crate) fn direct_slot(&self) -> Option<Permit> {
        let is_direct = self.state.read().path == Path::Direct;
        if is_direct { self.limiter.take_beyond_limit() } else { None }
    }

    /// Returns the settings for a connection to `address`, if that uses TLS.
    #[inline]
    pub(crate) fn tls_for(&self, address: SocketAddr) -> Option<Arc<UpstreamTls>> {
        let internal = if internal_tls::PORTS.contains(&address.port()) { self.tls.as_ref() } else { None };
        self.backend_tls.as_ref().or(internal).cloned()
    }

    /// Returns the protocol that the app is declared to speak.
    pub(crate) fn protocol(&self) -> Option<Protocol> {
        self.plain.or_else(|| self.state.read().spec.protocol)
    }

    /// Returns the app's port and protocol that the additional port `number` leads to in one pod.
    pub(crate) fn additional_target(&self, number: u16, pod: &PodName) -> Option<(u16, Option<Protocol>)> {
        let state = self.state.read();
        let port = state.additional_ports.iter().find(|port| port.number == number)?;
        let app_port = *port.targets.get(pod)?;
        Some((app_port, port.protocol))
    }

    /// Returns whether this is a [`plain`] upstream, which Zeroscale does not scale.
    #[inline]
    pub(crate) fn is_plain(&self) -> bool {
        self.plain.is_some()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    #[inline]
    pub(crate) fn barred(&self) -> Option<Arc<Barred>> {
        if self.bars_callers.load(Ordering::Relaxed) { self.barred.load_full() } else { None }
    }

    pub(crate) fn passes_forwarded_for(&self) -> bool {
        self.passes_forwarded_for.load(Ordering::Relaxed)
    }

    /// Returns whether requests to the pods use mesh [`passthrough`].
    pub(crate) fn uses_passthrough(&self) -> bool {
        self.uses_passthrough
    }

    /// Returns whether this activator has no pod to send requests to.
    pub(crate) fn is_at_zero(&self) -> bool {
        self.pods.is_empty()
    }

    /// Returns whether `--max-pods` keeps desired pods from starting.
    pub(crate) fn is_at_pod_limit(&self) -> bool {
        self.state.read().is_at_pod_limit
    }

    /// Returns whether the pods have a concurrency limit.
    pub(crate) fn has_limit(&self) -> bool {
        self.state.read().spec.container_concurrency > 0
    }

    /// Returns the request timeouts and the progress timeout.
    pub(crate) fn timeouts(&self) -> (Timeouts, Option<Duration>) {
        let state = self.state.read();
        (state.timeouts, state.progress_timeout)
    }

    pub(crate) fn wait_limit(&self) -> Option<Duration> {
        self.state.read().spec.wait_limit
    }

    pub(crate) fn needs(&self) -> Arc<[Dependency]> {
        self.state.read().needs.clone()
    }

    /// Returns the revision's names for telemetry.
    pub(crate) fn identity(&self) -> Arc<Identity> {
        self.state.read().identity.clone()
    }

    pub(crate) fn spec(&self) -> Arc<ServiceSpec> {
        self.state.read().spec.clone()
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
