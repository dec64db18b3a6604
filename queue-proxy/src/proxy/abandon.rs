//! Keeps the slot of a request whose client leaves while the app works on it.

use super::context::RequestContext;
use super::reject::Rejection;
use http_proxy::client::delivery::Awaited;
use http_proxy::server::abandoned::Call;

/// Lends the context to a call to the app. The request is abandoned if this is dropped before [`AtApp::finish`].
pub(super) struct AtApp<'c, 'a, T: AsMut<Awaited>> {
    pub(super) ctx: &'c mut RequestContext<'a>,
    pub(super) call: &'c mut T,
}

impl<T: AsMut<Awaited>> AtApp<'_, '_, T> {
    /// The call has ended while its client was there. After a timeout the request still counts as abandoned.
    #[inline]
    pub(super) fn finish<R>(self, within_deadlines: &Result<R, Rejection>) {
        if within_deadlines.is_ok() {
            std::mem::forget(self);
        }
    }
}

impl<T: AsMut<Awaited>> Drop for AtApp<'_, '_, T> {
    #[cold]
    fn drop(&mut self) {
        let RequestContext { sidecar, downstream, slot, deadlines, moment, .. } = &mut *self.ctx;
        if slot.in_flight.is_none() || !sidecar.settings.hold_abandoned {
            return;
        }
        sidecar.responses.iter().for_each(|responses| responses.abandoned());
        let (deadline, _) = deadlines.earliest();
        let call = Call { pod: &sidecar.abandoned, has_limit: slot.permit.is_some(), sent: *moment, deadline };
        self.call.as_mut().abandon(&downstream.worker, call, || slot.permit.take());
    }
}
