//! Time from exec to the first proxied response.

use crate::book::Measure;
use crate::crowd;
use crate::peers::{Peer, Setup, start_command};
use crate::process::{CLIENTS, PROXY, Process, is_free, on};
use crate::session::Session;
use anyhow::ensure;
use std::net::TcpStream;
use std::time::{Duration, Instant};

pub(crate) const START: Measure = ("exec to first response", "ms");

const PEERS: &[Peer] = &[Peer::QueueProxy, Peer::Knative];
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) fn run(session: &mut Session) -> anyhow::Result<()> {
    let peers = session.present(PEERS);
    // A round is cheap and varies much, so this row takes more than the others may.
    let rounds = if session.options.quick { 9 } else { session.options.rounds * 7 };
    for peer in &peers {
        // The first one reads the binary from the disk.
        let _ = one(session, *peer);
    }
    for round in 0..rounds {
        for index in session.shuffled(peers.len()) {
            match one(session, peers[index]) {
                Ok(took) => session.book.add("start", START, peers[index], round, took.as_secs_f64() * 1e3),
                Err(error) => session.drop_round("start", peers[index], round, &format!("{error:#}")),
            }
        }
    }
    Ok(())
}

fn one(session: &Session, peer: Peer) -> anyhow::Result<Duration> {
    let (mut command, address) = start_command(peer, Setup::HTTP1)?;
    is_free(address)?;
    let began = Instant::now();
    let _process = Process::start("start", &mut command, Some(PROXY), session.folder())?;
    // Away from the processor that starts it, and without a pause: a sleep is
    // a tenth of a millisecond at least, much beside a start.
    on(CLIENTS, || {
        let mut stream = loop {
            if let Ok(stream) = TcpStream::connect(address) {
                break stream;
            }
            ensure!(began.elapsed() < PATIENCE, "it does not listen");
            std::thread::yield_now();
        };
        crowd::ask(&mut stream, "/0")
    })?;
    Ok(began.elapsed())
}
