//! What becomes of an annotation that we do not carry out.

use super::reader::{PREFIX, Reader, flag};
use super::snippets;
use crate::{Problem, Reason};
use routes::guards::names::{is_controllers_access_check, names_access_check};
use std::collections::BTreeMap;

/// They ask for what the ingress does anyway.
const AS_WE_DO: [(&str, &str); 7] = [
    ("auth-always-set-cookie", "true"),
    ("enable-access-log", "true"),
    ("preserve-trailing-slash", "true"),
    ("proxy-buffering", "off"),
    ("proxy-http-version", "1.1"),
    ("proxy-request-buffering", "off"),
    ("service-upstream", "false"),
];

/// So many names fit an Event.
const NAMES_PER_EVENT: usize = 12;

/// Reports all that is left. Returns whether the whole host must close: ingress-nginx applies client
/// certificates and server snippets to all of a host's paths.
pub(super) fn report(reader: &mut Reader<'_>, annotations: &BTreeMap<String, String>) -> bool {
    let mut unread = std::mem::take(&mut reader.unread);
    if unread.get("auth-tls-verify-client") == Some(&"off") {
        unread.retain(|name, _| !name.starts_with("auth-tls-"));
    }
    unread.retain(|name, value| !snippets::changes_nothing(name, value));
    let mut ignored = Vec::new();
    let mut closes_hosts = false;
    for (name, _) in unread.into_iter().filter(|entry| !AS_WE_DO.contains(entry) && !is_off(entry.0, entry.1)) {
        if !names_access_check(name) {
            ignored.push(format!("{PREFIX}{name}"));
            continue;
        }
        closes_hosts |= name.starts_with("auth-tls-") || ["server-snippet", "ssl-passthrough"].contains(&name);
        let cause = match name {
            "auth-secret" | "auth-secret-type" => "it needs auth-type: basic",
            "auth-signin" | "auth-signin-redirect-param" | "auth-method" | "auth-response-headers" => {
                "it needs a valid auth-url"
            }
            "whitelist-source-range" => "it differs from allowlist-source-range",
            _ => "it may control access, and is not supported",
        };
        reader.close(name, cause);
    }
    for (key, value) in annotations.iter().filter(|(key, _)| !key.starts_with(PREFIX)) {
        let Some((_, name)) = key.split_once('/') else { continue };
        if is_controllers_access_check(key) && !is_off(name, value.trim()) {
            reader.problems.push(Problem::closing(key, "it is another controller's, and may control access"));
        }
    }
    let warning = |names: &[String]| {
        Problem::new(
            Reason::AnnotationIgnored,
            format!("{}: no effect; not supported, or not switched on", names.join(", ")),
        )
    };
    reader.problems.extend(ignored.chunks(NAMES_PER_EVENT).map(warning));
    closes_hosts
}

/// True for a feature that is switched off, and so needs no support.
pub(super) fn is_off(name: &str, value: &str) -> bool {
    let is_switch = name.starts_with("enable-") && name != "enable-access-log" || name.ends_with("ssl-passthrough");
    value.is_empty() || is_switch && flag(value) == Ok(false) || name == "auth-type" && value == "none"
}
