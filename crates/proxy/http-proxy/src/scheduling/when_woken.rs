//! Spares a task that wakes often from polling a future that rarely does, such as a timeout or a shutdown.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Polls `future` at first, and then only after its own waker has been woken.
pub(crate) async fn when_woken<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let mut current: Option<Arc<Signal>> = None;
    poll_fn(|cx| {
        let signal = match &mut current {
            Some(signal) if signal.task.will_wake(cx.waker()) => signal,
            other => other.insert(Arc::new(Signal { is_woken: AtomicBool::new(true), task: cx.waker().clone() })),
        };
        // The load comes first because it is cheaper than the swap, and nearly always false.
        if !signal.is_woken.load(Ordering::Relaxed) || !signal.is_woken.swap(false, Ordering::Acquire) {
            return Poll::Pending;
        }
        future.as_mut().poll(&mut Context::from_waker(&Waker::from(signal.clone())))
    })
    .await
}

/// The inner future's waker.
struct Signal {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::{Cell, RefCell};

    fn task() -> (Arc<Signal>, Waker) {
        let task = Arc::new(Signal { is_woken: AtomicBool::new(false), task: Waker::noop().clone() });
        (task.clone(), Waker::from(task))
    }

    #[test]
    fn the_future_is_polled_once_per_wake_up_and_wakes_the_newest_task() {
        let polls = Cell::new(0);
        let stored = RefCell::new(Waker::noop().clone());
        let mut future = pin!(when_woken(poll_fn(|cx| {
            polls.set(polls.get() + 1);
            stored.replace(cx.waker().clone());
            Poll::<()>::Pending
        })));
        let mut polls_after_three = |waker: &Waker| {
            for _ in 0..3 {
                assert!(future.as_mut().poll(&mut Context::from_waker(waker)).is_pending());
            }
            polls.take()
        };
        for (task, waker) in [task(), task()] {
            assert_eq!(polls_after_three(&waker), 1);
            assert_eq!(polls_after_three(&waker), 0);
            stored.borrow().wake_by_ref();
            assert!(task.is_woken.load(Ordering::Relaxed));
            assert_eq!(polls_after_three(&waker), 1);
        }
    }

    #[tokio::test]
    async fn a_future_that_wakes_itself_while_it_is_polled_goes_on() {
        let mut left = 3;
        let countdown = poll_fn(|cx| {
            left -= 1;
            cx.waker().wake_by_ref();
            if left == 0 { Poll::Ready("done") } else { Poll::Pending }
        });
        assert_eq!(when_woken(countdown).await, "done");
    }
}
