//! The retry schedule and the limits for stats that an autoscaler forwards to the replica that owns their revision.

use model::moment::Moment;
use std::collections::VecDeque;
use std::time::Duration;

/// The delay between attempts.
pub(crate) const PAUSE: Duration = Duration::from_millis(500);
/// The most attempts per item: the first attempt and 30 retries. Knative declares this limit but does not enforce it.
pub const ATTEMPTS_MAX: u32 = 31;
/// The age beyond which a stat is not forwarded, because it may be looping between replicas that disagree on the owner.
pub const AGE_MAX: Duration = Duration::from_secs(20);

/// A queued item with its retry state.
#[derive(Clone, Debug, PartialEq)]
pub struct Parcel<T> {
    /// The item to send.
    pub load: T,
    failed_attempts: u32,
    /// The time of the next attempt.
    due: Moment,
}

/// The queue of items to send to one replica, ordered by the time at which they are due.
#[derive(Clone, Debug, PartialEq)]
pub struct Outbox<T> {
    waiting: VecDeque<Parcel<T>>,
    capacity: usize,
}

/// Why an item was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GivenUp {
    /// The queue was full.
    Full,
    /// The item reached [`ATTEMPTS_MAX`].
    Attempts,
}

impl GivenUp {
    /// Returns the reason's label in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            GivenUp::Full => "full",
            GivenUp::Attempts => "attempts",
        }
    }
}

impl<T> Outbox<T> {
    /// Creates an empty queue for up to `capacity` items.
    pub fn new(capacity: usize) -> Outbox<T> {
        Outbox { waiting: VecDeque::new(), capacity: capacity.max(1) }
    }

    /// Queues an item that is due immediately. It goes ahead of the retries that are not due yet, so an undeliverable
    /// item does not block new items.
    ///
    /// # Errors
    /// [`GivenUp::Full`] if another item was dropped to make space.
    pub fn put(&mut self, item: T, now: Moment) -> Result<(), GivenUp> {
        self.insert(Parcel { load: item, failed_attempts: 0, due: now })
    }

    /// Queues an item that is due after `PAUSE`.
    ///
    /// # Errors
    /// As [`Outbox::put`].
    pub fn put_later(&mut self, item: T, now: Moment) -> Result<(), GivenUp> {
        self.insert(Parcel { load: item, failed_attempts: 0, due: now + PAUSE })
    }

    /// Removes and returns the next item that is due.
    pub fn next(&mut self, now: Moment) -> Option<Parcel<T>> {
        if self.waiting.front()?.due > now {
            return None;
        }
        self.waiting.pop_front()
    }

    /// Schedules a retry after a failed attempt.
    ///
    /// # Errors
    /// [`GivenUp::Attempts`] if the item has no attempts left, or [`GivenUp::Full`] if another item was dropped to make
    /// space.
    pub fn failed(&mut self, mut parcel: Parcel<T>, now: Moment) -> Result<(), GivenUp> {
        parcel.failed_attempts += 1;
        if parcel.failed_attempts >= ATTEMPTS_MAX {
            return Err(GivenUp::Attempts);
        }
        parcel.due = now + PAUSE;
        self.insert(parcel)
    }

    /// Returns when the next item is due.
    pub fn due(&self) -> Option<Moment> {
        self.waiting.front().map(|parcel| parcel.due)
    }

    /// Returns the number of queued items.
    pub fn queued(&self) -> usize {
        self.waiting.len()
    }

    fn insert(&mut self, parcel: Parcel<T>) -> Result<(), GivenUp> {
        let was_full = self.waiting.len() >= self.capacity;
        if was_full {
            // Retries wait at the back of the queue, and are staler than new items, so a retry is dropped first.
            // Otherwise the item at the front has waited longest.
            if self.waiting.back().is_some_and(|last| last.failed_attempts > 0) {
                self.waiting.pop_back();
            } else {
                self.waiting.pop_front();
            }
        }
        let index = self.waiting.partition_point(|other| other.due <= parcel.due);
        self.waiting.insert(index, parcel);
        if was_full { Err(GivenUp::Full) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: i64) -> Moment {
        Moment::from_unix_millis(ms)
    }

    #[test]
    fn a_stat_is_tried_each_half_second_and_given_up_in_the_end() {
        let mut outbox = Outbox::new(10);
        outbox.put("stat", ms(0)).unwrap();
        let mut attempts = Vec::new();
        for now in (0..60_000).step_by(50).map(ms) {
            while let Some(parcel) = outbox.next(now) {
                attempts.push(now.unix_millis());
                let outcome = outbox.failed(parcel, now);
                assert_eq!(outcome.is_err(), attempts.len() == 31, "{attempts:?}");
            }
        }
        let expected: Vec<i64> = (0..31).map(|n| n * 500).collect();
        assert_eq!(attempts, expected);
        assert!(outbox.waiting.is_empty() && outbox.due().is_none());
    }

    #[test]
    fn retries_do_not_block_new_items_and_are_dropped_first_when_full() {
        let mut outbox = Outbox::new(2);
        outbox.put(1, ms(0)).unwrap();
        let first = outbox.next(ms(0)).unwrap();
        outbox.failed(first, ms(0)).unwrap();
        outbox.put(2, ms(100)).unwrap();
        assert_eq!(outbox.put(3, ms(200)), Err(GivenUp::Full));
        let left: Vec<i32> = std::iter::from_fn(|| outbox.next(ms(9999))).map(|parcel| parcel.load).collect();
        assert_eq!(left, [2, 3]);
    }

    #[test]
    fn the_bound_holds_whatever_the_number() {
        let mut outbox = Outbox::new(100);
        let given_up = (0..1000).filter(|n| outbox.put(*n, ms(*n)).is_err()).count();
        assert_eq!((given_up, outbox.queued()), (900, 100));
        assert_eq!(outbox.next(ms(1000)).map(|parcel| parcel.load), Some(900), "the newest are kept");
    }
}
