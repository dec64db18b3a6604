//! Phase 5: one attempt at one pod, up to the response head.

use super::abandon::{self, PodCall};
use super::context::{InboundRequest, RequestContext};
use super::offer::{self, Handback};
use crate::revision::pods::Pod;
use crate::revision::{passthrough, plain};
use crate::routing::filters::Matched;
use futures::future::Either;
use http::Version;
use http_proxy::admission::limiter::{Permit, RequeueCause};
use http_proxy::body::deadline::Deadlines;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{Received, SendError};
use http_proxy::message::headers;
use http_proxy::message::name::Name;
use http_proxy::message::offer::Offer;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::response::Reply;
use http_proxy::message::upgrade::decline_http2;
use http_proxy::protocol::cause::Cause;
use http_proxy::protocol::h1::{Break, Hold};
use http_proxy::server::abandoned::AbandonGuard;
use http_proxy::server::refusal::Refusal;
use model::moment::Moment;
use model::revision::Timeouts;
use model::service::Protocol;
use policy::admission::eject::FailureKind;
use routes::rule::Rule;
use runtime::clock;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::time::Instant;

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
#[expect(clippy::large_enum_variant, reason = "a box would cost each response an allocation")]
pub(super) enum AttemptOutcome {
    /// The app has responded, or its sidecar has reported a failure.
    Response { response: UpstreamResponse, pod_failure: Option<FailureKind> },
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
    pub(super) reply: Reply<Received>,
    /// When the head arrived, on both clocks.
    pub(super) arrived: (Instant, Moment),
    pub(super) deadlines: Deadlines,
    pub(super) has_sidecar: bool,
}

/// Where an attempt goes and how long it may take.
struct Attempt {
    pod: Arc<Pod>,
    /// The nonce, if the request is an [`offer`].
    nonce: Option<Offer>,
    timeouts: Timeouts,
    progress_timeout: Option<Duration>,
    /// The time from which the timeouts run.
    timeouts_start: Instant,
}

impl Attempt {
    /// Prepares an attempt at the permit's pod. Returns `None` if the pod was removed after the slot was granted.
    #[inline]
    fn new(ctx: &mut RequestContext, permit: &Permit) -> Option<Attempt> {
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

    /// Interprets the pool's result.
    #[inline]
    fn outcome(
        &self,
        ctx: &mut RequestContext,
        result: Result<Reply<Received>, SendError>,
        deadlines: Deadlines,
    ) -> AttemptOutcome {
        let mut reply = match result {
            Ok(reply) => reply,
            Err(error) => return self.failed(ctx, error),
        };
        if let Some(nonce) = &self.nonce
            && let Some(handback) = offer::handback(&reply.head, nonce.as_bytes())
        {
            return self.handed_back(ctx, handback);
        }
        let has_sidecar = self.pod.condition.has_sidecar();
        let offered = || ctx.request.upgrade.as_ref().and(headers::upgrade_protocol(&ctx.request.head));
        if let Err(refusal) = reply.accept(offered, !has_sidecar) {
            return AttemptOutcome::Error { refusal, pod_failure: None };
        }
        let now = Instant::now();
        let moment = clock::at(now);
        ctx.session.telemetry.answered_at(reply.head.status().as_u16(), moment);
        let pod_failure = self.pod.condition.reported_failure(&reply.head);
        if pod_failure.is_none() {
            self.pod.condition.record_success();
            abandon::note_response(ctx, &self.pod, moment);
        }
        let response = UpstreamResponse { reply, arrived: (now, moment), deadlines, has_sidecar };
        AttemptOutcome::Response { response, pod_failure }
    }

    /// Interprets an attempt that the sidecar has handed back.
    fn handed_back(&self, ctx: &RequestContext, why: Handback) -> AttemptOutcome {
        tracing::debug!(revision = %ctx.revision.id, pod = %self.pod.name, ?why, "a request was handed back");
        let metrics = &ctx.session.activator.shared.metrics;
        let (counter, cause) = match why {
            Handback::Full => (&metrics.full, RequeueCause::Full),
            Handback::NotSent => (&metrics.not_sent, RequeueCause::Ejected),
        };
        counter.increment(1);
        // A sidecar reads a body only once it has a connection to the app, which may then close without reading.
        if !ctx.request.body.is_buffered() {
            let pod_failure = Some(FailureKind::Unreachable);
            return AttemptOutcome::Error { refusal: Refusal::unprocessed(), pod_failure };
        }
        AttemptOutcome::NotServed(cause)
    }

    /// Interprets an attempt that got no response.
    fn failed(&self, ctx: &RequestContext, error: SendError) -> AttemptOutcome {
        let revision = &ctx.revision.id;
        let pod = &self.pod.name;
        if let Some(refusal) = Refusal::for_request_error(&error) {
            return AttemptOutcome::Error { refusal, pod_failure: None };
        }
        let may_requeue = ctx.request.body.is_buffered() && ctx.session.activator.shared.behavior.retry;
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
        ctx.session.downstream.note_credentials(&ctx.request.head);
    }
    ctx.session.downstream.note_login_pod(&ctx.request.head, ctx.revision.number, permit.pod());
    let client_version = ctx.request.head.version;
    translate(ctx, &attempt.pod, additional);
    ctx.request.head.restore_host();
    let unaddressed = ctx.request.head.checkpoint();
    let mut delivery = address(ctx, &mut attempt, additional.is_some());
    let pod = &attempt.pod;
    let mut deadlines = Deadlines::for_client(&ctx.session.downstream, &attempt.timeouts, attempt.timeouts_start);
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
    let result = {
        let body = ctx.session.telemetry.reads(ctx.request.body.rewound());
        let RequestContext { session, request: InboundRequest { head, interim, .. }, revision, granted, .. } = ctx;
        let pool = session.downstream.pool_for(head);
        let pool = if revision.backend_tls.is_some() { pool.for_unverified_tls() } else { pool };
        let caller = PodCall { deadlines: &mut deadlines, permit, revision, pod, session, granted };
        let guard = AbandonGuard { caller, call: &mut delivery };
        let result = {
            let mut sending = pin!(match &pod.callee {
                Some(callee) => {
                    Either::Left(callee.call(&session.downstream, head, body, session.upload.as_ref(), guard.call))
                }
                None => Either::Right(pool.forward(pod.address, head, body, guard.call)),
            });
            poll_fn(|cx| match sending.as_mut().poll(cx) {
                Poll::Pending => guard.caller.deadlines.poll_before_response(interim.as_ref(), cx).map(Err),
                sent => sent.map(Ok),
            })
            .await
        };
        guard.disarm();
        result
    };
    ctx.attempts = delivery.attempts;
    let outcome = result.map_or_else(AttemptOutcome::TimedOut, |result| attempt.outcome(ctx, result, deadlines));
    if !matches!(outcome, AttemptOutcome::Response { pod_failure: None, .. }) {
        // Another attempt may follow.
        ctx.request.head.restore(unaddressed);
        ctx.request.head.version = client_version;
    }
    outcome
}

/// Addresses the request to this attempt's pod, and returns the options with which the pool delivers it.
#[inline]
fn address(ctx: &mut RequestContext, attempt: &mut Attempt, is_additional_port: bool) -> Delivery {
    let hold = hold_body(ctx, &attempt.pod, &mut attempt.nonce);
    let RequestContext { session, request, revision, .. } = ctx;
    let head = &mut request.head;
    let pod = &attempt.pod;
    let has_sidecar = pod.condition.has_sidecar();
    if has_sidecar {
        // As in Knative, the client's host travels in this header, even if it is empty.
        head.append_host_as(Name::OriginalHost);
    }
    if has_sidecar || head.host_bytes().is_empty() {
        // Formatting the address for each request would cost 2,000 instructions.
        head.address(pod.host.as_bytes());
    }
    if revision.uses_passthrough() {
        passthrough::mark(head, &revision.id, has_sidecar);
    }
    if let Some(nonce) = &attempt.nonce {
        head.set(Name::Offer, nonce.as_bytes());
    }
    pod.authorize(head);
    // The sidecar must count a request that the activator has not, and this header tells the sidecar not to.
    head.remove(Name::ProxyRequest);
    if ctx.admission.in_flight.is_some() {
        head.append(Name::ProxyRequest, b"activator");
    }
    // Kestrel, for one, refuses an HTTP/2 request whose scheme is not that of its connection.
    head.is_https = revision.backend_tls.is_some();
    if !session.telemetry.is_off() {
        session.telemetry.begin_attempt(head, &pod.name, pod.address, clock::at(ctx.granted));
    }
    let shared = &session.activator.shared;
    Delivery {
        attempts: ctx.attempts,
        reuses_unproven: shared.behavior.reuse_idle_connections,
        has_login: session.downstream.has_login(),
        is_strict: shared.behavior.knative_responses,
        // A refused connection to the main port is not retried here. The request is better off at another pod, or
        // back in the queue.
        connect_retry: if is_additional_port { ADDITIONAL_CONNECT_RETRY } else { Duration::ZERO },
        is_to_app: !has_sidecar,
        interim: request.interim.clone(),
        hold,
        connected: ctx.cold_start.as_mut().map(|cold_start| cold_start.begin_attempt()),
        tls: revision.tls_for(pod.address),
        now: (!session.is_delayed && !is_additional_port).then_some(ctx.granted),
        ..Delivery::new(request.repeat(shared.config.compat))
    }
}

/// Decides whether the body waits for a `100 Continue`.
///
/// No offer is made that cannot be taken back. If its body cannot be kept, that waits in HTTP/1, and in HTTP/2 the
/// request is no offer, and queues at the pod.
#[inline]
fn hold_body(ctx: &mut RequestContext, pod: &Pod, offer: &mut Option<Offer>) -> Hold {
    let InboundRequest { head, body, .. } = &mut ctx.request;
    if ctx.session.activator.shared.behavior.forward_expect && head.has(Name::Expect) {
        return Hold::UntilContinueOr(ctx.session.downstream.worker.wheel().sleep(EXPECT_TIMEOUT));
    }
    let is_http2 = head.version == Version::HTTP_2;
    let is_kept = offer.is_none() || body.streamed().is_none_or(|body| body.keep_for_offer(is_http2));
    // A callee reads nothing of a request that it hands back.
    if is_kept || pod.callee.is_some() {
        return Hold::No;
    }
    if is_http2 {
        *offer = None;
        return Hold::No;
    }
    head.set(Name::Expect, b"100-continue");
    Hold::UntilContinue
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

/// Puts the request into the HTTP version that its route or its app needs. Otherwise it keeps the client's.
#[inline]
fn translate(ctx: &mut RequestContext, pod: &Pod, additional: Option<&AdditionalTarget>) {
    let has_sidecar = pod.condition.has_sidecar();
    let protocol = if has_sidecar {
        ctx.session.matched.as_ref().and_then(Matched::protocol)
    } else {
        app_protocol(ctx, additional)
    };
    let head = &mut ctx.request.head;
    if !has_sidecar || protocol.is_some() {
        decline_http2(head);
    }
    match protocol {
        // An upgrade exists only in HTTP/1, so such a request keeps its version.
        Some(Protocol::H2c) if !head.has(Name::Upgrade) => head.translate(Version::HTTP_2),
        Some(Protocol::Http1) => head.translate(Version::HTTP_11),
        _ => {}
    }
}
