//! Shares the token reviews among callers, so that bad tokens cannot keep good ones out.

use dashmap::DashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until, timeout};

/// Reviews at a time, beside those of activators.
const REVIEWS_MAX: usize = 32;
/// How long an address gets no review after one that did not pass.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a call waits for its turn before it gets a retryable error.
const WAIT_MAX: Duration = Duration::from_millis(1500);

/// An address has one review at a time, and addresses are served in order.
pub(super) struct Reviews {
    /// When each address may have its next one.
    turns: DashMap<IpAddr, Arc<Mutex<Instant>>>,
    shared: Semaphore,
}

/// The right to one review. Dropping it counts as a failure, since a caller can cancel its call.
pub(super) struct Turn<'a> {
    next: OwnedMutexGuard<Instant>,
    _permit: Option<SemaphorePermit<'a>>,
}

impl Reviews {
    pub(super) fn new() -> Reviews {
        Reviews { turns: DashMap::new(), shared: Semaphore::new(REVIEWS_MAX) }
    }

    pub(super) async fn turn(&self, peer: IpAddr, is_activator: bool) -> Option<Turn<'_>> {
        let turns = self.turns.entry(peer).or_insert_with(|| Arc::new(Mutex::new(Instant::now()))).clone();
        let waiting = async {
            let mut next = turns.lock_owned().await;
            if *next > Instant::now() {
                sleep_until(*next).await;
            }
            let _permit = if is_activator { None } else { self.shared.acquire().await.ok() };
            *next = Instant::now() + PAUSE;
            Turn { next, _permit }
        };
        timeout(WAIT_MAX, waiting).await.ok()
    }

    pub(super) fn forget_idle(&self) {
        let is_due = |turns: &Mutex<Instant>| turns.try_lock().is_ok_and(|next| *next <= Instant::now());
        self.turns.retain(|_, turns| Arc::strong_count(turns) > 1 || !is_due(turns));
    }
}

impl Turn<'_> {
    pub(super) fn passed(mut self) {
        *self.next = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::task::JoinSet;
    use tokio::time::sleep;

    fn address(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    #[tokio::test(start_paused = true)]
    async fn floods_of_bad_tokens_cost_one_review_a_second_each_and_keep_nobody_out() {
        let reviews = Arc::new(Reviews::new());
        let count = Arc::new(AtomicUsize::new(0));
        let mut floods = JoinSet::new();
        for number in (0..100).flat_map(|number| [number; 8]) {
            let reviews = reviews.clone();
            let count = count.clone();
            floods.spawn(async move {
                loop {
                    if let Some(_turn) = reviews.turn(address(number), false).await {
                        count.fetch_add(1, Ordering::Relaxed);
                        sleep(Duration::from_millis(100)).await;
                    }
                }
            });
        }
        for _ in 0..10 {
            sleep(Duration::from_millis(450)).await;
            let began = Instant::now();
            reviews.turn(address(201), true).await.unwrap().passed();
            assert_eq!(began.elapsed(), Duration::ZERO);
            reviews.turn(address(200), false).await.unwrap().passed();
        }
        assert!((400..=800).contains(&count.load(Ordering::Relaxed)), "{count:?}");
        floods.shutdown().await;
        sleep(PAUSE).await;
        reviews.forget_idle();
        assert!(reviews.turns.is_empty());
    }
}
