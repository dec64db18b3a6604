//! Sends batches on one connection, and confirms the delivery of pokes with pings.
//!
//! Knative's protocol has no receipts, but the autoscaler reads frames in order. So each ping carries a sequence
//! number, and its pong confirms every poke that was sent before that ping.

use super::Link;
use http_proxy::protocol::websocket::client::{Client, Event};
use model::compat::Compat;
use model::stat::StatBatch;
use proto::stats::WireStatMessages;
use runtime::clock;
use runtime::shutdown::Shutdown;
use std::time::Duration;
use tokio::time::timeout;

/// The bytes to queue for one write. The last batch may go beyond this number.
const WRITE_BYTES: usize = 64 << 10;
/// The age from which a report carries a timestamp. The autoscaler counts a report without a timestamp towards the
/// second in which it arrives.
const LATE: Duration = Duration::from_secs(1);
/// The time allowed at shutdown for the remaining batches and the closing handshake.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Connection {
    client: Client,
    compat: Compat,
    /// The sequence number of the next ping.
    next_ping: u64,
    /// The sequence number of the oldest ping without a pong. It equals `next_ping` if no ping is in flight.
    first_unanswered_ping: u64,
    /// The sent pokes that no pong has confirmed yet, oldest first.
    unconfirmed: Vec<SentPoke>,
}

struct SentPoke {
    /// The number of the first ping after the poke.
    ping: u64,
    batch: StatBatch,
}

impl Connection {
    pub(super) fn new(client: Client, compat: Compat) -> Connection {
        Connection { client, compat, next_ping: 0, first_unanswered_ping: 0, unconfirmed: Vec::new() }
    }

    /// Sends stats until shutdown. If the connection fails, unconfirmed pokes return to the backlog.
    pub(super) async fn run(mut self, link: &mut Link, shutdown: &Shutdown) -> Result<(), String> {
        loop {
            self.queue_batches(link);
            tokio::select! {
                // The order matters: writing comes before accepting more stats, and accepting them before the shutdown.
                biased;
                event = self.client.event() => match event {
                    Ok(Event::Flushed) => {}
                    Ok(Event::PingDue) => self.ping(),
                    Ok(Event::Pong(payload)) => self.confirm(&payload),
                    Err(error) => {
                        link.backlog.put_back(self.unconfirmed.into_iter().map(|poke| poke.batch).collect());
                        return Err(error);
                    }
                },
                batch = link.stats.next() => match batch {
                    Some(batch) => link.backlog.push(batch),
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

    /// Forgets the pokes that the pong with this payload confirms.
    fn confirm(&mut self, pong: &[u8]) {
        let Ok(number) = pong.try_into().map(u64::from_be_bytes) else { return };
        // A pong cannot answer a ping that has not been sent.
        let following_ping = number.saturating_add(1).min(self.next_ping);
        self.first_unanswered_ping = self.first_unanswered_ping.max(following_ping);
        self.unconfirmed.retain(|poke| poke.ping > number);
    }

    fn ping(&mut self) {
        match self.compat {
            Compat::Strict => self.client.ping(&[]),
            Compat::Better => self.client.ping(&self.next_ping.to_be_bytes()),
        }
        self.next_ping += 1;
    }

    /// Queues the next batches once the previous ones have been written, and a ping if a poke needs confirming.
    fn queue_batches(&mut self, link: &mut Link) {
        if !self.client.is_flushed() {
            return;
        }
        let mut queued_bytes = 0;
        while queued_bytes < WRITE_BYTES {
            let Some(batch) = link.backlog.pop() else { break };
            let message = proto::encode(&to_message(&batch));
            queued_bytes += message.len();
            self.client.send(message);
            if batch.poke && self.compat == Compat::Better {
                self.unconfirmed.push(SentPoke { ping: self.next_ping, batch });
            }
        }
        // A pong confirms all earlier pokes, so one ping in flight is enough.
        let needs_ping = self.unconfirmed.last().is_some_and(|poke| poke.ping >= self.next_ping);
        let is_ping_in_flight = self.first_unanswered_ping != self.next_ping;
        if needs_ping && !is_ping_in_flight {
            self.ping();
        }
    }

    /// Sends the remaining stats, then closes.
    async fn close(&mut self, link: &mut Link) -> Result<(), String> {
        while let Some(batch) = link.stats.try_next() {
            link.backlog.push(batch);
        }
        self.queue_batches(link);
        while !self.client.is_flushed() {
            self.client.flush().await?;
            self.queue_batches(link);
        }
        self.client.close().await;
        Ok(())
    }
}

/// Converts a batch to Knative's wire format.
fn to_message(batch: &StatBatch) -> WireStatMessages {
    let mut messages = WireStatMessages::from(batch);
    // A poke gets no timestamp, because it asks for a pod now, however long it has waited.
    if !batch.poke && clock::now().since(batch.at) > LATE {
        for stat in messages.messages.iter_mut().filter_map(|message| message.stat.as_mut()) {
            stat.timestamp = clock::to_wall(batch.at).unix_seconds();
        }
    }
    messages
}
