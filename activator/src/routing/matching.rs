//! Finds a request's rule on one listener.
//!
//! The app must resolve the same path as the rule matched, or a client could get around a rule's guards. So the app
//! receives the normalized path, and a request is refused if an app could read its path as that of another rule.
//! [`path`] defines the terms *normal form*, *key*, *other readings* and *canonical*.

use super::hosts::HostMap;
use super::path;
use super::rules::{LiveRule, RuleIndex};
use super::table::Contents;
use http::StatusCode;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use std::sync::Arc;

/// The longest target that a `Uri` can hold.
const TARGET_BYTES_MAX: usize = u16::MAX as usize - 1;

/// A rule, and how many bytes of the request's path it matched.
pub(crate) type Found<'t> = (&'t Arc<LiveRule>, usize);

/// Finds the rule for a path's [`path::key`]. A canonical path is its own key.
#[inline]
pub(super) fn find<'t>(
    listener: &'t HostMap<RuleIndex>,
    host: &str,
    head: &RequestHead,
    key: &str,
) -> Option<Found<'t>> {
    listener.covering(host).find_map(|rules| rules.find(head, key))
}

/// Normalizes the request's path, removes headers that imitate those in the rules, and finds the request's rule.
/// Refuses the request if its path is ambiguous. A path stays as it is if `table` shows that nothing reads it.
pub(super) fn normalize_and_find<'t>(
    listener: &'t HostMap<RuleIndex>,
    host: &str,
    head: &mut RequestHead,
    table: Option<&Contents>,
) -> Result<Option<Found<'t>>, Box<Refusal>> {
    listener.covering(host).for_each(|rules| rules.remove_other_spellings(head));
    if table.is_some_and(|table| !listener.covering(host).any(|rules| rules.reads_path(table))) {
        return Ok(find(listener, host, head, "/"));
    }
    let (sent_path, query) = head.path_and_query();
    let normalized = path::normalize(sent_path);
    let key = path::key(&normalized);
    if path::hides_dot_segment(&key) {
        return Err(ambiguous("the path has a dot segment beside an encoded slash, a backslash or a semicolon"));
    }
    let Some((rule, matched_key_length)) = find(listener, host, head, &key) else { return Ok(None) };

    let (matched, unmatched) = normalized.split_at(path::length_in_path(&normalized, matched_key_length));
    // The rule matched repeated slashes as one, so the app gets a single slash too, unless the rule repeats them.
    let rule_repeats_slashes = rule.spec().matches.iter().any(|conditions| conditions.path.text().contains("//"));
    let matched = if rule_repeats_slashes { matched.to_owned() } else { path::merge_slashes(matched) };
    let forwarded_path = [&matched, unmatched].concat();

    // A rule whose own path has `//`, `;` or an escaped slash expects such requests, so no other reading is checked.
    let rule_has_separators = rule_repeats_slashes || path::has_separator(&key[..matched_key_length]);
    if !rule_has_separators {
        for reading in path::other_readings(&forwarded_path, &key) {
            if let Some((other_rule, _)) = find(listener, host, head, &reading)
                && !other_rule.acts_like(rule)
            {
                return Err(ambiguous("the path matches another route if its separators are decoded"));
            }
        }
    }
    if forwarded_path != sent_path {
        set_target(head, &(forwarded_path + query))?;
    }
    Ok(Some((rule, matched.len())))
}

fn ambiguous(text: &'static str) -> Box<Refusal> {
    Box::new(Refusal::because(ReasonCode::Malformed, text))
}

/// Replaces the request's target. Refuses the request if the new target is too long to be matched or logged.
pub(super) fn set_target(head: &mut RequestHead, target: &str) -> Result<(), Box<Refusal>> {
    if target.len() > TARGET_BYTES_MAX {
        let refusal =
            Refusal::because(ReasonCode::Malformed, "the target is too long once it is normalized or rewritten");
        return Err(Box::new(refusal.with_status(StatusCode::URI_TOO_LONG)));
    }
    head.set_target(target);
    Ok(())
}
