//! Healthy and misbehaving scrape targets: one server, with an address per pod.

use crate::support::*;
use proto::stats::Stat;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

/// What a pod does when it is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Behavior {
    /// A body without end, as fast as it goes.
    EndlessBody,
    /// A body of 1 GB, slowly.
    SlowGigabyte,
    /// One byte of the head a second.
    Drip,
    /// A head without end.
    EndlessHead,
    /// Interim responses without end.
    Interims,
    /// Nothing at all.
    Mute,
    /// It breaks off.
    Reset,
    /// It sends what is no HTTP.
    NoHttp,
    /// A number that is none.
    NotANumber,
    /// More than any number.
    Infinite,
    /// The same, below zero.
    MinusInfinite,
    /// Less than nothing.
    Negative,
    /// More than any load.
    Huge,
    /// Another pod's stat.
    OtherName,
    /// A redirect to itself.
    Redirect,
    /// As a mesh answers.
    Hidden,
    /// Another content type.
    Text,
    /// Bytes that are no stat.
    Garbage,
}

impl Behavior {
    /// All of them, each with the reason by which it is counted.
    pub const ALL: [(Behavior, &'static str); 18] = [
        (Behavior::EndlessBody, "too-long"),
        (Behavior::SlowGigabyte, "too-long"),
        (Behavior::Drip, "timeout"),
        (Behavior::EndlessHead, "broken"),
        (Behavior::Interims, "broken"),
        (Behavior::Mute, "timeout"),
        (Behavior::Reset, "broken"),
        (Behavior::NoHttp, "broken"),
        (Behavior::NotANumber, "not-finite"),
        (Behavior::Infinite, "not-finite"),
        (Behavior::MinusInfinite, "not-finite"),
        (Behavior::Negative, "negative"),
        (Behavior::Huge, "absurd"),
        (Behavior::OtherName, "wrong-pod"),
        (Behavior::Redirect, "status"),
        (Behavior::Hidden, "mesh"),
        (Behavior::Text, "content-type"),
        (Behavior::Garbage, "format"),
    ];

    /// Its pod's name, and its revision's.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// The address of the pod that answers well with this number.
pub fn well(number: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 10, (number / 250) as u8, 1 + (number % 250) as u8)
}

/// The address of the pod with this manner; `which` tells several apart.
pub fn hostile(behavior: Behavior, which: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 20, which, 1 + behavior as u8)
}

/// The pods, on a thread of their own.
pub struct Pods {
    /// The port of their stats.
    pub port: u16,
    shared: Arc<Shared>,
    _thread: Background,
}

#[derive(Default)]
struct Shared {
    /// Requests in progress at each one that answers well, as bits.
    load: AtomicU64,
    asked: [AtomicUsize; Behavior::ALL.len()],
    asked_well: AtomicUsize,
}

impl Pods {
    /// Without load.
    ///
    /// # Panics
    /// When no port is to be had.
    pub fn start() -> Pods {
        let shared = Arc::new(Shared::default());
        let serving = shared.clone();
        let start = async move || {
            TcpServer::start(([0, 0, 0, 0], 0).into(), move |stream| serve(stream, serving.clone())).await
        };
        let (server, _thread) = Background::start(start);
        Pods { port: server.address.port(), shared, _thread }
    }

    /// Sets the load of each pod that answers well.
    pub fn carry(&self, load: f64) {
        self.shared.load.store(load.to_bits(), Ordering::SeqCst);
    }

    /// How often a pod with this manner was asked.
    pub fn asked(&self, behavior: Behavior) -> usize {
        self.shared.asked[behavior as usize].load(Ordering::SeqCst)
    }

    /// How often those that answer well were asked.
    pub fn asked_well(&self) -> usize {
        self.shared.asked_well.load(Ordering::SeqCst)
    }
}

async fn serve(mut stream: TcpStream, shared: Arc<Shared>) {
    let _ = stream.set_nodelay(true);
    let Ok(SocketAddr::V4(here)) = stream.local_addr() else { return };
    let [_, kind, high, low] = here.ip().octets();
    if kind == 20 {
        let (behavior, _) = Behavior::ALL[usize::from(low) - 1];
        let _ = misbehave(&mut stream, behavior, &shared).await;
        return;
    }
    let name = format!("well-{}", usize::from(high) * 250 + usize::from(low) - 1);
    while asked(&mut stream).await {
        shared.asked_well.fetch_add(1, Ordering::SeqCst);
        let load = f64::from_bits(shared.load.load(Ordering::SeqCst));
        if response(&mut stream, &stat(&name, load)).await.is_err() {
            return;
        }
    }
}

async fn asked(stream: &mut TcpStream) -> bool {
    let mut head = Vec::new();
    let mut piece = [0; 1024];
    while !head.ends_with(b"\r\n\r\n") {
        match stream.read(&mut piece).await {
            Ok(read @ 1..) => head.extend_from_slice(&piece[..read]),
            _ => return false,
        }
    }
    true
}

fn stat(name: &str, average: f64) -> Vec<u8> {
    let of = Stat { average_concurrent_requests: average, process_uptime: 100.0, ..Stat::of_pod(name) };
    proto::encode(&of)
}

async fn response(stream: &mut TcpStream, body: &[u8]) -> std::io::Result<()> {
    let head =
        format!("HTTP/1.1 200 OK\r\ncontent-type: application/protobuf\r\ncontent-length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat()).await
}

/// Answers each question by its manner, until the connection is closed.
async fn misbehave(stream: &mut TcpStream, behavior: Behavior, shared: &Shared) -> std::io::Result<()> {
    const OK: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/protobuf\r\n";
    while asked(stream).await {
        shared.asked[behavior as usize].fetch_add(1, Ordering::SeqCst);
        let name = behavior.name();
        let of_value = |value: f64| stat(&name, value);
        match behavior {
            Behavior::EndlessBody => {
                stream.write_all(format!("{OK}\r\n").as_bytes()).await?;
                loop {
                    stream.write_all(&[10; 1 << 16]).await?;
                }
            }
            Behavior::SlowGigabyte => {
                stream.write_all(format!("{OK}content-length: 1000000000\r\n\r\n").as_bytes()).await?;
                loop {
                    stream.write_all(&[10; 100]).await?;
                    sleep(Duration::from_millis(50)).await;
                }
            }
            Behavior::Drip => {
                for byte in OK.bytes().chain(std::iter::repeat(b'a')) {
                    stream.write_all(&[byte]).await?;
                    sleep(Duration::from_secs(1)).await;
                }
            }
            Behavior::EndlessHead => {
                stream.write_all(OK.as_bytes()).await?;
                loop {
                    stream.write_all(format!("x-more: {}\r\n", "a".repeat(1000)).as_bytes()).await?;
                }
            }
            Behavior::Interims => loop {
                stream.write_all(b"HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n").await?;
            },
            Behavior::Mute => sleep(Duration::from_secs(3600)).await,
            Behavior::Reset => return Ok(()),
            Behavior::NoHttp => stream.write_all(b"this is not what was asked for\r\n\r\n").await?,
            Behavior::NotANumber => response(stream, &of_value(f64::NAN)).await?,
            Behavior::Infinite => response(stream, &of_value(f64::INFINITY)).await?,
            Behavior::MinusInfinite => response(stream, &of_value(f64::NEG_INFINITY)).await?,
            Behavior::Negative => response(stream, &of_value(-5.0)).await?,
            Behavior::Huge => response(stream, &of_value(1e308)).await?,
            Behavior::OtherName => response(stream, &stat("somebody-else", 7.0)).await?,
            Behavior::Redirect => {
                let to = format!("location: http://{}/metrics\r\n", stream.local_addr()?);
                let head = format!("HTTP/1.1 302 Found\r\n{to}content-length: 0\r\n\r\n");
                stream.write_all(head.as_bytes()).await?;
            }
            Behavior::Hidden => {
                stream.write_all(b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n").await?;
            }
            Behavior::Text => {
                let head = "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 2\r\n\r\nok";
                stream.write_all(head.as_bytes()).await?;
            }
            Behavior::Garbage => response(stream, b"\xff\xff\xff").await?,
        }
    }
    Ok(())
}
