//! Phase 5: one attempt at one pod, up to the response head.

use super::abandon::{self, AbandonGuard};
use super::context::{InboundRequest, RequestContext};
use super::offer::{self, Handback};
use crate::revision::pods::Pod;
use crate::revision::{passthrough, plain};
use crate::routing::filters::Matched;
use http::header::{CONTENT_LENGTH, EXPECT, HeaderValue, UPGRADE};
use http::request::Parts;
use http::{Request, Response, Version};
use http_proxy::admission::limiter::{Permit, RequeueCause};
use http_proxy::body::Body;
use http_proxy::body::deadline::Deadlines;
use http_proxy::body::replay::ReplayBody;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{Received, SendError};
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::upgrade::decline_http2;
use http_proxy::message::{headers, target};
use http_proxy::protocol::cause::Cause;
use http_proxy::protocol::h1::{Break, Hold};
use http_proxy::server::refusal::Refusal;
use model::revision::Timeouts;
use model::world::Protocol;
use policy::admission::eject::FailureKind;
use routes::rule::Rule;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a body waits for a sidecar's `100 Continue` over HTTP/2, which older sidecars never send.
const HTTP2_CONTINUE_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a body waits for the `100 Continue` to a client's forwarded `Expect`, as in Go's transport.
const EXPECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a closed additional port is retried. Readiness covers only the main port, and an app opens its ports
/// one after another.
const ADDITIONAL_CONNECT_RETRY: Duration = Duration::from_secs(2);

/// The app's port in one pod that an additional port leads to.
pub(super) struct AdditionalTarget {
    pub(super) pod: Arc<Pod>,
    pub(super) protocol: Option<Protocol>,
}

/// How an attempt ended. `pod_failure` is set if the pod is at fault.
pub(super) enum AttemptOutcome {
    /// The app has responded, or its sidecar has reported a failure.
    Response { response: Box<UpstreamResponse>, pod_failure: Option<FailureKind> },
    /// The app never saw the request, and the whole request is still buffered. The cause decides what happens to the
    /// pod:
    ///
    /// - `Ejected`: the pod or its app has accepted no connection, so the pod is to be ejected.
    /// - `Full`: the sidecar has no free slot, so the pod is to be polled for one.
    /// - `Gone`: nothing happens to the pod, which usually has been removed.
    NotServed(RequeueCause),
    /// A timeout has expired before the response head arrived.
    TimedOut(ReasonCode),
    /// The attempt has failed, and the request cannot be requeued.
    Error { refusal: Refusal, pod_failure: Option<FailureKind> },
}

/// A response whose body is still to come.
pub(super) struct UpstreamResponse {
    pub(super) response: Response<Received>,
    pub(super) deadlines: Deadlines,
    pub(super) has_sidecar: bool,
}

/// Where an attempt goes and how long it may take.
pub(super) struct Attempt {
    pub(super) pod: Arc<Pod>,
    /// The nonce, if the request is an [`offer`].
    pub(super) nonce: Option<HeaderValue>,
    pub(super) timeouts: Timeouts,
    pub(super) progress_timeout: Option<Duration>,
    /// The time from which the timeouts run.
    pub(super) timeouts_start: Instant,
}

impl Attempt {
    /// Prepares an attempt at the permit's pod. Returns `None` if the pod was removed after the slot was granted.
    pub(super) fn new(ctx: &mut RequestContext, permit: &Permit) -> Option<Attempt> {
        let pod = ctx.revision.pod_of(permit)?;
        if let Some(sticky) = &mut ctx.session.sticky {
            sticky.served_by = Some(pod.tag());
        }
        let behavior = &ctx.session.activator.shared.behavior;
        let is_offer = behavior.retry && pod.condition.has_zeroscale_sidecar();
        let nonce = is_offer.then(|| offer::nonce(permit, ctx.granted - ctx.session.arrived));
        // With `charge_wait`, the time in the queue counts towards the timeouts.
        let timeouts_start = if behavior.charge_wait { ctx.session.arrived } else { ctx.granted };
        if let Some(log) = &mut ctx.session.log {
            log.attempt(&pod);
        }
        let (mut timeouts, progress_timeout) = timeouts(ctx);
        if let Some(rule) = ctx.session.rule_with_timeouts() {
            // The rule's request timeout starts at the request's arrival, and its backend timeout starts with this
            // attempt. Both are converted to start at `timeouts_start`.
            if let Some(deadline) = ctx.session.rule_deadline() {
                timeouts.total = timeouts.total.min(deadline - timeouts_start);
            }
            if let Some(backend_timeout) = rule.backend_timeout
                && !backend_timeout.is_zero()
            {
                timeouts.total = timeouts.total.min(backend_timeout.saturating_add(ctx.granted - timeouts_start));
            }
        }
        Some(Attempt { pod, nonce, timeouts, progress_timeout, timeouts_start })
    }

    /// Interprets the pool's result. `is_buffered` says whether the whole body is still buffered.
    pub(super) fn outcome(
        &self,
        ctx: &RequestContext,
        result: Result<Response<Received>, SendError>,
        deadlines: Deadlines,
        is_buffered: bool,
    ) -> AttemptOutcome {
        let response = match result {
            Ok(response) => response,
            Err(error) => return self.failed(ctx, error, is_buffered),
        };
        if let Some(nonce) = &self.nonce
            && let Some(handback) = offer::handback(response.headers(), nonce)
        {
            return self.handed_back(ctx, handback, is_buffered);
        }
        let pod_failure = self.pod.condition.reported_failure(response.headers());
        if pod_failure.is_none() {
            self.pod.condition.record_success();
            abandon::note_response(ctx, &self.pod);
        }
        let response = UpstreamResponse { response, deadlines, has_sidecar: self.pod.condition.has_sidecar() };
        AttemptOutcome::Response { response: Box::new(response), pod_failure }
    }

    /// Interprets an attempt that the sidecar has handed back.
    fn handed_back(&self, ctx: &RequestContext, why: Handback, is_buffered: bool) -> AttemptOutcome {
        if !is_buffered {
            return AttemptOutcome::Error { refusal: Refusal::unprocessed(), pod_failure: None };
        }
        tracing::debug!(revision = %ctx.revision.id, pod = %self.pod.name, ?why, "a request was handed back");
        let metrics = &ctx.session.activator.shared.metrics;
        let (counter, cause) = match why {
            Handback::Full => (&metrics.full, RequeueCause::Full),
            Handback::NotSent => (&metrics.not_sent, RequeueCause::Ejected),
        };
        counter.increment(1);
        AttemptOutcome::NotServed(cause)
    }

    /// Interprets an attempt that got no response.
    fn failed(&self, ctx: &RequestContext, error: SendError, is_buffered: bool) -> AttemptOutcome {
        let revision = &ctx.revision.id;
        let pod = &self.pod.name;
        if let Some(refusal) = Refusal::for_request_error(&error) {
            return AttemptOutcome::Error { refusal, pod_failure: None };
        }
        let may_requeue = is_buffered && ctx.session.activator.shared.behavior.retry;
        let is_connect_timeout = matches!(error, SendError::NotSent { cause: Cause::ConnectTimeout(_) });
        if may_requeue
            && is_connect_timeout
            && plain::retries_connect_timeout(&ctx.revision, ctx.session.arrived.elapsed())
        {
            // This cause requeues the request without ejecting the endpoint.
            return AttemptOutcome::NotServed(RequeueCause::Gone);
        }
        let failure = match &error {
            SendError::NotSent { .. } if may_requeue => {
                tracing::debug!(%revision, %pod, error = error.to_string(), "a pod cannot be reached");
                return AttemptOutcome::NotServed(RequeueCause::Ejected);
            }
            SendError::NotSent { .. } => FailureKind::Unreachable,
            SendError::Broken { at: Break::RequestBody, .. } => {
                tracing::debug!(%revision, %pod, error = error.to_string(), "reading the request body failed");
                return AttemptOutcome::Error { refusal: Refusal::new(ReasonCode::Malformed), pod_failure: None };
            }
            _ => FailureKind::Reset,
        };
        let reason = error.reason_code();
        tracing::warn!(%revision, %pod, %reason, error = error.to_string(), "a request failed at a pod");
        AttemptOutcome::Error { refusal: Refusal::new(reason), pod_failure: Some(failure) }
    }
}

/// Returns the timeouts at a pod, with the matched rule's read timeout applied, and the progress timeout.
pub(super) fn timeouts(ctx: &RequestContext) -> (Timeouts, Option<Duration>) {
    let (timeouts, progress) = revision_timeouts(ctx);
    match ctx.session.rule_with_timeouts() {
        Some(rule) => (Timeouts { idle: idle_timeout(ctx, rule, rule.read_timeout), ..timeouts }, progress),
        None => (timeouts, progress),
    }
}

/// Returns the idle timeout for one direction. `rule_timeout` is the rule's read or send timeout, where zero is
/// unlimited.
///
/// A rule's timeouts replace a plain upstream's idle timeout, but can only shorten a revision's.
fn idle_timeout(ctx: &RequestContext, rule: &Rule, rule_timeout: Option<Duration>) -> Option<Duration> {
    let (Timeouts { idle: revision_idle, .. }, _progress) = revision_timeouts(ctx);
    let rule_idle = rule_timeout.filter(|timeout| !timeout.is_zero());
    let rule_has_timeout = rule_timeout.or(rule.request_timeout).or(rule.backend_timeout).is_some();
    if ctx.revision.is_plain() && rule_has_timeout {
        return rule_idle;
    }
    revision_idle.into_iter().chain(rule_idle).min()
}

/// Returns whether the activator's timeouts get a margin, so that the sidecar's timeouts fire first.
///
/// There is no margin if the time in the queue counts, because the activator's timeouts have then started before the
/// sidecar's.
#[inline]
pub(super) fn follows_sidecar(ctx: &RequestContext) -> bool {
    !ctx.revision.is_plain() && !ctx.session.activator.shared.behavior.charge_wait
}

/// Returns the revision's timeouts and its progress timeout, with the margin for the sidecar if that applies.
#[inline]
fn revision_timeouts(ctx: &RequestContext) -> (Timeouts, Option<Duration>) {
    let (timeouts, progress) = ctx.revision.timeouts();
    if !follows_sidecar(ctx) {
        return (timeouts, progress);
    }
    let timeouts = Timeouts {
        total: with_margin(timeouts.total),
        response_start: timeouts.response_start.map(with_margin),
        idle: timeouts.idle.map(with_margin),
        upgrade: timeouts.upgrade.map(with_margin),
    };
    (timeouts, progress.map(with_margin))
}

#[inline]
fn with_margin(timeout: Duration) -> Duration {
    timeout + Deadlines::SIDECAR_MARGIN
}

/// Sends the request to the pod that `permit` belongs to, at its main port unless `additional` names another.
pub(super) async fn send(
    ctx: &mut RequestContext,
    request: &InboundRequest,
    permit: &mut Permit,
    additional: Option<&AdditionalTarget>,
) -> AttemptOutcome {
    let Some(mut attempt) = Attempt::new(ctx, permit) else { return AttemptOutcome::NotServed(RequeueCause::Gone) };
    if let Some(additional) = additional {
        attempt.pod = additional.pod.clone();
        // An additional port bypasses the sidecar, so the request cannot be an offer.
        attempt.nonce = None;
    }
    if ctx.session.matched.is_some() {
        // The rule or its auth server may have added credentials.
        ctx.session.downstream.note_credentials(&request.parts.headers);
    }
    ctx.session.downstream.note_login_pod(&request.parts.headers, ctx.revision.number, permit.pod());
    let (mut outgoing, mut delivery) = outgoing(ctx, request, &attempt, additional);
    let worker = &ctx.session.downstream.worker;
    let pod = &attempt.pod;
    let mut deadlines = Deadlines::since(worker.wheel(), &attempt.timeouts, attempt.timeouts_start);
    deadlines.require_progress(attempt.progress_timeout);
    if let Some(upload) = ctx.session.upload.as_ref()
        && ctx.session.activator.shared.behavior.upload_resets_idle
    {
        // The body's progress restarts the idle timeout. A rule may set another idle timeout for sending the body.
        if let Some(rule) = ctx.session.rule_with_timeouts()
            && (rule.read_timeout.is_some() || rule.send_timeout.is_some())
        {
            upload.extend_with(&mut deadlines, idle_timeout(ctx, rule, rule.send_timeout));
        } else {
            upload.extend(&mut deadlines);
        }
    }
    let RequestContext { session, revision, granted, .. } = ctx;
    let guard =
        AbandonGuard { call: &mut delivery, deadlines: &mut deadlines, permit, revision, pod, session, granted };
    let mut pool = session.downstream.pool_for(outgoing.headers());
    if let Some(tls) = &revision.backend_tls {
        plain::encrypt(&mut outgoing, tls);
        pool = pool.for_unverified_tls();
    }
    let result = tokio::select! {
        result = pool.deliver(pod.address, outgoing, guard.call) => Ok(result),
        reason = guard.deadlines.expired() => Err(reason),
    };
    guard.disarm();
    ctx.attempts = delivery.attempts;
    match result {
        Ok(result) => attempt.outcome(ctx, result, deadlines, request.is_buffered()),
        Err(reason) => AttemptOutcome::TimedOut(reason),
    }
}

/// Builds the request for this attempt's pod, and the options with which the pool delivers it.
fn outgoing(
    ctx: &mut RequestContext,
    request: &InboundRequest,
    attempt: &Attempt,
    additional: Option<&AdditionalTarget>,
) -> (Request<Body>, Delivery) {
    let mut parts = request.parts.clone();
    let pod = &attempt.pod;
    // Formatting the address for each request would cost 2,000 instructions.
    if let Ok(host) = HeaderValue::from_str(&pod.host) {
        target::to_host(&mut parts, host);
    }
    if let Some(nonce) = &attempt.nonce {
        parts.headers.insert(headers::OFFER, nonce.clone());
    }
    pod.authorize(&mut parts.headers);
    // The sidecar must count a request that the activator has not, and this header would tell the sidecar not to.
    if ctx.admission.in_flight.is_none() {
        parts.headers.remove(headers::PROXY_REQUEST);
    }
    let offered_body = if attempt.nonce.is_some() { request.body.as_ref() } else { None };
    let hold = hold_body(ctx, &mut parts, offered_body);
    if ctx.revision.uses_passthrough() {
        passthrough::mark(&mut parts, &ctx.revision.id);
    }
    ctx.session.telemetry.at_pod(&mut parts.headers, &pod.name, pod.address);
    if !pod.condition.has_sidecar() {
        // The activator does the sidecar's part: it restores the client's `Host`, and uses the app's protocol.
        let protocol = app_protocol(ctx, additional);
        target::to_app(&mut parts, pod.address);
        translate(&mut parts, protocol);
    } else if let Some(protocol) = ctx.session.matched.as_ref().and_then(Matched::protocol) {
        translate(&mut parts, Some(protocol));
    }
    ctx.revision.set_tls(&mut parts.extensions, pod.address);
    let repeat = request.repeat(ctx.session.activator.shared.config.compat);
    let delivery = Delivery {
        attempts: ctx.attempts,
        reuses_unproven: ctx.session.activator.shared.behavior.reuse_idle_connections,
        has_login: ctx.session.downstream.has_login(),
        is_strict: ctx.session.activator.shared.behavior.knative_responses,
        // A refused connection to the main port is not retried here. The request is better off at another pod, or
        // back in the queue.
        connect_retry: if additional.is_some() { ADDITIONAL_CONNECT_RETRY } else { Duration::ZERO },
        is_to_app: !pod.condition.has_sidecar(),
        interim: request.interim.clone(),
        hold,
        connected: ctx.cold_start.as_mut().map(|cold_start| cold_start.begin_attempt()),
        ..Delivery::new(repeat)
    };
    let body = ctx.session.telemetry.reads(Body::rewound(request.body.as_ref()));
    (Request::from_parts(parts, body), delivery)
}

/// Decides whether the body waits for a `100 Continue`.
///
/// `offered` is the body of a request that the sidecar may hand back. Such a body waits if it cannot be kept
/// whole, so that a handback loses none of it.
fn hold_body(ctx: &RequestContext, parts: &mut Parts, offered: Option<&ReplayBody>) -> Hold {
    if ctx.session.activator.shared.behavior.forward_expect && parts.headers.contains_key(EXPECT) {
        return hold_at_most(ctx, EXPECT_TIMEOUT);
    }
    if offered.is_none_or(ReplayBody::keep_whole) {
        return Hold::No;
    }
    // HTTP/2 bodies of unknown length are mostly short gRPC calls, which are not worth a round trip.
    let is_http2 = parts.version == Version::HTTP_2;
    if is_http2 && !parts.headers.contains_key(CONTENT_LENGTH) {
        return Hold::No;
    }
    parts.headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
    if is_http2 { hold_at_most(ctx, HTTP2_CONTINUE_TIMEOUT) } else { Hold::UntilContinue }
}

fn hold_at_most(ctx: &RequestContext, timeout: Duration) -> Hold {
    Hold::UntilContinueOr(ctx.session.downstream.worker.wheel().sleep(timeout))
}

/// Returns the protocol in which to speak to an app without a sidecar, or `None` to keep the client's.
fn app_protocol(ctx: &RequestContext, additional: Option<&AdditionalTarget>) -> Option<Protocol> {
    let declared = match additional {
        Some(target) => target.protocol,
        None => ctx.revision.protocol(),
    };
    if declared.is_some() {
        return declared;
    }
    // Over TLS a client chooses HTTP/2 because the ingress offers it, which says nothing about the app. Only a gRPC
    // call shows that the app speaks HTTP/2.
    let is_tls_ingress = ctx.session.matched.is_some() && ctx.session.downstream.tls;
    if is_tls_ingress && !ctx.session.is_grpc { Some(Protocol::Http1) } else { None }
}

/// Converts the request to the HTTP version of `protocol`. Without a protocol, the request keeps its version.
fn translate(parts: &mut Parts, protocol: Option<Protocol>) {
    decline_http2(&mut parts.headers);
    match protocol {
        // An upgrade exists only in HTTP/1, so such a request keeps its version.
        Some(Protocol::H2c) if !parts.headers.contains_key(UPGRADE) => target::in_version(parts, Version::HTTP_2),
        Some(Protocol::Http1) => target::in_version(parts, Version::HTTP_11),
        _ => {}
    }
}
