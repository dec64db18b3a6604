//! The port of the busy lease (`ZEROSCALE_LEASE_PORT`). It is on loopback, because only the app may use it.

use crate::lease;
use crate::sidecar::Sidecar;
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use http::{Method, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::browser;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use http_proxy::server::side;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

const LEASE_PATH: &str = "/v1/lease";
const ALLOWED_METHODS: HeaderValue = HeaderValue::from_static("GET, HEAD, POST");
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// The query parameter for the lease's duration.
const FOR: &str = "for";

/// Serves until `shutdown` drains.
pub(crate) async fn serve(sidecar: Arc<Sidecar>, listener: TcpListener, shutdown: Shutdown) {
    let port = listener.local_addr().map_or(0, |address| address.port());
    side::serve(listener, shutdown, move |request| {
        let head = RequestHead::from(&request.into_parts().0);
        let response = if is_from_web_page(&head, port) {
            Refusal::new(ReasonCode::InternalPort).response()
        } else {
            respond(&sidecar, &head)
        };
        async move { response }
    })
    .await;
}

/// Returns whether a web page has made the request. A browser sends `Origin` with every POST, and no app does.
fn is_from_web_page(head: &RequestHead, port: u16) -> bool {
    head.header("origin").is_some() || browser::is_rebound(head, port) || browser::is_cross_origin(head, port)
}

/// Sets the lease if the request is a POST, and responds with the time that is left.
fn respond(sidecar: &Sidecar, head: &RequestHead) -> Response<Body> {
    let (path, query) = head.path_and_query();
    if path != LEASE_PATH {
        return side::not_found();
    }
    match head.method {
        Method::GET | Method::HEAD => {}
        Method::POST => match parse_duration(query.strip_prefix('?').unwrap_or_default()) {
            Ok(duration) => sidecar.set_lease(duration),
            Err(error) => return text_response(StatusCode::BAD_REQUEST, error),
        },
        _ => {
            let mut response =
                text_response(StatusCode::METHOD_NOT_ALLOWED, "POST sets the lease, GET shows what is left of it");
            response.headers_mut().insert(ALLOW, ALLOWED_METHODS);
            return response;
        }
    }
    let json = format!("{{\"left_ms\":{}}}\n", sidecar.lease_remaining().as_millis());
    let mut response = Response::new(Body::full(Bytes::from(json)));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response
}

/// Parses the lease's duration from the query.
fn parse_duration(query: &str) -> Result<Duration, String> {
    let mut duration_text = None;
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        if name != FOR {
            return Err(format!("{name}: there is no such parameter; there is `{FOR}`"));
        }
        if duration_text.is_some() {
            return Err(format!("{FOR}: stands twice"));
        }
        duration_text = Some(value);
    }
    let duration_text = duration_text.ok_or_else(|| format!("{FOR}: is missing, as in {LEASE_PATH}?{FOR}=10m"))?;
    lease::parse_duration(duration_text).map_err(|error| format!("{FOR}: {error}"))
}

fn text_response(status: StatusCode, text: impl Into<String>) -> Response<Body> {
    let mut response = Response::new(Body::full(Bytes::from(text.into() + "\n")));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, TEXT);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_parameter() {
        assert_eq!(parse_duration("for=10m&"), Ok(Duration::from_secs(600)));
        for (query, expected) in [
            ("", "for: is missing"),
            ("for", "for: `` is not a duration"),
            ("for=2h", "for: `2h` is more than 1h0m0s"),
            ("for=1s&for=2s", "for: stands twice"),
            ("until=1s", "until: there is no such parameter"),
        ] {
            let error = parse_duration(query).unwrap_err();
            assert!(error.starts_with(expected), "{query}: {error}");
        }
    }
}
