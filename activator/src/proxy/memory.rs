//! What a request draws on the process's memory limit. The amounts are rounded up from measurements
//! of floods: see `docs/design/connections.md`.

use super::context::{InboundRequest, Session};
use crate::revision::Revision;
use http::Response;
use http_proxy::admission::budget::Charge;
use http_proxy::admission::memory::{TLS_BYTES, of_fields as memory_of_fields};
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;

/// A held request, without its head and body.
const WAITING_BYTES: usize = 2 << 10;
/// A request at a pod, with the upstream connection and the buffers of a blocked response.
const RUNNING_BYTES: usize = 14 << 10;
/// The read buffers of a request body that is still arriving.
const UPLOAD_BYTES: usize = 24 << 10;
/// What the two copy buffers of an upgraded connection add.
const TUNNEL_BYTES: usize = 6 << 10;
/// A call to an auth server, with its connection's buffers.
const AUTH_CALL_BYTES: usize = 24 << 10;
/// The codecs charge what a head has beyond this.
const HEAD_BYTES_MAX: usize = 8 << 10;

/// The part of a head's memory that its request pays for.
pub(super) fn own_head_bytes(bytes: usize) -> u16 {
    bytes.min(HEAD_BYTES_MAX) as u16
}

/// Pays for a request at a pod; `None` if there is no memory for it.
#[inline]
pub(super) fn running(session: &Session, revision: &Revision) -> Option<Charge> {
    let upload = if session.upload.is_some() { UPLOAD_BYTES } else { 0 };
    let mut charge = Charge::new(revision.budgets.running.clone());
    charge.resize(RUNNING_BYTES + upload + usize::from(session.head_bytes)).then_some(charge)
}

/// Pays for a held request. It replaces a larger charge, so it is never refused.
pub(super) fn waiting(revision: &Revision) -> Charge {
    let mut charge = Charge::new(revision.budgets.waiting.clone());
    charge.overdraw(WAITING_BYTES);
    charge
}

/// What a request holds in addition once it has taken over its connection.
pub(super) fn of_tunnel(session: &Session) -> usize {
    if session.downstream.tls { TUNNEL_BYTES + TLS_BYTES } else { TUNNEL_BYTES }
}

/// What a request holds while it is authenticated. A call to a server copies the head twice, and
/// repeats the target in several headers.
pub(super) fn of_auth(request: &InboundRequest, calls_server: bool) -> usize {
    let fields = memory_of_fields(&request.parts.headers);
    let target = request.parts.target().len();
    if calls_server { AUTH_CALL_BYTES + 3 * fields + 11 * target } else { 2 * WAITING_BYTES + fields + target }
}

#[cold]
pub(super) fn refuse(session: &Session) -> Response<Body> {
    session.activator.shared.metrics.responded(ReasonCode::MemoryFull);
    Refusal::new(ReasonCode::MemoryFull).response()
}
