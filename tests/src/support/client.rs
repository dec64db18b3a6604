//! A client that sends HTTP/1 as text, so that a test controls every byte.

use super::TIMEOUT;
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The simplest request.
pub const GET: &str = "GET / HTTP/1.1\r\nhost: shop.example\r\n\r\n";

/// Connects and sends `request`.
pub async fn send(address: SocketAddr, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    stream.write_all(request.as_bytes()).await.expect("the request is sent");
    stream
}

/// Sends `request` on a new connection, and returns all that arrives until that closes.
pub async fn exchange(address: SocketAddr, request: &str) -> String {
    read_to_end(&mut send(address, request).await).await.0
}

/// The response to a GET. Each of `headers` ends in CRLF.
pub async fn get(address: SocketAddr, path: &str, headers: &str) -> String {
    exchange(address, &format!("GET {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n{headers}\r\n")).await
}

/// The response to a request without a body: its head in lower case, and its body.
pub async fn head_and_body(address: SocketAddr, method: &str, path: &str, headers: &str) -> (String, String) {
    let request = format!("{method} {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n{headers}\r\n");
    let (response, closed) = read_to_end(&mut send(address, &request).await).await;
    assert!(closed, "{response}");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    (head.to_ascii_lowercase(), body.to_owned())
}

/// Polls `/metrics` until the page `holds`, and returns that page.
pub async fn metrics_with(address: SocketAddr, what: &str, holds: impl Fn(&str) -> bool) -> String {
    super::poll(TIMEOUT, async || get(address, "/metrics", "").await, |page| holds(page)).await.expect(what)
}

/// The lines of a metrics page for `name` that have all of `labels`.
pub fn series<'a>(page: &'a str, name: &str, labels: &[&str]) -> Vec<&'a str> {
    let named = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
    named.filter(|line| labels.iter().all(|label| line.contains(label))).collect()
}

/// Reads a response up to the body `ok`, asserts that its status is 200, and returns it.
#[track_caller]
pub fn assert_ok(stream: &mut TcpStream) -> impl Future<Output = String> {
    let caller = std::panic::Location::caller();
    async move {
        let response = read_until(stream, "\r\n\r\nok").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{caller}: {response}");
        response
    }
}

/// Reads until `count` responses with the body `ok` have arrived, and returns them.
pub async fn read_oks(stream: &mut (impl AsyncRead + Unpin), count: usize) -> String {
    let is_short = |text: &str| text.matches("\r\n\r\nok").count() < count;
    let (text, _) = read_while(stream, is_short).await;
    assert!(!is_short(&text), "fewer than {count} responses: {text:?}");
    text
}

/// Reads until `end` has arrived or the connection has closed.
pub async fn read_until(stream: &mut TcpStream, end: &str) -> String {
    read_while(stream, |text| !text.contains(end)).await.0
}

/// Reads until the connection closes. The flag is false if it was still open at the timeout.
pub async fn read_to_end(stream: &mut TcpStream) -> (String, bool) {
    read_while(stream, |_| true).await
}

async fn read_while(stream: &mut (impl AsyncRead + Unpin), more: impl Fn(&str) -> bool) -> (String, bool) {
    let mut bytes = Vec::new();
    let reading = async {
        let mut chunk = [0; 4096];
        while more(&text(&bytes))
            && let Ok(count @ 1..) = stream.read(&mut chunk).await
        {
            bytes.extend_from_slice(&chunk[..count]);
        }
    };
    let in_time = timeout(TIMEOUT, reading).await.is_ok();
    (text(&bytes), in_time)
}

/// Reads a head and nothing beyond it.
pub async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut bytes = Vec::new();
    while !bytes.ends_with(b"\r\n\r\n")
        && let Ok(byte) = stream.read_u8().await
    {
        bytes.push(byte);
    }
    text(&bytes)
}

/// Header names are in lower case, because their case has no meaning.
fn text(bytes: &[u8]) -> String {
    let lower = |line: &str| match line.split_once(": ") {
        Some((name, value)) if !name.contains(' ') => format!("{}: {value}", name.to_ascii_lowercase()),
        _ => line.to_owned(),
    };
    String::from_utf8_lossy(bytes).split_inclusive('\n').map(lower).collect()
}
