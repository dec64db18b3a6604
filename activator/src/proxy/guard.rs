//! Runs the matched rule's guards, before admission. A request that a guard stops wakes nothing and is not load.
//!
//! The guards that have to wait for a password hash or for another server are in [`super::auth`].

use super::context::Session;
use super::{client, reject, respond, wake_rules};
use crate::guards::LiveGuards;
use crate::guards::limits::client_key;
use crate::guards::passwords::Credentials;
use crate::routing::ingress::PortTable;
use crate::routing::{path, variables};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::header::{LOCATION, VARY, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::content_length;
use http_proxy::message::fields::Field;
use http_proxy::message::head::bare_host;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::message::spelling::is_same_name;
use http_proxy::server::refusal::Refusal;
use routes::guards::cors::{AllowedOrigins, Cors};
use routes::guards::{BasicAuth, Guards, HttpsRedirect};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

/// The result of a guard. `Err` is the response that stops the request.
type Check<T = ()> = Result<T, Box<Response<Body>>>;

/// The longest `Authorization` header that can hold valid credentials.
const CREDENTIALS_BYTES_MAX: usize = 1024;

/// What is left to do for a request that no guard has stopped.
pub(super) enum Next {
    Admit,
    Authenticate,
}

/// Who has sent the request that the guards check.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Sender {
    Client,
    /// The activator, which calls an auth server behind this ingress. The client's request has passed the HTTPS
    /// redirect and the rate limits already.
    Auth,
}

/// Runs the guards that need not wait.
#[inline(never)]
pub(super) fn check(session: &mut Session, guards: &LiveGuards, head: &mut RequestHead, sender: Sender) -> Check<Next> {
    let spec = &*guards.spec;
    let client = client::address(session, head);
    if spec.refuses_all() {
        return Err(Box::new(reject::by_policy(session, ReasonCode::RouteClosed)));
    }
    if is_address_denied(spec, client) {
        return Err(Box::new(reject::by_policy(session, ReasonCode::AddressDenied)));
    }
    let has_address_list = spec.allow.is_some() || spec.deny.is_some();
    if has_address_list && client::has_unknown_address(session, head) {
        explain_unknown_address(session);
        return Err(Box::new(reject::by_policy(session, ReasonCode::AddressDenied)));
    }
    // The CORS headers are prepared before the remaining guards, so that a script may also read their refusals.
    let is_preflight = match &spec.cors {
        Some(cors) => prepare_cors_headers(session, cors, head),
        None => false,
    };
    if sender == Sender::Client {
        if let Some(redirect) = spec.https_redirect {
            require_https(session, redirect, head)?;
        }
        limit_client(session, guards, client)?;
    }
    for static_route in &spec.responses {
        let (request_path, _query) = head.path_and_query();
        if path::may_match(&static_route.path, request_path) {
            return Err(Box::new(wake_rules::static_response(session, &static_route.response)));
        }
    }
    if is_preflight {
        return Err(preflight_response(session));
    }
    if let Some(max_bytes) = spec.max_body_bytes {
        limit_body(session, max_bytes, head)?;
    }
    if let Some(auth) = &spec.basic_auth {
        let Some(credentials) = credentials(head) else { return Err(challenge(session, guards, auth, head)) };
        if !guards.verified.contains(&credentials) {
            return Ok(Next::Authenticate);
        }
        // An auth server gets the password too, so `auth::verify` removes it after that call.
        if spec.external_auth.is_none() {
            remove_credentials(head);
        }
    }
    Ok(if spec.external_auth.is_some() { Next::Authenticate } else { Next::Admit })
}

fn is_address_denied(spec: &Guards, client: IpAddr) -> bool {
    if spec.deny.as_ref().is_some_and(|denied| denied.contains(client)) {
        return true;
    }
    spec.allow.as_ref().is_some_and(|allowed| !allowed.contains(client))
}

/// Logs the first such refusal, which the owner cannot tell from that of an address.
#[cold]
fn explain_unknown_address(session: &Session) {
    if !session.activator.shared.warned_of_proxy.swap(true, Ordering::Relaxed) {
        tracing::warn!(
            proxy = %session.downstream.ip(),
            "`allow` and `deny` have refused a request whose client is unknown, because it came from a proxy or from \
             another user on this machine; list a proxy in --trusted-proxies or ZEROSCALE_TRUSTED_PROXIES, and have it \
             set X-Forwarded-For"
        );
    }
}

fn is_encrypted(session: &Session, head: &RequestHead) -> bool {
    session.downstream.tls || variables::is_https(head)
}

fn require_https(session: &Session, redirect: HttpsRedirect, head: &RequestHead) -> Check {
    if is_encrypted(session, head) {
        return Ok(());
    }
    let table = session.activator.shared.table.load();
    let https_port = table.https_port();
    let is_redirected = match redirect {
        HttpsRedirect::Always => true,
        HttpsRedirect::ExceptChallenges => !is_acme_challenge(head.target()),
        HttpsRedirect::WithCertificate => {
            https_port.is_some_and(|port| port.certificate(&bare_host(head.host())).is_some())
        }
        HttpsRedirect::Never => false,
    };
    if is_redirected { Err(redirect_to_https(session, https_port, head)) } else { Ok(()) }
}

/// The token has only the letters of base64url (RFC 8555, 8.3), so no app can read the target as another path.
fn is_acme_challenge(target: &str) -> bool {
    let token = target.strip_prefix("/.well-known/acme-challenge/");
    token.is_some_and(|token| token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)))
}

fn redirect_to_https(session: &Session, port: Option<&PortTable>, head: &RequestHead) -> Box<Response<Body>> {
    let host = bare_host(head.host());
    let port_suffix = match port.map(|port| port.spec.public_port) {
        None | Some(443) => String::new(),
        Some(number) => format!(":{number}"),
    };
    let location = HeaderValue::try_from(format!("https://{host}{port_suffix}{}", head.target()).into_bytes());
    let fields = location.ok().filter(|_| !host.is_empty()).map(|location| (LOCATION, location));
    Box::new(respond::local(session, ReasonCode::Redirect, StatusCode::PERMANENT_REDIRECT, fields, String::new()))
}

/// Counts the request against its client's rate limits and connection limit.
fn limit_client(session: &mut Session, guards: &LiveGuards, client: IpAddr) -> Check {
    let spec = &guards.spec;
    let key = client_key(client);
    if spec.unlimited.as_ref().is_some_and(|ranges| ranges.contains(client)) {
        return Ok(());
    }
    if let Err(rate) = session.activator.shared.rates.count(&guards.rates, key, session.arrived.into_std()) {
        let mut refusal = Refusal::new(ReasonCode::RateLimited);
        refusal.retry_after = Some(rate.limit.period);
        return Err(over_limit(session, spec, refusal));
    }
    if let Some(connections) = &guards.connections {
        let Some(connection) = connections.acquire(key) else {
            return Err(over_limit(session, spec, Refusal::new(ReasonCode::TooManyConnections)));
        };
        session.guarded.get_or_insert_default()._connection = Some(connection);
    }
    Ok(())
}

fn over_limit(session: &Session, spec: &Guards, mut refusal: Refusal) -> Box<Response<Body>> {
    refusal.status = spec.limit_status.unwrap_or(refusal.status);
    Box::new(reject::by_policy(session, refusal))
}

/// Stores the CORS headers for the response, and returns whether the request is a preflight.
fn prepare_cors_headers(session: &mut Session, cors: &Cors, head: &RequestHead) -> bool {
    let origin = head.header("origin");
    let preflight = if head.method == Method::OPTIONS
        && origin.is_some()
        && let Some(requested_method) = head.header("access-control-request-method")
    {
        let requested_headers = head.header("access-control-request-headers").unwrap_or_default();
        Some([requested_method, requested_headers])
    } else {
        None
    };
    let guarded = session.guarded.get_or_insert_default();
    guarded.cors_headers = cors.headers(origin, preflight);
    guarded.exposes_all = !guarded.cors_headers.is_empty() && cors.exposes_all_by_name();
    // Unless every origin gets `*`, the response depends on the origin, and caches must know that.
    if cors.origins != AllowedOrigins::Star {
        guarded.added_headers.push((VARY, HeaderValue::from_static("Origin")));
    }
    preflight.is_some()
}

fn preflight_response(session: &Session) -> Box<Response<Body>> {
    let reason = ReasonCode::CorsPreflight;
    Box::new(respond::local(session, reason, reason.status(), [], String::new()))
}

/// Refuses a body whose declared length exceeds `max_bytes`, and limits a body of unknown length while it is read. The
/// codecs already hold a body to its declared length.
fn limit_body(session: &Session, max_bytes: u64, head: &RequestHead) -> Check {
    let declared = content_length::of(head);
    if declared.unwrap_or(session.arrived_bytes.into()) > max_bytes {
        return Err(Box::new(reject::body_too_large(session)));
    }
    if let (None, Some(upload)) = (declared, &session.upload) {
        upload.limit(max_bytes);
    }
    Ok(())
}

/// Returns the request's credentials for basic auth, if they are well formed.
pub(super) fn credentials(head: &RequestHead) -> Option<Credentials> {
    let value = head.get(Name::Authorization).filter(|value| value.len() <= CREDENTIALS_BYTES_MAX)?;
    let (scheme, encoded) = str::from_utf8(value).ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    STANDARD_NO_PAD.decode(encoded.trim().trim_end_matches('=')).ok().map(Credentials)
}

/// Removes the password, which is meant for the ingress and not for the app.
pub(super) fn remove_credentials(head: &mut RequestHead) {
    head.remove_if(|Field { spelled: name, .. }| is_same_name(name, b"authorization"));
}

/// Returns the response that asks for a password. If the route is also served over TLS, an unencrypted request is
/// redirected there instead, so that the password is not sent in clear text.
pub(super) fn challenge(
    session: &Session,
    guards: &LiveGuards,
    auth: &BasicAuth,
    head: &mut RequestHead,
) -> Box<Response<Body>> {
    if !is_encrypted(session, head) && guards.spec.https_redirect != Some(HttpsRedirect::Never) {
        let table = session.activator.shared.table.load();
        if let Some(port) = table.ports.values().find(|port| port.can_serve_over_tls(head, guards)) {
            return redirect_to_https(session, Some(port), head);
        }
    }
    let mut response = reject::by_policy(session, ReasonCode::Unauthorized);
    response.headers_mut().insert(WWW_AUTHENTICATE, auth.challenge.clone());
    Box::new(response)
}
