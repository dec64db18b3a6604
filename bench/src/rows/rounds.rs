//! The rounds of a row that measures CPU time per request.

use crate::accounts::CpuTime;
use crate::book::{CPU_SATURATED, Measure, RATE, USER_SATURATED};
use crate::clients::Client;
use crate::load::Outcome;
use crate::peers::{Peer, Running, Setup};
use crate::session::Session;
use crate::turns;
use std::net::SocketAddr;
use std::time::Duration;

/// wrk takes whole seconds only.
const SECOND: Duration = Duration::from_secs(1);

/// How the proxies share the time of a round.
#[derive(Clone, Copy)]
pub(super) enum Sharing {
    Turns,
    /// For responses that last longer than a turn, and so would reach into those of the other proxies.
    OneAfterAnother,
    /// For paced loads, which leave the processor to the others most of the time.
    Together,
}

/// What one row measures.
pub(super) struct Rounds<'a> {
    pub(super) row: &'static str,
    pub(super) peers: &'a [Peer],
    pub(super) setup: Setup,
    pub(super) sharing: Sharing,
}

impl Rounds<'_> {
    /// Saturates the proxies until the row's ratios are precise.
    ///
    /// Each round starts them anew. A process's speed depends on where its memory happens to be,
    /// so rounds of the same process would give too narrow an interval.
    pub(super) fn saturate(
        &self,
        session: &mut Session,
        client: impl Fn(SocketAddr, Duration) -> anyhow::Result<Client>,
    ) -> anyhow::Result<()> {
        while !self.peers.is_empty()
            && let Some(round) = session.next_round(self.row)
        {
            let running = self.start(session, &client)?;
            let at_once = match self.sharing {
                Sharing::Turns | Sharing::Together => running.len(),
                Sharing::OneAfterAnother => 1,
            };
            let seconds = if session.options.quick { at_once.div_ceil(3) } else { at_once };
            let time = SECOND * u32::try_from(seconds)?;
            for group in running.chunks(at_once) {
                let measures = [CPU_SATURATED, USER_SATURATED];
                for (peer, outcome) in self.measure(session, group, round, measures, |to| client(to, time))? {
                    session.book.add(self.row, RATE, peer, round, outcome.rate());
                }
            }
        }
        Ok(())
    }

    /// Starts the proxies in random order, and fills their connection pools.
    pub(super) fn start(
        &self,
        session: &mut Session,
        client: impl Fn(SocketAddr, Duration) -> anyhow::Result<Client>,
    ) -> anyhow::Result<Vec<Running>> {
        let mut running = Vec::new();
        let mut warm_up = Vec::new();
        for index in session.shuffled(self.peers.len()) {
            let peer = self.peers[index].start(self.setup, session.folder())?;
            warm_up.push(client(peer.address, SECOND)?);
            running.push(peer);
        }
        // A proxy that listens may not know its app yet. A lasting failure recurs in the round, which reports it.
        Client::run_in_turns(warm_up);
        Ok(running)
    }

    /// Runs a client for each proxy, and records the proxies' CPU time per completed request.
    /// Returns the outcomes that count.
    pub(super) fn measure(
        &self,
        session: &mut Session,
        running: &[Running],
        round: usize,
        [cpu, user]: [Measure; 2],
        client: impl Fn(SocketAddr) -> anyhow::Result<Client>,
    ) -> anyhow::Result<Vec<(Peer, Outcome)>> {
        let clients = running.iter().map(|peer| client(peer.address)).collect::<anyhow::Result<_>>()?;
        let cpu_times = || running.iter().map(|peer| CpuTime::of(&peer.ids())).collect::<Vec<_>>();
        let before = cpu_times();
        let outcomes = match self.sharing {
            Sharing::Together => Client::run_all(clients, turns::run_together),
            Sharing::Turns | Sharing::OneAfterAnother => Client::run_in_turns(clients),
        };
        let after = cpu_times();
        let mut counted = Vec::new();
        for (index, outcome) in outcomes.into_iter().enumerate() {
            let peer = running[index].peer;
            let Some(outcome) = session.counted(self.row, peer, round, outcome) else { continue };
            let Some(spent) = after[index].since(&before[index]) else {
                session.drop_round(self.row, peer, round, "a thread ended");
                continue;
            };
            let each = spent.total.as_secs_f64() * 1e6 / outcome.completed as f64;
            session.book.add(self.row, cpu, peer, round, each);
            session.book.add(self.row, user, peer, round, each * spent.user_share);
            counted.push((peer, outcome));
        }
        Ok(counted)
    }
}
