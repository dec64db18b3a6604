//! The metrics, trace and log entry of one request.

use super::component::Component;
use super::identity::Identity;
use super::metrics::{Labels, Registry, Series, Status};
use super::observer::Inner;
use super::request_log::Captured;
use super::trace::{Ended, RequestTrace};
use http_proxy::message::fields::Fields;
use model::compat::Compat;
use model::moment::Moment;
use runtime::clock;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The status for a client disconnect, as in nginx.
const CLIENT_GONE: u16 = 499;
const TIMED_OUT: u16 = 504;
const CUT: u16 = 500;
const SWITCHED: u16 = 101;
const OK: u16 = 200;

/// Follows a request to its last byte. Dropping it without `finish` records a
/// client disconnect.
#[must_use = "dropping it records a client disconnect"]
pub struct RequestTelemetry {
    /// Boxed, to keep queued requests small.
    live: Option<Box<Live>>,
}

struct Live {
    inner: Arc<Inner>,
    began: Moment,
    /// When the request went upstream.
    called: Option<Moment>,
    /// When the response head arrived, and its status.
    response_head: Option<(Moment, NonZeroU16)>,
    grpc_status: Option<u8>,
    labels: Option<Labels>,
    /// The revision's metrics, once an activator has routed the request.
    registry: Option<Arc<Registry>>,
    /// Bytes of a request body that has arrived whole.
    arrived_bytes: u64,
    /// Bytes of any other request body that were read.
    read: Option<Arc<AtomicU64>>,
    trace: Option<Box<RequestTrace>>,
    logged: Option<Box<Captured>>,
    /// Allocated only at an activator, and only when needed.
    destination: Option<Box<Destination>>,
}

/// Where an activator sends the request.
#[derive(Default)]
struct Destination {
    /// The revision and pod, once known.
    who: Option<Arc<Identity>>,
    /// The requested host, kept until the revision is known.
    host: Option<Box<str>>,
    /// The pod's address, where labels show it.
    pod: Option<Box<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The response was sent completely, whether it was the app's or ours.
    Whole,
    TimedOut,
    ClientGone,
    /// The app's response body failed.
    Cut,
    /// It was upgraded, and its tunnel has ended.
    Tunnel,
}

/// A request's end, and what was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The status that was sent (or would have been).
    pub(crate) status: u16,
    pub(crate) end: End,
    /// Bytes of the response's body that were written.
    pub(crate) response_bytes: u64,
}

impl RequestTelemetry {
    /// Records nothing.
    pub fn off() -> RequestTelemetry {
        RequestTelemetry { live: None }
    }

    #[inline]
    pub(super) fn new(
        inner: Arc<Inner>,
        labels: Option<Labels>,
        began: Moment,
        trace: Option<Box<RequestTrace>>,
        logged: Option<Box<Captured>>,
    ) -> RequestTelemetry {
        let mut live = Box::new(Live::new(inner, labels, began));
        live.trace = trace;
        live.logged = logged;
        RequestTelemetry { live: Some(live) }
    }

    /// Moves the telemetry out, leaving it off.
    pub fn take(&mut self) -> RequestTelemetry {
        RequestTelemetry { live: self.live.take() }
    }

    /// The counter of request body bytes; `None` without metrics.
    pub(super) fn reader(&mut self) -> Option<Arc<AtomicU64>> {
        let live = self.live.as_mut().filter(|live| live.labels.is_some())?;
        Some(live.read.get_or_insert_default().clone())
    }

    /// Records the length of a request body that needs no counter.
    #[inline]
    pub(super) fn note_arrived(&mut self, bytes: usize) {
        if let Some(live) = &mut self.live {
            live.arrived_bytes = bytes as u64;
        }
    }

    /// True if nothing is recorded.
    #[inline]
    pub fn is_off(&self) -> bool {
        self.live.is_none()
    }

    fn trace(&mut self) -> Option<&mut RequestTrace> {
        self.live.as_mut()?.trace.as_deref_mut()
    }

    /// Starts the proxy span.
    pub fn proxied(&mut self) {
        if let Some(trace) = self.trace() {
            trace.proxied();
        }
    }

    /// Starts the wait span. Called whenever there is a limit, even if a slot is free.
    pub fn queued(&mut self) {
        if let Some(trace) = self.trace() {
            trace.queued();
        }
    }

    /// Ends the wait span, with the reason if the request was refused.
    pub fn waited(&mut self, refused: Option<&str>) {
        if let Some(trace) = self.trace() {
            trace.waited(refused);
        }
    }

    /// Assigns the request to a revision. `who` is called only for a trace or log entry.
    pub fn is_for(&mut self, who: impl FnOnce() -> Arc<Identity>, series: &Series) {
        let Some(live) = &mut self.live else { return };
        live.registry = live.inner.metrics.as_ref().map(|metrics| series.registry(metrics));
        if let Some(host) = live.destination.take().and_then(|destination| destination.host) {
            live.set_host(host.as_bytes());
        }
        if live.trace.is_some() || live.logged.is_some() {
            live.destination = Some(Box::new(Destination { who: Some(who()), ..Destination::default() }));
        }
    }

    /// Sets the host label at an activator. Call it after routing.
    pub fn asks_for(&mut self, host: &[u8]) {
        if let Some(live) = &mut self.live {
            live.set_host(host);
        }
    }

    /// Records a header that the proxy has added, for the request log.
    #[inline]
    pub fn note_header(&mut self, name: &str, value: &[u8]) {
        if let Some(Live { logged: Some(captured), inner, .. }) = self.live.as_deref_mut()
            && let Some(log) = &inner.log
        {
            log.capture_header(captured, name, value);
        }
    }

    /// Starts an attempt at a pod, and sets `traceparent` if tracing is on.
    pub fn begin_attempt(&mut self, fields: &mut Fields, name: &Arc<str>, address: SocketAddr, now: Moment) {
        let Some(live) = &mut self.live else { return };
        let strict = live.inner.compat == Compat::Strict;
        // The previous attempt's response was not forwarded.
        if live.call_ended(now).is_some() {
            live.response_head = None;
            if let Some(trace) = &mut live.trace {
                trace.came_back(None);
            }
        }
        live.called = Some(now);
        if live.labels.is_some() && strict {
            live.destination.get_or_insert_default().pod = Some(address.to_string().into());
        }
        if let Some(read) = &live.read {
            read.store(0, Ordering::Relaxed);
        }
        // Knative leaves the pod's name and address empty.
        let who = live.destination.as_mut().and_then(|destination| destination.who.as_mut());
        if let (Some(who), true, false) = (who, live.logged.is_some(), strict) {
            let who = Arc::make_mut(who);
            who.pod = name.clone();
            who.pod_ip = address.ip().to_canonical().to_string().into();
        }
        if let Some(trace) = &mut live.trace {
            trace.called(fields, || (address.ip().to_string(), address.port()), strict);
        }
    }

    /// Records an attempt's status or error.
    pub fn tried(&mut self, outcome: Result<u16, &str>) {
        match outcome {
            Ok(status) => self.answered(status),
            Err(why) => {
                let Some(live) = &mut self.live else { return };
                live.call_ended(clock::now());
                if let Some(trace) = &mut live.trace {
                    trace.came_back(Some(why));
                }
            }
        }
    }

    /// True if the trace is sampled.
    pub fn is_recorded(&self) -> bool {
        self.live.as_ref().and_then(|live| live.trace.as_deref()).is_some_and(RequestTrace::is_recorded)
    }

    /// Records a finished span with one child for each consecutive stage.
    pub fn stages(&mut self, name: &'static str, began: Moment, stages: &[(&'static str, Duration)]) {
        let Some(live) = &mut self.live else { return };
        // Knative has no such spans.
        if let (Some(trace), Compat::Better) = (&mut live.trace, live.inner.compat) {
            trace.stages(name, began, stages);
        }
    }

    /// Starts the call to the app, and sets `traceparent` if tracing is on. A retry changes
    /// nothing.
    #[inline]
    pub fn begin_app_call(&mut self, fields: &mut Fields, at: Moment) {
        let Some(live) = &mut self.live else { return };
        if live.called.is_none() {
            live.called = Some(at);
            if let (Some(metrics), Some(_)) = (&live.inner.metrics, live.labels) {
                metrics.started();
            }
        }
        if let Live { trace: Some(trace), inner, .. } = &mut **live {
            trace.called(fields, || inner.app.clone().unwrap_or_default(), false);
        }
    }

    /// Records the response head.
    pub(crate) fn answered(&mut self, status: u16) {
        self.answered_at(status, clock::now());
    }

    /// Records a response head that has arrived at `at`.
    pub fn answered_at(&mut self, status: u16, at: Moment) {
        let Some(live) = &mut self.live else { return };
        live.response_head = live.response_head.or(NonZeroU16::new(status).map(|status| (at, status)));
        if let Some(trace) = self.trace() {
            trace.answered(status);
        }
    }

    /// Records `grpc-status` from the response's headers or trailers. Knative has no such label.
    #[inline]
    pub fn note_grpc_status(&mut self, code: Option<u8>) {
        if let Some(live) = self.live.as_mut().filter(|live| code.is_some() && live.inner.compat == Compat::Better) {
            live.grpc_status = code;
        }
    }

    /// Records the finished request.
    pub(crate) fn finish(self, outcome: Outcome) {
        if !self.is_off() {
            self.finish_at(outcome, clock::now());
        }
    }

    /// [`RequestTelemetry::finish`] without reading the clock.
    pub(crate) fn finish_at(mut self, outcome: Outcome, at: Moment) {
        if let Some(mut live) = self.live.take() {
            live.finish(&outcome, at);
        }
    }
}

impl Drop for RequestTelemetry {
    fn drop(&mut self) {
        if let Some(mut live) = self.live.take() {
            let status = live.response_head.map_or(CLIENT_GONE, |(_, status)| status.get());
            live.finish(&Outcome { status, end: End::ClientGone, response_bytes: 0 }, clock::now());
        }
    }
}

impl Live {
    fn new(inner: Arc<Inner>, labels: Option<Labels>, began: Moment) -> Live {
        Live {
            inner,
            began,
            called: None,
            response_head: None,
            grpc_status: None,
            labels,
            registry: None,
            arrived_bytes: 0,
            read: None,
            trace: None,
            logged: None,
            destination: None,
        }
    }

    /// The metrics that this request counts in.
    fn registry(&self) -> Option<&Registry> {
        let metrics = self.inner.metrics.as_ref()?;
        Some(self.registry.as_deref().unwrap_or(&metrics.own))
    }

    fn set_host(&mut self, host: &[u8]) {
        if let (Some(registry), Some(labels)) = (self.registry(), self.labels) {
            self.labels = Some(labels.with_host(registry.host_by_bytes(host)));
        }
    }

    fn bytes_read(&self) -> u64 {
        self.read.as_ref().map_or(self.arrived_bytes, |read| read.load(Ordering::Relaxed))
    }

    /// Records the upstream call, if any, and returns its duration.
    fn call_ended(&mut self, now: Moment) -> Option<Duration> {
        let called = self.called.take()?;
        let (until, status) = self.response_head.map_or((now, 0), |(at, status)| (at, status.get()));
        if let (Some(registry), Some(labels)) = (self.registry(), self.labels) {
            let pod = self.destination.as_ref().and_then(|destination| destination.pod.as_deref());
            registry.called(labels, pod, status, until.since(called), self.bytes_read());
        }
        Some(now.since(called))
    }

    fn finish(&mut self, outcome: &Outcome, now: Moment) {
        let reported = Reported::of(outcome, self.inner.compat);
        let called = self.call_ended(now);
        // The request matched no revision.
        if let Some(host) = self.destination.as_mut().and_then(|destination| destination.host.take()) {
            self.set_host(host.as_bytes());
        }
        if let (Some(registry), Some(labels)) = (self.registry(), self.labels) {
            if let (Some(span), Component::Sidecar) = (called, self.inner.component) {
                registry.invoked(Status::new(reported.invocation, self.grpc_status), span);
            }
            let status = Status::new(reported.server, self.grpc_status);
            registry.served(labels, status, now.since(self.began), self.bytes_read(), outcome.response_bytes);
        }
        let who = self.destination.as_ref().and_then(|destination| destination.who.as_deref());
        if let (Some(trace), Some(tracer)) = (self.trace.take(), &self.inner.tracer) {
            let ended = Ended { status: reported.server, response_bytes: outcome.response_bytes, revision: who };
            trace.finish(&ended, &tracer.queue);
        }
        if let (Some(request), Some(log)) = (&self.logged, &self.inner.log) {
            log.write(request, who, reported.log, now.since(self.began).as_secs_f64());
        }
    }
}

/// The status as server metrics, invocation metrics and the log report it.
struct Reported {
    server: u16,
    invocation: u16,
    log: (u16, u64),
}

impl Reported {
    fn of(outcome: &Outcome, compat: Compat) -> Reported {
        let Outcome { status, end, response_bytes, .. } = *outcome;
        let strict = compat == Compat::Strict;
        let all = |code: u16| Reported { server: code, invocation: code, log: (code, response_bytes) };
        match end {
            End::Whole => all(status),
            // Knative's invocation metric does not see timeouts.
            End::TimedOut | End::ClientGone if strict => Reported { invocation: OK, ..all(status) },
            End::TimedOut => all(TIMED_OUT),
            End::ClientGone => all(CLIENT_GONE),
            // It is unknown how much the client received.
            End::Cut => Reported { log: (CUT, 0), ..all(CUT) },
            // Knative hands the connection over and sees no status.
            End::Tunnel if strict => Reported { log: (OK, 0), ..all(OK) },
            End::Tunnel => all(SWITCHED),
        }
    }
}
