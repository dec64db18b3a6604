//! Ends a request that a route leads back to an ingress, by counting its passes in `CDN-Loop` (RFC 8586).
//!
//! A request without forwarding headers has passed no proxy yet, so it is left as it is. If it
//! comes back it has `X-Forwarded-For`, unless the route changes headers.

use super::context::Session;
use super::reject;
use crate::routing::filters::Matched;
use http::Response;
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use routes::Target;
use routes::rule::Rule;

const HEADER: &str = "cdn-loop";
const OURS: &[u8] = b"zeroscale";
/// Far more than any chain of ingresses.
const PASSES_MAX: usize = 10;

/// The passes so far. Call it before a route's filters can change the header.
pub(super) fn passes(head: &impl RequestHead) -> usize {
    let entries = head.header_values(HEADER).flat_map(|line| line.split(|byte| *byte == b','));
    entries.filter(|entry| entry.trim_ascii() == OURS).count()
}

/// [`passes`] if the rule may lead to a plain upstream. A request for a revision is not counted, so it is not scanned.
#[inline]
pub(super) fn passes_for(rule: &Rule, head: &impl RequestHead) -> usize {
    let only_revisions = rule.backends.iter().all(|backend| matches!(backend.target, Target::Revision(_)));
    if only_revisions { 0 } else { passes(head) }
}

/// Counts this pass of a request for a plain upstream, or refuses it.
#[inline]
pub(super) fn count(session: &Session, head: &mut impl RequestHead, before: usize) -> Result<(), Box<Response<Body>>> {
    if !(session.forwarded || session.matched.as_ref().is_some_and(Matched::changes_request_headers)) {
        return Ok(());
    }
    mark(session, head, before)
}

/// Counts this pass in any case.
pub(super) fn mark(session: &Session, head: &mut impl RequestHead, before: usize) -> Result<(), Box<Response<Body>>> {
    if before >= PASSES_MAX {
        return Err(refuse(session));
    }
    (passes(head)..=before).for_each(|_| head.append_header(HEADER, OURS));
    Ok(())
}

#[cold]
fn refuse(session: &Session) -> Box<Response<Body>> {
    Box::new(reject::counted(session, ReasonCode::LoopDetected))
}
