//! Moves a waiting request from a revision that has been replaced to the one that replaces it.

use super::admit::{self, Counted};
use super::context::{RequestContext, Slot};
use crate::revision::Revision;
use std::sync::Arc;

/// Returns the revision that replaces the request's revision.
fn find(ctx: &RequestContext) -> Option<Arc<Revision>> {
    let shared = &ctx.session.activator.shared;
    let successors = shared.successors.load();
    let table = shared.table.load();
    let successor_id = successors.get(&ctx.revision.id)?;
    table.revisions.get(successor_id).cloned()
}

/// Returns whether the request's revision has been replaced.
pub(super) fn exists(ctx: &RequestContext) -> bool {
    find(ctx).is_some()
}

/// Requests a slot at the successor, while the wait limit keeps running. Returns false if the request's revision is
/// retired and has no successor.
#[cold]
pub(super) fn move_request(ctx: &mut RequestContext) -> bool {
    let successor = match find(ctx) {
        Some(successor) => successor,
        None if ctx.revision.is_retired() => return false,
        // The replacement was undone after the queue had been handed over, so the request returns to its revision.
        None => ctx.revision.clone(),
    };
    let Counted { in_flight, wake } = admit::count_requeued(&ctx.session, &successor);
    ctx.admission.in_flight = Some(in_flight);
    ctx.admission.wake = wake;
    ctx.admission.slot = Slot::Requested(successor.limiter.ask_at(ctx.session.arrived_at));
    ctx.revision = successor;
    true
}
