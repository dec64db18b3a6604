//! Sends a request in an HTTP version that the app speaks.
//!
//! [`policy::admission::version`] chooses the version, unless it is configured. [`guess`] sends a request whose version
//! is unproven, and [`probe`] asks the app.

mod guess;
mod probe;

use crate::sidecar::Sidecar;
use http::{StatusCode, Version};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{AppProtocol, Pool, Received, SendError};
use http_proxy::message::grpc_status::Rpc;
use http_proxy::message::name::Name;
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::Reply;
use http_proxy::protocol::cause::Cause;
use http_proxy::protocol::h1::Break;
use parking_lot::Mutex;
use policy::admission::retry::Attempts;
use policy::admission::version::{self, Choice, Evidence, Need, Observation, Uploads};
use std::future::Future;

/// The status with which a gRPC server refuses other requests.
const NOT_GRPC: StatusCode = StatusCode::UNSUPPORTED_MEDIA_TYPE;

pub(super) type SendResult = Result<Reply<Received>, SendError>;

/// What the sidecar has learned about the HTTP versions of its app.
#[derive(Debug, Default)]
pub(crate) struct AppVersion {
    evidence: Mutex<Evidence>,
    /// Locked during a probe, so that concurrent requests share its result.
    probes: tokio::sync::Mutex<probe::Backoff>,
}

impl AppVersion {
    #[inline]
    fn known(&self) -> Evidence {
        *self.evidence.lock()
    }

    #[cold]
    fn learn(&self, seen: Observation) {
        let mut known = self.evidence.lock();
        *known = version::learn(*known, seen);
        // The next request may probe at once, unless one is probing now.
        if let (Observation::Replaced | Observation::DoubtedHttp1, Ok(mut backoff)) = (seen, self.probes.try_lock()) {
            *backoff = probe::Backoff::default();
        }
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
    let fixed = fixed_choice(sidecar, head);
    let need = if fixed.is_some() { Need::Nothing } else { need(sidecar, head, &body, delivery) };
    let mut choice = fixed.unwrap_or_else(|| version::choose(sidecar.app_version.known(), need, false));
    // Each rare step is boxed, so that it does not enlarge every request's future.
    async move {
        if choice == Choice::Probe {
            delivery.now = None;
            Box::pin(probe::http2(sidecar, pool)).await;
            choice = version::choose(sidecar.app_version.known(), need, true);
        }
        let is_http2 = matches!(choice, Choice::Http2 | Choice::GuessHttp2);
        head.translate(if is_http2 { Version::HTTP_2 } else { Version::HTTP_11 });
        let result = match choice {
            Choice::GuessHttp1 => Box::pin(guess::http1(sidecar, pool, head, body, delivery)).await,
            Choice::GuessHttp2 => Box::pin(guess::http2(sidecar, pool, head, body, delivery)).await,
            _ => pool.forward(sidecar.app.get(), head, body, delivery).await,
        };
        let chosen = fixed.is_none().then_some(choice);
        let recovering = match result {
            Ok(reply) => {
                if reply.head.status().as_u16() >= NOT_GRPC.as_u16() {
                    note_refusal(sidecar, chosen, need, reply.head.status());
                }
                return Ok(reply);
            }
            Err(error) => Box::pin(recover(sidecar, pool, head, delivery, error, chosen)),
        };
        recovering.await
    }
}

/// Returns whether [`send`] may choose HTTP/2.
#[inline]
pub(super) fn may_use_http2(sidecar: &Sidecar, head: &RequestHead) -> bool {
    match sidecar.config.app_protocol {
        AppProtocol::Http1 => false,
        AppProtocol::H2c => true,
        AppProtocol::Auto => match sidecar.app_version.known() {
            Evidence::Http1Only => false,
            Evidence::Http2Only => true,
            _ => head.version == Version::HTTP_2,
        },
    }
}

/// Returns the version, unless the evidence is to choose it.
#[inline]
fn fixed_choice(sidecar: &Sidecar, head: &RequestHead) -> Option<Choice> {
    // HTTP/2 has no upgrades. An offer of `h2c`, which only strict mode forwards, does not count.
    let is_upgrade = head.get(Name::Upgrade).is_some_and(|protocol| !protocol.eq_ignore_ascii_case(b"h2c"));
    match sidecar.config.app_protocol {
        _ if is_upgrade => Some(Choice::Http1),
        AppProtocol::Http1 => Some(Choice::Http1),
        AppProtocol::H2c => Some(Choice::Http2),
        AppProtocol::Auto => None,
    }
}

#[inline]
fn need(sidecar: &Sidecar, head: &RequestHead, body: &Body, delivery: &Delivery) -> Need {
    if head.version != Version::HTTP_2 {
        return Need::Nothing;
    }
    match Rpc::of(head) {
        Some(Rpc::Grpc) => Need::Grpc,
        Some(Rpc::Connect) => Need::Stream,
        _ if !sidecar.settings.prefer_http1 || sidecar.config.has_h2c_port => Need::Stream,
        _ if body.is_end_stream() => Need::Nothing,
        // A login holds for one connection, so all its requests must use the same version.
        _ if delivery.has_login && head.has(Name::ContentLength) => Need::Nothing,
        _ => Need::Upload,
    }
}

/// Makes the next request a guess, if this status may mean that a proven version no longer works.
#[cold]
fn note_refusal(sidecar: &Sidecar, chosen: Option<Choice>, need: Need, status: StatusCode) {
    match (chosen, status) {
        (Some(Choice::Http1), StatusCode::HTTP_VERSION_NOT_SUPPORTED) => {
            sidecar.app_version.learn(Observation::DoubtedHttp1);
        }
        (Some(Choice::Http2), NOT_GRPC) if need == Need::Upload => {
            sidecar.app_version.learn(Observation::Upload(Uploads::Unproven));
        }
        _ => {}
    }
}

/// Learns from an error, and sends the request again if only its version was wrong. `chosen` is `None` if the evidence
/// has not chosen the version.
async fn recover(
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    delivery: &mut Delivery,
    error: SendError,
    chosen: Option<Choice>,
) -> SendResult {
    let app = &sidecar.app_version;
    let result = match error {
        // An HTTP/2 app has replaced an app that spoke HTTP/1. Only a request without a body gets this error, so its
        // head is enough to send it again.
        SendError::OtherVersion if chosen == Some(Choice::Http1) => {
            app.learn(Observation::RefusedHttp1);
            head.translate(Version::HTTP_2);
            pool.forward(sidecar.app.get(), head, Body::empty(), delivery).await
        }
        error => Err(error),
    };
    match (result, chosen) {
        (Err(SendError::NotSent { cause }), _) => {
            app.learn(Observation::Replaced);
            Err(not_sent(cause, delivery.attempts))
        }
        // A guess has recorded what it showed.
        (result, Some(Choice::Http1 | Choice::Http2 | Choice::GuessHttp2)) if is_wrong_version(&result) => {
            app.learn(Observation::Replaced);
            result
        }
        (result, Some(Choice::Http1)) if was_cut_off(&result) => {
            app.learn(Observation::DoubtedHttp1);
            result
        }
        (result, _) => result,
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

fn is_wrong_version(result: &SendResult) -> bool {
    matches!(result, Err(SendError::OtherVersion | SendError::Broken { at: Break::Version, .. }))
}

fn was_cut_off(result: &SendResult) -> bool {
    matches!(result, Err(SendError::Broken { at: Break::BeforeAnswer | Break::Answer, .. }))
}
