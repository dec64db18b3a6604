//! A request whose client leaves while the app works on it. It keeps the service awake, and may keep its slot.
//!
//! | Request | The app sees the close | Its slot is kept | The service stays awake |
//! | --- | --- | --- | --- |
//! | a gRPC or Connect call | yes | briefly | no |
//! | a read | yes | briefly | while the app keeps the connection |
//! | a write | yes | briefly | until the response, also if the app has closed the connection |
//! | a write under a concurrency limit | no | until the response | until the response |

use super::context::{RequestContext, note_accepted};
use crate::awake::Cause;
use crate::sidecar::Sidecar;
use http::StatusCode;
use http_proxy::client::delivery::Awaited;
use http_proxy::message::grpc_status::Rpc;
use http_proxy::message::request::RequestHead;
use http_proxy::server::abandoned::{Call, Caller};
use model::service::HoldSlot;
use runtime::clock;
use std::time::Duration;
use tokio::time::Instant;

/// How long an app is taken to work on an abandoned request that has no timeout.
const PATIENCE_MAX: Duration = Duration::from_secs(3600);

/// What the app may go on doing for a client that has left.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    Write,
    /// Its cancellation is part of the protocol.
    Call,
}

impl Kind {
    #[inline]
    pub(super) fn of(head: &RequestHead) -> Kind {
        match head.method.is_safe() {
            true => Kind::Read,
            false if Rpc::of(head).is_some() => Kind::Call,
            false => Kind::Write,
        }
    }

    /// Whether the default hides its client's departure from the app.
    #[inline]
    pub(super) fn runs_to_its_response(self, sidecar: &Sidecar) -> bool {
        let has_limit = sidecar.limiter.is_some();
        self == Kind::Write
            && has_limit
            && sidecar.config.hold_slot == HoldSlot::Writes
            && sidecar.settings.hold_abandoned
    }
}

/// A request during its call to the app.
pub(super) struct AppCall<'r, 'a> {
    pub(super) ctx: &'r mut RequestContext<'a>,
    pub(super) kind: Kind,
}

impl Caller for AppCall<'_, '_> {
    fn abandon(&mut self, awaited: &mut Awaited) {
        let RequestContext { sidecar, downstream, slot, deadlines, moment, .. } = self.ctx;
        let is_counted = slot.in_flight.is_some();
        if !is_counted || !sidecar.settings.hold_abandoned {
            return;
        }
        if let Some(responses) = &sidecar.responses {
            responses.count_abandoned();
        }
        let worker = &downstream.worker;
        let (deadline, _) = deadlines.earliest();
        let deadline = deadline.min(Instant::now() + sidecar.config.progress_timeout.unwrap_or(PATIENCE_MAX));
        if self.kind.runs_to_its_response(sidecar)
            && let Some(response) = awaited.finish(worker, deadline)
        {
            let sidecar = sidecar.clone();
            let mut slot = std::mem::take(slot);
            slot.count_as_direct();
            return worker.spawn(sidecar.clone().connections.track(async move {
                let status = tokio::select! {
                    status = response => status,
                    () = sidecar.connections.stopping() => None,
                };
                note_late_response(&sidecar, status);
                drop(slot);
            }));
        }
        // An app that has only a part of a write cannot carry it out.
        let may_work_unseen = self.kind == Kind::Write && !awaited.is_incomplete();
        let call = Call { pod: &sidecar.abandoned, has_limit: slot.permit.is_some(), sent: *moment, deadline };
        let watch = if self.kind == Kind::Call { None } else { sidecar.awake.watch() };
        // If the app may still be working, a background task takes the permit and keeps it until the app is done.
        let sidecar = sidecar.clone();
        awaited.abandon(
            worker,
            call,
            || slot.permit.take(),
            watch.is_some(),
            move |status| {
                if status.is_none() && may_work_unseen {
                    sidecar.awake.extend(Cause::Abandoned, clock::at(deadline));
                }
                note_late_response(&sidecar, status);
                drop(watch);
            },
        );
    }
}

pub(super) fn note_late_response(sidecar: &Sidecar, status: Option<StatusCode>) {
    if status == Some(StatusCode::ACCEPTED) {
        note_accepted(sidecar, clock::now());
    }
}
