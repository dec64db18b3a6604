//! How soon the proxies pass on a piece of a stream, and how soon a sidecar hands an offer back.

use super::report::table;
use super::{Arguments, Failure, Tally};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use h2::{RecvStream, SendStream};
use std::io::Write;
use std::time::{Duration, Instant};
use tests::support::report::{Report, median_and_worst, show};
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

pub(super) const ABOUT: &str = "the delay of each piece of a stream, in both directions, and of a handback
    --rounds N      so many of each (50)";

const PIECE_MEDIAN_MAX: Duration = Duration::from_millis(20);
const HANDBACK_MEDIAN_MAX: Duration = Duration::from_millis(5);
const PAUSE_BETWEEN_ROUNDS: Duration = Duration::from_millis(10);
const NONCE: &str = "0011223344556677";

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let rounds = arguments.take("rounds")?.unwrap_or(50);
    arguments.finish()?;
    let mut tally = Tally::default();
    for through in [Through::Sidecar, Through::Both, Through::BothFromZero] {
        table(&format!("a stream over HTTP/1.1, {through:?}"), http1_stream(through, rounds), &mut tally, out)?;
        table(&format!("a stream over HTTP/2, {through:?}"), http2_stream(through, rounds), &mut tally, out)?;
    }
    table("handbacks", handbacks(rounds), &mut tally, out)?;
    Ok(tally)
}

/// Adds the median of `rounds` runs of `measure` as a goal.
async fn add_median(
    report: &mut Report,
    what: &str,
    limit: Duration,
    rounds: usize,
    mut measure: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    let mut times = Vec::new();
    for _ in 0..rounds {
        sleep(PAUSE_BETWEEN_ROUNDS).await;
        let began = Instant::now();
        timeout(TIMEOUT, measure()).await??;
        times.push(began.elapsed());
    }
    let (median, worst) = median_and_worst(times);
    report.time(format!("{what}: median"), median, limit);
    report.note(format!("{what}: worst"), show(worst));
    Ok(())
}

/// A chain whose app is the returned listener. Its sidecar sends no probes there.
async fn chain_to_listener(through: Through, protocol: &str) -> Result<(Chain, TcpListener)> {
    let listener = TcpListener::bind(ANY_PORT).await?;
    let changes = [("SERVING_READINESS_PROBE", ""), ("ZEROSCALE_APP_PROTOCOL", protocol)];
    Ok((Chain::start(through, listener.local_addr()?, &changes), listener))
}

async fn http1_stream(through: Through, rounds: usize) -> Result<Report> {
    let (chain, listener) = chain_to_listener(through, "http1").await?;
    let mut client =
        send(chain.main, "POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n1\r\n.\r\n").await;
    client.set_nodelay(true)?;
    let (mut app, _) = timeout(TIMEOUT, listener.accept()).await??;
    app.set_nodelay(true)?;
    read_until(&mut app, "\r\n.\r\n").await;
    let mut report = Report::default();
    add_median(&mut report, "to the app", PIECE_MEDIAN_MAX, rounds, async || pass_chunk(&mut client, &mut app).await)
        .await?;
    client.write_all(b"0\r\n\r\n").await?;
    app.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await?;
    timeout(TIMEOUT, read_head(&mut client)).await?;
    add_median(&mut report, "to the client", PIECE_MEDIAN_MAX, rounds, async || {
        pass_chunk(&mut app, &mut client).await
    })
    .await?;
    Ok(report)
}

async fn pass_chunk(from: &mut TcpStream, to: &mut TcpStream) -> Result<()> {
    from.write_all(b"1\r\nx\r\n").await?;
    ensure!(read_until(to, "x").await.contains('x'), "the stream has ended");
    Ok(())
}

async fn http2_stream(through: Through, rounds: usize) -> Result<Report> {
    let (chain, listener) = chain_to_listener(through, "h2c").await?;
    let client = h2c::Client::open(chain.main).await?;
    let (response, mut from_client) = client.begin(h2c::request("POST", "/"), false).await?;
    from_client.send_data(Bytes::from("."), false)?;
    let (app, _) = timeout(TIMEOUT, listener.accept()).await??;
    app.set_nodelay(true)?;
    let mut connection = h2::server::handshake(app).await?;
    let (request, mut respond) = connection.accept().await.context("no request")??;
    tokio::spawn(async move { while connection.accept().await.is_some() {} });
    let mut at_app = request.into_body();
    at_app.data().await.context("no body")??;
    let mut from_app = respond.send_response(http::Response::new(()), false)?;
    let mut at_client = timeout(TIMEOUT, response).await??.into_body();
    let mut report = Report::default();
    add_median(&mut report, "to the app", PIECE_MEDIAN_MAX, rounds, async || {
        pass_frame(&mut from_client, &mut at_app).await
    })
    .await?;
    add_median(&mut report, "to the client", PIECE_MEDIAN_MAX, rounds, async || {
        pass_frame(&mut from_app, &mut at_client).await
    })
    .await?;
    Ok(report)
}

async fn pass_frame(from: &mut SendStream<Bytes>, to: &mut RecvStream) -> Result<()> {
    from.send_data(Bytes::from("x"), false)?;
    let piece = to.data().await.context("the stream has ended")??;
    Ok(to.flow_control().release_capacity(piece.len())?)
}

async fn handbacks(rounds: usize) -> Result<Report> {
    let down = SidecarProcess::start(closed_address(), &[]);
    let app = App::gated().await;
    let full = SidecarProcess::start(app.address, &[("CONTAINER_CONCURRENCY", "1")]);
    let _occupant = send(full.main, GET).await;
    until("the slot is taken", || app.in_flight() == 1).await;
    let mut report = Report::default();
    for (why, sidecar) in [("the app is down", down), ("all slots are taken", full)] {
        let client = h2c::Client::open(sidecar.main).await?;
        add_median(&mut report, &format!("{why}, HTTP/1.1"), HANDBACK_MEDIAN_MAX, rounds, async || {
            offer_http1(&sidecar).await
        })
        .await?;
        add_median(&mut report, &format!("{why}, HTTP/2"), HANDBACK_MEDIAN_MAX, rounds, async || {
            offer_http2(&client).await
        })
        .await?;
    }
    Ok(report)
}

async fn offer_http1(sidecar: &SidecarProcess) -> Result<()> {
    let offer = format!(
        "POST / HTTP/1.1\r\nhost: a\r\nx-zeroscale-offer: {NONCE}\r\nexpect: 100-continue\r\ncontent-length: 1048576\r\n\r\n"
    );
    let response = h1::fetch(sidecar.main, offer.as_bytes()).await?;
    ensure!(response.field("x-zeroscale-handback").starts_with(NONCE), "{response:?}");
    Ok(())
}

async fn offer_http2(client: &h2c::Client) -> Result<()> {
    let mut offer = h2c::request("POST", "/");
    offer.headers_mut().insert("x-zeroscale-offer", NONCE.parse()?);
    offer.headers_mut().insert("content-length", 1_048_576.into());
    let (response, _body) = client.begin(offer, false).await?;
    let response = h2c::read(response).await?;
    ensure!(response.field("x-zeroscale-handback").starts_with(NONCE), "{response:?}");
    Ok(())
}
