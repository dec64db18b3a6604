//! A burst of uploads or of WebSockets under `zeroscale run`, and the memory that is left of it.

use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp, processes};
use crate::support::report::Report;
use crate::support::*;
use anyhow::Context;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

const UPLOAD_BYTES: usize = 256 << 10;
const KEPT_KIB_MAX: u64 = 10 << 10;
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Uploads,
    WebSockets,
}

/// Runs it with this many clients at once.
///
/// # Errors
/// When `zeroscale` does not start or respond.
pub async fn run(kind: Kind, clients: usize) -> anyhow::Result<Report> {
    runtime::net::fds::raise()?;
    let app = TestApp::new("")?;
    let instance = Instance::start("--min-scale 1 --max-scale 1", &app.command).await?;
    let kib = || processes::anonymous_bytes(instance.pid()).context("zeroscale has exited").map(|bytes| bytes >> 10);
    Request::get(0).send(instance.address).await?;
    let before = kib()?;

    let mut opening = JoinSet::new();
    for _ in 0..clients {
        opening.spawn(open(kind, instance.address));
    }
    let streams = opening.join_all().await.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
    instance.until_status("all are at the pod", |status| status.in_flight() == clients).await?;
    let peak = kib()?;
    JoinSet::from_iter(streams.into_iter().map(|stream| close(kind, stream))).join_all().await;

    let has_returned = |now: &anyhow::Result<u64>| now.as_ref().is_ok_and(|now| *now <= before + KEPT_KIB_MAX);
    let _ = poll(PATIENCE, async || kib(), has_returned).await;
    let mut report = Report::default();
    report.note("anonymous KiB before", before);
    report.holds("anonymous KiB at the peak are well above that", peak > before + 2 * KEPT_KIB_MAX, peak);
    report.at_most("anonymous KiB within two minutes", kib()?, before + KEPT_KIB_MAX);
    Ok(report)
}

/// An upload lacks its last byte.
async fn open(kind: Kind, address: SocketAddr) -> anyhow::Result<TcpStream> {
    static BODY: [u8; UPLOAD_BYTES] = [0; UPLOAD_BYTES];
    let mut stream = TcpStream::connect(address).await?;
    match kind {
        Kind::Uploads => {
            let head = format!("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", UPLOAD_BYTES + 1);
            stream.write_all(head.as_bytes()).await?;
            stream.write_all(&BODY).await?;
        }
        Kind::WebSockets => {
            let head = "GET /socket HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n";
            stream.write_all(head.as_bytes()).await?;
            stream.read_u8().await?;
        }
    }
    Ok(stream)
}

async fn close(kind: Kind, mut stream: TcpStream) {
    if matches!(kind, Kind::Uploads) && stream.write_all(&[0]).await.is_ok() {
        let _ = stream.read_u8().await;
    }
}
