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
    // An empty deny list denies nobody, so it need not close the routes as an empty allow list does.
    reader.skip_if_empty("denylist-source-range");
    let mut guards = Guards {
        allow: allow_list(reader),
        deny: reader.or_close("denylist-source-range", ranges),
        rate_limits: rate_limits(reader),
        max_connections: positive(reader, "limit-connections"),
        unlimited: reader.or_ignore("limit-allowlist", ranges).or_else(|| reader.or_ignore("limit-whitelist", ranges)),
        cors: if reader.flag("enable-cors") == Some(true) { cors(reader) } else { None },
        max_body_bytes: max_body_bytes(reader),
        basic_auth: basic_auth(reader, namespace),
        external_auth: external_auth(reader, namespace),
        ..Guards::default()
    };
    if !guards.rate_limits.is_empty() || guards.max_connections.is_some() {
        guards.limit_status = Some(StatusCode::SERVICE_UNAVAILABLE);
    }
    // `satisfy: any` lets one check stand in for another, which matters only if there are several.
    if reader.text("satisfy").is_some_and(|mode| mode != "all") && count_access_checks(&guards) > 1 {
        reader.close("satisfy", "only `all` is supported");
    }
    guards.https_redirect = https_redirect(reader, &guards);
    guards
}

fn ranges(text: &str) -> Result<Ranges, String> {
    Ranges::new(&List::of(text))
}

/// Reads a number for which 0 means that the setting is off.
fn positive(reader: &mut Reader<'_>, name: &str) -> Option<u32> {
    reader.count(name).filter(|count| *count > 0)
}

/// Reads the list under either of its names. If the two differ, the older name stays unread, which closes the routes.
fn allow_list(reader: &mut Reader<'_>) -> Option<Ranges> {
    const OLDER_NAME: &str = "whitelist-source-range";
    let Some(allowed) = reader.or_close("allowlist-source-range", ranges) else {
        return reader.or_close(OLDER_NAME, ranges);
    };
    if reader.unread.get(OLDER_NAME).is_some_and(|text| ranges(text).as_ref() == Ok(&allowed)) {
        reader.unread.remove(OLDER_NAME);
    }
    Some(allowed)
}

fn max_body_bytes(reader: &mut Reader<'_>) -> Option<u64> {
    let Size(bytes) = reader.or_ignore("proxy-body-size", str::parse)?;
    (bytes > 0).then_some(bytes)
}

fn count_access_checks(guards: &Guards) -> usize {
    let checks_address = guards.allow.is_some() || guards.deny.is_some();
    usize::from(checks_address) + usize::from(guards.basic_auth.is_some()) + usize::from(guards.external_auth.is_some())
}

/// Returns `None` if neither the annotations nor a login decide about the redirect.
fn https_redirect(reader: &mut Reader<'_>, guards: &Guards) -> Option<HttpsRedirect> {
    let ssl_redirect = reader.flag("ssl-redirect");
    if reader.flag("force-ssl-redirect") == Some(true) {
        return Some(HttpsRedirect::Always);
    }
    let has_login = guards.basic_auth.is_some() || guards.external_auth.is_some();
    match ssl_redirect {
        Some(true) => Some(HttpsRedirect::WithCertificate),
        // Basic auth redirects by itself before it asks for a password, unless the guards say `Never`.
        Some(false) => guards.basic_auth.is_some().then_some(HttpsRedirect::Never),
        // ingress-nginx redirects by default. We do so unasked only where credentials would go in the clear.
        None => has_login.then_some(HttpsRedirect::WithCertificate),
    }
}

fn rate_limits(reader: &mut Reader<'_>) -> Vec<RateLimit> {
    let multiplier = positive(reader, "limit-burst-multiplier").unwrap_or(BURST_MULTIPLIER);
    let mut limits = Vec::new();
    for (name, seconds) in [("limit-rps", 1), ("limit-rpm", 60)] {
        if let Some(requests) = positive(reader, name) {
            let burst = requests.saturating_mul(multiplier);
            limits.push(RateLimit { requests, period: Duration::from_secs(seconds), burst });
        }
    }
    limits
}

/// Returns `None`, which turns CORS off, if no origin is valid. Falling back to the default origin would allow all.
fn cors(reader: &mut Reader<'_>) -> Option<Cors> {
    Some(Cors {
        methods: cors_list(reader, "cors-allow-methods", CORS_METHODS),
        headers: cors_list(reader, "cors-allow-headers", CORS_HEADERS),
        expose_headers: cors_list(reader, "cors-expose-headers", ""),
        credentials: reader.flag("cors-allow-credentials").unwrap_or(true),
        max_age: reader.count("cors-max-age").unwrap_or(CORS_MAX_AGE),
        origins: cors_origins(reader)?,
    })
}

/// Returns the annotation's list as a header's value, or `None` for an empty list. `default` stands in for a missing or
/// invalid annotation.
fn cors_list(reader: &mut Reader<'_>, name: &str, default: &str) -> Option<http::HeaderValue> {
    match reader.or_ignore(name, |text| Cors::list(&List::of(text))) {
        Some(given) => given,
        None => Cors::list(&List::of(default)).unwrap_or_default(),
    }
}

/// As in ingress-nginx, an invalid entry leaves the others in force.
fn cors_origins(reader: &mut Reader<'_>) -> Option<AllowedOrigins> {
    let List(entries) = List::of(reader.text("cors-allow-origin").unwrap_or("*"));
    let mut valid = Vec::new();
    for entry in entries {
        match AllowedOrigins::new(&List(vec![entry.clone()]), Wildcard::OneLabel) {
            Ok(_) => valid.push(entry),
            Err(error) => reader.ignore("cors-allow-origin", &error),
        }
    }
    let origins = AllowedOrigins::new(&List(valid), Wildcard::OneLabel);
    if let Err(error) = &origins {
        reader.ignore("enable-cors", &format!("cors-allow-origin: {error}"));
    }
    origins.ok()
}

fn basic_auth(reader: &mut Reader<'_>, namespace: &str) -> Option<BasicAuth> {
    let kind = reader.unread.remove("auth-type")?;
    let auth = parse_basic_auth(reader, kind, namespace);
    if let Err((annotation, error)) = &auth {
        reader.close(annotation, error);
    }
    auth.ok()
}

/// An error comes with the name of the annotation that is at fault.
fn parse_basic_auth(reader: &mut Reader<'_>, kind: &str, namespace: &str) -> Result<BasicAuth, (&'static str, String)> {
    // All are taken before the first error, so that none is also reported as unsupported.
    let secret = reader.text("auth-secret");
    let layout = reader.text("auth-secret-type");
    let realm = reader.text("auth-realm");
    if kind != "basic" {
        return Err(("auth-type", format!("{kind:?} is not supported, only basic")));
    }
    let secret = secret.ok_or(("auth-secret", "it is missing".to_owned()))?;
    let secret = secret_name(secret, namespace).map_err(|error| ("auth-secret", error))?;
    let source = match layout {
        None | Some("auth-file") => UserSource::Secret(secret),
        Some("auth-map") => UserSource::SecretMap(secret),
        Some(_) => return Err(("auth-secret-type", "it is neither auth-file nor auth-map".to_owned())),
    };
    BasicAuth::new(source, realm).map_err(|error| ("auth-realm", error))
}

fn external_auth(reader: &mut Reader<'_>, namespace: &str) -> Option<ExternalAuth> {
    let mut auth = reader.or_close("auth-url", ExternalAuth::new)?;
    auth.namespace = namespace.into();
    reader.or_ignore("auth-method", |name| auth.set_method(name));
    // An invalid list closes the routes, because a client could forge the headers that the auth server should set.
    reader.or_close("auth-response-headers", |names| auth.set_response_headers(&List::of(names)));
    let parameter = reader.text("auth-signin-redirect-param").unwrap_or("rd");
    reader.or_ignore("auth-signin", |url| auth.set_sign_in(url, parameter));
    Some(auth)
}
