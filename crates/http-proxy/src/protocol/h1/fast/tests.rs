//! The fast and the general path must write the same heads.

use super::request::{self, FastRequest, Rules};
use super::response::{self, Parsed};
use crate::message::flags::{HeaderFlags, mark};
use crate::message::headers::{self, OFFER, ORIGINAL_HOST, PROXY_REQUEST, SERVING_NAMESPACE, SERVING_REVISION};
use crate::message::target;
use crate::message::trust::{Ranges, Trust};
use crate::protocol::h1::encode::Encoder;
use crate::protocol::h1::inbox::Inbox;
use crate::protocol::h1::lines::Scan;
use crate::protocol::h1::link::Link;
use crate::protocol::h1::{outgoing, reply, request as general_request, response as general_response};
use bytes::BytesMut;
use fastrand::Rng;
use http::header::{CONTENT_LENGTH, HeaderValue};
use http::{HeaderName, Method, Version};
use model::compat::Compat;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 9));
const APP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

/// Request and response headers, both ordinary and significant.
const APP_DATE: &str = "Date: Sun, 06 Nov 1994 08:49:37 GMT";
const FIELDS: [&str; 54] = [
    "Accept: */*",
    "accept-encoding: gzip, br",
    "USER-AGENT: curl/8",
    "User-Agent: kube-probe/1.30",
    "user-agent: Knative-Activator-Probe",
    "x-request-id: 7d3f",
    "X-REQUEST-ID:",
    "cookie: a=b; c=d",
    "Cookie: e=f",
    "Content-Type: text/plain",
    "content-type: application/grpc",
    "Content-Length: 5",
    "Content-Length: 0",
    "content-length: 05",
    "Content-Length: x",
    "content-LENGTH: 5, 5",
    "Transfer-Encoding: chunked",
    "Connection: keep-alive",
    "connection: Keep-Alive",
    "Connection: close",
    "Connection: x-hop",
    "connection: upgrade",
    "X-Hop: 1",
    "Close: 1",
    "transfer-encoding: CHUNKED",
    "Transfer-Encoding: gzip, chunked",
    "Upgrade: websocket",
    "Keep-Alive: timeout=5",
    "keep-alive: max=7",
    "TE: trailers",
    "Trailer: x-sum",
    "Expect: 100-continue",
    APP_DATE,
    "Host: other.example",
    "Forwarded: for=1.2.3.4",
    "X-Forwarded-For: 1.2.3.4",
    "x-forwarded-proto: https",
    "K-Network-Probe: queue",
    "K-Original-Host: shop.example",
    "k-proxy-request: activator",
    "K-Proxy-Request: other",
    "k-original-host:",
    "Knative-Serving-Revision: rev",
    "knative-serving-namespace: ns",
    "X-Forwarded-For: 5.6.7.8, ::1",
    "X-Forwarded-By: x",
    "knative-serving-tag: blue",
    "X-Zeroscale-Offer: n",
    "x-zeroscale-handback: n full",
    "x-zeroscale-lease: 5s",
    "Proxy-Authorization: basic",
    "ETag: \"x\"",
    "x-\u{e4}: 1",
    "x-latin: \u{e4}",
];

fn fields(rng: &mut Rng, first: &str) -> String {
    let mut text = first.to_owned();
    for _ in 0..rng.usize(..6) {
        // Most are ordinary, so that many heads qualify for the fast path.
        let field = FIELDS[if rng.u8(..4) > 0 { rng.usize(..12) } else { rng.usize(..FIELDS.len()) }];
        let end = if rng.u8(..16) > 0 { "\r\n" } else { "\n" };
        text += &(field.to_owned() + end);
    }
    text + "\r\n"
}

fn request_head(rng: &mut Rng) -> String {
    let method =
        ["GET", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "HEAD", "CONNECT", "get", "BREW"][rng.usize(..10)];
    let target = ["/", "/a?b=c", "/a//b/../%2e", "*", "http://h/x", "/<a>", "/a#b", "//x", "/\u{e4}"][rng.usize(..9)];
    let version = if rng.u8(..10) > 0 { "HTTP/1.1" } else { "HTTP/1.0" };
    let host = ["Host: shop.example\r\n", "hOST: a:80\r\n", "Host: a b\r\n", "", "Host:\r\n"]
        [rng.usize(..5).saturating_sub(1)];
    let before = if rng.u8(..16) > 0 { "" } else { "\r\n" };
    fields(rng, &format!("{before}{method} {target} {version}\r\n{host}"))
}

/// A random head and body, and an inbox that holds both.
fn came(rng: &mut Rng) -> (String, String, Inbox) {
    let head = request_head(rng);
    let body = "hello and more"[..rng.usize(..15)].to_owned();
    let mut inbox = Inbox::default();
    inbox.bytes.extend_from_slice(head.as_bytes());
    inbox.bytes.extend_from_slice(body.as_bytes());
    (head, body, inbox)
}

/// Full trust, no trust, and each kind of trust alone.
fn trusts() -> [Trust; 4] {
    let one = |peers, proxies| Trust { peers, proxies };
    [
        Trust::everybody(),
        Trust::nobody(),
        one(Ranges::everybody(), Ranges::nobody()),
        one(Ranges::nobody(), Ranges::everybody()),
    ]
}

/// The same request as a sidecar's general path prepares it.
fn general(text: &str, trust: &Trust) -> Option<(Vec<u8>, bool, Option<HeaderValue>)> {
    let head = general_request::head(&mut BytesMut::from(text), &mut Scan::default(), 1 << 20).ok()??;
    let length = head.decoder.hint().exact()?;
    let mut parts = head.into_parts();
    let marks = headers::receive(&mut parts.headers, PEER, trust);
    let seen = crate::message::head::Head::at_sidecar(&parts, marks, true);
    assert_eq!((seen.probe, seen.kubelet_probe), (None, false));
    target::to_app(&mut parts, APP);
    headers::to_app(&mut parts.headers, marks, PEER, Compat::Better);
    if length == 0 && [Method::POST, Method::PUT, Method::PATCH].contains(&parts.method) {
        parts.headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    let mut out = Vec::new();
    outgoing::write_head(&parts, Encoder::Length(length), &mut out);
    Some((out, seen.proxied, seen.offer))
}

/// The same request as an activator's general path prepares it: its routing key, and the head for a pod.
fn whole_to_pod(
    text: &str,
    trust: &Trust,
    offer: Option<&HeaderValue>,
    held: bool,
) -> Option<((String, String), String, Vec<u8>)> {
    let head = general_request::head(&mut BytesMut::from(text), &mut Scan::default(), 1 << 20).ok()??;
    let length = head.decoder.hint().exact()?;
    let mut parts = head.into_parts();
    headers::receive(&mut parts.headers, PEER, trust);
    let seen = crate::message::head::Head::read(&parts);
    assert_eq!((seen.probe, seen.kubelet_probe, seen.upgrade), (None, false, false));
    let field = |name: HeaderName| {
        let value = parts.headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
        value.unwrap_or_default().into_owned()
    };
    let named = (field(SERVING_NAMESPACE), field(SERVING_REVISION));
    let host = target::host_of(&parts);
    headers::to_pod(&mut parts.headers, PEER, host);
    target::to_pod(&mut parts, APP);
    if let Some(offer) = offer {
        parts.headers.insert(OFFER, offer.clone());
    }
    if !held {
        parts.headers.remove(PROXY_REQUEST);
    }
    let mut out = Vec::new();
    outgoing::write_head(&parts, Encoder::Length(length), &mut out);
    Some((named, seen.host, out))
}

/// Sorts the lines, because only a header map groups headers of the same name. A generated `Date`
/// keeps only its length, because each path reads the clock.
fn sorted(head: &[u8]) -> Vec<String> {
    let text = |line: &[u8]| match line.starts_with(b"Date: ") && !line.starts_with(APP_DATE.as_bytes()) {
        true => format!("Date: {} bytes", line.len()),
        false => line.escape_ascii().to_string(),
    };
    let mut lines: Vec<_> = head.split(|byte| *byte == b'\n').map(text).collect();
    lines[1..].sort();
    lines
}

#[test]
fn both_paths_send_the_same_request_to_the_app() {
    let mut rng = Rng::with_seed(7);
    let trusts = trusts();
    let mut plain = 0;
    for round in 0..80_000 {
        let trust = &trusts[round % trusts.len()];
        let rules = Rules::of(PEER, trust);
        let (head, body, mut inbox) = came(&mut rng);
        let before = inbox.bytes.clone();
        let Some(rewritten) = request::take(&mut inbox, &rules, usize::MAX, |_| {}) else {
            assert_eq!(inbox.bytes, before, "what is not plain is not touched");
            continue;
        };
        plain += 1;
        let seen = general(&head, trust).unwrap_or_else(|| panic!("the whole way refuses {head:?}"));
        let (whole, proxied, offer) = seen;
        assert_eq!((rewritten.is_proxied(), rewritten.offer()), (proxied, offer.as_ref()), "{head:?}");
        let general = general_request::head(&mut before.clone(), &mut Scan::default(), 1 << 20).unwrap().unwrap();
        assert_eq!(rewritten.keep_alive, general.keep_alive, "{head:?}");
        let (said, taken) = rewritten.pieces();
        assert_eq!(sorted(said), sorted(&whole), "{head:?}");
        assert_eq!([&taken[..], &inbox.bytes].concat(), body.as_bytes());
        // Without a pooled connection, the request continues on the general path.
        let again = general_request::head(&mut BytesMut::from(said), &mut Scan::default(), 1 << 20).unwrap().unwrap();
        let length = again.decoder.hint().exact().unwrap();
        let mut out = Vec::new();
        outgoing::write_head(&again.into_parts(), Encoder::Length(length), &mut out);
        assert_eq!(sorted(&out), sorted(said));
    }
    assert!(plain > 2_000, "{plain}");
}

#[test]
fn both_paths_send_the_same_forwarding_headers() {
    let names =
        ["X-Forwarded-For", "x-forwarded-for", "X-Forwarded-Host", "x-forwarded-PROTO", "Forwarded", "X-Forwarded-By"];
    let values = ["1.2.3.4", "a,,b", ",", "0:0::1, [::1]:80", "https", "ex.com:8443", "a\"b\\c", "for=x", "", "\u{e4}"];
    let mut rng = Rng::with_seed(17);
    let trust = Trust::everybody();
    let mut plain = 0;
    for _ in 0..10_000 {
        let mut head = "GET / HTTP/1.1\r\nHost: a\r\n".to_owned();
        for _ in 0..rng.usize(1..9) {
            head += &format!("{}: {}\r\n", rng.choice(names).unwrap(), rng.choice(values).unwrap());
        }
        head += "\r\n";
        let mut inbox = Inbox::default();
        inbox.bytes.extend_from_slice(head.as_bytes());
        let Some(rewritten) = request::take(&mut inbox, &Rules::of(PEER, &trust), usize::MAX, |_| {}) else { continue };
        plain += 1;
        assert_eq!(sorted(rewritten.pieces().0), sorted(&general(&head, &trust).unwrap().0), "{head:?}");
    }
    assert!(plain > 3_000, "{plain}");
}

#[tokio::test]
async fn both_paths_send_the_same_request_to_each_pod() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let socket = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let link = Link::new(socket.into());
    let mut rng = Rng::with_seed(13);
    let trusts = trusts();
    let nonce = HeaderValue::from_static("00c0ffee00c0ffee");
    let mut plain = 0;
    for round in 0..80_000 {
        let trust = &trusts[round % trusts.len()];
        let rules = Rules::to_pods(PEER, trust);
        let (head, body, mut inbox) = came(&mut rng);
        let Some(rewritten) = request::take(&mut inbox, &rules, usize::MAX, |_| {}) else { continue };
        plain += 1;
        let mut request = FastRequest::new(rewritten, link.clone(), 0, None);
        let named = request.named();
        let host = request.host();
        let named = (named.0.to_owned(), named.1.to_owned());
        let bare = crate::message::head::bare_host(host).into_owned();
        if rng.bool() {
            request.shrink();
        }
        // One pod after the other.
        for (offer, held) in [(Some(&nonce), true), (None, false), (None, true)] {
            let seen = whole_to_pod(&head, trust, offer, held);
            let (by_fields, by_host, whole) = seen.unwrap_or_else(|| panic!("the whole way refuses {head:?}"));
            assert_eq!((&named, &bare), (&by_fields, &by_host), "{head:?}");
            request.address_sidecar(&APP.to_string(), None, offer, held);
            assert_eq!(sorted(request.pieces()[0]), sorted(&whole), "{head:?}");
        }
        // Converting it gives the request that the general path would have built.
        let taken = request.body_bytes();
        let (mut parts, bytes) = request.into_general();
        assert_eq!((bytes.len(), [&bytes[..], &inbox.bytes].concat()), (taken, body.into_bytes()));
        assert!(parts.headers.contains_key(ORIGINAL_HOST) && parts.headers[PROXY_REQUEST] == "activator");
        assert_eq!(crate::message::head::Head::read(&parts).host, bare);
        target::to_pod(&mut parts, APP);
        let (_, _, whole) = whole_to_pod(&head, trust, None, true).unwrap();
        let mut out = Vec::new();
        outgoing::write_head(&parts, Encoder::Length(bytes.len() as u64), &mut out);
        assert_eq!(sorted(&out), sorted(&whole), "{head:?}");
    }
    assert!(plain > 2_000, "{plain}");
}

#[test]
fn both_paths_send_the_same_response_to_the_client() {
    let mut rng = Rng::with_seed(11);
    let mut chunked = 0;
    let mut plain = 0;
    for _ in 0..100_000 {
        let code =
            ["200 OK", "404 Not Found", "100 Continue", "101 X", "204 No Content", "304 X", "599 Odd", "200", "600 X"]
                [rng.usize(..9)];
        let version = if rng.u8(..10) > 0 { "HTTP/1.1" } else { "HTTP/1.0" };
        let text = fields(&mut rng, &format!("{version} {code}\r\n"));
        let Parsed::Fast(mut head) = response::read(text.as_bytes()) else { continue };
        plain += 1;
        let length = (!head.chunked).then_some(head.length);
        chunked += usize::from(head.chunked);
        let mut input = BytesMut::from(&text[..]);
        let whole = reply::head(&mut input, &mut Scan::default(), &Method::GET, 1 << 20, false);
        let whole = whole.unwrap_or_else(|fault| panic!("{fault}: {text:?}")).unwrap();
        assert_eq!((head.keep_alive, length, head.bytes), (whole.keep_alive, whole.decoder.hint().exact(), text.len()));
        let hint = head.kept_for.as_deref().and_then(headers::timeout_in);
        assert_eq!(hint, headers::keep_alive_timeout(&whole.fields));
        let (mut parts, ()) = http::Response::new(()).into_parts();
        parts.status = whole.status;
        parts.headers = whole.fields;
        if let Some(raw) = whole.raw {
            parts.extensions.insert(raw);
        }
        headers::to_client(&mut parts.headers, true, false);
        for keep_alive in [true, false] {
            let asked = general_response::RequestTraits::of(&Method::GET, Version::HTTP_11, false, keep_alive);
            let plan = general_response::Plan::of(&asked, &parts, length);
            let mut out = Vec::new();
            general_response::write(&asked, plan, &parts, length, &mut out);
            let begun = head.out.len();
            head.finish(keep_alive, 0);
            assert_eq!(sorted(&head.out), sorted(&out), "{text:?}");
            head.out.truncate(begun);
        }
    }
    assert!(chunked > 50, "{chunked}");
    assert!(plain > 2_000, "{plain}");
}

#[test]
fn significant_headers_need_the_general_path() {
    let rules = Rules::of(PEER, &Trust::everybody());
    let is_plain = |field: &str| {
        let mut inbox = Inbox::default();
        inbox.bytes.extend_from_slice(format!("GET / HTTP/1.1\r\nHost: h\r\n{field}\r\n\r\n").as_bytes());
        request::take(&mut inbox, &rules, usize::MAX, |_| {}).is_some()
    };
    assert!(is_plain("Accept: */*") && is_plain("Connection: keep-alive") && is_plain("User-Agent: curl"));
    assert!(is_plain("Connection: close"));
    for field in FIELDS {
        let name = field.split(':').next().unwrap().to_ascii_lowercase();
        let means =
            HeaderName::from_bytes(name.as_bytes()).map_or(HeaderFlags::HOP, |name| mark(name.as_str().as_bytes()));
        let known = [PROXY_REQUEST, ORIGINAL_HOST, OFFER, SERVING_REVISION, SERVING_NAMESPACE]
            .iter()
            .any(|known| *known == *name);
        if ![HeaderFlags::NONE, HeaderFlags::AGENT, HeaderFlags::CONNECTION, HeaderFlags::ORIGIN].contains(&means)
            && !known
        {
            assert!(!is_plain(field), "{field}");
        }
    }
}
