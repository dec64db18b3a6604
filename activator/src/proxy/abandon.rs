//! Keeps the slot of an abandoned request at a pod without a sidecar.
//!
//! The app may keep working on a request after its client has left, so the slot is not free yet. A sidecar handles this
//! case itself.

use super::context::{RequestContext, Session};
use crate::revision::Revision;
use crate::revision::pods::Pod;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::deadline::Deadlines;
use http_proxy::client::delivery::Awaited;
use http_proxy::server::abandoned::{Call, Caller};
use model::moment::Moment;
use runtime::clock;
use tokio::time::Instant;

/// The parts of a request that its call to a pod borrows.
pub(super) struct PodCall<'c> {
    pub(super) deadlines: &'c mut Deadlines,
    pub(super) permit: &'c mut Permit,
    pub(super) revision: &'c Revision,
    pub(super) pod: &'c Pod,
    pub(super) session: &'c Session,
    /// When the request got its slot.
    pub(super) granted: &'c Instant,
}

impl Caller for PodCall<'_> {
    fn abandon(&mut self, awaited: &mut Awaited) {
        let PodCall { deadlines, permit, revision, pod, session, granted } = self;
        if !keeps_abandoned_slots(session, revision, pod) {
            return;
        }
        let (deadline, _reason) = deadlines.earliest();
        let sent = clock::at(**granted);
        let call = Call { pod: &pod.abandoned, has_limit: revision.has_limit(), sent, deadline };
        awaited.abandon(&session.downstream.worker, call, || permit.take(), false, drop);
    }
}

/// Records how long the pod took to begin a response. These times decide how long an abandoned request keeps its slot.
#[inline]
pub(super) fn note_response(ctx: &RequestContext, pod: &Pod, now: Moment) {
    if keeps_abandoned_slots(&ctx.session, &ctx.revision, pod) {
        pod.abandoned.note_response(clock::at(ctx.granted), now);
    }
}

/// Returns whether the activator keeps the slots of this pod's abandoned requests. A plain upstream has no concurrency
/// limit to protect.
#[inline]
fn keeps_abandoned_slots(session: &Session, revision: &Revision, pod: &Pod) -> bool {
    !pod.condition.has_sidecar() && !revision.is_plain() && session.activator.shared.behavior.hold_abandoned
}
