//! The requests that make the activator hold the most memory.

use crate::stalls;
use crate::support::Ingress;
use rustix::net::sockopt::set_socket_send_buffer_size;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::local::processes::cpu_time;
use tests::support::wire::frames::{self, END_STREAM, GET, PREFACE, fields, frame, kind};
use tests::support::{listen, sockets};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

const STREAMS: u32 = 250;

pub(crate) fn is_full_size() -> bool {
    std::env::var_os("ZEROSCALE_TEST_FULL").is_some()
}

/// What each connection sends, and how many requests that is.
pub(crate) struct Shape {
    pub(crate) name: &'static str,
    pub(crate) bytes: Vec<u8>,
    pub(crate) requests: usize,
}

pub(crate) fn http1(name: &'static str, text: String) -> Shape {
    Shape { name, bytes: text.into_bytes(), requests: 1 }
}

/// `stream` gives the frames of each stream.
fn http2(name: &'static str, window: u32, stream: impl Fn(u32) -> Vec<u8>) -> Shape {
    let settings = frame(kind::SETTINGS, 0, 0, &[&[0, 4], &window.to_be_bytes()[..]].concat());
    let streams = Vec::from_iter((0..STREAMS).map(|number| stream(2 * number + 1))).concat();
    Shape { name, bytes: [PREFACE, &settings, &streams].concat(), requests: STREAMS as usize }
}

fn head(method: &str, host: &str, path: &str) -> Vec<u8> {
    fields(&[(":method", method), GET[1], (":authority", host), (":path", path)])
}

/// The app of [`stalls::serve`], with small send buffers. With those that Linux chooses, thousands of stalled
/// responses exceed `tcp_mem`, and the kernel then drops the packets of every test on the machine.
pub(crate) async fn app() -> SocketAddr {
    listen(|stream| {
        set_socket_send_buffer_size(&stream, 32 << 10).unwrap();
        stalls::serve(stream)
    })
    .await
}

/// Sends what the socket takes before it would block for long.
pub(crate) async fn open(to: SocketAddr, bytes: &[u8]) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    // The kernel's memory is not what is measured, and the machine may have little.
    socket.set_recv_buffer_size(4096).unwrap();
    let mut client = socket.connect(to).await.unwrap();
    let _ = timeout(Duration::from_secs(2), client.write_all(bytes)).await;
    client
}

pub(crate) fn padded(bytes: usize) -> String {
    format!("GET / HTTP/1.1\r\nhost: cold\r\nx-pad: {}\r\n\r\n", "a".repeat(bytes))
}

pub(crate) fn upload(host: &str, bytes: usize) -> String {
    format!("PUT / HTTP/1.1\r\nhost: {host}\r\ncontent-length: 999999\r\n\r\n{}", "a".repeat(bytes))
}

pub(crate) fn indexed_headers() -> Shape {
    http2("indexed headers", 65_535, |stream| {
        // The first stream puts a long header into the table, and the others repeat its index.
        let mut pad = if stream == 1 { fields(&[("x-pad", &"a".repeat(4000))]) } else { vec![0xbe; 250] };
        pad[0] |= if stream == 1 { 0x40 } else { 0 };
        frames::head(stream, END_STREAM, &[head("GET", "cold", "/"), pad].concat())
    })
}

pub(crate) fn http2_uploads(host: &str) -> Shape {
    http2("HTTP/2 uploads", 65_535, |stream| {
        let data = frame(kind::DATA, 0, stream, &[0; 16_000]).repeat(4);
        [frames::head(stream, 0, &head("PUT", host, "/")), data].concat()
    })
}

/// GETs whose client never opens its window.
pub(crate) fn http2_readers(name: &'static str, host: &str, target: &str) -> Shape {
    http2(name, 0, |stream| frames::head(stream, END_STREAM, &head("GET", host, target)))
}

pub(crate) fn auth_waits(host: &str, target: &str, cookie: &str) -> Shape {
    let block = [head("GET", host, target), fields(&[("cookie", cookie)])].concat();
    http2("auth waits", 65_535, |stream| frames::head(stream, END_STREAM, &block))
}

/// Puts the activator into the cgroup that `ZEROSCALE_TEST_CGROUP` names, if any.
pub(crate) fn confine(ingress: &Ingress) {
    if let Some(cgroup) = std::env::var_os("ZEROSCALE_TEST_CGROUP") {
        std::fs::write(std::path::Path::new(&cgroup).join("cgroup.procs"), ingress.process.pid().to_string()).unwrap();
    }
}

/// Waits until the activator has caught up: it stops working, and takes nothing more from its sockets.
/// Its CPU time alone would not tell, because a busy machine gives it little.
pub(crate) async fn caught_up(ingress: &Ingress) {
    let pid = ingress.process.pid();
    let mut last_unread = unread(ingress.http);
    loop {
        let before = cpu_time(pid);
        // The interval over which its work is measured.
        tokio::time::sleep(Duration::from_millis(300)).await;
        let is_idle = cpu_time(pid) < before + Duration::from_millis(150);
        let now_unread = unread(ingress.http);
        if is_idle && now_unread == last_unread {
            break;
        }
        last_unread = now_unread;
    }
}

/// The connections that wait at an address, plus the bytes that its sockets have received and nobody has read.
fn unread(address: SocketAddr) -> u64 {
    // Other tests use the same port at other addresses.
    let mut own = sockets::on_port(address.port());
    own.retain(|socket| socket.local_ipv4.is_some_and(|ip| ip == address.ip()));
    assert!(!own.is_empty(), "nothing listens on {address}");
    own.iter().map(|socket| socket.unread).sum()
}
