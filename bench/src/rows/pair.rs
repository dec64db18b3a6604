//! The activator with a sidecar beside two HAProxies in a row, and `zeroscale run` beside one, all with the same limit.

use super::Row;
use crate::clients::Work;
use crate::peers::{Peer, Setup};
use crate::session::Session;

const NEEDS: &[&str] = &["queue-proxy", "activator", "zeroscale"];
const NO_LIMIT: u32 = 0;

pub(crate) const ROWS: &[Row] = &[
    Row {
        name: "pair",
        about: "the pair: GET, 1 KiB, no limit, 64 connections",
        needs: NEEDS,
        run: |session| run(session, "pair", NO_LIMIT, &get(64)),
    },
    Row {
        name: "pair-queued",
        about: "the pair: a limit of 10",
        needs: NEEDS,
        run: |session| run(session, "pair-queued", 10, &get(64)),
    },
    Row {
        name: "pair-post",
        about: "the pair: a limit of 10, POST of 1 KiB",
        needs: NEEDS,
        run: |session| run(session, "pair-post", 10, &post()),
    },
    Row {
        name: "pair-single",
        about: "the pair: a limit of 1",
        needs: NEEDS,
        run: |session| run(session, "pair-single", 1, &get(64)),
    },
    Row {
        name: "pair-crowd",
        about: "the pair: a limit of 10, 900 connections",
        needs: NEEDS,
        run: |session| run(session, "pair-crowd", 10, &get(900)),
    },
    Row {
        name: "pair-grpc",
        about: "the pair: a limit of 10, 64 gRPC calls",
        needs: NEEDS,
        run: |session| run(session, "pair-grpc", 10, &Work::grpc_unary()),
    },
];

fn get(connections: usize) -> Work {
    Work::get("/1k", 1 << 10, connections)
}

fn post() -> Work {
    let mut work = get(64);
    work.request.body = Some(1 << 10);
    work
}

fn run(session: &mut Session, name: &'static str, limit: u32, work: &Work) -> anyhow::Result<()> {
    let setup = Setup { protocol: work.protocol, limit, ..Setup::HTTP1 };
    let mut peers = vec![Peer::Both, Peer::HaproxyPair, Peer::MultiplexedHaproxies, Peer::Local, Peer::Haproxy];
    // nginx cannot queue requests.
    peers.extend((limit == NO_LIMIT).then_some(Peer::Nginx));
    super::cpu::saturate_and_offer(session, name, &peers, setup, work)
}
