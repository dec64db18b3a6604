//! Keeps the slot of a request whose client leaves while the app works on it, where no sidecar does so.

use super::context::{Admission, Session};
use crate::revision::Revision;
use crate::revision::pods::Pod;
use http_proxy::admission::limiter::Permit;
use http_proxy::body::deadline::Deadlines;
use http_proxy::client::abandoned::Awaited;

/// What a call to a pod borrows. The request is abandoned if this is dropped before [`AtPod::finish`].
pub(super) struct AtPod<'c, T: AsMut<Awaited>> {
    pub(super) call: &'c mut T,
    pub(super) deadlines: &'c mut Deadlines,
    pub(super) permit: &'c mut Permit,
    pub(super) admission: &'c mut Admission,
    pub(super) revision: &'c Revision,
    pub(super) pod: &'c Pod,
    pub(super) session: &'c Session,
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
        let AtPod { call, deadlines, permit, admission, revision, pod, session } = self;
        // A plain upstream has neither a limit nor a count.
        if pod.condition.has_sidecar() || revision.plain.is_some() || !session.activator.shared.behavior.hold_abandoned
        {
            return;
        }
        let keep = || (permit.take(), admission.in_flight.take());
        let (deadline, _) = deadlines.earliest();
        call.as_mut().abandon(&session.downstream.worker, deadline, &pod.abandoned, revision.has_limit(), keep);
    }
}
