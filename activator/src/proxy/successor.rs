//! Moves a waiting request from a revision that has been replaced to the one that replaces it.

use super::admit;
use super::context::{RequestContext, Slot};
use crate::revision::Revision;
use std::sync::Arc;

fn find(ctx: &RequestContext) -> Option<Arc<Revision>> {
    let shared = &ctx.session.activator.shared;
    let successors = shared.successors.load();
    shared.table.load().revisions.get(successors.get(&ctx.revision.id)?).cloned()
}

pub(super) fn exists(ctx: &RequestContext) -> bool {
    find(ctx).is_some()
}

/// Requests a slot at the successor. The wait limit keeps running. Returns false if there is none.
#[cold]
pub(super) fn move_request(ctx: &mut RequestContext) -> bool {
    let Some(successor) = find(ctx) else { return false };
    let (in_flight, wake) = admit::count(&ctx.session, &successor, || None);
    ctx.admission.in_flight = Some(in_flight);
    ctx.admission.wake = wake;
    ctx.admission.slot = Slot::Requested(successor.limiter.ask_at(ctx.session.arrived_at));
    ctx.revision = successor;
    ctx.client_stayed();
    true
}
