//! Tells when all of a service's open connections have gone quiet.

use super::meter::{Ended, Meter};
use model::moment::Moment;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The responses that have begun and the upgraded connections of one service.
#[derive(Default)]
pub struct Streams {
    open: AtomicU32,
    /// One of them has moved data since the last check. A flag spares each write the clock.
    moved: AtomicBool,
    /// The last check that found activity.
    active_at: Mutex<Moment>,
}

/// Counts one stream until it is dropped.
pub struct OpenStream(Arc<Streams>);

impl Streams {
    pub fn open(self: &Arc<Self>) -> OpenStream {
        self.open.fetch_add(1, Ordering::Relaxed);
        self.note_data();
        OpenStream(self.clone())
    }

    pub(crate) fn note_data(&self) {
        self.moved.store(true, Ordering::Relaxed);
    }

    /// Whether all `in_progress` requests are streams, none of which has moved data for `after`. A request that
    /// has no response yet is work. The precision is the interval between calls.
    pub fn check_quiet(&self, in_progress: u32, after: Duration, now: Moment) -> bool {
        let mut active_at = self.active_at.lock();
        let has_moved = self.moved.swap(false, Ordering::Relaxed);
        if has_moved || in_progress > self.open.load(Ordering::Relaxed) {
            *active_at = now;
        }
        in_progress > 0 && now.since(*active_at) >= after
    }
}

impl OpenStream {
    pub(crate) fn streams(&self) -> &Arc<Streams> {
        &self.0
    }
}

impl Meter for OpenStream {
    fn passed(&mut self, _bytes: usize) {
        self.0.note_data();
    }

    fn ended(&mut self, _how: Ended, _at: Instant) {}
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_and_requests_without_a_response_end_the_quiet() {
        let streams = Arc::<Streams>::default();
        let is_quiet = |in_progress, second: i64| {
            streams.check_quiet(in_progress, Duration::from_secs(10), Moment::from_unix_millis(second * 1000))
        };
        let mut stream = streams.open();
        assert_eq!([is_quiet(1, 100), is_quiet(1, 109), is_quiet(1, 110)], [false, false, true]);
        stream.passed(1);
        assert_eq!([is_quiet(1, 111), is_quiet(1, 121)], [false, true]);
        assert_eq!(
            [is_quiet(2, 122), is_quiet(2, 200), is_quiet(1, 209), is_quiet(1, 210)],
            [false, false, false, true]
        );
        drop(stream);
        assert_eq!([is_quiet(0, 300), is_quiet(1, 400)], [false, false]);
    }
}
