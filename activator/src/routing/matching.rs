//! Finds a request's rule on one listener, such that the app resolves the path that matched.

use super::hosts::HostMap;
use super::path;
use super::rules::{LiveRule, RuleIndex};
use http::StatusCode;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use std::sync::Arc;

/// The longest target that a `Uri` holds.
const TARGET_BYTES_MAX: usize = u16::MAX as usize - 1;

/// A rule, and how many bytes of the request's path it matched.
pub(crate) type Found<'t> = (&'t Arc<LiveRule>, usize);

/// The rule for a path as it stands, or for its key.
#[inline]
pub(super) fn find<'t>(
    listener: &'t HostMap<RuleIndex>,
    host: &str,
    head: &impl RequestHead,
    key: &str,
) -> Option<Found<'t>> {
    listener.covering(host).find_map(|rules| rules.find(head, key))
}

/// [`find`] for any request. It normalizes the path, and refuses one that apps read in several ways
/// if the way decides between rules.
pub(super) fn normalize_and_find<'t>(
    listener: &'t HostMap<RuleIndex>,
    host: &str,
    head: &mut impl RequestHead,
) -> Result<Option<Found<'t>>, Box<Refusal>> {
    listener.covering(host).for_each(|rules| rules.remove_other_spellings(head));
    let (sent, query) = head.path_and_query();
    let normal = path::normalize(sent);
    let key = path::key(&normal);
    if path::hides_dot_segment(&key) {
        return Err(ambiguous("the path has a dot segment beside an encoded slash, a backslash or a semicolon"));
    }
    let Some((rule, length)) = find(listener, host, head, &key) else { return Ok(None) };
    let (matched, rest) = normal.split_at(path::length_in_path(&normal, length));
    // The rule saw single slashes, so the app must too, unless the rule itself has more.
    let is_meant = rule.spec().matches.iter().any(|conditions| conditions.path.text().contains("//"));
    let matched = if is_meant { matched.to_owned() } else { path::merge_slashes(matched) };
    let forwarded = [&matched, rest].concat();
    let skips_rule = |reading: &String| find(listener, host, head, reading).is_some_and(|it| !it.0.acts_like(rule));
    if !(is_meant || path::has_separator(&key[..length]))
        && path::other_readings(&forwarded, &key).iter().any(skips_rule)
    {
        return Err(ambiguous("the path matches another route if its separators are decoded"));
    }
    if forwarded != sent {
        set_target(head, &(forwarded + query))?;
    }
    Ok(Some((rule, matched.len())))
}

fn ambiguous(text: &'static str) -> Box<Refusal> {
    Box::new(Refusal::because(ReasonCode::Malformed, text))
}

/// Replaces the target, unless it has grown too long to be matched or logged.
pub(super) fn set_target(head: &mut impl RequestHead, target: &str) -> Result<(), Box<Refusal>> {
    if target.len() > TARGET_BYTES_MAX {
        let refusal =
            Refusal::because(ReasonCode::Malformed, "the target is too long once it is normalized or rewritten");
        return Err(Box::new(refusal.with_status(StatusCode::URI_TOO_LONG)));
    }
    head.set_target(target);
    Ok(())
}
