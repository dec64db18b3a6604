//! The app in `stateful.py`, and clients for it.

use super::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(super) const TEXT: u8 = 0x81;
pub(super) const PING: u8 = 0x89;
/// A close frame with the code 1001.
pub(super) const GOING_AWAY: [u8; 4] = [0x88, 2, 3, 0xe9];

pub(super) fn app_command() -> Vec<OsString> {
    ["python3", "-S", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/local/up/stateful.py")].map(OsString::from).into()
}

/// Both lists are words of `NAME=VALUE`. An annotation's name lacks its prefix.
pub(super) fn app(name: &str, variables: &str, annotations: &str) -> Value {
    let env: Vec<_> = pairs(variables).map(|(name, value)| json!({"name": name, "value": value})).collect();
    let ours = ["sleep-after", "doze", "quiet-after", "busy-cpu", "worker", "progress-timeout"];
    let annotations = pairs(annotations).map(|(key, value)| {
        let prefix = if ours.contains(&key) { "zeroscale.dev" } else { "autoscaling.knative.dev" };
        (format!("{prefix}/{key}"), json!(value))
    });
    annotated(with_container(service(name, &app_command()), json!({"env": env})), Value::Object(annotations.collect()))
}

fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split_whitespace().map(|pair| pair.split_once('=').unwrap())
}

/// The lines that the app has added to one of its files.
pub(super) fn noted(instance: &Instance, file: &str) -> Vec<String> {
    std::fs::read_to_string(instance.file(file)).unwrap_or_default().lines().map(str::to_owned).collect()
}

pub(super) fn create(instance: &Instance, file: &str) {
    std::fs::write(instance.file(file), "").unwrap();
}

pub(super) async fn pid(instance: &Instance, service: &str) -> i32 {
    text(instance.address, service).await.split(' ').next().unwrap().parse().unwrap()
}

pub(super) async fn until_version(instance: &Instance, version: &str) {
    let is_live = async || text(instance.address, "web").await.ends_with(&format!(" {version}"));
    wait_for(&format!("version {version} is live"), is_live).await.unwrap();
}

/// Sends a GET to `web` with these header lines, and reads the head of its response.
pub(super) async fn begin(instance: &Instance, path: &str, headers: &str) -> TcpStream {
    let mut stream =
        send(instance.address, &format!("GET {path} HTTP/1.1\r\nhost: web.localhost\r\n{headers}\r\n")).await;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    stream
}

pub(super) async fn websocket(instance: &Instance) -> TcpStream {
    begin(instance, "/socket", "connection: upgrade\r\nupgrade: websocket\r\n").await
}

/// Whether a frame comes back.
pub(super) async fn echoes(socket: &mut TcpStream, first_byte: u8) -> bool {
    let mut echo = [0; 3];
    let is_sent = socket.write_all(&[first_byte, 0x81, 0, 0, 0, 0, b'x']).await.is_ok();
    is_sent && socket.read_exact(&mut echo).await.is_ok() && echo == [first_byte, 1, b'x']
}

/// What arrives until the connection ends.
pub(super) async fn rest(mut stream: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut bytes)).await.expect("the connection ends");
    bytes
}
