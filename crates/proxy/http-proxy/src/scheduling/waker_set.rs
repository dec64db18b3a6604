//! The tasks to wake on a one-time event, and on any other. It stores only a waker for each, because many idle
//! connections wait on it.

use parking_lot::Mutex;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

#[derive(Default)]
pub(crate) struct WakerSet {
    fired: AtomicBool,
    slots: Mutex<Slots>,
}

#[derive(Default)]
struct Slots {
    all: Vec<Slot>,
    /// The head of the free list.
    free: Option<u32>,
}

enum Slot {
    /// A vacant slot, with the next in the free list.
    Free(Option<u32>),
    Taken(Waker),
}

impl WakerSet {
    /// Fires the event and wakes all tasks. Later registrations see it immediately.
    pub(crate) fn fire(&self) {
        self.fired.store(true, Ordering::Release);
        self.wake_all();
    }

    pub(crate) fn wake_all(&self) {
        for slot in &self.slots.lock().all {
            if let Slot::Taken(waker) = slot {
                waker.wake_by_ref();
            }
        }
    }

    fn has_fired(&self) -> bool {
        self.fired.load(Ordering::Acquire)
    }

    /// Registers a waker. `None` if the table is full.
    fn join(&self, waker: &Waker) -> Option<u32> {
        let mut slots = self.slots.lock();
        let taken = Slot::Taken(waker.clone());
        let Some(at) = slots.free else {
            let at = u32::try_from(slots.all.len()).ok()?;
            slots.all.push(taken);
            return Some(at);
        };
        if let Slot::Free(next) = std::mem::replace(&mut slots.all[at as usize], taken) {
            slots.free = next;
        }
        Some(at)
    }

    fn leave(&self, at: u32) {
        let mut slots = self.slots.lock();
        let next = slots.free;
        if let Some(slot) = slots.all.get_mut(at as usize) {
            *slot = Slot::Free(next);
            slots.free = Some(at);
        }
    }
}

/// One task's registration. The task must keep the same waker.
pub(crate) struct Registration<S: Deref<Target = WakerSet>> {
    among: S,
    slot: Option<u32>,
}

impl<S: Deref<Target = WakerSet>> Registration<S> {
    pub(crate) fn new(among: S) -> Registration<S> {
        Registration { among, slot: None }
    }

    /// Registers the task, and returns false once the event has fired.
    pub(crate) fn waits(&mut self, waker: &Waker) -> bool {
        if self.slot.is_none() {
            self.slot = self.among.join(waker);
        }
        self.slot.is_some() && !self.among.has_fired()
    }
}

impl<S: Deref<Target = WakerSet>> Drop for Registration<S> {
    fn drop(&mut self) {
        if let Some(at) = self.slot {
            self.among.leave(at);
        }
    }
}

/// Fires the event when dropped.
pub(crate) struct FireOnDrop<'o>(pub(crate) &'o WakerSet);

impl Drop for FireOnDrop<'_> {
    fn drop(&mut self) {
        self.0.fire();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::task::Wake;

    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn registered_tasks_are_woken_once_and_late_ones_see_the_event() {
        let woken = Arc::<Woken>::default();
        let all = WakerSet::default();
        let waker = Waker::from(woken.clone());
        let mut waiting: Vec<Registration<&WakerSet>> = (0..100).map(|_| Registration::new(&all)).collect();
        for _ in 0..2 {
            assert!(waiting.iter_mut().all(|one| one.waits(&waker)));
        }
        let mut at = 0;
        waiting.retain(|_| {
            at += 1;
            at % 3 == 0
        });
        // These reuse the vacated slots.
        waiting.extend((0..10).map(|_| Registration::new(&all)));
        assert!(waiting.iter_mut().all(|one| one.waits(&waker)));
        assert_eq!(all.slots.lock().all.len(), 100);
        drop(FireOnDrop(&all));
        assert_eq!(woken.0.load(Ordering::Relaxed), waiting.len());
        assert!(!waiting.iter_mut().any(|one| one.waits(&waker)) && !Registration::new(&all).waits(&waker));
        drop(waiting);
        all.fire();
        assert_eq!(Arc::strong_count(&woken), 2, "no waker is left but ours");
    }
}
