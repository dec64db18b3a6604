//! Sends batches on one connection, and confirms the delivery of pokes with pings.

use super::Link;
use http_proxy::protocol::websocket::client::{Client, Event};
use model::compat::Compat;
use model::stat::StatBatch;
use proto::stats::WireStatMessages;
use runtime::clock;
use runtime::shutdown::Shutdown;
use std::time::Duration;
use tokio::time::timeout;

/// Bytes queued per flush; a single batch may exceed it.
const WRITE_BYTES: usize = 64 << 10;
/// Older reports carry a timestamp, or the receiver would add them to its current second.
const LATE: Duration = Duration::from_secs(1);
/// Time allowed at shutdown for the remaining batches and the closing handshake.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Connection {
    client: Client,
    compat: Compat,
    /// Sequence number of the next ping.
    next_ping: u64,
    /// Pings below this number have been acknowledged.
    acknowledged: u64,
    /// Sent pokes, each with the ping whose pong confirms its delivery.
    unconfirmed: Vec<(u64, StatBatch)>,
}

impl Connection {
    pub(super) fn new(client: Client, compat: Compat) -> Connection {
        Connection { client, compat, next_ping: 0, acknowledged: 0, unconfirmed: Vec::new() }
    }

    /// Sends stats until shutdown. If the connection fails, unconfirmed pokes return to the backlog.
    pub(super) async fn run(mut self, link: &mut Link, shutdown: &Shutdown) -> Result<(), String> {
        loop {
            self.fill(link);
            tokio::select! {
                // Write before accepting more stats, and accept them all before shutting down.
                biased;
                event = self.client.event() => match event {
                    Ok(Event::Flushed) => {}
                    Ok(Event::PingDue) => self.ping(),
                    Ok(Event::Pong(payload)) => self.confirm(&payload),
                    Err(error) => {
                        link.backlog.put_back(self.unconfirmed.into_iter().map(|(_, poke)| poke).collect());
                        return Err(error);
                    }
                },
                batch = link.stats.next() => match batch {
                    Some(batch) => link.take(batch),
                    None => break,
                },
                () = shutdown.draining() => break,
            }
        }
        if self.compat == Compat::Better {
            let _ = timeout(CLOSE_TIMEOUT, self.close(link)).await;
        }
        Ok(())
    }

    fn confirm(&mut self, pong: &[u8]) {
        let Ok(number) = pong.try_into().map(u64::from_be_bytes) else { return };
        self.acknowledged = self.acknowledged.max(number.saturating_add(1).min(self.next_ping));
        self.unconfirmed.retain(|(ping, _)| *ping > number);
    }

    fn ping(&mut self) {
        match self.compat {
            Compat::Strict => self.client.ping(&[]),
            Compat::Better => self.client.ping(&self.next_ping.to_be_bytes()),
        }
        self.next_ping += 1;
    }

    /// Queues the next batches once the previous ones have been written.
    fn fill(&mut self, link: &mut Link) {
        if !self.client.is_flushed() {
            return;
        }
        let mut queued = 0;
        while queued < WRITE_BYTES {
            let Some(batch) = link.backlog.pop() else { break };
            let message = proto::encode(&message(&batch));
            queued += message.len();
            self.client.send(message);
            if batch.poke && self.compat == Compat::Better {
                self.unconfirmed.push((self.next_ping, batch));
            }
        }
        // A pong confirms all earlier pokes, so one ping in flight is enough.
        let needs_ping = self.unconfirmed.last().is_some_and(|(ping, _)| *ping >= self.next_ping);
        if needs_ping && self.acknowledged == self.next_ping {
            self.ping();
        }
    }

    /// Sends the remaining stats, then closes.
    async fn close(&mut self, link: &mut Link) -> Result<(), String> {
        while let Some(batch) = link.stats.try_next() {
            link.take(batch);
        }
        self.fill(link);
        while !self.client.is_flushed() {
            self.client.flush().await?;
            self.fill(link);
        }
        self.client.close().await;
        Ok(())
    }
}

/// A batch as it goes out.
pub(super) fn message(batch: &StatBatch) -> WireStatMessages {
    let mut messages = WireStatMessages::from(batch);
    // A poke is about now, however long it waited.
    if !batch.poke && clock::now().since(batch.at) > LATE {
        let stats = messages.messages.iter_mut().filter_map(|message| message.stat.as_mut());
        stats.for_each(|stat| stat.timestamp = clock::to_wall(batch.at).unix_seconds());
    }
    messages
}
