//! Sends a request in an HTTP version that the app speaks.
//!
//! A request keeps its client's version unless there is evidence against it.
//! Only a SETTINGS frame proves HTTP/2, and only a status line proves HTTP/1.

use crate::sidecar::Sidecar;
use http::header::UPGRADE;
use http::{Request, Response, Version, request};
use http_proxy::body::Body;
use http_proxy::body::replay::ReplayBody;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{AppProtocol, Greeting, Pool, Received, SendError};
use http_proxy::message::grpc_status;
use http_proxy::message::target;
use http_proxy::protocol::cause::Cause;
use http_proxy::protocol::h1::Break;
use parking_lot::Mutex;
use policy::admission::retry::Attempts;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Bytes of a body buffered while HTTP/1 is unproven. Linux's default socket
/// buffers take a little over 4 MiB before the app has read anything.
const UNPROVEN_BYTES_MAX: usize = 6 << 20;
/// Pause after an inconclusive probe. Doubles each time, up to 64 s.
const REPROBE: Duration = Duration::from_secs(1);
const REPROBE_DOUBLINGS_MAX: u32 = 6;
/// How much longer than a request the app may take to send SETTINGS unprompted.
const REJECTION_MARGIN: Duration = Duration::from_millis(200);

/// What has been learned about one app.
#[derive(Debug, Default)]
pub(crate) struct AppVersion {
    evidence: Mutex<Evidence>,
    /// Held during a probe, so that concurrent requests share it.
    probing: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Evidence {
    /// Whether the app speaks each version; `None` while unproven.
    http1: Option<bool>,
    http2: Option<bool>,
    inconclusive_probes: u32,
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
    let upgrades = is_upgrade(&parts);
    let came_by_http2 = parts.version == Version::HTTP_2;
    let http2 = match (sidecar.options.app_protocol, known.http2) {
        // HTTP/2 has no upgrades.
        _ if upgrades => false,
        (AppProtocol::Http1, _) => false,
        (AppProtocol::H2c, _) => true,
        (AppProtocol::Auto, _) if !came_by_http2 => known.http1 == Some(false),
        (AppProtocol::Auto, Some(speaks)) => speaks,
        // Without evidence, HTTP/1 is the safe guess, since a wrong one is noticed
        // and retried. A gRPC call has no use for it.
        (AppProtocol::Auto, None) => {
            Box::pin(probe_http2(sidecar, pool)).await.unwrap_or_else(|| grpc_status::is_call(&parts.headers))
        }
    };
    if http2 != came_by_http2 {
        target::in_version(&mut parts, if http2 { Version::HTTP_2 } else { Version::HTTP_11 });
    }
    let may_switch = !http2 && !upgrades && sidecar.options.app_protocol == AppProtocol::Auto;
    let is_guess = may_switch && known.http1.is_none();
    let sent = match is_guess {
        true => Box::pin(try_http1(sidecar, pool, parts, body, delivery)).await,
        false => pool.deliver(sidecar.app.get(), Request::from_parts(parts, body), delivery).await,
    };
    let sent = match sent {
        // An HTTP/2 app has replaced one that spoke HTTP/1.
        Err(SendError::OtherVersion { mut head }) if may_switch => {
            *evidence.lock() = Evidence::http2_only();
            target::in_version(&mut head, Version::HTTP_2);
            Box::pin(pool.deliver(sidecar.app.get(), Request::from_parts(*head, Body::empty()), delivery)).await
        }
        sent => sent,
    };
    // The app is gone or has been replaced, and the next may speak another version.
    if matches!(sent, Err(SendError::NotSent { .. })) || (!is_guess && !upgrades && is_wrong_version(&sent)) {
        *evidence.lock() = Evidence::default();
    }
    match sent {
        Err(SendError::NotSent { cause }) => Err(not_sent(cause, delivery.attempts)),
        sent => sent,
    }
}

/// The error of an attempt that did not reach the app. A client or an activator retries any request that was not
/// sent, so that must hold for the earlier attempts too.
pub(super) fn not_sent(cause: Cause, earlier: Attempts) -> SendError {
    if earlier.may_have_been_read() {
        SendError::Broken { cause, at: Break::BeforeAnswer }
    } else {
        SendError::NotSent { cause }
    }
}

/// True if the request upgrades to another protocol, such as a websocket. An offer of `h2c`, which
/// only strict mode forwards, does not count.
fn is_upgrade(parts: &request::Parts) -> bool {
    parts.headers.get(UPGRADE).is_some_and(|protocol| !protocol.as_bytes().eq_ignore_ascii_case(b"h2c"))
}

fn is_wrong_version(sent: &Result<Response<Received>, SendError>) -> bool {
    matches!(sent, Err(SendError::OtherVersion { .. } | SendError::Broken { at: Break::Version, .. }))
}

/// Whether the app speaks HTTP/2; `None` without evidence.
async fn probe_http2(sidecar: &Sidecar, pool: &Pool) -> Option<bool> {
    let AppVersion { evidence, probing } = &sidecar.app_version;
    let _probing = probing.lock().await;
    let known = *evidence.lock();
    if known.http2.is_some() || known.next_probe.is_some_and(|due| Instant::now() < due) {
        return known.http2;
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
            known.next_probe = Some(Instant::now() + REPROBE * (1 << known.inconclusive_probes));
            known.inconclusive_probes = (known.inconclusive_probes + 1).min(REPROBE_DOUBLINGS_MAX);
        }
    }
    known.http2
}

/// Sends by HTTP/1, and again by HTTP/2 if the app turns out to speak only that.
async fn try_http1(
    sidecar: &Sidecar,
    pool: &Pool,
    mut parts: request::Parts,
    body: Body,
    delivery: &mut Delivery,
) -> Result<Response<Received>, SendError> {
    let app = sidecar.app.get();
    let evidence = &sidecar.app_version.evidence;
    let body = ReplayBody::for_retry(body, UNPROVEN_BYTES_MAX);
    let earlier = delivery.attempts;
    let began = Instant::now();
    let mut sent = pool.deliver(app, Request::from_parts(parts.clone(), Body::rewound(body.as_ref())), delivery).await;
    let was_cut_off = matches!(sent, Err(SendError::Broken { at: Break::BeforeAnswer | Break::Answer, .. }));
    if sent.is_ok() {
        evidence.lock().http1 = Some(true);
    } else if is_wrong_version(&sent) || (was_cut_off && rejects_http1(sidecar, pool, began.elapsed()).await) {
        *evidence.lock() = Evidence::http2_only();
        if !body.as_ref().is_none_or(ReplayBody::can_be_sent_again) {
            return Err(SendError::unprocessed());
        }
        target::in_version(&mut parts, Version::HTTP_2);
        // The app cannot have read the attempts in HTTP/1.
        delivery.attempts = earlier;
        sent = pool.deliver(app, Request::from_parts(parts, Body::rewound(body.as_ref())), delivery).await;
    }
    body.iter().for_each(ReplayBody::commit);
    sent
}

/// An HTTP/2 server may close an HTTP/1 connection before its SETTINGS arrive. If
/// it sends them unprompted, it speaks nothing else and has not processed the
/// request. `took` is how long the close took.
async fn rejects_http1(sidecar: &Sidecar, pool: &Pool, took: Duration) -> bool {
    let listen = pool.probe_protocol(sidecar.app.get(), Version::HTTP_11);
    sidecar.settings.probe_version_after_close
        && timeout(took + REJECTION_MARGIN, listen).await == Ok(Greeting::Http2)
        && sidecar.app_version.evidence.lock().http1 != Some(true)
}
