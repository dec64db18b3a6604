//! The routes, behind the checks of `Host` and the token.

use crate::Shared;
use crate::viewers::{LEASE_SECONDS, VIEWERS_MAX};
use bytes::Bytes;
use http::header::{self, HeaderName, HeaderValue};
use http::request::Parts;
use http::uri::Authority;
use http::{Method, Response, StatusCode};
use http_body_util::Full;
use http_proxy::message::reason_code::ReasonCode;
use std::net::IpAddr;
use std::sync::Arc;
use subtle::ConstantTimeEq;

const PAGE: &str = include_str!("../assets/index.html");
const ASSETS: [(&str, &str, &[u8]); 4] = [
    ("/app.js", "text/javascript; charset=utf-8", include_bytes!("../assets/app.js")),
    ("/app.css", "text/css; charset=utf-8", include_bytes!("../assets/app.css")),
    ("/icon.svg", "image/svg+xml", include_bytes!("../assets/icon.svg")),
    ("/licenses.txt", TEXT, include_bytes!("../assets/licenses.txt")),
];
const TEXT: &str = "text/plain; charset=utf-8";

/// On every response. The token is in the URL, so no URL may be cached or sent as a referrer.
const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    ),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

pub(crate) async fn respond(shared: Arc<Shared>, request: Parts) -> Response<Full<Bytes>> {
    if !is_for_loopback(&request) {
        return reject(ReasonCode::ForbiddenHost, "the Host header must be localhost or a loopback address");
    }
    let token = parameter(&request, "token").unwrap_or_default();
    if !bool::from(token.as_bytes().ct_eq(shared.token.as_bytes())) {
        return reject(ReasonCode::BadToken, "open the whole address that zeroscale printed, with its token");
    }
    if !matches!(request.method, Method::GET | Method::HEAD) {
        let mut response = error(StatusCode::METHOD_NOT_ALLOWED, ReasonCode::Malformed, "the page is read-only");
        response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    match request.uri.path() {
        "/" => content("text/html; charset=utf-8", PAGE.replace("{token}", &shared.token)),
        "/api/updates" => update(&shared, &request).await,
        path => match ASSETS.iter().find(|(name, ..)| *name == path) {
            Some((_, kind, body)) => content(kind, *body),
            None => error(StatusCode::NOT_FOUND, ReasonCode::NoRoute, "there is no such page"),
        },
    }
}

/// The overview or one `service`, as soon as there is another version than `after`.
async fn update(shared: &Shared, request: &Parts) -> Response<Full<Bytes>> {
    let service = parameter(request, "service");
    let name = service.as_deref().and_then(|id| shared.model.lock().service_name(id));
    if !shared.viewers.lock().admit(&parameter(request, "viewer").unwrap_or_default(), name, crate::now()) {
        let mut response = reject(ReasonCode::ViewersFull, &format!("{VIEWERS_MAX} pages are open already"));
        response.headers_mut().insert(header::RETRY_AFTER, LEASE_SECONDS.into());
        return response;
    }
    let after = parameter(request, "after").and_then(|version| version.parse().ok()).unwrap_or(0);
    let mut overview = shared.overview.subscribe();
    // It fails only without a sender, and `shared` has the sender.
    let _ = overview.wait_for(|(version, _)| *version != after).await;
    let body = match service {
        Some(id) => shared.model.lock().service(&id).into(),
        None => overview.borrow().1.clone(),
    };
    content("application/json", body)
}

/// Defeats DNS rebinding. Any port is accepted, because `ssh -L` may change it.
fn is_for_loopback(request: &Parts) -> bool {
    let is_loopback = |authority: &Authority| {
        let host = authority.host().trim_matches(['[', ']']);
        let is_local = host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        is_local && !authority.as_str().contains('@')
    };
    let mut hosts = request.headers.get_all(header::HOST).iter();
    let (Some(host), None) = (hosts.next(), hosts.next()) else { return false };
    Authority::try_from(host.as_bytes()).is_ok_and(|host| is_loopback(&host))
        && request.uri.authority().is_none_or(is_loopback)
}

fn parameter(request: &Parts, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(request.uri.query()?.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

fn content(kind: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    for (name, value) in HEADERS.into_iter().chain([("content-type", kind)]) {
        response.headers_mut().insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

fn reject(reason: ReasonCode, text: &str) -> Response<Full<Bytes>> {
    error(reason.status(), reason, text)
}

fn error(status: StatusCode, reason: ReasonCode, text: &str) -> Response<Full<Bytes>> {
    let mut response = content(TEXT, format!("{text}\n"));
    *response.status_mut() = status;
    reason.set_header(response.headers_mut());
    response
}
