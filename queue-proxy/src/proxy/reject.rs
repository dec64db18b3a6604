//! Turns a failure in any phase into a response.

use super::context::RequestContext;
use crate::dismiss;
use crate::sidecar::Sidecar;
use http::{HeaderValue, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::client::SendError;
use http_proxy::message::headers;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::response::Reply;
use http_proxy::server::refusal::{self, Refusal};
use request_telemetry::End;

/// Why a request gets no response from the app.
pub(super) enum Rejection {
    /// The app is at its limit and the request may not queue.
    NoFreeSlot,
    /// The call to the app has failed.
    Upstream(SendError),
    /// The sidecar itself has refused the request, or a timeout has ended it.
    Refused(Refusal),
}

impl From<ReasonCode> for Rejection {
    fn from(reason: ReasonCode) -> Rejection {
        Rejection::Refused(Refusal::new(reason))
    }
}

/// Returns the response to a rejected request. If an activator has offered the request and the app never got it, the
/// response hands the request back, so that the activator can try another pod.
#[cold]
pub(super) fn reject(ctx: RequestContext<'_>, rejection: Rejection) -> Reply<Body> {
    response(ctx, rejection).into()
}

fn response(mut ctx: RequestContext<'_>, rejection: Rejection) -> Response<Body> {
    ctx.note_client_stayed();
    let sidecar = ctx.sidecar;
    let refusal = match (rejection, &ctx.offer) {
        (Rejection::NoFreeSlot, Some(nonce)) => {
            return ctx.telemetry.answers(handback(sidecar, nonce, ReasonCode::QueueFull, "full"), End::Whole);
        }
        (Rejection::Upstream(SendError::NotSent { cause }), Some(nonce)) => {
            tracing::debug!(pod = %sidecar.config.pod, error = cause.to_string(), "the app cannot be reached; handing the request back");
            return ctx.telemetry.answers(handback(sidecar, nonce, ReasonCode::ConnectFailed, "not-sent"), End::Whole);
        }
        (Rejection::Upstream(error @ SendError::NotSent { .. }), None) if dismiss::has_alternative(sidecar) => {
            tracing::warn!(pod = %sidecar.config.pod, error = error.to_string(), "the app cannot be reached; sending the client away");
            // The GOAWAY must not trail the refusal, or the client would retry on this connection.
            ctx.downstream.retire();
            return ctx.telemetry.answers(refusal::send_elsewhere(ctx.downstream), End::Whole);
        }
        (Rejection::NoFreeSlot, None) => Refusal::new(ReasonCode::QueueFull),
        (Rejection::Upstream(error), _) => upstream_failure(sidecar, error),
        (Rejection::Refused(refusal), _) => refusal,
    };
    tracing::debug!(peer = %ctx.downstream.peer, pod = %sidecar.config.pod, reason = %refusal.reason, "refused a request");
    let end = if refusal.is_timeout() { End::TimedOut } else { End::Whole };
    ctx.telemetry.answers(refusal.response(), end)
}

/// Returns the response that tells the activator that its offer never reached the app. The activator may then retry the
/// request, whatever its method. The handback header has the form `NONCE CAUSE free=SLOTS`.
fn handback(sidecar: &Sidecar, nonce: &[u8], reason: ReasonCode, cause: &str) -> Response<Body> {
    let mut response = Refusal::new(reason).response();
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    let details = format!(" {cause} free={}", sidecar.free_slots());
    let value = [nonce, details.as_bytes()].concat();
    if let Ok(value) = HeaderValue::from_bytes(&value) {
        response.headers_mut().insert(headers::HANDBACK, value);
    }
    response
}

/// Logs a failed call to the app, and returns the refusal for the client.
fn upstream_failure(sidecar: &Sidecar, error: SendError) -> Refusal {
    let pod = &sidecar.config.pod;
    if let Some(refusal) = Refusal::for_request_error(&error) {
        tracing::warn!(%pod, reason = %refusal.reason, error = %refusal.text, "a request failed at the app");
        return refusal;
    }
    let reason = error.reason_code();
    let error = error.to_string();
    if reason == ReasonCode::Malformed {
        // The client is at fault, and not the app.
        tracing::debug!(%pod, %reason, error, "reading the request body failed");
    } else {
        tracing::error!(%pod, %reason, error, "a request failed at the app");
    }
    Refusal::new(reason)
}
