//! Holds the batches that are unsent or have no receipt yet, in order.
//!
//! A regular batch, which reports one second, replaces an older one that is still waiting. A poke, which announces
//! urgent load, is kept until its receipt arrives, but each revision has at most one waiting poke.

use model::revision::RevisionId;
use model::stat::StatBatch;
use std::collections::{BTreeSet, VecDeque};
use tokio::time::Instant;

/// The most batches that may have been sent without a receipt.
pub(super) const SENT_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Outbox {
    /// The unsent batches, oldest first.
    waiting: VecDeque<StatBatch>,
    /// The revisions that have a poke in `waiting`.
    poked: BTreeSet<RevisionId>,
    /// The sent batches that have no receipt yet, oldest first.
    sent: VecDeque<Sent>,
    /// The sequence number of the batch that was sent last.
    last_number: u64,
}

struct Sent {
    number: u64,
    at: Instant,
    /// A copy of the batch if it is a poke. A regular batch is not worth sending twice.
    poke: Option<StatBatch>,
}

impl Outbox {
    /// Queues a batch, and returns whether it replaced an older one.
    pub(super) fn put(&mut self, batch: StatBatch) -> bool {
        if batch.poke {
            if let Some(poke) = self.register_poke(batch) {
                self.waiting.push_back(poke);
            }
            return false;
        }
        let count_before = self.waiting.len();
        self.waiting.retain(|waiting| waiting.poke);
        let replaced = self.waiting.len() < count_before;
        self.waiting.push_back(batch);
        replaced
    }

    /// Records the next batch as sent and returns it with its sequence number, unless too many receipts are
    /// outstanding. Consecutive pokes are merged into one batch.
    pub(super) fn take(&mut self) -> Option<(u64, StatBatch)> {
        if self.sent.len() >= SENT_MAX {
            return None;
        }
        let mut batch = self.waiting.pop_front()?;
        let mut poke = None;
        if batch.poke {
            while let Some(next) = self.waiting.pop_front_if(|next| next.poke) {
                batch.stats.extend(next.stats);
            }
            for (revision, _) in &batch.stats {
                self.poked.remove(revision);
            }
            poke = Some(batch.clone());
        }
        self.last_number += 1;
        self.sent.push_back(Sent { number: self.last_number, at: Instant::now(), poke });
        Some((self.last_number, batch))
    }

    /// Handles a receipt, which covers the batch `number` and all earlier ones.
    pub(super) fn acknowledge(&mut self, number: u64) {
        while self.sent.front().is_some_and(|sent| sent.number <= number) {
            self.sent.pop_front();
        }
    }

    /// Returns when the oldest batch without a receipt was sent.
    pub(super) fn oldest_sent_at(&self) -> Option<Instant> {
        self.sent.front().map(|sent| sent.at)
    }

    /// Handles a lost connection. Pokes without a receipt return to the front of the queue, and other sent batches are
    /// forgotten.
    pub(super) fn requeue_unacknowledged(&mut self) {
        while let Some(sent) = self.sent.pop_back() {
            let Some(poke) = sent.poke else { continue };
            if let Some(poke) = self.register_poke(poke) {
                self.waiting.push_front(poke);
            }
        }
    }

    /// Returns whether every batch has been sent and acknowledged.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.sent.is_empty()
    }

    /// Marks the revisions of `poke` as poked. Returns the poke without the revisions that were marked already, or
    /// `None` if no revision is left.
    fn register_poke(&mut self, mut poke: StatBatch) -> Option<StatBatch> {
        for (revision, stat) in std::mem::take(&mut poke.stats) {
            let is_new = self.poked.insert(revision.clone());
            if is_new {
                poke.stats.push((revision, stat));
            }
        }
        if poke.stats.is_empty() { None } else { Some(poke) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::moment::Moment;
    use model::stat::Stat;

    fn batch(n: i64, poke: bool, revision: &str) -> StatBatch {
        let stat = Stat {
            pod_name: "a".into(),
            average_concurrency: n as f64,
            average_proxied_concurrency: 0.0,
            request_count: 0.0,
            proxied_request_count: 0.0,
        };
        StatBatch { at: Moment::from_unix_millis(n), stats: vec![(RevisionId::new("d", revision), stat)], poke }
    }

    /// The times of what is taken, and the number of entries of each.
    fn taken(outbox: &mut Outbox) -> Vec<(i64, usize)> {
        std::iter::from_fn(|| outbox.take()).map(|(_, batch)| (batch.at.unix_millis(), batch.stats.len())).collect()
    }

    #[test]
    fn the_newest_batch_and_one_poke_per_revision_are_queued_in_order() {
        let mut outbox = Outbox::default();
        for n in 1..1000 {
            assert_eq!(outbox.put(batch(n, false, "a")), n > 1);
        }
        for n in 1000..1100 {
            outbox.put(batch(n, true, if n % 2 == 0 { "even" } else { "odd" }));
        }
        assert_eq!(outbox.waiting.len(), 3);
        assert_eq!(taken(&mut outbox), [(999, 1), (1000, 2)]);
    }

    #[test]
    fn a_poke_without_a_receipt_is_sent_again_and_nothing_else_is() {
        let mut outbox = Outbox::default();
        outbox.put(batch(1, true, "a"));
        outbox.put(batch(2, false, "a"));
        outbox.put(batch(3, true, "b"));
        assert_eq!(taken(&mut outbox), [(1, 1), (2, 1), (3, 1)]);
        outbox.acknowledge(1);
        outbox.put(batch(4, false, "a"));
        outbox.requeue_unacknowledged();
        assert_eq!(taken(&mut outbox), [(3, 1), (4, 1)]);
        outbox.requeue_unacknowledged();
        outbox.put(batch(5, true, "b"));
        assert_eq!(taken(&mut outbox), [(3, 1)]);
        outbox.acknowledge(u64::MAX);
        assert!(outbox.is_empty());
    }

    #[test]
    fn batches_in_flight_are_bounded() {
        let mut outbox = Outbox::default();
        let mut sent = 0;
        for n in 0..100 {
            outbox.put(batch(n, n % 2 == 0, &format!("r{n}")));
            sent += taken(&mut outbox).len();
        }
        assert_eq!((sent, outbox.sent.len()), (SENT_MAX, SENT_MAX));
        // 42 pokes wait, and one batch.
        assert!(outbox.waiting.len() <= 43);
    }
}
