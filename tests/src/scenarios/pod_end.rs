//! Pod shutdown with a long request, late requests and a WebSocket that never closes.

use crate::support::report::{Report, show};
use crate::support::websocket::{CLOSE, Socket, TEXT};
use crate::support::*;
use anyhow::{Context, ensure};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until};

/// The times, in seconds after the begin, at full size.
const REQUEST: u32 = 45;
const TERM: u32 = 1;
const LATE_UNTIL: u32 = 10;
const TUNNEL_TIMEOUT: u32 = 5;
const QUIET: u32 = 20;

/// The goal for how late anything may be.
const LATE_MAX: Duration = Duration::from_secs(1);

/// Runs it, with each second as long as `second` (a tenth of a second at least).
///
/// # Errors
/// When a response or a frame is lost, or the sidecar does not exit.
pub async fn run(second: Duration) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let never = NEVER.as_secs().to_string();
    let quiet = format!("{}ms", (second * QUIET).as_millis());
    let tunnel_timeout = format!("{}ms", (second * TUNNEL_TIMEOUT).as_millis());
    let app = App::start().await;
    let changes = [
        ("REVISION_TIMEOUT_SECONDS", never.as_str()),
        ("ZEROSCALE_UPGRADE_TIMEOUT", "0"),
        ("ZEROSCALE_DRAIN_SETTLE", quiet.as_str()),
        ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", tunnel_timeout.as_str()),
    ];
    let program = SidecarProcess::start(app.address, &changes);
    let address = program.main;
    let began = Instant::now();
    let long =
        tokio::spawn(async move { request(address, &format!("/work/{}", (second * REQUEST).as_millis())).await });
    until("the app has the long request", || app.in_flight() == 1).await;
    let socket = tokio::spawn(never_ending(Socket::open(address, "/ws").await?, second / 2, began));
    sleep_until(began + second * TERM).await;
    let mut quiet_since = began.elapsed();
    program.terminate();
    let mut served = 0;
    let mut refused = 0;
    while began.elapsed() < second * LATE_UNTIL {
        let sent = began.elapsed();
        match request(address, "/late").await.context("a late request")? {
            Some(200) => {
                served += 1;
                quiet_since = sent;
            }
            Some(503) | None => refused += 1,
            other => anyhow::bail!("a late request was answered with {other:?}"),
        }
        sleep(second / 4).await;
    }
    let code = program.exit_code_within(second * REQUEST + TIMEOUT).await.context("the sidecar does not exit")?;
    let exited = began.elapsed();
    report.note("late requests served, and refused", format!("{served}, {refused}"));
    report.holds("exit code 0", code == 0, code);
    report.count("the long request: status", long.await??.unwrap_or(0).into(), 200);
    let (close, closed) = socket.await??;
    report.count("the websocket: close code", close.into(), 1001);
    let due = quiet_since + second * (QUIET + TUNNEL_TIMEOUT);
    report.holds(format!("the websocket: not closed before {}", show(due)), closed >= due, show(closed));
    report.time("the websocket: closed later than that by", closed.saturating_sub(due), LATE_MAX);
    let last = due.max(second * REQUEST);
    report.time("from the end of the last thing to the exit", exited.saturating_sub(last), LATE_MAX);
    Ok(report)
}

/// The status of a whole response; `None` when nobody listens any more.
async fn request(address: SocketAddr, path: &str) -> anyhow::Result<Option<u16>> {
    let Ok(mut stream) = TcpStream::connect(address).await else { return Ok(None) };
    let head = format!("GET {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    let mut response = String::new();
    // Some requests outlast one read's timeout.
    loop {
        let (more, ended) = read_to_end(&mut stream).await;
        response.push_str(&more);
        if ended {
            break;
        }
    }
    let status = response.split(' ').nth(1).and_then(|status| status.parse().ok());
    ensure!(status != Some(200) || response.ends_with("\r\n\r\nok"), "cut: {response:?}");
    ensure!(status.is_some(), "no answer: {response:?}");
    Ok(status)
}

/// Says something now and then, until the other end closes: its code, and when.
async fn never_ending(mut socket: Socket, every: Duration, began: Instant) -> anyhow::Result<(u16, Duration)> {
    loop {
        let frame = socket.exchange(TEXT, b"still here").await.context("it ended without a close frame")?;
        if frame.opcode == CLOSE {
            // As the protocol has it: the same code back.
            let code = frame.code().context("no code")?;
            socket.writer.send(CLOSE, &code.to_be_bytes()).await.context("nobody takes the answer")?;
            return Ok((code, began.elapsed()));
        }
        ensure!(frame.payload == b"still here", "{frame:?}");
        sleep(every).await;
    }
}
