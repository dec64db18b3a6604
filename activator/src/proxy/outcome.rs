//! Records how a pod has responded, how long that took, and whether its response then failed.

use super::context::RequestContext;
use crate::probing::ejection;
use crate::revision::Revision;
use http::{HeaderMap, StatusCode};
use http_proxy::admission::limiter::Permit;
use http_proxy::body::meter::{Ended, Meter};
use http_proxy::message::headers::REASON;
use http_proxy::message::reason_code::ReasonCode;
use model::moment::Moment;
use std::sync::Arc;
use tokio::time::Instant;

/// The head of the app's response has arrived `at` that time.
#[inline]
pub(super) fn responded(ctx: &RequestContext, permit: &Permit, status: u16, is_server_error: bool, at: Moment) {
    if !is_server_error {
        permit.note_success();
    } else if ctx.session.activator.shared.behavior.retry {
        ejection::record_server_error(&ctx.revision, permit, &ctx.session.downstream.worker);
    }
    if ctx.revision.plain.is_none() {
        ctx.revision.note_response(status, is_server_error, ctx.session.arrived_at, at);
    }
}

/// The reason code of a response that a sidecar has sent in place of the app's.
#[inline]
pub(super) fn of_sidecar(ctx: &RequestContext, status: StatusCode, fields: &HeaderMap) -> Option<ReasonCode> {
    let may_be_ours = status.is_server_error() && ctx.revision.plain.is_none();
    if may_be_ours { ReasonCode::from_name(fields.get(REASON)?.as_bytes()) } else { None }
}

/// Notes a response that a timeout cuts off, or that its pod breaks off.
pub(super) struct Cutoff(pub(super) Arc<Revision>);

impl Meter for Cutoff {
    fn passed(&mut self, _: usize) {}

    fn ended(&mut self, how: Ended, _: Instant) {
        match how {
            Ended::Limit(reason) => self.0.note_reason(reason.into()),
            Ended::Broken => self.0.note_reason(ReasonCode::BadAnswer),
            Ended::Whole | Ended::Left => {}
        }
    }
}

/// A meter with a [`Cutoff`] beside it, without the box that a pair of meters has.
pub(super) struct WithCutoff<M>(pub(super) M, pub(super) Cutoff);

impl<M: Meter> Meter for WithCutoff<M> {
    fn passed(&mut self, bytes: usize) {
        self.0.passed(bytes);
    }

    fn trailers(&mut self, fields: &HeaderMap) {
        self.0.trailers(fields);
    }

    fn stalled(&mut self) {
        self.0.stalled();
    }

    fn ended(&mut self, how: Ended, at: Instant) {
        self.0.ended(how, at);
        self.1.ended(how, at);
    }
}
