//! The bounded queue of unsent batches. When it is full, the oldest regular report is dropped. A poke, which announces
//! urgent load, is never dropped for lack of room.

use model::revision::RevisionId;
use model::stat::StatBatch;
use std::collections::{HashMap, VecDeque};

/// The most reports that are kept. After two minutes, the autoscaler's window has usually moved on.
const REPORTS_MAX: usize = 120;
/// The most stats in all reports together, which bounds the memory with thousands of revisions.
const STATS_MAX: usize = 65_536;

#[derive(Default)]
pub(super) struct Backlog {
    /// The regular reports and the pokes, oldest first.
    queue: VecDeque<StatBatch>,
    /// The number of regular reports in the queue.
    reports: usize,
    /// The number of stats in those reports.
    stats: usize,
    /// For each revision with a queued poke, the total request count of its later pokes. The count is added when the
    /// poke leaves the queue, which avoids a search of the queue.
    poked: HashMap<RevisionId, f64>,
    /// The number of batches dropped since the last [`Backlog::take_dropped`].
    dropped: u64,
}

impl Backlog {
    pub(super) fn push(&mut self, batch: StatBatch) {
        if batch.poke {
            self.push_poke(batch);
        } else {
            self.push_report(batch);
        }
    }

    /// Queues a poke. The stat of a revision that has a queued poke already is merged into that poke instead.
    fn push_poke(&mut self, mut poke: StatBatch) {
        for (revision, stat) in std::mem::take(&mut poke.stats) {
            match self.poked.get_mut(&revision) {
                Some(later_requests) => *later_requests += stat.request_count,
                None => poke.stats.push((revision, stat)),
            }
        }
        if !poke.stats.is_empty() {
            self.track_poke(&poke);
            self.queue.push_back(poke);
        }
    }

    /// Queues a regular report, and drops the oldest reports while there are too many. The newest always stays.
    fn push_report(&mut self, report: StatBatch) {
        self.reports += 1;
        self.stats += report.stats.len();
        self.queue.push_back(report);
        while self.reports > 1 && self.is_over_limit() {
            let Some(index) = self.queue.iter().position(|batch| !batch.poke) else { return };
            self.remove(index);
            self.dropped += 1;
        }
    }

    fn is_over_limit(&self) -> bool {
        self.reports > REPORTS_MAX || self.stats > STATS_MAX
    }

    /// Returns pokes that may not have arrived to the front of the queue.
    pub(super) fn put_back(&mut self, pokes: Vec<StatBatch>) {
        for poke in pokes.into_iter().rev() {
            self.track_poke(&poke);
            self.queue.push_front(poke);
        }
    }

    /// Removes and returns the oldest batch.
    pub(super) fn pop(&mut self) -> Option<StatBatch> {
        self.remove(0)
    }

    /// Drops everything, as Knative does with stats that it cannot send.
    pub(super) fn clear(&mut self) {
        let dropped = self.dropped + self.queue.len() as u64;
        *self = Backlog { dropped, ..Backlog::default() };
    }

    /// Returns the number of batches dropped since the last call.
    pub(super) fn take_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.dropped)
    }

    fn track_poke(&mut self, poke: &StatBatch) {
        for (revision, _) in &poke.stats {
            self.poked.entry(revision.clone()).or_insert(0.0);
        }
    }

    /// Removes and returns the batch at `index`. A poke includes the requests that were merged into it.
    fn remove(&mut self, index: usize) -> Option<StatBatch> {
        let mut batch = self.queue.remove(index)?;
        if batch.poke {
            for (revision, stat) in &mut batch.stats {
                stat.request_count += self.poked.remove(revision).unwrap_or(0.0);
            }
        } else {
            self.reports -= 1;
            self.stats -= batch.stats.len();
        }
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::moment::Moment;
    use model::stat::Stat;

    fn batch(poke: bool, revision: usize, entries: usize) -> StatBatch {
        let stat = Stat {
            pod_name: "activator".into(),
            average_concurrency: 1.0,
            average_proxied_concurrency: 0.0,
            request_count: 1.0,
            proxied_request_count: 0.0,
        };
        let of = |n: usize| RevisionId::new("ns", format!("rev-{n}"));
        let stats = (0..entries).map(|n| (of(revision + n), stat.clone())).collect();
        StatBatch { at: Moment::from_unix_millis(revision as i64), stats, poke }
    }

    fn drained(backlog: &mut Backlog) -> Vec<StatBatch> {
        std::iter::from_fn(|| backlog.pop()).collect()
    }

    #[test]
    fn overflow_drops_the_oldest_reports_and_keeps_pokes_and_order() {
        let mut backlog = Backlog::default();
        for n in 0..3 * REPORTS_MAX {
            backlog.push(batch(n % 3 == 0, n, 1));
        }
        let kept = drained(&mut backlog);
        let reports: Vec<_> = kept.iter().filter(|batch| !batch.poke).map(|batch| batch.at).collect();
        assert_eq!(kept.len() - reports.len(), REPORTS_MAX, "all pokes");
        assert_eq!(reports.len(), REPORTS_MAX);
        assert_eq!(backlog.take_dropped(), REPORTS_MAX as u64);
        assert!(kept.iter().map(|batch| batch.at).is_sorted());
        assert_eq!(*reports.last().unwrap(), Moment::from_unix_millis(3 * REPORTS_MAX as i64 - 1));
        assert!(backlog.queue.is_empty() && backlog.poked.is_empty() && (backlog.reports, backlog.stats) == (0, 0));
    }

    #[test]
    fn entries_are_bounded_but_the_newest_report_is_kept() {
        let mut backlog = Backlog::default();
        for _ in 0..5 {
            backlog.push(batch(false, 0, STATS_MAX / 2));
        }
        assert_eq!(drained(&mut backlog).len(), 2);
        backlog.push(batch(false, 0, 2 * STATS_MAX));
        assert_eq!(drained(&mut backlog).len(), 1);
    }

    #[test]
    fn queued_pokes_of_a_revision_are_merged() {
        let mut backlog = Backlog::default();
        for _ in 0..1000 {
            backlog.push(batch(true, 1, 1));
            backlog.push(batch(true, 2, 1));
        }
        let kept = drained(&mut backlog);
        assert_eq!(kept.len(), 2);
        assert_eq!((kept[0].stats[0].1.request_count, kept[0].stats[0].1.average_concurrency), (1000.0, 1.0));
        // After the poke is dequeued, the next one is not merged.
        backlog.push(batch(true, 1, 1));
        assert_eq!(drained(&mut backlog).len(), 1);
    }

    #[test]
    fn batched_pokes_are_merged_per_revision() {
        let mut backlog = Backlog::default();
        for _ in 0..1000 {
            backlog.push(batch(true, 1, 3));
            backlog.push(batch(true, 2, 3));
        }
        let kept = drained(&mut backlog);
        let counts = kept.iter().flat_map(|batch| &batch.stats).map(|(id, stat)| (&*id.name, stat.request_count));
        assert_eq!(
            counts.collect::<Vec<_>>(),
            [("rev-1", 1000.0), ("rev-2", 2000.0), ("rev-3", 2000.0), ("rev-4", 1000.0)]
        );
    }

    #[test]
    fn requeued_pokes_come_first() {
        let mut backlog = Backlog::default();
        backlog.push(batch(false, 5, 1));
        backlog.put_back(vec![batch(true, 1, 1), batch(true, 2, 1)]);
        backlog.push(batch(true, 1, 1));
        let times: Vec<_> = drained(&mut backlog).iter().map(|batch| batch.at.unix_millis()).collect();
        assert_eq!(times, [1, 2, 5]);
    }
}
