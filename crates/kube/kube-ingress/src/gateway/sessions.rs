//! Parses a rule's `sessionPersistence`. We keep no state of a session, so only its cookie's lifetime can end it.

use super::api::SessionPersistence;
use crate::annotations::affinity::{path_attribute, valid_name};
use ring::digest::{SHA256, digest};
use routes::rule::{Match, Sessions};

/// `rule_id` tells the rule from all others. An error begins with the name of its field.
pub(super) fn parse(source: &SessionPersistence, rule_id: &str, matches: &[Match]) -> Result<Sessions, String> {
    let names = [
        ("cookie.name", &source.cookie.name),
        ("header.name", &source.header.name),
        ("sessionName", &source.session_name),
    ];
    let written = names.into_iter().find_map(|(field, name)| Some((field, name.clone()?)));
    let (field, name) = written.unwrap_or_else(|| ("", default_name(rule_id)));
    let header_name = valid_name(&name).map_err(|error| format!("{field}: {error}"))?;
    let max_age = max_age(source)?;
    match source.r#type.as_deref() {
        None | Some("Cookie") => {
            // Rules may share a name, so each keeps its cookie to its own path where it has just one.
            let path = if let [only] = matches { only.path.text() } else { "/" };
            let mut attributes = vec![path_attribute(source.cookie.path.as_deref().unwrap_or(path))];
            attributes.extend(max_age.map(|seconds| format!("Max-Age={seconds}")));
            Ok(Sessions::Cookie { name, attributes })
        }
        Some("Header") if max_age.is_some() => Err("absoluteTimeout is supported only for a cookie".to_owned()),
        Some("Header") => Ok(Sessions::Header(header_name)),
        Some(other) => Err(format!("type: {other:?} is neither Cookie nor Header")),
    }
}

/// The name must not change between releases, or an upgrade would end all sessions.
fn default_name(rule_id: &str) -> String {
    let hash = digest(&SHA256, rule_id.as_bytes());
    let start = hash.as_ref().first_chunk().copied().unwrap_or_default();
    format!("zeroscale-{:08x}", u32::from_be_bytes(start))
}

/// Returns the cookie's lifetime in seconds.
fn max_age(source: &SessionPersistence) -> Result<Option<u64>, String> {
    if source.idle_timeout.is_some() {
        return Err("idleTimeout is not supported".to_owned());
    }
    let Some(text) = &source.absolute_timeout else { return Ok(None) };
    if source.cookie.lifetime_type.as_deref() != Some("Permanent") {
        return Err("absoluteTimeout is supported only with the lifetimeType Permanent".to_owned());
    }
    let timeout = model::duration::parse(text).map_err(|_| format!("absoluteTimeout: {text:?} is not a duration"))?;
    Ok(Some(timeout.as_secs().max(1)))
}
