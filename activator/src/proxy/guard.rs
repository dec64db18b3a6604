//! Between matching and admission: the rule's guards. A request that one stops wakes nothing and is not load.
//!
//! Those that must wait for a hash or for another server are in [`super::auth`].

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
use http_proxy::message::head::bare_host;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::spelling::is_same_name;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::guards::cors::{AllowedOrigins, Cors};
use routes::guards::{BasicAuth, Guards, HttpsRedirect};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

type Check<T = ()> = Result<T, Box<Response<Body>>>;

/// Longer credentials cannot be right.
const CREDENTIALS_BYTES_MAX: usize = 1024;

/// What is left to do for a request that no guard has stopped.
#[derive(PartialEq)]
pub(super) enum Next {
    Admit,
    Authenticate,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Sender {
    Client,
    /// Our own request to an auth server behind this ingress. Its client has been counted already.
    Auth,
}

#[inline(never)]
pub(super) fn check(
    session: &mut Session,
    guards: &LiveGuards,
    head: &mut impl RequestHead,
    sender: Sender,
) -> Check<Next> {
    let spec = &*guards.spec;
    let client = client::address(session, head);
    if spec.refuses_all() {
        return Err(Box::new(reject::counted(session, ReasonCode::RouteClosed)));
    }
    if spec.deny.as_ref().is_some_and(|it| it.contains(client))
        || spec.allow.as_ref().is_some_and(|it| !it.contains(client))
    {
        return Err(Box::new(reject::counted(session, ReasonCode::AddressDenied)));
    }
    if (spec.allow.is_some() || spec.deny.is_some()) && client::is_unlisted_local_proxy(session, head) {
        warn_of_proxy(session);
    }
    // Set early, so that a script may also read a refusal.
    let is_preflight = spec.cors.as_ref().is_some_and(|cors| allow_origin(session, cors, head));
    if sender == Sender::Client {
        spec.https_redirect.map_or(Ok(()), |when| require_https(session, when, head))?;
        limit(session, guards, client)?;
    }
    if let Some(fixed) = spec.responses.iter().find(|fixed| path::may_match(&fixed.path, head.path_and_query().0)) {
        return Err(Box::new(wake_rules::static_response(session, &fixed.response)));
    }
    if is_preflight {
        return Err(preflight_response(session));
    }
    spec.max_body_bytes.map_or(Ok(()), |max| limit_body(session, max, head))?;
    if let Some(auth) = &spec.basic_auth {
        let Some(credentials) = credentials(head) else { return Err(challenge(session, guards, auth, head)) };
        if !guards.verified.contains(&credentials) {
            return Ok(Next::Authenticate);
        }
        if spec.external_auth.is_none() {
            remove_credentials(head);
        }
    }
    Ok(if spec.external_auth.is_some() { Next::Authenticate } else { Next::Admit })
}

#[cold]
fn warn_of_proxy(session: &Session) {
    if !session.activator.shared.warned_of_proxy.swap(true, Ordering::Relaxed) {
        tracing::warn!(
            proxy = %session.downstream.ip(),
            "a proxy on this machine is not trusted, so `allow` and `deny` see its address and admit all its clients; \
             list it in --trusted-proxies or ZEROSCALE_TRUSTED_PROXIES"
        );
    }
}

fn is_encrypted(session: &Session, head: &impl RequestHead) -> bool {
    session.downstream.tls || variables::is_https(head)
}

fn require_https(session: &Session, when: HttpsRedirect, head: &impl RequestHead) -> Check {
    if is_encrypted(session, head) {
        return Ok(());
    }
    let table = session.activator.shared.table.load();
    let port = table.https_port();
    let is_redirected = match when {
        HttpsRedirect::Always => true,
        HttpsRedirect::WithCertificate => port.is_some_and(|it| it.certificate(&bare_host(head.host())).is_some()),
        HttpsRedirect::Never => false,
    };
    if is_redirected { Err(redirect_to_https(session, port, head)) } else { Ok(()) }
}

fn redirect_to_https(session: &Session, port: Option<&PortTable>, head: &impl RequestHead) -> Box<Response<Body>> {
    let host = bare_host(head.host());
    let port = match port.map(|port| port.spec.public_port) {
        None | Some(443) => String::new(),
        Some(number) => format!(":{number}"),
    };
    let location = if host.is_empty() { None } else { format!("https://{host}{port}{}", head.target()).parse().ok() };
    let fields = location.map(|location: HeaderValue| (LOCATION, location));
    Box::new(respond::local(session, ReasonCode::Redirect, StatusCode::PERMANENT_REDIRECT, fields, String::new()))
}

fn limit(session: &mut Session, guards: &LiveGuards, client: IpAddr) -> Check {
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
        let refusal = || over_limit(session, spec, Refusal::new(ReasonCode::TooManyConnections));
        let connection = connections.acquire(key).ok_or_else(refusal)?;
        session.guarded.get_or_insert_default()._connection = Some(connection);
    }
    Ok(())
}

fn over_limit(session: &Session, spec: &Guards, mut refusal: Refusal) -> Box<Response<Body>> {
    refusal.status = spec.limit_status.unwrap_or(refusal.status);
    Box::new(reject::counted(session, refusal))
}

/// Notes the CORS headers for the response, and returns whether the request is a preflight.
fn allow_origin(session: &mut Session, cors: &Cors, head: &impl RequestHead) -> bool {
    let origin = head.header("origin");
    let method = if head.method() == Method::OPTIONS { head.header("access-control-request-method") } else { None };
    let preflight =
        origin.and(method).map(|it| [it, head.header("access-control-request-headers").unwrap_or_default()]);
    let guarded = session.guarded.get_or_insert_default();
    guarded.set = cors.headers(origin, preflight);
    guarded.exposes_all = !guarded.set.is_empty() && cors.exposes_all_by_name();
    if cors.origins != AllowedOrigins::Star {
        guarded.added.push((VARY, HeaderValue::from_static("Origin")));
    }
    preflight.is_some()
}

fn preflight_response(session: &Session) -> Box<Response<Body>> {
    let reason = ReasonCode::CorsPreflight;
    Box::new(respond::local(session, reason, reason.status(), [], String::new()))
}

/// The codecs hold a body to its declared length, so only one without is counted.
fn limit_body(session: &Session, max: u64, head: &impl RequestHead) -> Check {
    match head.header("content-length").and_then(|length| str::from_utf8(length).ok()?.parse::<u64>().ok()) {
        Some(length) if length > max => return Err(Box::new(reject::body_too_large(session))),
        Some(_) => {}
        None => session.upload.iter().for_each(|upload| upload.limit(max)),
    }
    Ok(())
}

pub(super) fn credentials(head: &impl RequestHead) -> Option<Credentials> {
    let value = head.header("authorization").filter(|value| value.len() <= CREDENTIALS_BYTES_MAX)?;
    let (scheme, encoded) = str::from_utf8(value).ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    STANDARD_NO_PAD.decode(encoded.trim().trim_end_matches('=')).ok().map(Credentials)
}

/// The password is the ingress's to know, and not the app's.
pub(super) fn remove_credentials(head: &mut impl RequestHead) {
    head.remove_headers(|name| is_same_name(name, b"authorization"));
}

/// Asks for a password, but not in clear text if the route is also served over TLS.
pub(super) fn challenge(
    session: &Session,
    guards: &LiveGuards,
    auth: &BasicAuth,
    head: &mut impl RequestHead,
) -> Box<Response<Body>> {
    if !is_encrypted(session, head) && guards.spec.https_redirect != Some(HttpsRedirect::Never) {
        let table = session.activator.shared.table.load();
        if let Some(port) = table.ports.values().find(|port| port.serves_encrypted(head, guards)) {
            return redirect_to_https(session, Some(port), head);
        }
    }
    let mut response = reject::counted(session, ReasonCode::Unauthorized);
    response.headers_mut().insert(WWW_AUTHENTICATE, auth.challenge.clone());
    Box::new(response)
}
