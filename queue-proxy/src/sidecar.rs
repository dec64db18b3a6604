//! The state of one sidecar.

use crate::activity::{Entry, Span};
use crate::app_address::AppAddress;
use crate::config::Config;
use crate::options::Options;
use crate::proxy::{AppVersion, ProxySettings};
use crate::readiness::Prober;
use crate::responses::ResponseCounter;
use http_proxy::admission::drain::Drain;
use http_proxy::admission::limiter::Limiter;
use http_proxy::client::AppProtocol;
use http_proxy::message::trust::{Ranges, Trust};
use http_proxy::server::abandoned::Abandoned;
use http_proxy::server::graceful_close::Leave;
use http_proxy::server::worker::Worker;
use model::compat::Compat;
use model::moment::Moment;
use observe::Observer;
use parking_lot::Mutex;
use policy::admission::admit::Bounds;
use policy::admission::pick::Rule;
use policy::load::timeline::{Kind, Report, Timeline};
use runtime::clock;
use runtime::shutdown::Shutdown;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::SetOnce;

/// The load that background work adds to a report: it keeps the last pod, and asks for no other.
const BUSY_LOAD: f64 = 0.005;

pub(crate) struct Sidecar {
    pub(crate) config: Config,
    pub(crate) options: Options,
    pub(crate) settings: ProxySettings,
    /// Applies to requests without the peer secret.
    pub(crate) trust_without_secret: Trust,
    /// `None` = no limit.
    pub(crate) limiter: Option<Limiter>,
    /// `None` with a limit, and in strict mode.
    pub(crate) responses: Option<ResponseCounter>,
    pub(crate) abandoned: Abandoned,
    pub(crate) drain: Drain,
    pub(crate) app: AppAddress,
    prober: Prober,
    pub(crate) app_version: AppVersion,
    /// Metrics, traces and the request log.
    pub(crate) observer: Observer,
    /// Ends the connections of the main port.
    pub(crate) closing: Shutdown,
    /// Ends upgraded connections: gracefully first, then by force.
    pub(crate) tunnels: Shutdown,
    /// Set when the last request and tunnel of a drain have ended.
    pub(crate) finished: SetOnce<()>,
    timeline: Mutex<Timeline>,
    /// Set once an invalid lease has been logged.
    pub(crate) invalid_lease_logged: OnceLock<()>,
}

impl Sidecar {
    pub(crate) fn new(mut config: Config, options: Options, observer: Observer) -> Sidecar {
        config.readiness.detect_http2 |= options.app_protocol == AppProtocol::H2c;
        let limiter = (config.container_concurrency > 0).then(|| {
            let limit = config.container_concurrency;
            let places = (limit as usize).saturating_add(config.queue_depth);
            let bounds = Bounds { waiting_max: usize::MAX, places_max: places };
            let limiter = Limiter::new(bounds, Rule::FirstFree, None);
            limiter.update(|admission, woken| admission.add_pod(Some(limit), woken));
            let queue = limiter.clone();
            observer.read_depth(move || queue.read(|admission| (admission.running() + admission.waiting()) as u64));
            limiter
        });
        let timeline = Mutex::new(Timeline::new(clock::now()));
        let prober = Prober::new(&config.readiness, config.compat, config.in_pod).embedded(options.embedded);
        let drain = Drain::new(config.drain);
        Sidecar {
            settings: ProxySettings::new(config.compat, &options, &observer),
            trust_without_secret: Trust { peers: Ranges::nobody(), ..config.trust.clone() },
            app: AppAddress::new(config.app, &options.app_fallbacks),
            responses: (limiter.is_none() && config.compat == Compat::Better).then(ResponseCounter::default),
            config,
            options,
            limiter,
            abandoned: Abandoned::default(),
            drain,
            prober,
            app_version: AppVersion::default(),
            observer,
            closing: Shutdown::new(),
            tunnels: Shutdown::new(),
            finished: SetOnce::new(),
            timeline,
            invalid_lease_logged: OnceLock::new(),
        }
    }

    /// Whether the app listens and passes its probes.
    pub(crate) async fn probe(&self, worker: &Worker) -> bool {
        self.app.find().await && self.prober.probe(worker, &self.closing).await
    }

    /// Counts a request until the guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>, proxied: bool, span: impl FnOnce() -> Span, at: Moment) -> InFlightGuard {
        let kind = if proxied { Kind::Proxied } else { Kind::Direct };
        self.timeline.lock().enter(at, kind);
        let entry = self.options.activity.as_ref().map(|activity| activity.enter(at, span()));
        InFlightGuard { sidecar: self.clone(), entry, kind, left: false }
    }

    /// Sets the busy lease to end after `span`. Zero ends it now.
    pub(crate) fn lease(&self, span: Duration) {
        let now = clock::now();
        let until = (!span.is_zero()).then(|| now + span);
        self.timeline.lock().busy(now, until);
        self.drain.hold(until);
        self.options.activity.iter().for_each(|activity| activity.set_lease(until));
    }

    /// The lease's remaining time.
    pub(crate) fn leased(&self) -> Duration {
        self.drain.held().map_or(Duration::ZERO, |until| until.since(clock::now()))
    }

    /// The number of free slots, reported in handbacks.
    pub(crate) fn free_slots(&self) -> u64 {
        let Some(limiter) = &self.limiter else { return u64::from(u32::MAX) };
        limiter.read(|admission| admission.free().unwrap_or(u64::from(u32::MAX)))
    }

    pub(crate) fn report(&self) -> Report {
        let mut timeline = self.timeline.lock();
        let mut report = match self.config.compat {
            Compat::Better => timeline.report_measured(clock::now()),
            Compat::Strict => timeline.report(clock::now()),
        };
        if self.options.activity.as_ref().is_some_and(|activity| activity.is_busy()) {
            report.average_concurrency = report.average_concurrency.max(report.average_proxied_concurrency + BUSY_LOAD);
            report.request_count = report.request_count.max(report.proxied_request_count + BUSY_LOAD);
        }
        report
    }
}

/// Counts a request for the autoscaler until dropped.
pub(crate) struct InFlightGuard {
    sidecar: Arc<Sidecar>,
    entry: Option<Entry>,
    kind: Kind,
    left: bool,
}

impl InFlightGuard {
    /// See [`Timeline::take_over`].
    pub(crate) fn take_over(&mut self) {
        if std::mem::replace(&mut self.kind, Kind::Direct) == Kind::Proxied {
            self.sidecar.timeline.lock().take_over(clock::now());
        }
    }

    /// Counts a GET as endless once its response shows that, and then returns what ends it.
    #[inline]
    pub(crate) fn responded(&mut self, is_event_stream: impl FnOnce() -> bool) -> Option<Leave> {
        let entry = self.entry.as_mut().filter(|entry| entry.span != Span::Finite && is_event_stream())?;
        let activity = self.sidecar.options.activity.as_ref()?;
        activity.leave(std::mem::replace(entry, activity.enter(clock::now(), Span::Endless)));
        Some(Box::pin(self.sidecar.options.owner_stops.clone()?.cancelled_owned()))
    }

    /// Like dropping the guard, but without reading the clock.
    pub(crate) fn leave(mut self, at: Moment) {
        self.left = true;
        self.sidecar.timeline.lock().leave(at, self.kind);
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        if let Some(entry) = self.entry {
            self.sidecar.options.activity.iter().for_each(|activity| activity.leave(entry));
        }
        if !self.left {
            self.sidecar.timeline.lock().leave(clock::now(), self.kind);
        }
    }
}
