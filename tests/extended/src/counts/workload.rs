//! The requests that are counted.

use super::proxy::Proxy;

/// One kind of request through one proxy.
pub struct Workload {
    /// Its key in `bench/counts.json`.
    pub name: &'static str,
    pub(super) proxy: Proxy,
    pub(super) transport: Transport,
    pub(super) headers: &'static [(&'static str, &'static str)],
    pub(super) request: Payload,
    pub(super) response: Payload,
    /// How many requests are counted. Cheap ones need more, so that a periodic task stays within the tolerance.
    pub(super) counted: u64,
    /// The pods behind an activator. One in fifty responds with 404.
    pub(super) pods: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Transport {
    KeepAlive,
    /// Three kept connections, of which two always wait for the slot that the third has.
    Queued,
    ConnectionPerRequest,
    Http2,
    /// HTTP/1.1 on one TLS connection.
    Tls,
    /// HTTP/2 on one TLS connection, to an HTTP/1 app.
    Browser,
    /// A message and its reply count as a request.
    WebSocket,
    /// One endless response, in which each server-sent event counts as a request.
    Events,
}

/// A body's framing and size in bytes.
#[derive(Clone, Copy)]
pub(super) enum Payload {
    None,
    Sized(usize),
    Chunked(usize),
}

const GET: Workload = Workload {
    name: "get-1k",
    proxy: Proxy::Sidecar,
    transport: Transport::KeepAlive,
    headers: &[BROWSER[0]],
    request: Payload::None,
    response: Payload::Sized(1024),
    counted: 1000,
    pods: 1,
};
/// `TE` makes the proxy rewrite the hop-by-hop headers.
const GENERAL: Workload = Workload { name: "get-general", headers: &[BROWSER[0], ("te", "trailers")], ..GET };
const GET_CHUNKED: Workload = Workload { name: "get-chunked", response: Payload::Chunked(1024), ..GET };
const POST_CHUNKED: Workload = Workload { name: "post-chunked", request: Payload::Chunked(1024), ..GET_CHUNKED };
const HTTP2: Workload = Workload { name: "http2", proxy: Proxy::H2cSidecar, transport: Transport::Http2, ..GET };
const WEBSOCKET: Workload =
    Workload { name: "websocket", transport: Transport::WebSocket, headers: &UPGRADE, counted: 10_000, ..GET };
const EVENTS: Workload = Workload { name: "events", transport: Transport::Events, counted: 10_000, ..GET };

/// Every workload.
pub const WORKLOADS: &[Workload] = &[
    Workload { name: "get-0", headers: &[], response: Payload::Sized(0), ..GET },
    GET,
    Workload { name: "get-12-headers", headers: &BROWSER, ..GET },
    Workload { name: "post-10k", request: Payload::Sized(10 << 10), response: Payload::Sized(2), ..GET },
    Workload { name: "get-proxied", headers: &PROXIED, ..GET },
    Workload { name: "get-logged", proxy: Proxy::LoggingSidecar, ..GET },
    Workload {
        name: "get-close",
        transport: Transport::ConnectionPerRequest,
        headers: &[BROWSER[0], ("connection", "close")],
        ..GET
    },
    GENERAL,
    GET_CHUNKED,
    POST_CHUNKED,
    HTTP2,
    Workload { name: "http2-to-http1", proxy: Proxy::Sidecar, ..HTTP2 },
    WEBSOCKET,
    EVENTS,
    Workload { name: "activator-get-1k", proxy: Proxy::Activator, ..GET },
    Workload { name: "activator-300-pods", proxy: Proxy::Activator, pods: 300, counted: 3000, ..GET },
    Workload { name: "activator-5k-headers", proxy: Proxy::Activator, headers: &LARGE_COOKIE, ..GET },
    Workload { name: "activator-post-20k", proxy: Proxy::Activator, request: Payload::Sized(20_000), ..GET },
    Workload { name: "activator-get-general", proxy: Proxy::Activator, ..GENERAL },
    Workload { name: "activator-get-chunked", proxy: Proxy::Activator, ..GET_CHUNKED },
    Workload { name: "activator-post-chunked", proxy: Proxy::Activator, ..POST_CHUNKED },
    Workload {
        name: "activator-post-queued",
        proxy: Proxy::QueueingActivator,
        transport: Transport::Queued,
        request: Payload::Sized(1024),
        ..GET
    },
    Workload { name: "activator-http2", proxy: Proxy::Activator, ..HTTP2 },
    Workload { name: "activator-websocket", proxy: Proxy::Activator, ..WEBSOCKET },
    Workload { name: "ingress-tls", proxy: Proxy::TlsIngress, transport: Transport::Tls, ..GET },
    Workload {
        name: "ingress-browser",
        proxy: Proxy::BrowserIngress,
        transport: Transport::Browser,
        headers: &BROWSER,
        ..GET
    },
    Workload { name: "ingress-guarded", proxy: Proxy::GuardedIngress, headers: &SIGNED_IN, ..GET },
];

const UPGRADE: [(&str, &str); 2] = [("connection", "upgrade"), ("upgrade", "websocket")];

const LARGE_COOKIE: [(&str, &str); 2] = [BROWSER[0], ("cookie", LARGE_VALUE)];
const LARGE_VALUE: &str = match str::from_utf8(&[b'a'; 5000]) {
    Ok(text) => text,
    Err(_) => unreachable!(),
};

/// The password is `secret`.
const SIGNED_IN: [(&str, &str); 2] = [BROWSER[0], ("authorization", "Basic YW5uOnNlY3JldA==")];

/// Headers of a request that has passed an ingress and the activator.
const PROXIED: [(&str, &str); 6] = [
    BROWSER[0],
    ("x-forwarded-for", "203.0.113.7, 10.1.2.3"),
    ("x-forwarded-proto", "https"),
    ("k-original-host", "shop.example"),
    ("k-proxy-request", "activator"),
    ("x-zeroscale-offer", "00c0ffee00c0ffee"),
];

/// Headers that a browser sends.
const BROWSER: [(&str, &str); 12] = [
    ("accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"),
    ("user-agent", "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0"),
    ("accept-language", "en-GB,en;q=0.7,de;q=0.3"),
    ("accept-encoding", "gzip, deflate, br, zstd"),
    ("referer", "https://shop.example/catalogue/shoes"),
    ("cookie", "session=0123456789abcdef0123456789abcdef; theme=dark"),
    ("cache-control", "no-cache"),
    ("pragma", "no-cache"),
    ("sec-fetch-dest", "document"),
    ("sec-fetch-mode", "navigate"),
    ("x-request-id", "3f1c2a9e-7b7e-4a51-9f0e-6d2f0c1b5a77"),
    ("authorization", "Bearer eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9"),
];
