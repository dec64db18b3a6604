//! Keeps the slot of a request whose client leaves while the app works on it, where no sidecar does so.

use super::context::{RequestContext, Session};
use crate::revision::Revision;
use crate::revision::pods::Pod;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::deadline::Deadlines;
use http_proxy::client::delivery::Awaited;
use http_proxy::server::abandoned::Call;
use runtime::clock;
use tokio::time::Instant;

/// What a call to a pod borrows. The request is abandoned if this is dropped before [`AtPod::finish`].
pub(super) struct AtPod<'c, T: AsMut<Awaited>> {
    pub(super) call: &'c mut T,
    pub(super) deadlines: &'c mut Deadlines,
    pub(super) permit: &'c mut Permit,
    pub(super) revision: &'c Revision,
    pub(super) pod: &'c Pod,
    pub(super) session: &'c Session,
    pub(super) granted: &'c Instant,
}

impl<T: AsMut<Awaited>> AtPod<'_, T> {
    /// The call has ended while its client was there.
    pub(super) fn finish(self) {
        std::mem::forget(self);
    }
}

impl<T: AsMut<Awaited>> Drop for AtPod<'_, T> {
    #[cold]
    fn drop(&mut self) {
        let AtPod { call, deadlines, permit, revision, pod, session, granted } = self;
        if !holds_slots(session, revision, pod) {
            return;
        }
        let (deadline, _) = deadlines.earliest();
        let sent = clock::at(**granted);
        let abandoned = Call { pod: &pod.abandoned, has_limit: revision.has_limit(), sent, deadline };
        call.as_mut().abandon(&session.downstream.worker, abandoned, || permit.take());
    }
}

/// The head of a pod's response has arrived.
#[inline]
pub(super) fn note_response(ctx: &RequestContext, pod: &Pod) {
    if holds_slots(&ctx.session, &ctx.revision, pod) {
        pod.abandoned.note_response(clock::at(ctx.granted), clock::now());
    }
}

/// A plain upstream has no limit.
#[inline]
fn holds_slots(session: &Session, revision: &Revision, pod: &Pod) -> bool {
    !pod.condition.has_sidecar() && revision.plain.is_none() && session.activator.shared.behavior.hold_abandoned
}
