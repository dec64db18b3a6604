//! The bounded channel for stat batches. Between processes, a transport task connects each half to
//! the network.

use model::stat::StatBatch;
use policy::scaling::capacity::Responses;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use tokio::sync::mpsc;

/// The channel's capacity: about a minute of reports from 16 senders.
const BATCHES_MAX: usize = 1024;

/// A batch, with the count of responses if it is a sidecar's and has one.
#[derive(Debug)]
pub struct Report {
    pub batch: StatBatch,
    pub responses: Option<Responses>,
}

/// The sending half. Clones share it.
#[derive(Clone)]
pub struct StatSink {
    batches: mpsc::UnboundedSender<Report>,
    shared: Arc<Shared>,
}

pub struct StatSource {
    batches: mpsc::UnboundedReceiver<Report>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// Queued batches that are not pokes.
    reports: AtomicUsize,
    dropped: AtomicU64,
}

/// A link within one process.
pub fn link() -> (StatSink, StatSource) {
    let (send, receive) = mpsc::unbounded_channel();
    let shared = Arc::new(Shared::default());
    (StatSink { batches: send, shared: shared.clone() }, StatSource { batches: receive, shared })
}

impl StatSink {
    /// Sends a batch without waiting. If the channel is full, a report is dropped and counted, and false is returned:
    /// it would be stale when read. Pokes are never dropped, because a request is waiting and there is at most one per
    /// revision and second.
    pub fn send(&self, batch: StatBatch) -> bool {
        self.send_report(Report { batch, responses: None })
    }

    /// See [`StatSink::send`].
    pub fn send_report(&self, report: Report) -> bool {
        if !report.batch.poke && self.shared.reports.fetch_add(1, Ordering::Relaxed) >= BATCHES_MAX {
            self.shared.reports.fetch_sub(1, Ordering::Relaxed);
            self.shared.dropped.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        // Sending fails only if the receiver is gone.
        self.batches.send(report).is_ok()
    }

    /// True while a report would be accepted. A caller that can apply backpressure checks this first.
    pub fn has_room(&self) -> bool {
        self.shared.reports.load(Ordering::Relaxed) < BATCHES_MAX
    }
}

impl StatSource {
    /// The next batch; `None` once all senders are gone.
    pub async fn next(&mut self) -> Option<StatBatch> {
        Some(self.next_report().await?.batch)
    }

    /// See [`StatSource::next`].
    pub async fn next_report(&mut self) -> Option<Report> {
        let report = self.batches.recv().await?;
        self.taken(&report.batch);
        Some(report)
    }

    /// The next batch, if one is there.
    pub fn try_next(&mut self) -> Option<StatBatch> {
        let batch = self.batches.try_recv().ok()?.batch;
        self.taken(&batch);
        Some(batch)
    }

    fn taken(&self, batch: &StatBatch) {
        if !batch.poke {
            self.shared.reports.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Batches that were dropped because the link was full.
    pub fn dropped(&self) -> u64 {
        self.shared.dropped.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::moment::Moment;

    #[tokio::test]
    async fn reports_are_bounded_and_pokes_are_never_dropped() {
        let (sink, mut source) = link();
        let batch = |poke| StatBatch { at: Moment::default(), stats: Vec::new(), poke };
        for _ in 0..BATCHES_MAX + 5 {
            sink.send(batch(false));
            sink.send(batch(true));
        }
        assert_eq!(source.dropped(), 5);
        drop(sink);
        let mut pokes = 0;
        let mut reports = 0;
        while let Some(batch) = source.next().await {
            if batch.poke { pokes += 1 } else { reports += 1 }
        }
        assert_eq!((pokes, reports), (BATCHES_MAX + 5, BATCHES_MAX));
    }
}
