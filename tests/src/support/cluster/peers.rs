//! The requests that the kubelet, activator and autoscaler send to a sidecar.

use super::deployment::{number, text};
use crate::support::wire::h2c;
use crate::support::*;
use http::Request;
use proto::stats::Stat;
use serde_json::Value;
use std::net::{IpAddr, SocketAddr};
use tokio::io::AsyncReadExt;

/// A response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Response {
    /// 0 when there was none.
    pub status: u16,
    /// As it stands, in lower case.
    pub head: String,
    /// What followed.
    pub body: String,
}

impl Response {
    fn read(bytes: &str) -> Response {
        let (head, body) = bytes.split_once("\r\n\r\n").unwrap_or((bytes, ""));
        let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or_default();
        Response { status, head: head.to_ascii_lowercase(), body: body.to_owned() }
    }
}

/// A container's readiness probe, sent once by a kubelet that ignores `timeoutSeconds`.
///
/// # Panics
/// When the probe is no HTTP probe, or nobody listens.
pub async fn kubelet_probe(pod: IpAddr, probe: &Value) -> Response {
    let get = &probe["httpGet"];
    let (port, path) = (number(&get["port"]), text(&get["path"]));
    let configured = get["httpHeaders"].as_array().into_iter().flatten();
    let fields: String = configured.map(|f| format!("{}: {}\r\n", text(&f["name"]), text(&f["value"]))).collect();
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {pod}:{port}\r\nUser-Agent: kube-probe/1.34\r\nAccept: */*\r\n{fields}Connection: close\r\n\r\n"
    );
    Response::read(&exchange((pod, port).into(), &request).await)
}

/// A container's preStop hook, called by a kubelet.
///
/// # Panics
/// When the hook is no HTTP hook, or nobody listens.
pub async fn kubelet_hook(pod: IpAddr, hook: &Value) -> Response {
    let get = &hook["httpGet"];
    let (port, path) = (number(&get["port"]), text(&get["path"]));
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {pod}:{port}\r\nUser-Agent: kube-lifecycle/1.34\r\nAccept: */*\r\nConnection: close\r\n\r\n"
    );
    let mut stream = send((pod, port).into(), &request).await;
    // The drain may take its time: a kubelet waits for the grace period.
    let mut bytes = Vec::new();
    let _ = stream.read_to_end(&mut bytes).await;
    Response::read(&String::from_utf8_lossy(&bytes))
}

/// The activator's question whether the pod is ready.
pub async fn activator_probe(pod: SocketAddr) -> Response {
    let request = format!(
        "GET /healthz HTTP/1.1\r\nHost: {pod}\r\nUser-Agent: Knative-Activator-Probe\r\nK-Network-Probe: queue\r\nConnection: close\r\n\r\n"
    );
    Response::read(&exchange(pod, &request).await)
}

/// What the activator adds to a request for `host`.
fn from_activator(host: &str) -> [(&'static str, &str); 6] {
    [
        ("User-Agent", "curl/8.14.1"),
        ("Accept-Encoding", "gzip"),
        ("K-Original-Host", host),
        ("K-Proxy-Request", "activator"),
        ("X-Forwarded-For", "203.0.113.9, 10.244.0.9"),
        ("X-Forwarded-Proto", "http"),
    ]
}

/// A client's request for `host`, passed on by an activator over HTTP/1.1.
pub async fn proxied_http1(pod: SocketAddr, host: &str, path: &str) -> Response {
    let fields: String = from_activator(host).iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let mut stream = send(pod, &format!("GET {path} HTTP/1.1\r\nHost: {pod}\r\n{fields}\r\n")).await;
    Response::read(&read_until(&mut stream, "ok").await)
}

/// The same over HTTP/2 with prior knowledge.
///
/// # Panics
/// When there is no response.
pub async fn proxied_h2c(pod: SocketAddr, host: &str, path: &str) -> Response {
    let client = h2c::Client::open(pod).await.expect("a connection");
    let mut request = Request::get(format!("http://{pod}{path}"));
    for (name, value) in from_activator(host) {
        request = request.header(name, value);
    }
    let response = client.fetch(request.body(()).expect("a request")).await.expect("a response");
    Response {
        status: response.status,
        head: String::new(),
        body: String::from_utf8_lossy(&response.body).into_owned(),
    }
}

/// The stat, scraped as the autoscaler does.
///
/// # Panics
/// When it would not take the response.
pub async fn scrape(pod: SocketAddr) -> Stat {
    let request = format!(
        "GET /metrics HTTP/1.1\r\nHost: {pod}\r\nUser-Agent: Go-http-client/1.1\r\nAccept: application/protobuf\r\nConnection: close\r\n\r\n"
    );
    let mut response = Vec::new();
    send(pod, &request).await.read_to_end(&mut response).await.expect("a response");
    let end = response.windows(4).position(|window| window == b"\r\n\r\n").expect("a head");
    let head = String::from_utf8_lossy(&response[..end]).to_ascii_lowercase();
    assert!(head.starts_with("http/1.1 200"), "{head}");
    assert!(head.lines().any(|line| line == "content-type: application/protobuf"), "{head}");
    proto::decode(&response[end + 4..], STAT_BYTES_MAX).expect("a stat")
}
