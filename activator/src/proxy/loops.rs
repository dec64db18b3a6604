//! Stops a request that a route keeps leading back to an ingress. Each pass adds an entry to `CDN-Loop` (RFC 8586).
//!
//! A request without forwarding headers has passed no proxy yet, so it gets no entry. If it comes back, it has
//! `X-Forwarded-For` and is counted from then on. A route that removes headers could remove that one, so such a route
//! counts every request.

use super::context::Session;
use super::reject;
use crate::routing::filters::Matched;
use http::Response;
use http_proxy::body::Body;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use routes::Target;
use routes::rule::Rule;

/// The entry that each pass adds.
const ENTRY: &[u8] = b"zeroscale";
/// The number of passes after which a request is refused. It is far more than any chain of ingresses has.
const PASSES_MAX: usize = 10;

/// Returns the number of passes so far. Call it before a route's filters can change the header.
pub(super) fn passes(head: &RequestHead) -> usize {
    let entries = head.get_all(Name::CdnLoop).flat_map(|line| line.split(|byte| *byte == b','));
    entries.filter(|entry| entry.trim_ascii() == ENTRY).count()
}

/// Returns the number of passes so far if the rule may lead to a plain upstream, and otherwise 0. Passes to a
/// revision are not counted, so its requests need not be scanned.
#[inline]
pub(super) fn passes_for(rule: &Rule, head: &RequestHead) -> usize {
    let only_revisions = rule.backends.iter().all(|backend| matches!(backend.target, Target::Revision(_)));
    if only_revisions { 0 } else { passes(head) }
}

/// Counts this pass of a request for a plain upstream, if the request may be in a loop.
#[inline]
pub(super) fn count(
    session: &Session,
    head: &mut RequestHead,
    earlier_passes: usize,
) -> Result<(), Box<Response<Body>>> {
    let may_be_in_loop = session.forwarded || session.matched.as_ref().is_some_and(Matched::removes_request_headers);
    if may_be_in_loop { add_pass(session, head, earlier_passes) } else { Ok(()) }
}

/// Counts this pass, or refuses a request that has made too many.
pub(super) fn add_pass(
    session: &Session,
    head: &mut RequestHead,
    earlier_passes: usize,
) -> Result<(), Box<Response<Body>>> {
    if earlier_passes >= PASSES_MAX {
        return Err(refuse(session));
    }
    // A filter may have removed earlier entries. The loop adds those again, and one more for this pass.
    let remaining_entries = passes(head);
    for _ in remaining_entries..=earlier_passes {
        head.append(Name::CdnLoop, ENTRY);
    }
    Ok(())
}

#[cold]
fn refuse(session: &Session) -> Box<Response<Body>> {
    Box::new(reject::by_policy(session, ReasonCode::LoopDetected))
}
