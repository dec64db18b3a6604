//! How soon a request is acted on where that takes several components.

use super::{Arguments, Failure, Tally};
use anyhow::Context;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tests::support::report::{median_and_worst, show};
use tests::support::wire::h2c;
use tests::support::*;
use tokio::time::timeout;

pub(super) const ABOUT: &str =
    "from a request at zero to its order and to KEDA's push, and to a free slot of pods that activators share
    --rounds N      so many of each (50)";

const ORDER_MAX: Duration = Duration::from_millis(100);
const PUSH_MAX: Duration = Duration::from_secs(1);
const SLOT_MEDIAN_MAX: Duration = Duration::from_millis(50);

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let rounds = arguments.take("rounds")?.unwrap_or(50);
    arguments.finish()?;
    let (orders, pushes) = runtime().block_on(wakes(rounds)).map_err(io::Error::other)?;
    let (starts, follows) = runtime().block_on(shared_slots(rounds));
    let mut tally = Tally::default();
    for (what, time, limit) in [
        ("from a request at zero to its order, the longest", median_and_worst(orders).1, ORDER_MAX),
        ("from a request at zero to KEDA's push, the longest", median_and_worst(pushes).1, PUSH_MAX),
        ("from a request to the free one of two shared pods, median", median_and_worst(starts).0, SLOT_MEDIAN_MAX),
        ("from a slot that frees to the request that waits, median", median_and_worst(follows).0, SLOT_MEDIAN_MAX),
    ] {
        let verdict = if time <= limit { "ok" } else { "FAILED" };
        writeln!(out, "{what:<62} {:>14}  <= {:<10} {verdict}", show(time), show(limit))?;
        tally.count(time <= limit);
    }
    Ok(tally)
}

/// Wakes one revision in each round, through both programs. Returns the times to the orders and to the pushes.
async fn wakes(rounds: usize) -> anyhow::Result<(Vec<Duration>, Vec<Duration>)> {
    let files = PlatformFiles::default();
    let revisions = (0..rounds).map(|n| format!("- {{name: default/r{n}, hosts: [r{n}], scale: {{metric: rps}}}}\n"));
    write_atomically(&files.snapshots, &format!("revisions:\n{}...\n", String::from_iter(revisions)));
    let autoscaler = AutoscalerProcess::start(&files, &[], &[("ZEROSCALE_KEDA_LISTEN", "127.0.0.1:0")]);
    let activator = ActivatorProcess::reporting(&files, "activator", autoscaler.port("stats")).await;
    let mut orders = Vec::new();
    let mut pushes = Vec::new();
    for round in 0..rounds {
        let name = format!("r{round}");
        let mut stream = stream_is_active(autoscaler.port("KEDA"), &name).await?;
        timeout(TIMEOUT, stream.data()).await?.context("the stream ends while the revision is idle")??;
        let began = Instant::now();
        let _held = send(activator.http, &format!("GET / HTTP/1.1\r\nhost: {name}\r\n\r\n")).await;
        let order = async {
            until("the order", || files.wanted(&name) > Some(0)).await;
            orders.push(began.elapsed());
        };
        let push = async {
            let message = timeout(TIMEOUT, stream.data()).await;
            pushes.push(began.elapsed());
            message
        };
        let ((), message) = tokio::join!(order, push);
        message?.context("the stream ends without a push")??;
    }
    Ok((orders, pushes))
}

/// Opens KEDA's stream for a revision of the namespace `default`.
async fn stream_is_active(keda: SocketAddr, name: &str) -> anyhow::Result<h2::RecvStream> {
    let object = [&[0x0a, name.len() as u8], name.as_bytes(), b"\x12\x07default"].concat();
    let mut call = h2c::request("POST", "/externalscaler.ExternalScaler/StreamIsActive");
    call.headers_mut().insert("content-type", "application/grpc".parse()?);
    let (response, mut request) = h2c::Client::open(keda).await?.begin(call, false).await?;
    request.send_data([&[0, 0, 0, 0, object.len() as u8], &object[..]].concat().into(), true)?;
    Ok(timeout(TIMEOUT, response).await??.into_body())
}

/// Sends three requests to two pods of one slot, which two activators share. Returns the times until the second is at
/// the free pod, and until the third has the slot that the first frees.
async fn shared_slots(rounds: usize) -> (Vec<Duration>, Vec<Duration>) {
    let app = App::gated().await;
    let pods = [TestSidecar::start(app.address, 1).await, TestSidecar::start(app.address, 1).await];
    let activators = [TestActivator::start(1).await, TestActivator::start(1).await];
    for activator in &activators {
        activator.ready(&[("a", pods[0].address), ("b", pods[1].address)]).await;
    }
    let mut starts = Vec::new();
    let mut follows = Vec::new();
    for round in 0..rounds {
        let one = &activators[round % 2];
        let other = &activators[1 - round % 2];
        let first = send(one.address, GET).await;
        until("the first is at a pod", || app.in_flight() == 1).await;
        let began = Instant::now();
        let second = send(other.address, GET).await;
        until("the second is at the other pod", || app.in_flight() == 2).await;
        starts.push(began.elapsed());

        let third = send(other.address, GET).await;
        until("the third waits", || other.held() == 1).await;
        let began = Instant::now();
        app.release();
        until("the third has the slot", || app.received() == 3 * (round + 1)).await;
        follows.push(began.elapsed());
        app.release_all();
        for mut client in [first, second, third] {
            assert_ok(&mut client).await;
        }
    }
    (starts, follows)
}
