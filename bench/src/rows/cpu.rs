//! CPU time per request at saturation, and at an equal rate of half the slowest proxy's throughput.

use super::rounds::{Rounds, Sharing};
use crate::book::{CPU_OFFERED, Measure, P99_OFFERED, RATE};
use crate::clients::{BROWSER_HEADERS, Work};
use crate::load::Pace;
use crate::peers::{Features, Peer, Protocol, Setup};
use crate::session::Session;
use std::time::Duration;

const HTTP1: &[Peer] = &[
    Peer::Floor,
    Peer::QueueProxy,
    Peer::Nginx,
    Peer::Haproxy,
    Peer::Knative,
    Peer::Hyper,
    Peer::Pingora,
    Peer::Activator,
    Peer::Both,
];
const HTTP2: &[Peer] = &[
    Peer::QueueProxy,
    Peer::Nginx,
    Peer::Haproxy,
    Peer::Knative,
    Peer::Hyper,
    Peer::Pingora,
    Peer::Activator,
    Peer::Both,
];
/// Those that goals speak of.
const QUICK: &[Peer] = &[Peer::Floor, Peer::QueueProxy, Peer::Nginx, Peer::Haproxy, Peer::Knative];

const USER_OFFERED: Measure = ("user CPU per request, equal rate", "us");

pub(super) fn get_0(session: &mut Session) -> anyhow::Result<()> {
    row(session, "get-0", &Work::get("/0", 0, 64))
}

pub(super) fn get_1k(session: &mut Session) -> anyhow::Result<()> {
    row(session, "get-1k", &Work::get("/1k", 1 << 10, 64))
}

pub(super) fn get_12_headers(session: &mut Session) -> anyhow::Result<()> {
    row(session, "get-12-headers", &Work::get("/1k", 1 << 10, 64).with_headers(&BROWSER_HEADERS))
}

pub(super) fn post_10k(session: &mut Session) -> anyhow::Result<()> {
    let mut work = Work::get("/sink", 0, 64);
    work.request.body = Some(10 << 10);
    row(session, "post-10k", &work)
}

pub(super) fn get_64k(session: &mut Session) -> anyhow::Result<()> {
    row(session, "get-64k", &Work::get("/64k", 64 << 10, 16))
}

pub(super) fn get_1m(session: &mut Session) -> anyhow::Result<()> {
    row(session, "get-1m", &Work::get("/1m", 1 << 20, 8))
}

pub(super) fn h2c_unary(session: &mut Session) -> anyhow::Result<()> {
    row(session, "h2c-unary", &Work::h2c_unary())
}

pub(super) fn h2c_64k(session: &mut Session) -> anyhow::Result<()> {
    row(session, "h2c-64k", &Work::h2c_64k())
}

pub(super) fn grpc_unary(session: &mut Session) -> anyhow::Result<()> {
    row(session, "grpc-unary", &Work::grpc_unary())
}

pub(super) fn grpc_stream(session: &mut Session) -> anyhow::Result<()> {
    row(session, "grpc-stream", &Work::grpc_stream())
}

fn row(session: &mut Session, name: &'static str, work: &Work) -> anyhow::Result<()> {
    let peers = match (session.options.quick && session.options.peers.is_empty(), work.protocol) {
        (true, Protocol::Http1) => QUICK,
        (true, Protocol::Http2) => &QUICK[1..],
        (false, Protocol::Http1) => HTTP1,
        (false, Protocol::Http2) => HTTP2,
    };
    let features = Features { splicing: work.request.expected >= 64 << 10, ..Features::NONE };
    let setup = Setup { protocol: work.protocol, features, ..Setup::HTTP1 };
    saturate_and_offer(session, name, peers, setup, work)
}

/// Both kinds of rounds, for any set of peers.
pub(super) fn saturate_and_offer(
    session: &mut Session,
    name: &'static str,
    peers: &[Peer],
    setup: Setup,
    work: &Work,
) -> anyhow::Result<()> {
    let peers: Vec<Peer> =
        session.start(name, &Peer::with_other_haproxy(peers), setup, work).iter().map(|running| running.peer).collect();
    let rounds = Rounds { row: name, peers: &peers, setup, sharing: Sharing::Turns };
    let folder = session.folder().to_owned();
    let saturating = |to, time| work.saturating(to, time, &folder);
    rounds.saturate(session, saturating)?;
    let rates = peers.iter().filter_map(|peer| session.book.summary(name, RATE.0, *peer));
    let slowest = rates.map(|rate| rate.median).fold(f64::INFINITY, f64::min);
    if !slowest.is_finite() {
        return Ok(());
    }
    let rate = slowest / 2.0;
    session.book.notes.push(format!("{name}: the equal rate was {rate:.0} requests a second"));
    let time = Duration::from_millis(if session.options.quick { 150 } else { 500 });
    let running = rounds.start(session, saturating)?;
    for round in 0..session.fewest_rounds() {
        let client = |to| work.own_client(to, Pace::Open { rate, seed: round as u64 }, time);
        // One at a time, because requests would fall due while a client is paused.
        for index in session.shuffled(running.len()) {
            let one = &running[index..=index];
            for (peer, outcome) in rounds.measure(session, one, round, [CPU_OFFERED, USER_OFFERED], client)? {
                session.book.add(name, P99_OFFERED, peer, round, outcome.p99);
            }
        }
    }
    Ok(())
}
