//! Phase 5: one attempt at one pod, up to the response head.

use super::abandon::{self, AtPod};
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

/// Wait for a sidecar's `100` over HTTP/2, which older sidecars never send.
const HTTP2_CONTINUE_TIMEOUT: Duration = Duration::from_millis(250);
/// Wait for the `100` to a client's forwarded `Expect`, as Go's transport does.
const EXPECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a closed additional port is retried. Readiness covers only the main port, and an app opens its ports in turn.
const ADDITIONAL_CONNECT_RETRY: Duration = Duration::from_secs(2);

/// The app's end of an additional port, in one pod.
pub(super) struct Target {
    pub(super) pod: Arc<Pod>,
    pub(super) protocol: Option<Protocol>,
}

/// How an attempt ended. A [`FailureKind`] means that the pod is at fault.
pub(super) enum AttemptOutcome {
    /// From the app, or from its sidecar to report a failure.
    Response(Box<UpstreamResponse>, Option<FailureKind>),
    /// The app never saw the request, and we still have all of it.
    NotServed(RequeueCause),
    TimedOut(ReasonCode),
    Error(Refusal, Option<FailureKind>),
}

/// A response whose body is still to come.
pub(super) struct UpstreamResponse {
    pub(super) response: Response<Received>,
    pub(super) deadlines: Deadlines,
}

/// Where an attempt goes and how long it may take.
pub(super) struct Attempt {
    pub(super) pod: Arc<Pod>,
    /// Set if the request is an [`offer`].
    pub(super) nonce: Option<HeaderValue>,
    pub(super) timeouts: Timeouts,
    pub(super) progress_timeout: Option<Duration>,
    /// When the timeouts start.
    pub(super) since: Instant,
}

impl Attempt {
    /// `None` if the pod was removed after the slot was granted.
    pub(super) fn new(ctx: &mut RequestContext, permit: &Permit) -> Option<Attempt> {
        let pod = ctx.revision.pods.get(permit.pod())?;
        let behavior = &ctx.session.activator.shared.behavior;
        let nonce = (behavior.retry && pod.condition.is_ours()).then(offer::nonce);
        let since = if behavior.charge_wait { ctx.session.arrived } else { ctx.granted };
        ctx.session.log.iter_mut().for_each(|log| log.pod = Some(pod.clone()));
        let (mut timeouts, progress_timeout) = timeouts(ctx);
        if let Some(rule) = ctx.session.rule_with_timeouts() {
            let left = ctx.session.deadline().map(|deadline| deadline - since);
            let of_attempt = rule.backend_timeout.filter(|timeout| !timeout.is_zero());
            let of_attempt = of_attempt.map(|timeout| timeout.saturating_add(ctx.granted - since));
            timeouts.total = left.into_iter().chain(of_attempt).fold(timeouts.total, Duration::min);
        }
        Some(Attempt { pod, nonce, timeouts, progress_timeout, since })
    }

    /// Interprets the pool's result. `replayable`: the whole body is still buffered.
    pub(super) fn outcome(
        &self,
        ctx: &RequestContext,
        result: Result<Response<Received>, SendError>,
        deadlines: Deadlines,
        replayable: bool,
    ) -> AttemptOutcome {
        let response = match result {
            Ok(response) => response,
            Err(error) => return self.failed(ctx, error, replayable),
        };
        match self.nonce.as_ref().and_then(|nonce| offer::handback(response.headers(), nonce)) {
            Some(_) if !replayable => AttemptOutcome::Error(Refusal::unprocessed(), None),
            Some(why) => {
                tracing::debug!(revision = %ctx.revision.id, pod = %self.pod.name, ?why, "a request was handed back");
                let metrics = &ctx.session.activator.shared.metrics;
                let (counter, why) = match why {
                    Handback::Full => (&metrics.full, RequeueCause::Full),
                    Handback::NotSent => (&metrics.not_sent, RequeueCause::Ejected),
                };
                counter.increment(1);
                AttemptOutcome::NotServed(why)
            }
            None => {
                let failure = self.pod.condition.failure_in(response.headers());
                if failure.is_none() {
                    self.pod.condition.succeeded();
                    abandon::note_response(ctx, &self.pod);
                }
                AttemptOutcome::Response(Box::new(UpstreamResponse { response, deadlines }), failure)
            }
        }
    }

    fn failed(&self, ctx: &RequestContext, error: SendError, replayable: bool) -> AttemptOutcome {
        let revision = &ctx.revision.id;
        let pod = &self.pod.name;
        if let Some(refusal) = Refusal::for_request_error(&error) {
            return AttemptOutcome::Error(refusal, None);
        }
        let may_requeue = replayable && ctx.session.activator.shared.behavior.retry;
        let is_connect_timeout = matches!(error, SendError::NotSent { cause: Cause::ConnectTimeout(_) });
        if may_requeue && is_connect_timeout && plain::holds(&ctx.revision, ctx.session.arrived.elapsed()) {
            return AttemptOutcome::NotServed(RequeueCause::Gone);
        }
        let failure = match &error {
            SendError::NotSent { .. } if may_requeue => {
                tracing::debug!(%revision, %pod, error = error.to_string(), "a pod cannot be reached");
                return AttemptOutcome::NotServed(RequeueCause::Ejected);
            }
            SendError::NotSent { .. } => Some(FailureKind::Unreachable),
            SendError::Broken { at: Break::RequestBody, .. } => {
                tracing::debug!(%revision, %pod, error = error.to_string(), "reading the request body failed");
                return AttemptOutcome::Error(Refusal::new(ReasonCode::Malformed), None);
            }
            _ => Some(FailureKind::Reset),
        };
        let reason = error.reason_code();
        tracing::warn!(%revision, %pod, %reason, error = error.to_string(), "a request failed at a pod");
        AttemptOutcome::Error(Refusal::new(reason), failure)
    }
}

/// The timeouts at a pod, and the progress timeout. If queueing counts towards them they need no margin,
/// because they started before the sidecar's.
pub(super) fn timeouts(ctx: &RequestContext) -> (Timeouts, Option<Duration>) {
    let (timeouts, progress) = of_backend(ctx);
    match ctx.session.rule_with_timeouts() {
        Some(rule) => (Timeouts { idle: idle_timeout(ctx, rule, rule.read_timeout), ..timeouts }, progress),
        None => (timeouts, progress),
    }
}

/// A rule replaces a plain upstream's idle timeout, but can only shorten a revision's.
fn idle_timeout(ctx: &RequestContext, rule: &Rule, own: Option<Duration>) -> Option<Duration> {
    let (Timeouts { idle: default, .. }, _) = of_backend(ctx);
    let limit = own.filter(|timeout| !timeout.is_zero());
    match ctx.revision.plain {
        Some(_) if own.or(rule.request_timeout).or(rule.backend_timeout).is_some() => limit,
        _ => default.into_iter().chain(limit).min(),
    }
}

/// Whether the sidecar's timeouts fire before ours.
#[inline]
pub(super) fn follows_sidecar(ctx: &RequestContext) -> bool {
    ctx.revision.plain.is_none() && !ctx.session.activator.shared.behavior.charge_wait
}

#[inline]
fn of_backend(ctx: &RequestContext) -> (Timeouts, Option<Duration>) {
    let (timeouts, progress) = ctx.revision.timeouts();
    if !follows_sidecar(ctx) {
        return (timeouts, progress);
    }
    let later = |span: Duration| span + Deadlines::SIDECAR_MARGIN;
    let timeouts = Timeouts {
        total: later(timeouts.total),
        response_start: timeouts.response_start.map(later),
        idle: timeouts.idle.map(later),
        upgrade: timeouts.upgrade.map(later),
    };
    (timeouts, progress.map(later))
}

/// Sends the request to the pod that `permit` belongs to, at its main port unless `target` names another.
pub(super) async fn send(
    ctx: &mut RequestContext,
    request: &InboundRequest,
    permit: &mut Permit,
    target: Option<&Target>,
) -> AttemptOutcome {
    let Some(mut attempt) = Attempt::new(ctx, permit) else { return AttemptOutcome::NotServed(RequeueCause::Gone) };
    if let Some(target) = target {
        attempt.pod = target.pod.clone();
        attempt.nonce = None;
    }
    let (outgoing, mut delivery) = outgoing(ctx, request, &attempt, target);
    let worker = &ctx.session.downstream.worker;
    let pod = &attempt.pod;
    let mut deadlines = Deadlines::since(worker.wheel(), &attempt.timeouts, attempt.since);
    deadlines.require_progress(attempt.progress_timeout);
    if let Some(upload) = ctx.session.upload.as_ref()
        && ctx.session.activator.shared.behavior.upload_resets_idle
    {
        match ctx.session.rule_with_timeouts().filter(|rule| rule.read_timeout.or(rule.send_timeout).is_some()) {
            Some(rule) => upload.extend_with(&mut deadlines, idle_timeout(ctx, rule, rule.send_timeout)),
            None => upload.extend(&mut deadlines),
        }
    }
    let RequestContext { session, revision, granted, .. } = ctx;
    let at_pod = AtPod { call: &mut delivery, deadlines: &mut deadlines, permit, revision, pod, session, granted };
    let result = tokio::select! {
        result = session.downstream.worker.pool().deliver(pod.address, outgoing, at_pod.call) => Ok(result),
        reason = at_pod.deadlines.expired() => Err(reason),
    };
    at_pod.finish();
    ctx.attempts = delivery.attempts;
    match result {
        Ok(result) => attempt.outcome(ctx, result, deadlines, request.is_buffered()),
        Err(reason) => AttemptOutcome::TimedOut(reason),
    }
}

fn outgoing(
    ctx: &mut RequestContext,
    request: &InboundRequest,
    attempt: &Attempt,
    additional: Option<&Target>,
) -> (Request<Body>, Delivery) {
    let mut parts = request.parts.clone();
    let pod = &attempt.pod;
    target::to_pod(&mut parts, pod.address);
    if let Some(nonce) = &attempt.nonce {
        parts.headers.insert(headers::OFFER, nonce.clone());
    }
    pod.authorize(&mut parts.headers);
    if ctx.admission.in_flight.is_none() {
        parts.headers.remove(headers::PROXY_REQUEST);
    }
    let offered_body = if attempt.nonce.is_some() { request.body.as_ref() } else { None };
    let hold = hold_body(ctx, &mut parts, offered_body);
    if ctx.revision.is_passed_through() {
        passthrough::mark(&mut parts, &ctx.revision.id);
    }
    ctx.session.telemetry.at_pod(&mut parts.headers, &pod.name, pod.address);
    if !pod.condition.has_sidecar() {
        // A client that chose HTTP/2 by ALPN did so without knowing the app.
        let default = (ctx.session.matched.is_some() && ctx.session.downstream.tls && !ctx.session.is_grpc)
            .then_some(Protocol::Http1);
        let declared = additional.map_or_else(|| ctx.revision.protocol(), |target| target.protocol);
        address_to_app(&mut parts, pod, declared.or(default));
    } else if let Some(protocol) = ctx.session.matched.as_ref().and_then(Matched::protocol) {
        translate(&mut parts, Some(protocol));
    }
    ctx.revision.secure(&mut parts.extensions, pod.address);
    let repeat = request.repeat(ctx.session.activator.shared.config.compat);
    let delivery = Delivery {
        attempts: ctx.attempts,
        reuses_unproven: ctx.session.activator.shared.behavior.reuse_idle_connections,
        // A refused connection to the main port is not retried: another pod, or our queue, is the better place.
        connect_retry: additional.map_or(Duration::ZERO, |_| ADDITIONAL_CONNECT_RETRY),
        is_to_app: !pod.condition.has_sidecar(),
        interim: request.interim.clone(),
        hold,
        connected: ctx.cold_start.as_mut().map(|cold_start| cold_start.connecting()),
        ..Delivery::new(repeat)
    };
    (Request::from_parts(parts, ctx.session.telemetry.reads(Body::rewound(request.body.as_ref()))), delivery)
}

/// Decides whether the body waits for a `100 Continue`. An `offered` body that is
/// too long to replay does, so that a handback loses none of it.
fn hold_body(ctx: &RequestContext, parts: &mut Parts, offered: Option<&ReplayBody>) -> Hold {
    let at_most = |timeout| Hold::UntilContinueOr(ctx.session.downstream.worker.wheel().sleep(timeout));
    if ctx.session.activator.shared.behavior.forward_expect && parts.headers.contains_key(EXPECT) {
        return at_most(EXPECT_TIMEOUT);
    }
    // HTTP/2 bodies of unknown length are mostly short gRPC calls, not worth a round trip.
    let http2 = parts.version == Version::HTTP_2;
    if offered.is_none_or(ReplayBody::fits_prefix) || (http2 && !parts.headers.contains_key(CONTENT_LENGTH)) {
        return Hold::No;
    }
    parts.headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
    if http2 { at_most(HTTP2_CONTINUE_TIMEOUT) } else { Hold::UntilContinue }
}

/// Does the sidecar's part for a pod that has none: the client's `Host`, in the app's protocol.
fn address_to_app(parts: &mut Parts, pod: &Pod, protocol: Option<Protocol>) {
    target::to_app(parts, pod.address);
    translate(parts, protocol);
}

fn translate(parts: &mut Parts, protocol: Option<Protocol>) {
    decline_http2(&mut parts.headers);
    match protocol {
        Some(Protocol::H2c) if !parts.headers.contains_key(UPGRADE) => target::in_version(parts, Version::HTTP_2),
        Some(Protocol::Http1) => target::in_version(parts, Version::HTTP_11),
        _ => {}
    }
}
