//! Recognises the annotations of other programs that keep clients out, so that none is skipped silently.

/// Parts of the names of annotations that may keep clients out, in any controller and spelling.
const ACCESS: [&str; 22] = [
    "allow-list",
    "allowlist",
    "auth",
    "blacklist",
    "block",
    "cidr",
    "deny",
    "firewall",
    "jwt",
    "middlewares",
    "modsecurity",
    "oidc",
    "owasp",
    "plugins",
    "policies",
    "security-groups",
    "snippet",
    "source-range",
    "ssl-client",
    "ssl-passthrough",
    "waf",
    "whitelist",
];
/// Names with such a part that keep nobody out.
const HARMLESS: [&str; 9] = [
    "auth-always-set-cookie",
    "auth-cache-",
    "auth-keepalive",
    "auth-realm",
    "auth-request-redirect",
    "limit-",
    "global-rate-limit",
    "modsecurity-transaction-id",
    "backend-security-group",
];
/// The domains of other ingress controllers' annotations.
const CONTROLLERS: [&str; 11] = [
    "apisix.apache.org",
    "citrix.com",
    "haproxy-ingress.github.io",
    "haproxy.com",
    "haproxy.org",
    "higress.io",
    "ingress.kubernetes.io",
    "ingress.pomerium.io",
    "konghq.com",
    "nginx.com",
    "nginx.org",
];

/// True if an annotation of this name, without its prefix, may keep clients out.
pub fn names_access_check(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace('_', "-");
    ACCESS.iter().any(|part| name.contains(part)) && !HARMLESS.iter().any(|part| name.contains(part))
}

/// [`names_access_check`] for a whole key, which must be an ingress controller's.
pub fn is_controllers_access_check(key: &str) -> bool {
    let Some((domain, name)) = key.split_once('/') else { return false };
    CONTROLLERS.iter().any(|controller| domain.ends_with(controller)) && names_access_check(name)
}
