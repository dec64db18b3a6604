//! HTTP and HTTPS probes: one GET per connection, evaluated by its status.

use super::attempt::{ProbeError, Terms, connect};
use super::body;
use super::spec::{HttpGet, Target};
use bytes::Bytes;
use http::header::{
    ACCEPT_ENCODING, CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, LOCATION, TRAILER, TRANSFER_ENCODING,
    USER_AGENT as AGENT,
};
use http::uri::PathAndQuery;
use http::{Method, Request, Version};
use http_proxy::client::simple::{escaped, send_probe};
use model::compat::Compat;
use runtime::tls::client::{Connector, Stream, Verify};
use std::error::Error;
use std::sync::atomic::Ordering;
use tokio::time::{Instant, timeout_at};

/// Knative's value. Apps match on `kube-probe/`.
pub(super) const USER_AGENT: &str = "kube-probe//";
/// The most redirects that are followed, as in Knative.
const REDIRECTS_MAX: usize = 10;

/// Probes once. A status from 200 to 399 passes.
pub(super) async fn ask(probe: &HttpGet, terms: &Terms<'_>) -> Result<(), ProbeError> {
    if probe.https || !terms.detect_http2 {
        return http1(probe, terms, true).await;
    }
    let strict = terms.compat == Compat::Strict;
    if !strict && terms.http1_only.load(Ordering::Relaxed) {
        // An HTTP/1 app would log the HTTP/2 preface as a bad request, so
        // detection is repeated only after a probe fails.
        let passed = http1(probe, terms, true).await;
        terms.http1_only.store(passed.is_ok(), Ordering::Relaxed);
        return passed;
    }
    // Knative detects HTTP/2 with one request and probes with another.
    if http2(probe, terms, !strict).await.and_then(passes).is_ok() {
        return if strict { http2(probe, terms, true).await.and_then(passes) } else { Ok(()) };
    }
    let passed = http1(probe, terms, !strict).await;
    terms.http1_only.store(passed.is_ok(), Ordering::Relaxed);
    passed
}

fn passes(status: u16) -> Result<(), ProbeError> {
    if policy::sidecar::probe::passes(status) {
        return Ok(());
    }
    Err(ProbeError::Failed(format!("HTTP probe did not respond Ready, got status code: {status}")))
}

/// Probes over HTTP/1.1 and follows redirects.
async fn http1(probe: &HttpGet, terms: &Terms<'_>, configured: bool) -> Result<(), ProbeError> {
    let mut probe = probe.clone();
    if !configured {
        probe.headers.clear();
    }
    for _ in 0..=REDIRECTS_MAX {
        let ResponseHead { status, location } = exchange(&probe, terms).await?;
        let location = match (status, location) {
            (301 | 302 | 303 | 307 | 308, Some(location)) if terms.follows_redirects => location,
            _ => return passes(status),
        };
        let next = redirected(&probe, &location).map_err(ProbeError::Failed)?;
        // Like kubelet, pass a redirect to another host, such as a login page, without following it.
        if terms.compat == Compat::Better && next.target.host != probe.target.host {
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

async fn open(probe: &HttpGet, compat: Compat) -> Result<Box<dyn Stream>, ProbeError> {
    let stream = connect(&probe.target).await.map_err(ProbeError::Connect)?;
    if !probe.https {
        return Ok(Box::new(stream));
    }
    // Knative verifies the certificate; kubelet does not.
    let verify = if compat == Compat::Strict { Verify::SystemRoots } else { Verify::Never };
    let connector = Connector { verify, identity: None, alpn: "http/1.1" };
    Box::pin(connector.connect(&probe.target.host, stream))
        .await
        .map_err(|error| ProbeError::Failed(format!("Get {}: {error}", url(probe))))
}

/// Sends one request and reads its response.
async fn exchange(probe: &HttpGet, terms: &Terms<'_>) -> Result<ResponseHead, ProbeError> {
    let stream = open(probe, terms.compat).await?;
    let head = exchange_on(stream, probe, terms.compat, terms.body_deadline).await;
    head.map_err(|error| ProbeError::Failed(format!("Get {}: {error}", url(probe))))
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
        // Knative's word for an app that closes the connection without a response.
        return "EOF".to_owned();
    }
    error.source().map_or_else(|| error.to_string(), ToString::to_string)
}

fn http1_request(probe: &HttpGet, compat: Compat) -> Result<Request<()>, http::Error> {
    let target = probe.path.parse::<PathAndQuery>().or_else(|_| escaped(&probe.path).parse())?;
    let mut request = Request::get(target);
    for (name, value) in fields(probe, compat) {
        request = request.header(name, value);
    }
    request.header(CONNECTION, "close").body(())
}

/// The request's end-to-end headers. A configured one replaces ours;
/// Knative ignores a configured `Host` and `User-Agent`.
fn fields(probe: &HttpGet, compat: Compat) -> Vec<(HeaderName, HeaderValue)> {
    let ignored = |name: &HeaderName| {
        let strict = compat == Compat::Strict && (name == HOST || name == AGENT);
        strict || [CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING, TRAILER].contains(name)
    };
    let configured: Vec<_> = probe.headers.iter().filter(|(name, _)| !ignored(name)).cloned().collect();
    let host = HeaderValue::from_str(&probe.target.authority()).unwrap_or(HeaderValue::from_static("localhost"));
    let ours = [
        (HOST, host),
        (AGENT, HeaderValue::from_static(USER_AGENT)),
        (ACCEPT_ENCODING, HeaderValue::from_static("gzip")),
    ];
    let ours = ours.into_iter().filter(|(name, _)| configured.iter().all(|(other, _)| other != name));
    ours.chain(configured.iter().cloned()).collect()
}

/// The probe for a redirect's target. Configured headers may hold credentials, so they
/// are sent only to the same server.
fn redirected(from: &HttpGet, location: &str) -> Result<HttpGet, String> {
    let location = location.split('#').next().unwrap_or_default();
    let fault = || format!("Get {}: redirected to `{location}`", url(from));
    let mut https = from.https;
    let (authority, path) = match location.split_once("//") {
        Some((scheme, rest)) if ["", "http:", "https:"].iter().any(|known| scheme.eq_ignore_ascii_case(known)) => {
            if !scheme.is_empty() {
                https = scheme.eq_ignore_ascii_case("https:");
            }
            let end = rest.find(['/', '?']).unwrap_or(rest.len());
            (Some(&rest[..end]), rest[end..].to_owned())
        }
        _ if location.starts_with('/') => (None, location.to_owned()),
        _ => {
            let path = from.path.split('?').next().unwrap_or_default();
            let folder = &path[..path.rfind('/').map_or(0, |slash| slash + 1)];
            let base = if location.starts_with('?') { path } else { folder };
            (None, format!("{base}{location}"))
        }
    };
    let target = authority.map_or_else(|| Ok(from.target.clone()), |text| target(text, https).ok_or_else(fault))?;
    let headers = if target == from.target { from.headers.clone() } else { Vec::new() };
    Ok(HttpGet { target, path: super::spec::rooted(&path), https, headers })
}

fn target(authority: &str, https: bool) -> Option<Target> {
    let authority: http::uri::Authority = authority.parse().ok()?;
    let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
    (!host.is_empty()).then(|| Target { host, port: authority.port_u16().unwrap_or(if https { 443 } else { 80 }) })
}

fn url(probe: &HttpGet) -> String {
    let scheme = if probe.https { "https" } else { "http" };
    format!("\"{scheme}://{}{}\"", probe.target.authority(), probe.path)
}

/// Probes over HTTP/2 with prior knowledge. Redirects are not followed.
async fn http2(probe: &HttpGet, terms: &Terms<'_>, configured: bool) -> Result<u16, ProbeError> {
    let failed = |error: h2::Error| ProbeError::Failed(format!("Get {}: {error}", url(probe)));
    let stream = connect(&probe.target).await.map_err(ProbeError::Connect)?;
    let (sender, connection) = h2::client::handshake(stream).await.map_err(failed)?;
    let exchange = async {
        let mut sender: h2::client::SendRequest<Bytes> = sender.ready().await.map_err(failed)?;
        let request = http2_request(probe, terms.compat, configured).map_err(ProbeError::Failed)?;
        let (answer, _) = sender.send_request(request, true).map_err(failed)?;
        let (head, body) = answer.await.map_err(failed)?.into_parts();
        let _ = timeout_at(terms.body_deadline, body::discard_http2(body)).await;
        Ok(head.status.as_u16())
    };
    let mut exchange = std::pin::pin!(exchange);
    tokio::select! {
        status = &mut exchange => return status,
        _ = connection => {}
    }
    // The response may have arrived before the connection closed.
    exchange.await
}

fn http2_request(probe: &HttpGet, compat: Compat, configured: bool) -> Result<Request<()>, String> {
    let mut probe = probe.clone();
    if !configured {
        probe.headers.clear();
    }
    let mut fields = fields(&probe, compat);
    let host = fields.iter().position(|(name, _)| *name == HOST).map(|at| fields.remove(at).1);
    let authority = host.and_then(|host| host.to_str().ok().map(str::to_owned)).unwrap_or_default();
    let request = Request::builder()
        .method(Method::GET)
        .version(Version::HTTP_2)
        .uri(format!("http://{authority}{}", probe.path));
    let request = fields.into_iter().fold(request, |request, (name, value)| request.header(name, value));
    request.body(()).map_err(|error| format!("Get {}: {error}", url(&probe)))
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
        let to =
            |location: &str| redirected(&from, location).map(|to| (to.target.authority(), to.path, to.headers.len()));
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
