//! Keeps the slot of a request whose client leaves while the app works on it.

use super::context::RequestContext;
use super::reject::Rejection;
use http_proxy::client::delivery::Delivery;
use http_proxy::server::abandoned::Call;

/// Treats a request as abandoned if it is dropped during the call to the app, as happens when the client disconnects.
///
/// The guard borrows the context and the call's state, so the call reaches both through the guard's fields.
pub(super) struct AbandonGuard<'c, 'a> {
    pub(super) ctx: &'c mut RequestContext<'a>,
    /// The state of the call, which still holds the connection to the app after the call has been dropped.
    pub(super) call: &'c mut Delivery,
}

impl AbandonGuard<'_, '_> {
    /// Disarms the guard if the call ended in time. `result` comes from [`RequestContext::within_deadlines`], so an
    /// error is a timeout. The guard is then dropped while armed, and treats the request as abandoned.
    #[inline]
    pub(super) fn disarm_unless_timed_out<R>(self, result: &Result<R, Rejection>) {
        if result.is_ok() {
            std::mem::forget(self);
        }
    }
}

impl Drop for AbandonGuard<'_, '_> {
    #[cold]
    fn drop(&mut self) {
        let RequestContext { sidecar, downstream, slot, deadlines, moment, .. } = &mut *self.ctx;
        let is_counted = slot.in_flight.is_some();
        if !is_counted || !sidecar.settings.hold_abandoned {
            return;
        }
        if let Some(responses) = &sidecar.responses {
            responses.count_abandoned();
        }
        let (deadline, _) = deadlines.earliest();
        let call = Call { pod: &sidecar.abandoned, has_limit: slot.permit.is_some(), sent: *moment, deadline };
        // If the app may still be working, a background task takes the permit and keeps it until the app is done.
        self.call.awaited.abandon(&downstream.worker, call, || slot.permit.take());
    }
}
