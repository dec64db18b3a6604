//! CPU time per request at the rates that most services have. Each request then finds cold caches, and timers count.

use super::Row;
use super::ordinary::balancer;
use super::rounds::{Rounds, Sharing};
use crate::book::{CPU_PACED, Measure};
use crate::clients::Work;
use crate::goals::{BETTER, BETTER_PAIR};
use crate::load::Pace;
use crate::peers::{Features, Peer, Setup};
use crate::session::Session;
use std::time::Duration;

const USER_PACED: Measure = ("user CPU per request, paced", "us");

/// One load through one of ours.
pub(crate) struct Load {
    pub(crate) row: Row,
    pub(crate) ours: Peer,
}

impl Load {
    pub(crate) fn peers(&self) -> &'static [Peer] {
        if self.ours == Peer::Both { BETTER_PAIR } else { BETTER }
    }

    pub(crate) fn relay(&self) -> Peer {
        if self.ours == Peer::Both { Peer::RelayPair } else { Peer::Relay }
    }
}

macro_rules! load {
    ($name:literal, $about:literal, $ours:ident, $rate:literal, $work:expr) => {
        Load {
            row: Row {
                name: $name,
                about: $about,
                needs: &["queue-proxy", "activator", "zeroscale"],
                run: |session| run(session, $name, f64::from($rate), $work),
            },
            ours: Peer::$ours,
        }
    };
}

pub(crate) const LOADS: &[Load] = &[
    load!("paced-20", "The sidecar at 20 requests/s", QueueProxy, 20, get(Features::NONE)),
    load!("paced-pair-20", "The pair at 20 requests/s", Both, 20, get(INGRESS)),
    load!("paced-pair-200", "The pair at 200 requests/s", Both, 200, get(INGRESS)),
    load!("paced-pair-2000", "The pair at 2,000 requests/s", Both, 2000, get(INGRESS)),
    load!("paced-ingress", "The ingress at 200 requests/s", Ingress, 200, get(INGRESS)),
    load!("paced-websocket", "The ingress at 200 WebSocket messages/s", Ingress, 200, messages()),
    load!("paced-run", "`run` at 200 requests/s", Local, 200, get(Features::NONE)),
    load!("paced-up", "`up` with ten apps, at 50 requests/s", Up, 50, get(Features { routes: 10, ..INGRESS })),
];

const INGRESS: Features = Features { ingress: true, ..Features::NONE };

fn get(features: Features) -> Work {
    balancer(Work { features, ..Work::get("/5ms", 1 << 10, 32) })
}

fn messages() -> Work {
    let mut work = Work { features: Features { websocket: true, ..INGRESS }, ..Work::get("/", 0, 20) };
    work.request.websocket = true;
    work
}

fn run(session: &mut Session, name: &'static str, rate: f64, work: Work) -> anyhow::Result<()> {
    let load = LOADS.iter().find(|load| load.row.name == name).expect("each row has its load");
    let setup = Setup { features: work.features, ..Setup::HTTP1 };
    let mut peers = [&[load.ours, load.relay()], load.peers()].concat();
    peers.retain(|peer| !matches!(peer, Peer::OtherHaproxy | Peer::OtherHaproxyPair));
    let peers = Peer::with_other_haproxy(&peers);
    let running = session.start(name, &peers, setup, &work);
    let rounds = Rounds { row: name, peers: &peers, setup, sharing: Sharing::Together };
    let time = Duration::from_secs(if session.options.quick { 1 } else { 4 });
    while let Some(round) = session.next_round(name) {
        // With the same arrivals, each proxy would warm the kernel's caches for the next.
        let seed = |to: std::net::SocketAddr| (round as u64) << 16 | u64::from(to.port());
        let client = |to| work.own_client(to, Pace::Open { rate, seed: seed(to) }, time);
        rounds.measure(session, &running, round, [CPU_PACED, USER_PACED], client)?;
    }
    Ok(())
}
