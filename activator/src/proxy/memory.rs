//! Charges requests to the process's memory limit.
//!
//! The amounts are rounded up from measurements of floods: see `docs/internals/proxies.md`.

use super::context::{InboundRequest, Session};
use crate::revision::Revision;
use http::Response;
use http_proxy::admission::budget::Charge;
use http_proxy::admission::memory::{self, TLS_BYTES};
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;

/// A held request, without its head and body.
const WAITING_BYTES: usize = 2 << 10;
/// A request at a pod, with the upstream connection and the buffers of a blocked response.
const RUNNING_BYTES: usize = 14 << 10;
/// The read buffers of a request body that is still arriving.
const UPLOAD_BYTES: usize = 24 << 10;
/// The two copy buffers of an upgraded connection.
const TUNNEL_BYTES: usize = 6 << 10;
/// A request that waits for its password to be checked, without its head.
const PASSWORD_WAIT_BYTES: usize = 4 << 10;
/// A call to an auth server, with its connection's buffers.
const AUTH_CALL_BYTES: usize = 24 << 10;
/// The copies that a call to an auth server makes of the request's head.
const AUTH_HEAD_COPIES: usize = 2;
/// How often each copy holds the request's target: as its own target, and in four headers that describe the request.
const TARGETS_PER_COPY: usize = 5;
/// The most that a request is charged for its head. The codecs charge the remainder of a larger head.
const HEAD_BYTES_MAX: usize = 8 << 10;

/// Returns how much of a head of this size is charged to its request.
pub(super) fn charged_head_bytes(bytes: usize) -> u16 {
    bytes.min(HEAD_BYTES_MAX) as u16
}

/// Charges for a request at a pod. Returns `None` if there is no memory for it.
#[inline]
pub(super) fn charge_running(session: &Session, revision: &Revision) -> Option<Charge> {
    let upload = if session.upload.is_some() { UPLOAD_BYTES } else { 0 };
    let mut charge = Charge::new(revision.budgets.running.clone());
    let fits = charge.resize(RUNNING_BYTES + upload + usize::from(session.head_bytes));
    fits.then_some(charge)
}

/// Charges for a held request. This is never refused, because the request gives up the larger charge that
/// [`charge_running`] made at its admission.
pub(super) fn charge_waiting(revision: &Revision) -> Charge {
    let mut charge = Charge::new(revision.budgets.waiting.clone());
    charge.overdraw(WAITING_BYTES);
    charge
}

/// Returns the additional bytes that a request uses once its connection is upgraded.
pub(super) fn tunnel_bytes(session: &Session) -> usize {
    let tls = if session.downstream.tls { TLS_BYTES } else { 0 };
    TUNNEL_BYTES + tls + session.log_bytes()
}

/// Returns the bytes that a request uses while its client is authenticated.
pub(super) fn auth_bytes(request: &InboundRequest, calls_server: bool) -> usize {
    let head = request.memory();
    if !calls_server {
        return PASSWORD_WAIT_BYTES + head;
    }
    let head_copy =
        memory::of_head(request.head.memory() + TARGETS_PER_COPY * request.head.target().len(), request.head.len());
    AUTH_CALL_BYTES + head + AUTH_HEAD_COPIES * head_copy
}

/// Counts and returns the response to a request for which there is no memory.
#[cold]
pub(super) fn refuse(session: &Session) -> Response<Body> {
    session.activator.shared.metrics.responded(ReasonCode::MemoryFull);
    Refusal::new(ReasonCode::MemoryFull).response()
}
