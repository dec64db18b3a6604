//! Shares the token reviews among callers, so that bad tokens cannot keep good ones out.

use super::Rejection;
use dashmap::DashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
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
    shared: Arc<Semaphore>,
}

/// The right to one review. Dropping it counts as a failure.
pub(super) struct Turn {
    next: OwnedMutexGuard<Instant>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Reviews {
    pub(super) fn new() -> Reviews {
        Reviews { turns: DashMap::new(), shared: Arc::new(Semaphore::new(REVIEWS_MAX)) }
    }

    pub(super) async fn turn(&self, peer: IpAddr, is_activator: bool) -> Option<Turn> {
        let turns = self.turns.entry(peer).or_insert_with(|| Arc::new(Mutex::new(Instant::now()))).clone();
        let waiting = async {
            let mut next = turns.lock_owned().await;
            if *next > Instant::now() {
                sleep_until(*next).await;
            }
            let _permit = if is_activator { None } else { self.shared.clone().acquire_owned().await.ok() };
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

impl Turn {
    /// Runs the review to its end, also if the caller gives up. Callers wait only 2 or 3 s, and a slow API server
    /// would otherwise never accept a new one.
    pub(super) async fn run(
        self,
        review: impl Future<Output = Result<(), Rejection>> + Send + 'static,
    ) -> Result<(), Rejection> {
        let task = tokio::spawn(async move {
            review.await?;
            self.passed();
            Ok(())
        });
        task.await.unwrap_or(Err(Rejection::Unavailable))
    }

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
    async fn a_slow_review_outlasts_its_caller_and_keeps_the_turn_of_its_address() {
        let reviews = Reviews::new();
        let (sender, finished) = tokio::sync::oneshot::channel();
        let review = async move {
            sleep(Duration::from_secs(8)).await;
            sender.send(()).map_err(|()| Rejection::Invalid)
        };
        let turn = reviews.turn(address(1), false).await.unwrap();
        timeout(Duration::from_secs(2), turn.run(review)).await.unwrap_err();
        assert!(reviews.turn(address(1), false).await.is_none());
        finished.await.unwrap();
        assert!(reviews.turn(address(1), false).await.is_some());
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
