//! The bounded queue of spans awaiting export.

use super::span::Span;
use crate::metrics::Dropped;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The queue's capacity, which is OpenTelemetry's default.
const WAITING: usize = 2048;

/// Most spans per export.
const BATCH: usize = 512;

/// The longest wait for a batch to fill.
const LINGER: Duration = Duration::from_secs(5);

/// Spans awaiting export. Overflow is dropped and counted.
pub(crate) struct SpanQueue {
    waiting: Mutex<Vec<Span>>,
    /// Notified when the queue becomes non-empty.
    begun: Notify,
    /// A batch is full.
    full: Notify,
    dropped: Arc<Dropped>,
}

/// Spans being exported. An unsettled batch is requeued on drop, so that the final flush resends a cancelled export.
pub(crate) struct Batch<'a> {
    spans: Vec<Span>,
    queue: &'a SpanQueue,
}

impl SpanQueue {
    pub(crate) fn new(dropped: Arc<Dropped>) -> SpanQueue {
        SpanQueue { waiting: Mutex::default(), begun: Notify::new(), full: Notify::new(), dropped }
    }

    pub(crate) fn push(&self, spans: Vec<Span>) {
        let mut waiting = self.waiting.lock();
        let before = waiting.len();
        let accepted = WAITING.saturating_sub(before).min(spans.len());
        let overflow = spans.len() - accepted;
        waiting.extend(spans.into_iter().take(accepted));
        drop(waiting);
        if overflow > 0 {
            self.dropped.add_spans(overflow);
        }
        if before == 0 && accepted > 0 {
            self.begun.notify_one();
        }
        if before < BATCH && before + accepted >= BATCH {
            self.full.notify_one();
        }
    }

    /// Waits until a batch is full or has lingered. No timer runs while the queue is empty.
    pub(crate) async fn ready(&self) {
        while self.waiting.lock().is_empty() {
            self.begun.notified().await;
        }
        if self.waiting.lock().len() >= BATCH {
            return;
        }
        tokio::select! {
            () = self.full.notified() => {}
            () = tokio::time::sleep(LINGER) => {}
        }
    }

    /// Removes the next batch, if any.
    pub(crate) fn take(&self) -> Option<Batch<'_>> {
        let mut waiting = self.waiting.lock();
        let count = waiting.len().min(BATCH);
        let spans: Vec<Span> = waiting.drain(..count).collect();
        (!spans.is_empty()).then_some(Batch { spans, queue: self })
    }
}

impl Batch<'_> {
    pub(crate) fn spans(&self) -> &[Span] {
        &self.spans
    }

    /// Finishes the batch, counting it as dropped unless it was `taken`.
    pub(crate) fn settle(mut self, taken: bool) {
        if !taken {
            self.queue.dropped.add_spans(self.spans.len());
        }
        self.spans.clear();
    }
}

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        if self.spans.is_empty() {
            return;
        }
        let mut waiting = self.queue.waiting.lock();
        self.spans.append(&mut waiting);
        let overflow = self.spans.len().saturating_sub(WAITING);
        self.spans.truncate(WAITING);
        self.queue.dropped.add_spans(overflow);
        *waiting = std::mem::take(&mut self.spans);
    }
}
