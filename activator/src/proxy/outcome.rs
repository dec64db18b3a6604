//! Records how a pod has responded, how long that took, and whether its response then failed.

use super::context::RequestContext;
use crate::probing::ejection;
use crate::revision::Revision;
use http::StatusCode;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::meter::{Ended, Meter};
use http_proxy::message::fields::Fields;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use model::moment::Moment;
use policy::admission::server_errors::is_server_error;
use std::sync::Arc;
use tokio::time::Instant;

/// Counts an app's response, which arrived at the time `at`. A server error may eject the pod.
#[inline]
pub(super) fn record_response(ctx: &RequestContext, permit: &Permit, status: u16, grpc_status: Option<u8>, at: Moment) {
    let is_server_error = is_server_error(status, grpc_status);
    if status < 400 && grpc_status.is_none_or(|code| code == 0) {
        permit.note_success();
    } else if ctx.session.activator.shared.behavior.retry {
        if is_server_error {
            ejection::record_server_error(&ctx.revision, permit, &ctx.session.downstream.worker);
        } else {
            permit.note_refusal();
        }
    }
    if !ctx.revision.is_plain() {
        ctx.revision.note_response(status, is_server_error, ctx.session.arrived_at, at);
    }
}

/// Returns the reason code of an error response that a sidecar has sent in place of the app's.
#[inline]
pub(super) fn sidecar_reason(ctx: &RequestContext, status: StatusCode, fields: &Fields) -> Option<ReasonCode> {
    if !status.is_server_error() || ctx.revision.is_plain() {
        return None;
    }
    ReasonCode::from_name(fields.get(Name::Reason)?)
}

/// A meter that records a response which a timeout cuts off, or which its pod breaks off.
pub(super) struct Cutoff {
    pub(super) revision: Arc<Revision>,
}

impl Meter for Cutoff {
    fn passed(&mut self, _: usize) {}

    fn ended(&mut self, how: Ended, _: Instant) {
        match how {
            Ended::Limit(reason) => self.revision.note_cut_off(reason),
            Ended::Broken => self.revision.note_cut_off(ReasonCode::BadAnswer),
            Ended::Whole | Ended::Left => {}
        }
    }
}
