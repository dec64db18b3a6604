//! Released names that our code no longer uses.

use crate::RequestTelemetry;
use crate::facts::{Arrival, RequestFacts};
use crate::observer::Observer;
use http::{HeaderMap, Method};
use http_proxy::message::fields::Fields;
use http_proxy::message::request::RequestHead;
use http_proxy::released::fast_request::FastRequest;
use http_proxy::released::flags::HeaderFlags;
use http_proxy::server::downstream::Downstream;
use model::moment::Moment;
use runtime::clock;
use std::net::SocketAddr;
use std::sync::Arc;

#[doc(hidden)]
impl Observer {
    /// [`Observer::begin`] with a known time.
    pub fn begin_at(&self, facts: &RequestFacts<'_>, _: HeaderFlags, at: Moment) -> RequestTelemetry {
        self.begin_with_facts(facts, at)
    }

    /// Like [`Observer::begin_fast`], but for metrics only.
    pub fn begin_plain(&self, method: &Method, host: &[u8], tls: bool, at: Moment) -> RequestTelemetry {
        let Some(inner) = &self.inner else { return RequestTelemetry::off() };
        let Some(metrics) = &inner.metrics else { return RequestTelemetry::off() };
        let mut head = RequestHead::new(method.clone(), "/");
        head.set_host(str::from_utf8(host).unwrap_or(""));
        let arrival = Arrival { head: &head, peer: ([0; 4], 0).into(), by_agent: false, tls, body_length: None };
        RequestTelemetry::new(inner.clone(), Some(metrics.labels(&arrival)), at, None, None)
    }

    /// False if the log template reads headers that [`Observer::begin_fast`] cannot see.
    pub fn supports_fast_path(&self) -> bool {
        let log = self.inner.as_ref().and_then(|inner| inner.log.as_ref());
        log.is_none_or(|log| log.reads_only(FastRequest::preserves))
    }

    /// Starts metrics, trace and log entry of a fast request. An activator labels the host later, with
    /// [`RequestTelemetry::asks_for`].
    pub fn begin_fast(&self, request: &FastRequest, downstream: &Downstream, at: Moment) -> RequestTelemetry {
        let mut head = request.head().clone();
        head.set_host(request.host());
        let Downstream { peer, tls, .. } = *downstream;
        let body_length = Some(request.body_bytes() as u64);
        self.arrive(&Arrival { head: &head, peer, by_agent: false, tls, body_length }, at)
    }
}

/// Replaces the headers in `map` that `set` gives a value.
fn set_in(map: &mut HeaderMap, set: impl FnOnce(&mut Fields)) {
    let mut fields = Fields::default();
    set(&mut fields);
    map.extend(fields.to_map());
}

#[doc(hidden)]
impl RequestTelemetry {
    /// Starts an attempt at a pod, and sets `traceparent` if tracing is on.
    pub fn at_pod(&mut self, fields: &mut HeaderMap, name: &Arc<str>, address: SocketAddr) {
        set_in(fields, |fields| self.begin_attempt(fields, name, address, clock::now()));
    }

    /// [`RequestTelemetry::at_pod`] for a fast request. Call it before the request is addressed to the pod.
    pub fn at_pod_fast(&mut self, request: &mut FastRequest, name: &Arc<str>, address: SocketAddr, at: Moment) {
        self.begin_attempt(request.edit(), name, address, at);
        self.note_arrived(request.body_bytes());
    }

    /// Starts the call to the app, and sets `traceparent` if tracing is on. A retry changes nothing.
    pub fn at_app(&mut self, fields: &mut HeaderMap, at: Moment) {
        set_in(fields, |fields| self.begin_app_call(fields, at));
    }

    /// [`RequestTelemetry::at_app`] for a fast request.
    pub fn at_app_fast(&mut self, request: &mut FastRequest, at: Moment) {
        self.note_arrived(request.body_bytes());
        self.begin_app_call(request.edit(), at);
    }

    /// Starts a fast request's call to the app.
    pub fn begin_fast_app_request(&mut self, at: Moment, body_bytes: usize) {
        self.note_arrived(body_bytes);
        self.begin_app_call(&mut Fields::default(), at);
    }

    /// The released name of [`RequestTelemetry::begin_fast_app_request`].
    pub fn at_app_plain(&mut self, at: Moment, body_bytes: usize) {
        self.begin_fast_app_request(at, body_bytes);
    }

    /// The released name of [`RequestTelemetry::begin_fast_attempt`].
    pub fn at_pod_plain(&mut self, at: Moment, body_bytes: usize) {
        self.begin_fast_attempt(at, body_bytes);
    }

    /// The released name of [`RequestTelemetry::answered_fast`].
    pub fn answered_plain(&mut self, status: u16, at: Moment) {
        self.answered_fast(status, at);
    }
}
