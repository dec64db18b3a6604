//! What becomes of an annotation that we do not carry out.

use super::reader::{PREFIX, Reader, flag};
use crate::{Problem, Reason};
use routes::guards::names::{is_controllers_access_check, names_access_check};
use std::collections::BTreeMap;

/// The annotations and values that ask for what the ingress does anyway.
const AS_WE_DO: [(&str, &str); 8] = [
    ("affinity-canary-behavior", "sticky"),
    ("auth-always-set-cookie", "true"),
    ("enable-access-log", "true"),
    ("preserve-trailing-slash", "true"),
    ("proxy-http-version", "1.1"),
    ("proxy-ssl-server-name", "off"),
    ("proxy-ssl-verify", "off"),
    ("service-upstream", "false"),
];
/// The annotations that only tune nginx, whatever their values.
const TUNING: [&str; 10] = [
    "client-body-buffer-size",
    "enable-rewrite-log",
    "proxy-buffer-size",
    "proxy-buffering",
    "proxy-buffers-number",
    "proxy-busy-buffers-size",
    "proxy-connect-timeout",
    "proxy-max-temp-file-size",
    "proxy-request-buffering",
    "session-cookie-hash",
];

/// The number of annotation names that fit in the message of one Kubernetes Event.
const NAMES_PER_EVENT: usize = 12;

/// Reports the annotations that nothing has read, and closes the routes if any may control access. Returns true if the
/// routes that other Ingresses have on the same hosts must close too.
pub(super) fn report(reader: &mut Reader<'_>, annotations: &BTreeMap<String, String>) -> bool {
    let mut unread = std::mem::take(&mut reader.unread);
    // With client certificates switched off, the other `auth-tls-*` annotations keep nobody out.
    if unread.get("auth-tls-verify-client") == Some(&"off") {
        unread.retain(|name, _| !name.starts_with("auth-tls-"));
    }
    unread.retain(|name, value| !needs_no_support(name, value));
    let (checks, others): (Vec<_>, Vec<_>) = unread.into_keys().partition(|name| names_access_check(name));

    for name in &checks {
        reader.close(name, why_check_is_unread(name));
    }
    for (key, value) in annotations {
        if is_other_controllers_check(key, value) {
            reader.problems.push(Problem::closing(key, "it is another controller's, and may control access"));
        }
    }
    for names in others.chunks(NAMES_PER_EVENT) {
        let keys = Vec::from_iter(names.iter().map(|name| format!("{PREFIX}{name}")));
        let message = format!("{}: no effect; not supported, or not switched on", keys.join(", "));
        reader.problems.push(Problem::new(Reason::AnnotationIgnored, message));
    }
    checks.into_iter().any(applies_to_whole_host)
}

fn needs_no_support(name: &str, value: &str) -> bool {
    AS_WE_DO.contains(&(name, value)) || is_off(name, value) || TUNING.contains(&name)
}

fn why_check_is_unread(name: &str) -> &'static str {
    match name {
        "auth-secret" | "auth-secret-type" => "it needs auth-type: basic",
        "auth-signin" | "auth-signin-redirect-param" | "auth-method" | "auth-response-headers" => {
            "it needs a valid auth-url"
        }
        "whitelist-source-range" => "it differs from allowlist-source-range",
        "ssl-passthrough" => {
            "it is not supported; unless the app checks client certificates, use backend-protocol: HTTPS"
        }
        _ => "it may control access, and is not supported",
    }
}

/// Whether ingress-nginx also applies the annotation to the paths that other Ingresses have on the host.
fn applies_to_whole_host(name: &str) -> bool {
    name.starts_with("auth-tls-") || name == "ssl-passthrough"
}

fn is_other_controllers_check(key: &str, value: &str) -> bool {
    let Some((_, name)) = key.split_once('/') else { return false };
    !key.starts_with(PREFIX) && is_controllers_access_check(key) && !is_off(name, value.trim())
}

/// True for a feature that is switched off, and so needs no support.
pub(super) fn is_off(name: &str, value: &str) -> bool {
    // Switching the access log off for one Ingress is a feature of its own, which we lack.
    let is_switch = (name.starts_with("enable-") && name != "enable-access-log") || name.ends_with("ssl-passthrough");
    value.is_empty() || (is_switch && flag(value) == Ok(false)) || (name == "auth-type" && value == "none")
}
