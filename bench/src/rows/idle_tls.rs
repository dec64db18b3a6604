//! The resident memory of an ingress with many idle TLS connections.

use super::memory::{SETTLE, mebibytes};
use crate::book::Measure;
use crate::crowd;
use crate::peers::{Features, Peer, Setup};
use crate::session::Session;
use rustls::{ClientConfig, ClientConnection, Stream};
use std::sync::Arc;

pub(crate) const RESIDENT: Measure = ("resident, 10,000 idle TLS connections", "MiB");
const CONNECTIONS: usize = 10_000;

pub(super) fn run(session: &mut Session) -> anyhow::Result<()> {
    let config = crowd::tls_config(session.folder())?;
    // The handshakes take long, and memory hardly differs between rounds.
    let rounds = if session.options.quick { 1 } else { session.fewest_rounds() };
    for round in 0..rounds {
        for peer in session.present(&[Peer::Ingress, Peer::Nginx, Peer::Haproxy]) {
            measure(session, peer, round, &config)?;
        }
    }
    Ok(())
}

fn measure(session: &mut Session, peer: Peer, round: usize, config: &Arc<ClientConfig>) -> anyhow::Result<()> {
    let setup = Setup { features: Features { ingress: true, tls: true, ..Features::NONE }, ..Setup::HTTP1 };
    let running = peer.start(setup, session.folder())?;
    let mut open = Vec::new();
    for number in 0..CONNECTIONS {
        let mut socket = crowd::connected(running.address, number)?;
        let mut tls = ClientConnection::new(config.clone(), "localhost".try_into()?)?;
        crowd::ask(&mut Stream::new(&mut tls, &mut socket), "/1k")?;
        open.push(socket);
    }
    std::thread::sleep(SETTLE);
    let resident = mebibytes(&running);
    // A proxy that has closed connections would look small.
    let closed = open.iter().filter(|socket| crowd::is_closed(socket)).count();
    match closed {
        0 => session.book.add("idle-tls", RESIDENT, peer, round, resident),
        _ => session.drop_round("idle-tls", peer, round, &format!("{closed} connections were closed")),
    }
    Ok(())
}
