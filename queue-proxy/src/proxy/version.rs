//! Sends a request in an HTTP version that the app speaks.
//!
//! Unless the app's protocol is configured, the sidecar learns it. A request goes in HTTP/1 unless it needs
//! HTTP/2, or the app speaks nothing else. An HTTP/2 connection is shared by many clients, so the limits that the app
//! means for one of them would hit all.
//!
//! - Before the first request that needs HTTP/2, the sidecar probes whether the app speaks it.
//! - While HTTP/1 is unproven, a request in HTTP/1 is a guess. Its body is buffered, so that the request can be sent
//!   again in HTTP/2.
//! - The evidence is forgotten when the app cannot be reached or contradicts it.

use crate::sidecar::Sidecar;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, UPGRADE};
use http::{Method, Request, Response, StatusCode, Version, request};
use http_proxy::body::Body;
use http_proxy::body::replay::ReplayBody;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{AppProtocol, Greeting, Pool, Received, SendError};
use http_proxy::message::grpc_status;
use http_proxy::message::target;
use http_proxy::protocol::cause::Cause;
use http_proxy::protocol::h1::Break;
use hyper::body::Body as _;
use parking_lot::Mutex;
use policy::admission::retry::{Attempts, Repeat};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The most bytes of a body that are buffered while HTTP/1 is unproven. Linux's default socket buffers take a little
/// over 4 MiB before the app has read anything.
const UNPROVEN_BYTES_MAX: usize = 6 << 20;
/// The pause after the first inconclusive probe. It doubles with each further one, up to 64 s.
const PROBE_BACKOFF: Duration = Duration::from_secs(1);
const PROBE_BACKOFF_DOUBLINGS_MAX: u32 = 6;
/// The extra time that an app gets to send SETTINGS unprompted, beyond the time that it took to cut off a request.
const REJECTION_MARGIN: Duration = Duration::from_millis(200);

/// The statuses with which a server for HTTP/2 alone may refuse HTTP/1.
const REFUSALS: [u16; 6] = [400, 403, 421, 426, 501, 505];
/// How long an app may take for a request that tests a version.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// What the sidecar has learned about the HTTP versions of its app.
#[derive(Debug, Default)]
pub(crate) struct AppVersion {
    evidence: Mutex<Evidence>,
    /// A lock that is held during a probe, so that concurrent requests share the probe's result.
    probing: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Evidence {
    /// Whether the app speaks HTTP/1, or `None` while that is unproven.
    http1: Option<bool>,
    /// Whether the app speaks HTTP/2, or `None` while that is unproven.
    http2: Option<bool>,
    /// The number of inconclusive probes, counted only up to [`PROBE_BACKOFF_DOUBLINGS_MAX`].
    inconclusive_probes: u32,
    /// The earliest time for another probe after an inconclusive one.
    next_probe: Option<Instant>,
}

impl Evidence {
    fn http2_only() -> Evidence {
        Evidence { http1: Some(false), http2: Some(true), ..Evidence::default() }
    }
}

/// Sends the request to the app.
pub(crate) async fn send(
    sidecar: &Sidecar,
    pool: &Pool,
    request: Request<Body>,
    delivery: &mut Delivery,
) -> Result<Response<Received>, SendError> {
    let (mut parts, body) = request.into_parts();
    let evidence = &sidecar.app_version.evidence;
    let known = *evidence.lock();
    let is_upgrade = is_upgrade(&parts);
    let came_by_http2 = parts.version == Version::HTTP_2;
    let wants_http2 =
        came_by_http2 && (!sidecar.settings.prefer_http1 || sidecar.options.has_h2c_port || needs_http2(&parts, &body));
    let use_http2 = match should_use_http2(sidecar.options.app_protocol, &known, is_upgrade, wants_http2) {
        Some(use_http2) => use_http2,
        // If the probe is inconclusive, HTTP/1 is the safe guess, because a wrong guess is noticed and retried. A gRPC
        // call is the exception, since it cannot work over HTTP/1.
        None => Box::pin(probe_http2(sidecar, pool)).await.unwrap_or_else(|| grpc_status::is_call(&parts.headers)),
    };
    if use_http2 != came_by_http2 {
        target::in_version(&mut parts, if use_http2 { Version::HTTP_2 } else { Version::HTTP_11 });
    }

    let may_switch_to_http2 = !use_http2 && !is_upgrade && sidecar.options.app_protocol == AppProtocol::Auto;
    let is_guess = may_switch_to_http2 && known.http1.is_none();
    let result = if is_guess {
        Box::pin(try_http1(sidecar, pool, Request::from_parts(parts, body), came_by_http2, delivery)).await
    } else {
        pool.deliver(sidecar.app.get(), Request::from_parts(parts, body), delivery).await
    };
    if result.is_ok() {
        return result;
    }
    let result = match result {
        // An HTTP/2 app has replaced an app that spoke HTTP/1. Only a request without a body gets this error, so its
        // head is enough to send it again.
        Err(SendError::OtherVersion { mut head }) if may_switch_to_http2 => {
            *evidence.lock() = Evidence::http2_only();
            target::in_version(&mut head, Version::HTTP_2);
            Box::pin(pool.deliver(sidecar.app.get(), Request::from_parts(*head, Body::empty()), delivery)).await
        }
        result => result,
    };

    let is_unreachable = matches!(result, Err(SendError::NotSent { .. }));
    // `try_http1` has already recorded what a guess showed, and an upgrade uses HTTP/1 whatever the evidence says.
    let contradicts_evidence = !is_guess && !is_upgrade && is_wrong_version(&result);
    if is_unreachable || contradicts_evidence {
        // The app is gone or has been replaced, and its successor may speak another version.
        *evidence.lock() = Evidence::default();
    }
    match result {
        Err(SendError::NotSent { cause }) => Err(not_sent(cause, delivery.attempts)),
        result => result,
    }
}

/// Returns whether the request is a gRPC call or a Connect stream, or has a body that may wait for the response.
#[inline]
fn needs_http2(parts: &request::Parts, body: &Body) -> bool {
    let is_open_ended = !body.is_end_stream() && !parts.headers.contains_key(CONTENT_LENGTH);
    is_open_ended
        || grpc_status::is_call(&parts.headers)
        || parts.headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/connect+"))
}

/// Returns whether to send a request in HTTP/2, or `None` if the app must be probed first.
#[inline]
fn should_use_http2(configured: AppProtocol, known: &Evidence, is_upgrade: bool, wants_http2: bool) -> Option<bool> {
    // HTTP/2 has no upgrades.
    if is_upgrade {
        return Some(false);
    }
    match configured {
        AppProtocol::Http1 => Some(false),
        AppProtocol::H2c => Some(true),
        AppProtocol::Auto if wants_http2 => known.http2,
        AppProtocol::Auto => {
            let is_http2_only = known.http1 == Some(false);
            Some(is_http2_only)
        }
    }
}

/// Returns the error for an attempt that did not reach the app.
///
/// Clients and activators retry any request that was not sent. The error is therefore `NotSent` only if the app cannot
/// have read an earlier attempt either.
pub(super) fn not_sent(cause: Cause, earlier_attempts: Attempts) -> SendError {
    if earlier_attempts.may_have_been_read() {
        SendError::Broken { cause, at: Break::BeforeAnswer }
    } else {
        SendError::NotSent { cause }
    }
}

/// Returns whether the request upgrades to another protocol, such as a websocket. An offer of `h2c`, which
/// only strict mode forwards, does not count.
fn is_upgrade(parts: &request::Parts) -> bool {
    parts.headers.get(UPGRADE).is_some_and(|protocol| !protocol.as_bytes().eq_ignore_ascii_case(b"h2c"))
}

fn is_wrong_version(result: &Result<Response<Received>, SendError>) -> bool {
    matches!(result, Err(SendError::OtherVersion { .. } | SendError::Broken { at: Break::Version, .. }))
}

/// Probes whether the app speaks HTTP/2. Returns `None` if the probe is inconclusive, or if it is too early for
/// another.
async fn probe_http2(sidecar: &Sidecar, pool: &Pool) -> Option<bool> {
    let AppVersion { evidence, probing } = &sidecar.app_version;
    let _probing = probing.lock().await;
    let known = *evidence.lock();
    // Another request may have probed while this request waited for the lock.
    if known.http2.is_some() {
        return known.http2;
    }
    if known.next_probe.is_some_and(|due| Instant::now() < due) {
        return None;
    }
    let greeting = pool.probe_protocol(sidecar.app.get(), Version::HTTP_2).await;
    let mut known = evidence.lock();
    match greeting {
        Greeting::Http2 => known.http2 = Some(true),
        Greeting::Http1 => {
            known.http1 = Some(true);
            known.http2 = Some(false);
        }
        Greeting::Rejected | Greeting::Silent => {
            known.next_probe = Some(Instant::now() + PROBE_BACKOFF * (1 << known.inconclusive_probes));
            known.inconclusive_probes = (known.inconclusive_probes + 1).min(PROBE_BACKOFF_DOUBLINGS_MAX);
        }
    }
    known.http2
}

/// Sends the request in HTTP/1, and again in HTTP/2 if the app turns out to speak only HTTP/2.
async fn try_http1(
    sidecar: &Sidecar,
    pool: &Pool,
    request: Request<Body>,
    came_by_http2: bool,
    delivery: &mut Delivery,
) -> Result<Response<Received>, SendError> {
    let (mut parts, body) = request.into_parts();
    let app = sidecar.app.get();
    let evidence = &sidecar.app_version.evidence;
    let body = ReplayBody::for_retry(body, UNPROVEN_BYTES_MAX);
    let earlier_attempts = delivery.attempts;
    let began = Instant::now();
    let mut result =
        pool.deliver(app, Request::from_parts(parts.clone(), Body::rewound(body.as_ref())), delivery).await;
    let was_cut_off = matches!(result, Err(SendError::Broken { at: Break::BeforeAnswer | Break::Answer, .. }));
    let status = result.as_ref().ok().map(Response::status);
    let prefers_http1 = sidecar.settings.prefer_http1;
    let may_be_refusal = prefers_http1 && status.map_or(was_cut_off, |status| REFUSALS.contains(&status.as_u16()));
    if status.is_some() && !may_be_refusal {
        evidence.lock().http1 = Some(true);
    } else if is_wrong_version(&result)
        || (was_cut_off && rejects_http1(sidecar, pool, began.elapsed()).await)
        || (may_be_refusal && came_by_http2 && refuses_http1(sidecar, pool, &parts, status).await)
    {
        // The first attempt may still be reading the body.
        drop(result);
        *evidence.lock() = Evidence::http2_only();
        if body.as_ref().is_some_and(|body| !body.can_be_sent_again()) {
            // The app has not processed the request, but the body is no longer wholly in the buffer.
            return Err(SendError::unprocessed());
        }
        target::in_version(&mut parts, Version::HTTP_2);
        // The attempts in HTTP/1 do not count, because the app cannot have read them.
        delivery.attempts = earlier_attempts;
        result = pool.deliver(app, Request::from_parts(parts, Body::rewound(body.as_ref())), delivery).await;
    }
    // No retry follows, so the body need not be buffered any longer.
    if let Some(body) = &body {
        body.commit();
    }
    result
}

/// Returns whether the app cut off an HTTP/1 request because it speaks only HTTP/2.
///
/// An HTTP/2 server may close an HTTP/1 connection before its SETTINGS arrive, so this opens a new connection and sends
/// nothing. An app that then sends SETTINGS unprompted speaks nothing else, and has not processed the request.
async fn rejects_http1(sidecar: &Sidecar, pool: &Pool, time_to_close: Duration) -> bool {
    if !sidecar.settings.probe_version_after_close {
        return false;
    }
    let greeting = pool.probe_protocol(sidecar.app.get(), Version::HTTP_11);
    let sends_settings = timeout(time_to_close + REJECTION_MARGIN, greeting).await == Ok(Greeting::Http2);
    // Another request may have proven HTTP/1 in the meantime.
    sends_settings && sidecar.app_version.evidence.lock().http1 != Some(true)
}

/// Returns whether the app gave this `status`, or no response, because the request came in HTTP/1.
///
/// The app may also have refused the request itself, which must then not run twice. So the version is to blame only if
/// a harmless request fares the same in HTTP/1, and differently in HTTP/2.
async fn refuses_http1(sidecar: &Sidecar, pool: &Pool, refused: &request::Parts, status: Option<StatusCode>) -> bool {
    if probe_http2(sidecar, pool).await != Some(true) {
        return false;
    }
    if status == Some(StatusCode::HTTP_VERSION_NOT_SUPPORTED) {
        return true;
    }
    let trials = async {
        let in_http1 = trial(sidecar, pool, refused, Version::HTTP_11).await;
        let in_http2 = trial(sidecar, pool, refused, Version::HTTP_2).await;
        (in_http1, in_http2)
    };
    let Ok((in_http1, in_http2)) = timeout(TRIAL_TIMEOUT, trials).await else { return false };
    if in_http1.is_some() && in_http1 != status {
        sidecar.app_version.evidence.lock().http1 = Some(true);
    }
    in_http1 == status && in_http2.is_some() && in_http2 != status
}

/// Sends `OPTIONS /` with the host of `original`, and returns the status.
async fn trial(sidecar: &Sidecar, pool: &Pool, original: &request::Parts, version: Version) -> Option<StatusCode> {
    let (mut parts, body) = Request::new(Body::empty()).into_parts();
    parts.method = Method::OPTIONS;
    parts.version = version;
    target::to_host(&mut parts, target::host_of(original)?);
    let mut delivery = Delivery { is_to_app: true, ..Delivery::new(Repeat::AfterReuse) };
    let response = pool.deliver(sidecar.app.get(), Request::from_parts(parts, body), &mut delivery).await;
    Some(response.ok()?.status())
}
