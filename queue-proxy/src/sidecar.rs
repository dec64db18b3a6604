//! The state of one sidecar.

use crate::activity::{Entry, Lifespan};
use crate::app_address::AppAddress;
use crate::awake::Awake;
use crate::config::Config;
use crate::proxy::{AppVersion, ProxySettings};
use crate::readiness::Prober;
use crate::responses::ResponseCounter;
use crate::retire::Retirement;
use http_proxy::admission::drain::Drain;
use http_proxy::admission::limiter::Limiter;
use http_proxy::client::AppProtocol;
use http_proxy::message::trust::{Ranges, Trust};
use http_proxy::server::abandoned::Abandoned;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::graceful_close::Leave;
use http_proxy::server::serve::dismissal::Dismissal;
use http_proxy::server::worker::Worker;
use model::compat::Compat;
use model::moment::Moment;
use parking_lot::Mutex;
use policy::admission::admit::Bounds;
use policy::admission::pick::Rule;
use policy::load::timeline::{Kind, Report, Timeline};
use request_telemetry::Observer;
use runtime::clock;
use runtime::shutdown::Shutdown;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{SetOnce, watch};
use tokio_util::sync::CancellationToken;

/// The load that background work adds to a report. It is enough to keep the last pod, and too little to add another.
const BUSY_LOAD: f64 = 0.005;
/// How long a gRPC response may go on when the owner shuts down. A unary call's head comes just before its message and
/// its status.
const RPC_STOP_GRACE: Duration = Duration::from_secs(1);

/// The state that a sidecar's requests, ports and background tasks share.
pub(crate) struct Sidecar {
    pub(crate) config: Config,
    pub(crate) settings: ProxySettings,
    /// The trust that applies to a request without the peer secret: no peer is trusted.
    pub(crate) trust_without_secret: Trust,
    /// The slots and their queue, or `None` without a concurrency limit.
    pub(crate) limiter: Option<Limiter>,
    /// The response counts for the autoscaler. They are kept only in the default mode, without a concurrency limit.
    pub(crate) responses: Option<ResponseCounter>,
    /// The requests on which the app still works although their clients have left.
    pub(crate) abandoned: Abandoned,
    pub(crate) awake: Awake,
    /// The drain's phase and quiet period. It also keeps the busy lease's expiry, because a lease holds a drain back.
    pub(crate) drain: Drain,
    /// Cancelled at SIGTERM. Unlike the hook's call, that cannot be undone.
    pub(crate) terminated: CancellationToken,
    /// Whether probes pass in spite of the drain. See [`crate::last_resort`].
    pub(crate) is_last_resort: AtomicBool,
    pub(crate) retirement: Retirement,
    /// Closes the main port's direct connections. See [`crate::dismiss`].
    pub(crate) dismissals: watch::Sender<Dismissal>,
    pub(crate) app: AppAddress,
    prober: Prober,
    pub(crate) app_version: AppVersion,
    /// Metrics, traces and the request log.
    pub(crate) observer: Observer,
    /// The shutdown handle of the main port and its connections. It drains when a drain's quiet period has ended.
    pub(crate) connections: Shutdown,
    /// The shutdown handle of upgraded connections. Draining asks them to close, and stopping cuts them off.
    pub(crate) tunnels: Shutdown,
    /// Set when the last request and tunnel of a drain have ended, or at its deadline.
    pub(crate) drain_finished: SetOnce<()>,
    /// The requests in flight over time, from which the reports are made.
    timeline: Mutex<Timeline>,
    /// Set once an invalid lease has been logged.
    pub(crate) invalid_lease_logged: OnceLock<()>,
}

impl Sidecar {
    pub(crate) fn new(mut config: Config, observer: Observer) -> Sidecar {
        if config.app_protocol == AppProtocol::H2c {
            config.readiness.detect_http2 = true;
        }
        if config.stream_grace.is_some() || config.drains_sessions || config.last_resort.is_some() {
            // Only this record tells streams from other requests.
            config.activity.get_or_insert_default();
        }
        let limiter = new_limiter(&config, &observer);
        let timeline = Mutex::new(Timeline::new(clock::now()));
        let prober = Prober::new(&config.readiness, config.compat, config.in_pod).with_embedded(config.embedded);
        let drain = Drain::new(config.drain);
        let counts_responses = limiter.is_none() && config.compat == Compat::Better;
        Sidecar {
            settings: ProxySettings::new(&config),
            trust_without_secret: Trust { peers: Ranges::nobody(), ..config.trust.clone() },
            app: AppAddress::new(config.app, &config.app_fallbacks, &config.app_sources),
            responses: if counts_responses { Some(ResponseCounter::default()) } else { None },
            awake: config.activity.as_ref().map(|activity| activity.awake.clone()).unwrap_or_default(),
            config,
            limiter,
            abandoned: Abandoned::default(),
            drain,
            terminated: CancellationToken::new(),
            is_last_resort: AtomicBool::new(false),
            retirement: Retirement::default(),
            dismissals: watch::Sender::new(Dismissal::AfterLinger),
            prober,
            app_version: AppVersion::default(),
            observer,
            connections: Shutdown::new(),
            tunnels: Shutdown::new(),
            drain_finished: SetOnce::new(),
            timeline,
            invalid_lease_logged: OnceLock::new(),
        }
    }

    /// Returns whether the app listens and passes its probes.
    pub(crate) async fn probe(&self, worker: &Worker) -> bool {
        self.app.find().await && self.prober.probe(worker, &self.connections).await
    }

    /// Counts a request until the guard is dropped. `is_proxied` says that an activator counts the request too.
    /// `lifespan` is called only if the sidecar records its activity.
    pub(crate) fn count_request(
        self: &Arc<Self>,
        is_proxied: bool,
        lifespan: impl FnOnce() -> Lifespan,
        at: Moment,
    ) -> InFlightGuard {
        let kind = if is_proxied { Kind::Proxied } else { Kind::Direct };
        self.timeline.lock().enter(at, kind);
        let entry = self.config.activity.as_ref().map(|activity| activity.enter(at, lifespan()));
        InFlightGuard { sidecar: self.clone(), entry, kind, has_left_timeline: false }
    }

    /// Whether any request or stream is open. Only a sidecar that records its activity knows.
    pub(crate) fn has_open_requests(&self) -> bool {
        self.config.activity.as_ref().is_some_and(|open| open.endless() + open.requests() > 0)
    }

    /// Sets the busy lease to end after `duration`. A duration of zero ends the lease now.
    pub(crate) fn set_lease(&self, duration: Duration) {
        let now = clock::now();
        let until = if duration.is_zero() { None } else { Some(now + duration) };
        self.timeline.lock().busy(now, until);
        self.drain.hold(until);
        if let Some(activity) = &self.config.activity {
            activity.set_lease(until);
        }
    }

    pub(crate) fn lease_remaining(&self) -> Duration {
        self.drain.held().map_or(Duration::ZERO, |until| until.since(clock::now()))
    }

    /// Returns the number of free slots, to report to activators. Without a concurrency limit it is `u32::MAX`.
    pub(crate) fn free_slots(&self) -> u64 {
        let Some(limiter) = &self.limiter else { return u64::from(u32::MAX) };
        limiter.read(|admission| admission.free().unwrap_or(u64::from(u32::MAX)))
    }

    /// Returns the load since the previous report, and starts the next period.
    pub(crate) fn take_load(&self) -> Report {
        let mut timeline = self.timeline.lock();
        let now = clock::now();
        let overfull_share = timeline.overfull_share(now);
        let mut report = match self.config.compat {
            Compat::Better => timeline.report_measured(now),
            Compat::Strict => timeline.report(now),
        };
        if self.config.compat == Compat::Better
            && let Some(capacity) = self.retirement.end_second(report.average_concurrency, overfull_share, now)
        {
            timeline.set_capacity(capacity);
        }
        // A pod that is leaving takes its work with it.
        let is_working = self.awake.cause().is_some() && !self.terminated.is_cancelled();
        if is_working || self.config.activity.as_ref().is_some_and(|activity| activity.has_lease()) {
            // The autoscaler subtracts the proxied load, which activators report too, so the busy load comes on top.
            report.average_concurrency = report.average_concurrency.max(report.average_proxied_concurrency + BUSY_LOAD);
            report.request_count = report.request_count.max(report.proxied_request_count + BUSY_LOAD);
        }
        report
    }
}

/// Builds the limiter and lets the observer read how many requests run or wait. Returns `None` if there is no
/// concurrency limit.
fn new_limiter(config: &Config, observer: &Observer) -> Option<Limiter> {
    let limit = config.container_concurrency;
    if limit == 0 {
        return None;
    }
    // Each request takes a place, whether it runs or waits. That total is the only bound on the queue.
    let places_max = (limit as usize).saturating_add(config.queue_depth);
    let limiter = Limiter::new(Bounds { waiting_max: usize::MAX, places_max }, Rule::FirstFree, None);
    // A limiter shares out the slots of several pods. Here the app is its only pod.
    limiter.update(|admission, woken| admission.add_pod(Some(limit), woken));
    let observed = limiter.clone();
    observer.read_depth(move || observed.read(|admission| (admission.running() + admission.waiting()) as u64));
    Some(limiter)
}

/// Counts a request for the autoscaler until dropped.
pub(crate) struct InFlightGuard {
    sidecar: Arc<Sidecar>,
    /// The request's entry in the sidecar's activity, if the sidecar records that.
    entry: Option<Entry>,
    /// Whether the request is proxied, which means that an activator counts it too, or direct.
    kind: Kind,
    /// Whether [`InFlightGuard::leave`] has run, so that the drop must not end the request a second time.
    has_left_timeline: bool,
}

impl InFlightGuard {
    /// Counts a proxied request as direct from now on, because its activator no longer counts it.
    pub(crate) fn count_as_direct(&mut self) {
        if self.kind == Kind::Proxied {
            self.kind = Kind::Direct;
            self.sidecar.timeline.lock().take_over(clock::now());
        }
    }

    /// Offers the connection of a direct request for retirement.
    #[cold]
    pub(crate) fn consider_retiring(&self, downstream: &Downstream) {
        if self.kind == Kind::Direct {
            let in_flight = self.sidecar.timeline.lock().in_progress();
            self.sidecar.retirement.consider(downstream, in_flight);
        }
    }

    /// Counts a GET as endless if its response is an event stream. In that case, returns a future that completes when
    /// the sidecar's owner shuts down and the stream must end.
    #[inline]
    pub(crate) fn track_event_stream(&mut self, is_event_stream: impl FnOnce() -> bool) -> Option<Leave> {
        if self.entry?.lifespan == Lifespan::Finite || !is_event_stream() {
            return None;
        }
        let owner_stops = self.count_as_endless()?;
        Some(Box::pin(owner_stops.cancelled_owned()))
    }

    /// The same for a gRPC or Connect call whose response has begun. Nothing tells a watch from a call that will end.
    pub(crate) fn track_rpc_stream(&mut self) -> Option<Leave> {
        let owner_stops = self.count_as_endless()?;
        // In strict mode the call could not get a status, and would seem to have ended well.
        if !self.sidecar.settings.grpc_errors {
            return None;
        }
        Some(Box::pin(async move {
            owner_stops.cancelled().await;
            tokio::time::sleep(RPC_STOP_GRACE).await;
        }))
    }

    /// Returns the token that the sidecar's owner cancels when it shuts down, if there is an owner.
    fn count_as_endless(&mut self) -> Option<CancellationToken> {
        let entry = self.entry.as_mut()?;
        let activity = self.sidecar.config.activity.as_ref()?;
        let endless_entry = activity.enter(clock::now(), Lifespan::Endless);
        activity.leave(*entry);
        *entry = endless_entry;
        self.sidecar.config.owner_stops.clone()
    }

    /// Stops counting the request at `at`. Dropping the guard does the same, but has to read the clock.
    pub(crate) fn leave(mut self, at: Moment) {
        self.has_left_timeline = true;
        self.sidecar.timeline.lock().leave(at, self.kind);
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        if let Some(entry) = self.entry
            && let Some(activity) = &self.sidecar.config.activity
        {
            activity.leave(entry);
        }
        if !self.has_left_timeline {
            self.sidecar.timeline.lock().leave(clock::now(), self.kind);
        }
    }
}
