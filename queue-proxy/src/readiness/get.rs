//! HTTP and HTTPS probes: one GET per connection, evaluated by its status.

use super::attempt::{AttemptSettings, ProbeError, connect};
use super::body;
use super::spec::{HttpGet, Target, normalize_path};
use bytes::Bytes;
use http::header::{
    ACCEPT_ENCODING, CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, LOCATION, TRAILER, TRANSFER_ENCODING,
    USER_AGENT,
};
use http::uri::PathAndQuery;
use http::{Method, Request, Version};
use http_proxy::client::simple::{escaped, send_probe};
use model::compat::Compat;
use runtime::tls::client::{Connector, Stream, Verify};
use std::error::Error;
use std::fmt::Display;
use std::sync::atomic::Ordering;
use tokio::time::{Instant, timeout_at};

/// The user agent of Knative's probes. Apps recognize a probe by the prefix `kube-probe/`.
pub(super) const PROBE_USER_AGENT: &str = "kube-probe//";
/// The most redirects that are followed, as in Knative.
const REDIRECTS_MAX: usize = 10;

/// Probes once. A status from 200 to 399 passes.
pub(super) async fn check(probe: &HttpGet, settings: &AttemptSettings<'_>) -> Result<(), ProbeError> {
    if probe.https || !settings.detect_http2 {
        return check_http1(probe, settings).await;
    }
    if settings.compat == Compat::Strict {
        return detect_and_check_like_knative(probe, settings).await;
    }
    // An HTTP/1 app would log the HTTP/2 preface as a bad request, so once an HTTP/1 probe has passed, HTTP/2 is not
    // tried again until an HTTP/1 probe fails.
    let is_http1_only = settings.http1_only.load(Ordering::Relaxed);
    if !is_http1_only && check_http2(probe, settings).await.is_ok() {
        return Ok(());
    }
    let result = check_http1(probe, settings).await;
    settings.http1_only.store(result.is_ok(), Ordering::Relaxed);
    result
}

/// Detects HTTP/2 with one request and probes with another, as Knative does. Only a probe over HTTP/2 carries the
/// configured headers.
async fn detect_and_check_like_knative(probe: &HttpGet, settings: &AttemptSettings<'_>) -> Result<(), ProbeError> {
    let without_headers = HttpGet { headers: Vec::new(), ..probe.clone() };
    if check_http2(&without_headers, settings).await.is_ok() {
        check_http2(probe, settings).await
    } else {
        check_http1(&without_headers, settings).await
    }
}

fn check_status(status: u16) -> Result<(), ProbeError> {
    if policy::sidecar::probe::passes(status) {
        return Ok(());
    }
    Err(ProbeError::Failed(format!("HTTP probe did not respond Ready, got status code: {status}")))
}

/// Probes over HTTP/1.1 and follows redirects.
async fn check_http1(probe: &HttpGet, settings: &AttemptSettings<'_>) -> Result<(), ProbeError> {
    let mut probe = probe.clone();
    for _ in 0..=REDIRECTS_MAX {
        let ResponseHead { status, location } = exchange(&probe, settings).await?;
        let is_redirect = matches!(status, 301 | 302 | 303 | 307 | 308);
        let location = match location {
            Some(location) if is_redirect && settings.follows_redirects => location,
            _ => return check_status(status),
        };
        let next = follow_redirect(&probe, &location).map_err(|error| request_failed(&probe, error))?;
        // As with the kubelet, a redirect to another host, such as a login page, passes without being followed.
        if settings.compat == Compat::Better && next.target.host != probe.target.host {
            return Ok(());
        }
        probe = next;
    }
    Err(ProbeError::Failed(format!("stopped after {REDIRECTS_MAX} redirects")))
}

#[derive(Debug, PartialEq, Eq)]
struct ResponseHead {
    status: u16,
    location: Option<String>,
}

/// Connects to the probe's target, over TLS if the probe asks for HTTPS.
async fn open(probe: &HttpGet, compat: Compat) -> Result<Box<dyn Stream>, ProbeError> {
    let stream = connect(&probe.target).await.map_err(ProbeError::Connect)?;
    if !probe.https {
        return Ok(Box::new(stream));
    }
    // Knative verifies the certificate, but the kubelet does not.
    let verify = if compat == Compat::Strict { Verify::SystemRoots } else { Verify::Never };
    let connector = Connector { verify, identity: None, alpn: "http/1.1" };
    Box::pin(connector.connect(&probe.target.host, stream)).await.map_err(|error| request_failed(probe, error))
}

/// Sends one HTTP/1.1 request on a new connection, and reads its response.
async fn exchange(probe: &HttpGet, settings: &AttemptSettings<'_>) -> Result<ResponseHead, ProbeError> {
    let stream = open(probe, settings.compat).await?;
    let head = exchange_on(stream, probe, settings.compat, settings.body_deadline).await;
    head.map_err(|error| request_failed(probe, error))
}

async fn exchange_on(
    stream: Box<dyn Stream>,
    probe: &HttpGet,
    compat: Compat,
    body_deadline: Instant,
) -> Result<ResponseHead, String> {
    let request = http1_request(probe, compat).map_err(|error| error.to_string())?;
    let (head, body) = send_probe(stream, request).await.map_err(|error| describe(&error))?.into_parts();
    let _ = timeout_at(body_deadline, body::discard_http1(body)).await;
    let location = head.headers.get(LOCATION).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    Ok(ResponseHead { status: head.status.as_u16(), location })
}

fn describe(error: &hyper::Error) -> String {
    if error.is_incomplete_message() {
        // Knative reports this word when an app closes the connection without a response.
        return "EOF".to_owned();
    }
    match error.source() {
        Some(source) => source.to_string(),
        None => error.to_string(),
    }
}

/// Returns the error of a failed request, in Knative's wording.
fn request_failed(probe: &HttpGet, error: impl Display) -> ProbeError {
    let scheme = if probe.https { "https" } else { "http" };
    ProbeError::Failed(format!("Get \"{scheme}://{}{}\": {error}", probe.target.authority(), probe.path))
}

fn http1_request(probe: &HttpGet, compat: Compat) -> Result<Request<()>, http::Error> {
    let path = probe.path.parse::<PathAndQuery>().or_else(|_| escaped(&probe.path).parse())?;
    let mut request = Request::get(path);
    for (name, value) in request_headers(probe, compat) {
        request = request.header(name, value);
    }
    request.header(CONNECTION, "close").body(())
}

/// Returns the request's end-to-end headers: the defaults, followed by the configured headers. A configured header
/// replaces the default of the same name.
fn request_headers(probe: &HttpGet, compat: Compat) -> Vec<(HeaderName, HeaderValue)> {
    let configured: Vec<_> = probe.headers.iter().filter(|(name, _)| is_configurable(name, compat)).cloned().collect();
    let host = HeaderValue::from_str(&probe.target.authority()).unwrap_or(HeaderValue::from_static("localhost"));
    let mut headers = vec![
        (HOST, host),
        (USER_AGENT, HeaderValue::from_static(PROBE_USER_AGENT)),
        (ACCEPT_ENCODING, HeaderValue::from_static("gzip")),
    ];
    headers.retain(|(default, _)| configured.iter().all(|(name, _)| name != default));
    headers.extend(configured);
    headers
}

fn is_configurable(name: &HeaderName, compat: Compat) -> bool {
    // Knative ignores a configured `Host` and `User-Agent`.
    if compat == Compat::Strict && (name == HOST || name == USER_AGENT) {
        return false;
    }
    // The sidecar alone decides how the request is framed.
    ![CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING, TRAILER].contains(name)
}

/// Returns the probe for a redirect's target. Configured headers may hold credentials, so they are sent only to the
/// same server.
fn follow_redirect(from: &HttpGet, location: &str) -> Result<HttpGet, String> {
    let location = location.split('#').next().unwrap_or_default();
    let Some((scheme, after_scheme)) = split_scheme(location) else {
        return Ok(HttpGet { path: normalize_path(&resolve_path(&from.path, location)), ..from.clone() });
    };
    let https = if scheme.is_empty() { from.https } else { scheme.eq_ignore_ascii_case("https:") };
    let authority_end = after_scheme.find(['/', '?']).unwrap_or(after_scheme.len());
    let (authority, path) = after_scheme.split_at(authority_end);
    let target = parse_authority(authority, https).ok_or_else(|| format!("redirected to `{location}`"))?;
    let headers = if target == from.target { from.headers.clone() } else { Vec::new() };
    Ok(HttpGet { target, path: normalize_path(path), https, headers })
}

/// Splits a location at its `//` into the scheme (`http:`, `https:` or empty) and the rest. Returns `None` if the
/// location names no server.
fn split_scheme(location: &str) -> Option<(&str, &str)> {
    let (scheme, after_scheme) = location.split_once("//")?;
    let is_known = ["", "http:", "https:"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    if is_known { Some((scheme, after_scheme)) } else { None }
}

/// Resolves a location that names no server against the path and query of the current request.
fn resolve_path(current: &str, location: &str) -> String {
    if location.starts_with('/') {
        return location.to_owned();
    }
    let path = current.split('?').next().unwrap_or_default();
    if location.starts_with('?') {
        return format!("{path}{location}");
    }
    let folder_end = path.rfind('/').map_or(0, |slash| slash + 1);
    format!("{}{location}", &path[..folder_end])
}

fn parse_authority(authority: &str, https: bool) -> Option<Target> {
    let authority: http::uri::Authority = authority.parse().ok()?;
    let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
    if host.is_empty() {
        return None;
    }
    let default_port = if https { 443 } else { 80 };
    Some(Target { host, port: authority.port_u16().unwrap_or(default_port) })
}

/// Probes over HTTP/2 with prior knowledge. Redirects are not followed.
async fn check_http2(probe: &HttpGet, settings: &AttemptSettings<'_>) -> Result<(), ProbeError> {
    let stream = connect(&probe.target).await.map_err(ProbeError::Connect)?;
    let (sender, connection) = h2::client::handshake(stream).await.map_err(|error| request_failed(probe, error))?;
    let mut exchange = std::pin::pin!(exchange_http2(sender, probe, settings));
    // The connection makes progress only while it is polled.
    tokio::select! {
        status = &mut exchange => return check_status(status?),
        _ = connection => {}
    }
    // The response may have arrived before the connection closed.
    check_status(exchange.await?)
}

/// Sends one HTTP/2 request, reads its response, and returns the status.
async fn exchange_http2(
    sender: h2::client::SendRequest<Bytes>,
    probe: &HttpGet,
    settings: &AttemptSettings<'_>,
) -> Result<u16, ProbeError> {
    let mut sender = sender.ready().await.map_err(|error| request_failed(probe, error))?;
    let request = http2_request(probe, settings.compat).map_err(|error| request_failed(probe, error))?;
    let end_of_stream = true;
    let (response, _) = sender.send_request(request, end_of_stream).map_err(|error| request_failed(probe, error))?;
    let (head, body) = response.await.map_err(|error| request_failed(probe, error))?.into_parts();
    let _ = timeout_at(settings.body_deadline, body::discard_http2(body)).await;
    Ok(head.status.as_u16())
}

fn http2_request(probe: &HttpGet, compat: Compat) -> Result<Request<()>, http::Error> {
    let mut headers = request_headers(probe, compat);
    // HTTP/2 carries the host in the URI instead of in a header.
    let mut authority = String::new();
    if let Some(index) = headers.iter().position(|(name, _)| *name == HOST) {
        let (_, host) = headers.remove(index);
        authority = host.to_str().unwrap_or_default().to_owned();
    }
    let mut request = Request::builder()
        .method(Method::GET)
        .version(Version::HTTP_2)
        .uri(format!("http://{authority}{}", probe.path));
    for (name, value) in headers {
        request = request.header(name, value);
    }
    request.body(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    fn probe(headers: &[(&str, &str)]) -> HttpGet {
        let target = Target { host: "127.0.0.1".into(), port: 8080 };
        let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        HttpGet { target, path: "/a/ready?x".into(), https: false, headers }
    }

    /// Probes an app that has written `response` already. Returns what it received, and the probe's result.
    async fn run(probe: &HttpGet, compat: Compat, response: &str) -> (String, Result<ResponseHead, String>) {
        let (ours, mut app) = tokio::io::duplex(4096);
        app.write_all(response.as_bytes()).await.unwrap();
        app.shutdown().await.unwrap();
        let head = exchange_on(Box::new(ours), probe, compat, Instant::now() + Duration::from_secs(10)).await;
        let mut request = String::new();
        app.read_to_string(&mut request).await.unwrap();
        (request, head)
    }

    async fn text(probe: &HttpGet, compat: Compat) -> String {
        let (request, head) = run(probe, compat, "HTTP/1.1 200 OK\r\n\r\n").await;
        assert_eq!(head, Ok(ResponseHead { status: 200, location: None }));
        request
    }

    #[tokio::test]
    async fn a_target_that_is_no_valid_uri_is_escaped() {
        let odd = HttpGet { path: "/a<b>".into(), ..probe(&[]) };
        assert!(text(&odd, Compat::Better).await.starts_with("GET /a%3Cb%3E HTTP/1.1\r\n"));
    }

    #[tokio::test]
    async fn the_request_matches_knatives() {
        let expected = "GET /a/ready?x HTTP/1.1\r\nHost: 127.0.0.1:8080\r\nUser-Agent: kube-probe//\r\n\
                        Accept-Encoding: gzip\r\nX-A: 1\r\nConnection: close\r\n\r\n";
        let configured = probe(&[("x-a", "1")]);
        assert_eq!(text(&configured, Compat::Strict).await, expected);
        assert_eq!(text(&configured, Compat::Better).await, expected);
    }

    #[tokio::test]
    async fn configured_host_and_user_agent_apply_except_in_strict_mode() {
        let configured = probe(&[("host", "shop.example"), ("user-agent", "me/1"), ("content-length", "7")]);
        let better = text(&configured, Compat::Better).await;
        assert!(better.contains("Host: shop.example\r\n") && better.contains("User-Agent: me/1\r\n"), "{better}");
        assert!(!better.contains("127.0.0.1") && !better.contains("kube-probe") && !better.contains("Length"));
        let strict = text(&configured, Compat::Strict).await;
        assert!(!strict.contains("shop.example") && !strict.contains("me/1"), "{strict}");
    }

    #[tokio::test]
    async fn a_response_is_parsed_once_its_head_is_complete() {
        let read =
            async |text: &str| run(&probe(&[]), Compat::Better, text).await.1.map(|head| (head.status, head.location));
        assert_eq!(read("HTTP/1.1 200 OK\r\nA: b\r\n").await, Err("EOF".to_owned()));
        assert_eq!(read("HTTP/1.1 103 E\r\n\r\nHTTP/1.1 404 N\r\n\r\nx").await, Ok((404, None)));
        let moved = Ok((302, Some("/x".to_owned())));
        assert_eq!(read("HTTP/1.1 302 F\r\nlocation: /x\r\n\r\n").await, moved);
        assert!(read("SSH-2.0-x\r\n\r\n").await.is_err());
    }

    #[test]
    fn redirects_are_resolved_and_other_servers_get_no_configured_headers() {
        let from = probe(&[("authorization", "secret")]);
        let to = |location: &str| {
            follow_redirect(&from, location).map(|to| (to.target.authority(), to.path, to.headers.len()))
        };
        let here = |path: &str| Ok(("127.0.0.1:8080".to_owned(), path.to_owned(), 1));
        assert_eq!(to("/b?y#z"), here("/b?y"));
        assert_eq!(to("b"), here("/a/b"));
        assert_eq!(to("?q"), here("/a/ready?q"));
        assert_eq!(to("http://127.0.0.1:8080/c"), here("/c"));
        assert_eq!(to("http://other/c d"), Ok(("other:80".into(), "/c%20d".into(), 0)));
        assert_eq!(to("//[::1]:9"), Ok(("[::1]:9".into(), "/".into(), 0)));
        assert_eq!(to("https://127.0.0.1/"), Ok(("127.0.0.1:443".into(), "/".into(), 0)));
        assert!(to("http://").is_err() && to("http://a b/").is_err());
    }
}
