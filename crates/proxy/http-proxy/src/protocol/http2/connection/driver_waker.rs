//! Wakes the task that drives a connection, but only while it sleeps.

use std::task::Waker;

#[derive(Default)]
pub(super) struct DriverWaker {
    waker: Option<Waker>,
    asleep: bool,
}

impl DriverWaker {
    pub(super) fn awake(&mut self, waker: &Waker) {
        self.asleep = false;
        if !self.waker.as_ref().is_some_and(|known| known.will_wake(waker)) {
            self.waker = Some(waker.clone());
        }
    }

    pub(super) fn sleep(&mut self) {
        self.asleep = true;
    }

    pub(super) fn is_asleep(&self) -> bool {
        self.asleep
    }

    /// Returns the waker, and counts the driver as running so that it is woken once.
    pub(super) fn rouse(&mut self) -> Option<Waker> {
        self.asleep = false;
        self.waker.clone()
    }
}
