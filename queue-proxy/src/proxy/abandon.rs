//! Keeps the slot of a request whose client leaves while the app works on it.

use super::context::RequestContext;
use http_proxy::client::delivery::Awaited;
use http_proxy::server::abandoned::{Call, Caller};

impl Caller for &mut RequestContext<'_> {
    fn abandon(&mut self, awaited: &mut Awaited) {
        let RequestContext { sidecar, downstream, slot, deadlines, moment, .. } = self;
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
        awaited.abandon(&downstream.worker, call, || slot.permit.take());
    }
}
