//! The annotations of ingress-nginx that become guards.

use super::own::secret_name;
use super::reader::Reader;
use http::StatusCode;
use routes::guards::cors::{AllowedOrigins, Cors, Wildcard};
use routes::guards::{BasicAuth, ExternalAuth, Guards, HttpsRedirect, Ranges, RateLimit, UserSource};
use routes::text::{List, Size};
use std::time::Duration;

/// ingress-nginx's defaults.
const BURST_MULTIPLIER: u32 = 5;
const CORS_METHODS: &str = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const CORS_HEADERS: &str =
    "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const CORS_MAX_AGE: u32 = 1_728_000;

pub(super) fn read(reader: &mut Reader<'_>, namespace: &str) -> Guards {
    let ranges = |text: &str| Ranges::new(&List::of(text));
    reader.unread.retain(|name, value| !(*name == "denylist-source-range" && value.is_empty()));
    let mut guards = Guards {
        // Of two names for one setting, the second is left to be reported.
        allow: reader
            .vital("allowlist-source-range", ranges)
            .or_else(|| reader.vital("whitelist-source-range", ranges)),
        deny: reader.vital("denylist-source-range", ranges),
        rate_limits: rate_limits(reader),
        max_connections: reader.count("limit-connections").filter(|count| *count > 0),
        unlimited: reader.optional("limit-allowlist", ranges).or_else(|| reader.optional("limit-whitelist", ranges)),
        cors: reader.flag("enable-cors").filter(|on| *on).and_then(|_| cors(reader)),
        max_body_bytes: reader.optional("proxy-body-size", str::parse).map(|Size(bytes)| bytes).filter(|it| *it > 0),
        basic_auth: basic_auth(reader, namespace),
        external_auth: external_auth(reader, namespace),
        ..Guards::default()
    };
    let is_alias = |text: &&str| guards.allow.is_some() && ranges(text).ok() == guards.allow;
    reader.unread.retain(|name, value| !(*name == "whitelist-source-range" && is_alias(value)));
    if !guards.rate_limits.is_empty() || guards.max_connections.is_some() {
        guards.limit_status = Some(StatusCode::SERVICE_UNAVAILABLE);
    }
    let auths = usize::from(guards.basic_auth.is_some()) + usize::from(guards.external_auth.is_some());
    let checks = auths + usize::from(guards.allow.is_some() || guards.deny.is_some());
    if reader.text("satisfy").is_some_and(|mode| mode != "all") && checks > 1 {
        reader.close("satisfy", "only `all` is supported");
    }
    // ingress-nginx redirects by default. We do so unasked only where credentials would go in the clear.
    let with_certificate = match reader.flag("ssl-redirect") {
        Some(true) => Some(HttpsRedirect::WithCertificate),
        Some(false) => guards.basic_auth.is_some().then_some(HttpsRedirect::Never),
        None => (auths > 0).then_some(HttpsRedirect::WithCertificate),
    };
    let always = reader.flag("force-ssl-redirect").filter(|on| *on).map(|_| HttpsRedirect::Always);
    Guards { https_redirect: always.or(with_certificate), ..guards }
}

fn rate_limits(reader: &mut Reader<'_>) -> Vec<RateLimit> {
    let multiplier = reader.count("limit-burst-multiplier").filter(|it| *it > 0).unwrap_or(BURST_MULTIPLIER);
    let limit = |(name, seconds)| {
        let requests = reader.count(name).filter(|count| *count > 0)?;
        Some(RateLimit { requests, period: Duration::from_secs(seconds), burst: requests.saturating_mul(multiplier) })
    };
    [("limit-rps", 1), ("limit-rpm", 60)].into_iter().filter_map(limit).collect()
}

/// `None` if no origin is valid, since the default would allow all.
fn cors(reader: &mut Reader<'_>) -> Option<Cors> {
    let mut list = |name, default| {
        let parse = |text: &str| Cors::list(&List::of(text));
        reader.optional(name, parse).or_else(|| parse(default).ok()).flatten()
    };
    let methods = list("cors-allow-methods", CORS_METHODS);
    let headers = list("cors-allow-headers", CORS_HEADERS);
    let expose_headers = list("cors-expose-headers", "");
    let credentials = reader.flag("cors-allow-credentials").unwrap_or(true);
    let max_age = reader.count("cors-max-age").unwrap_or(CORS_MAX_AGE);
    let List(mut origins) = List::of(reader.text("cors-allow-origin").unwrap_or("*"));
    // As in ingress-nginx, an invalid entry leaves the others in force.
    origins.retain(|origin| {
        let alone = AllowedOrigins::new(&List(vec![origin.clone()]), Wildcard::OneLabel);
        alone.map_err(|error| reader.ignore("cors-allow-origin", &error)).is_ok()
    });
    let origins = AllowedOrigins::new(&List(origins), Wildcard::OneLabel);
    let origins = origins.map_err(|error| reader.ignore("enable-cors", &format!("cors-allow-origin: {error}"))).ok()?;
    Some(Cors { origins, methods, headers, expose_headers, credentials, max_age })
}

fn basic_auth(reader: &mut Reader<'_>, namespace: &str) -> Option<BasicAuth> {
    let kind = reader.unread.remove("auth-type")?;
    let layout = reader.text("auth-secret-type");
    let realm = reader.text("auth-realm");
    let secret = reader.text("auth-secret").ok_or_else(|| "it is missing".to_owned());
    let (name, error) = match (kind, secret.and_then(|text| secret_name(text, namespace)), layout) {
        ("basic", Ok(secret), None | Some("auth-file" | "auth-map")) => {
            let source = if layout == Some("auth-map") { UserSource::SecretMap } else { UserSource::Secret };
            return BasicAuth::new(source(secret), realm).map_err(|error| reader.close("auth-realm", &error)).ok();
        }
        ("basic", Ok(_), _) => ("auth-secret-type", "it is neither auth-file nor auth-map".to_owned()),
        ("basic", Err(error), _) => ("auth-secret", error),
        _ => ("auth-type", format!("{kind:?} is not supported, only basic")),
    };
    reader.close(name, &error);
    None
}

fn external_auth(reader: &mut Reader<'_>, namespace: &str) -> Option<ExternalAuth> {
    let mut auth = reader.vital("auth-url", ExternalAuth::new)?;
    auth.namespace = namespace.into();
    reader.optional("auth-method", |name| auth.set_method(name));
    // If these were not replaced, a client could send them.
    reader.vital("auth-response-headers", |names| auth.set_response_headers(&List::of(names)));
    let parameter = reader.text("auth-signin-redirect-param").unwrap_or("rd");
    reader.optional("auth-signin", |url| auth.set_sign_in(url, parameter));
    Some(auth)
}
