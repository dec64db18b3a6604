//! Sends a request in an HTTP version that the app speaks.
//!
//! Unless the app's protocol is configured, the sidecar learns it. A request goes in HTTP/1 unless it needs
//! HTTP/2, or the app speaks nothing else. An HTTP/2 connection is shared by many clients, so the limits that the app
//! means for one of them would hit all.
//!
//! - Before the first request that needs HTTP/2, the sidecar probes whether the app speaks it.
//! - While HTTP/1 is unproven, a request in HTTP/1 is a guess. Its body is buffered, so that the request can be sent
//!   again in HTTP/2.
//! - An upload that is still arriving stays in HTTP/2, because the app may respond while it reads. Go's HTTP/1 server
//!   would drop the rest of the body then. The upload gets a connection to itself. It is a guess too until the app has
//!   served one, because some apps keep HTTP/2 for gRPC.
//! - The evidence is forgotten when the app cannot be reached or contradicts it.

use crate::sidecar::Sidecar;
use http::{Method, StatusCode, Version};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::request::RequestBody;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{AppProtocol, Greeting, Pool, Received, SendError};
use http_proxy::message::grpc_status::{self, Rpc};
use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::Reply;
use http_proxy::protocol::cause::Cause;
use http_proxy::protocol::h1::Break;
use parking_lot::Mutex;
use policy::admission::retry::{Attempts, Repeat};
use std::future::Future;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The most bytes of a body that are buffered while its version is a guess. Linux's default socket buffers take a little
/// over 4 MiB before the app has read anything.
const UNPROVEN_BYTES_MAX: usize = 6 << 20;
/// The pause after the first inconclusive probe. It doubles with each further one, up to 64 s.
const PROBE_BACKOFF: Duration = Duration::from_secs(1);
const PROBE_BACKOFF_DOUBLINGS_MAX: u32 = 6;
/// The extra time that an app gets to send SETTINGS unprompted, beyond the time that it took to cut off a request.
const REJECTION_MARGIN: Duration = Duration::from_millis(200);

/// The statuses with which a server for HTTP/2 alone may refuse HTTP/1.
const REFUSALS: [u16; 6] = [400, 403, 421, 426, 501, 505];
/// The status with which a gRPC server refuses other requests.
const NOT_GRPC: StatusCode = StatusCode::UNSUPPORTED_MEDIA_TYPE;
/// How long an app may take for a request that tests a version.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type SendResult = Result<Reply<Received>, SendError>;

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
    /// Whether the app's HTTP/2 is for more than gRPC, or `None` while that is unproven.
    http2_uploads: Option<bool>,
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
#[inline(always)]
pub(crate) fn send(
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    body: Body,
    delivery: &mut Delivery,
) -> impl Future<Output = SendResult> {
    let known = *sidecar.app_version.evidence.lock();
    let is_upgrade = is_upgrade(head);
    let came_by_http2 = head.version == Version::HTTP_2;
    let is_auto = sidecar.config.app_protocol == AppProtocol::Auto;
    let keeps_version = !sidecar.settings.prefer_http1 || sidecar.config.has_h2c_port;
    let is_stream = came_by_http2 && (keeps_version || matches!(Rpc::of(head), Some(Rpc::Grpc | Rpc::Connect)));
    let is_upload = came_by_http2 && is_auto && !is_stream && is_upload(head, &body, delivery, &known);
    let use_http2 = should_use_http2(sidecar.config.app_protocol, &known, is_upgrade, is_stream || is_upload);
    let Evidence { http1, http2_uploads, .. } = known;
    // Each rare step is boxed, so that it does not enlarge every request's future.
    async move {
        let use_http2 = match use_http2 {
            Some(use_http2) => use_http2,
            None => {
                delivery.now = None;
                // If the probe is inconclusive, HTTP/1 is the safe guess, because a wrong guess is noticed and retried.
                // A gRPC call is the exception, since it cannot work over HTTP/1.
                Box::pin(probe_http2(sidecar, pool)).await.unwrap_or_else(|| grpc_status::is_call(head))
            }
        };
        head.translate(if use_http2 { Version::HTTP_2 } else { Version::HTTP_11 });
        let may_switch_to_http2 = !use_http2 && !is_upgrade && is_auto;
        let is_guess = may_switch_to_http2 && http1.is_none();
        delivery.is_exclusive = is_upload && use_http2 && !delivery.has_login;
        let result = if is_guess {
            Box::pin(try_http1(sidecar, pool, Guess::new(head, body, delivery), came_by_http2, delivery)).await
        } else if delivery.is_exclusive && http2_uploads.is_none() {
            Box::pin(try_http2(sidecar, pool, Guess::new(head, body, delivery), delivery)).await
        } else {
            pool.forward(sidecar.app.get(), head, body, delivery).await
        };
        let recovering = match result {
            Ok(reply) => return Ok(reply),
            // `try_http1` has already recorded what a guess showed, and an upgrade uses HTTP/1 whatever the evidence says.
            Err(error) => {
                Box::pin(recover(sidecar, pool, head, delivery, error, may_switch_to_http2, !is_guess && !is_upgrade))
            }
        };
        recovering.await
    }
}

/// Returns whether [`send`] may choose HTTP/2.
#[inline]
pub(super) fn may_use_http2(sidecar: &Sidecar, head: &RequestHead) -> bool {
    let protocol = sidecar.config.app_protocol;
    let known = || *sidecar.app_version.evidence.lock();
    let may_keep_version = || head.version == Version::HTTP_2 && known().http2 != Some(false);
    protocol == AppProtocol::H2c
        || protocol == AppProtocol::Auto && (may_keep_version() || known().http1 == Some(false))
}

/// Learns from an error, and sends the request again if only its version was wrong. `followed_evidence` is false if
/// something else has chosen the version.
async fn recover(
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    delivery: &mut Delivery,
    error: SendError,
    may_switch_to_http2: bool,
    followed_evidence: bool,
) -> SendResult {
    let evidence = &sidecar.app_version.evidence;
    let result = match error {
        // An HTTP/2 app has replaced an app that spoke HTTP/1. Only a request without a body gets this error, so its
        // head is enough to send it again.
        SendError::OtherVersion if may_switch_to_http2 => {
            *evidence.lock() = Evidence::http2_only();
            head.translate(Version::HTTP_2);
            pool.forward(sidecar.app.get(), head, Body::empty(), delivery).await
        }
        error => Err(error),
    };
    let is_unreachable = matches!(result, Err(SendError::NotSent { .. }));
    if is_unreachable || (followed_evidence && is_wrong_version(&result)) {
        // The app is gone or has been replaced, and its successor may speak another version.
        *evidence.lock() = Evidence::default();
    }
    match result {
        Err(SendError::NotSent { cause }) => Err(not_sent(cause, delivery.attempts)),
        result => result,
    }
}

/// Returns whether an HTTP/2 client's request is an upload that should keep its version, although HTTP/1 may serve.
/// Go's HTTP/1 server, for one, stops reading a body once its response has begun.
#[inline]
fn is_upload(head: &RequestHead, body: &Body, delivery: &Delivery, known: &Evidence) -> bool {
    if body.is_end_stream() || known.http1 == Some(false) || known.http2_uploads == Some(false) {
        return false;
    }
    // A login holds for one connection, so all its requests must use the same version.
    !head.has(Name::ContentLength) || !delivery.has_login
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
#[inline]
fn is_upgrade(head: &RequestHead) -> bool {
    head.get(Name::Upgrade).is_some_and(|protocol| !protocol.eq_ignore_ascii_case(b"h2c"))
}

fn is_wrong_version(result: &SendResult) -> bool {
    matches!(result, Err(SendError::OtherVersion | SendError::Broken { at: Break::Version, .. }))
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
    mut guess: Guess<'_>,
    came_by_http2: bool,
    delivery: &mut Delivery,
) -> SendResult {
    let evidence = &sidecar.app_version.evidence;
    let began = Instant::now();
    let result = guess.send(sidecar, pool, delivery).await;
    let was_cut_off = was_cut_off(&result);
    let status = result.as_ref().ok().map(|reply| reply.head.status());
    let prefers_http1 = sidecar.settings.prefer_http1;
    let may_be_refusal = prefers_http1 && status.map_or(was_cut_off, |status| REFUSALS.contains(&status.as_u16()));
    if status.is_some() && !may_be_refusal {
        evidence.lock().http1 = Some(true);
    } else if is_wrong_version(&result)
        || (was_cut_off && rejects_http1(sidecar, pool, began.elapsed()).await)
        || (may_be_refusal && came_by_http2 && refuses_http1(sidecar, pool, guess.head, status).await)
    {
        // The first attempt may still be reading the body.
        drop(result);
        *evidence.lock() = Evidence::http2_only();
        return guess.send_again(sidecar, pool, Version::HTTP_2, delivery).await;
    }
    result
}

/// Sends an upload in HTTP/2, and again in HTTP/1 if the app turns out to keep HTTP/2 for gRPC, as etcd does.
async fn try_http2(sidecar: &Sidecar, pool: &Pool, mut guess: Guess<'_>, delivery: &mut Delivery) -> SendResult {
    let evidence = &sidecar.app_version.evidence;
    let result = guess.send(sidecar, pool, delivery).await;
    let status = result.as_ref().ok().map(|reply| reply.head.status());
    if status.is_some_and(|status| status != NOT_GRPC) {
        evidence.lock().http2_uploads = Some(true);
        return result;
    }
    if status.is_none() && !was_cut_off(&result) {
        return result;
    }
    // As in `refuses_http1`, the version is to blame only if a harmless request fares the same.
    let Some((in_http1, in_http2)) = trials(sidecar, pool, guess.head).await else { return result };
    if in_http2.is_some() && in_http2 != status {
        evidence.lock().http2_uploads = Some(true);
    }
    if in_http2 != status || in_http1.is_none() || in_http1 == status {
        return result;
    }
    drop(result);
    evidence.lock().http2_uploads = Some(false);
    guess.send_again(sidecar, pool, Version::HTTP_11, delivery).await
}

/// A request whose version may be wrong. Its body is buffered until this is dropped.
struct Guess<'h> {
    head: &'h mut RequestHead,
    body: RequestBody,
    earlier_attempts: Attempts,
}

impl<'h> Guess<'h> {
    fn new(head: &'h mut RequestHead, body: Body, delivery: &Delivery) -> Guess<'h> {
        Guess { head, body: RequestBody::for_retry(body, |_| UNPROVEN_BYTES_MAX), earlier_attempts: delivery.attempts }
    }

    async fn send(&mut self, sidecar: &Sidecar, pool: &Pool, delivery: &mut Delivery) -> SendResult {
        pool.forward(sidecar.app.get(), self.head, self.body.rewound(), delivery).await
    }

    /// Sends the request in the other version, after the app has refused the first.
    async fn send_again(
        mut self,
        sidecar: &Sidecar,
        pool: &Pool,
        version: Version,
        delivery: &mut Delivery,
    ) -> SendResult {
        if !self.body.is_buffered() {
            // The app has not processed the request, but the body is no longer wholly in the buffer.
            return Err(SendError::unprocessed());
        }
        self.head.translate(version);
        delivery.now = None;
        // The attempts in the wrong version do not count, because the app cannot have read them.
        delivery.attempts = self.earlier_attempts;
        self.send(sidecar, pool, delivery).await
    }
}

impl Drop for Guess<'_> {
    fn drop(&mut self) {
        // No retry follows, so the body need not be buffered any longer.
        self.body.commit();
    }
}

fn was_cut_off(result: &SendResult) -> bool {
    matches!(result, Err(SendError::Broken { at: Break::BeforeAnswer | Break::Answer, .. }))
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
async fn refuses_http1(sidecar: &Sidecar, pool: &Pool, refused: &RequestHead, status: Option<StatusCode>) -> bool {
    if probe_http2(sidecar, pool).await != Some(true) {
        return false;
    }
    if status == Some(StatusCode::HTTP_VERSION_NOT_SUPPORTED) {
        return true;
    }
    let Some((in_http1, in_http2)) = trials(sidecar, pool, refused).await else { return false };
    if in_http1.is_some() && in_http1 != status {
        sidecar.app_version.evidence.lock().http1 = Some(true);
    }
    in_http1 == status && in_http2.is_some() && in_http2 != status
}

/// Returns the results of a [`trial`] in HTTP/1 and in HTTP/2, or `None` if the app takes too long.
async fn trials(
    sidecar: &Sidecar,
    pool: &Pool,
    original: &RequestHead,
) -> Option<(Option<StatusCode>, Option<StatusCode>)> {
    let both = async {
        let in_http1 = trial(sidecar, pool, original, Version::HTTP_11).await;
        let in_http2 = trial(sidecar, pool, original, Version::HTTP_2).await;
        (in_http1, in_http2)
    };
    timeout(TRIAL_TIMEOUT, both).await.ok()
}

/// Sends `OPTIONS /` with the host of `original`, and returns the status.
async fn trial(sidecar: &Sidecar, pool: &Pool, original: &RequestHead, version: Version) -> Option<StatusCode> {
    let mut head = RequestHead::new(Method::OPTIONS, "/");
    head.version = version;
    head.address(original.host_bytes());
    // An app may choose its server for a connection by the first request, so gRPC's connections are left alone.
    let mut delivery = Delivery { is_to_app: true, is_exclusive: true, ..Delivery::new(Repeat::AfterReuse) };
    let reply = pool.forward(sidecar.app.get(), &mut head, Body::empty(), &mut delivery).await;
    Some(reply.ok()?.head.status())
}
