//! The tasks to wake on a one-time event. It stores only a waker for each, because many idle
//! connections wait on it.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;

/// Those who wait to be told.
#[derive(Default)]
pub(crate) struct WakerSet {
    told: AtomicBool,
    places: Mutex<Places>,
}

#[derive(Default)]
struct Places {
    all: Vec<Place>,
    /// The first that is free.
    free: Option<u32>,
}

enum Place {
    /// And the next that is.
    Free(Option<u32>),
    Taken(Waker),
}

impl WakerSet {
    /// Wakes them all. Whoever comes later is told at once.
    pub(crate) fn tell(&self) {
        let all = {
            let mut places = self.places.lock();
            self.told.store(true, Ordering::Release);
            std::mem::take(&mut *places).all
        };
        for place in all {
            if let Place::Taken(waker) = place {
                waker.wake();
            }
        }
    }

    fn is_told(&self) -> bool {
        self.told.load(Ordering::Acquire)
    }

    /// `None`: all have been told.
    fn join(&self, waker: &Waker) -> Option<u32> {
        let mut places = self.places.lock();
        if self.is_told() {
            return None;
        }
        let taken = Place::Taken(waker.clone());
        let Some(at) = places.free else {
            let at = u32::try_from(places.all.len()).ok()?;
            places.all.push(taken);
            return Some(at);
        };
        if let Place::Free(next) = std::mem::replace(&mut places.all[at as usize], taken) {
            places.free = next;
        }
        Some(at)
    }

    fn leave(&self, at: u32) {
        let mut places = self.places.lock();
        let next = places.free;
        // Nobody has a place any more once all were told.
        if let Some(place) = places.all.get_mut(at as usize) {
            *place = Place::Free(next);
            places.free = Some(at);
        }
    }
}

/// One of them: a task, which is woken by the same waker all its life.
pub(crate) struct Registration<'o> {
    among: &'o WakerSet,
    place: Option<u32>,
}

impl Registration<'_> {
    pub(crate) fn new(among: &WakerSet) -> Registration<'_> {
        Registration { among, place: None }
    }

    /// False once it was told. Else it is woken when it is.
    pub(crate) fn waits(&mut self, waker: &Waker) -> bool {
        if self.place.is_none() {
            self.place = self.among.join(waker);
        }
        self.place.is_some() && !self.among.is_told()
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        if let Some(at) = self.place {
            self.among.leave(at);
        }
    }
}

/// Tells them when it is dropped.
pub(crate) struct Teller<'o>(pub(crate) &'o WakerSet);

impl Drop for Teller<'_> {
    fn drop(&mut self) {
        self.0.tell();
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
    fn who_is_there_is_woken_once_who_left_is_not_and_who_comes_late_is_told() {
        let (woken, all) = (Arc::<Woken>::default(), WakerSet::default());
        let waker = Waker::from(woken.clone());
        let mut waiting: Vec<Registration<'_>> = (0..100).map(|_| Registration::new(&all)).collect();
        for _ in 0..2 {
            assert!(waiting.iter_mut().all(|one| one.waits(&waker)));
        }
        let mut at = 0;
        waiting.retain(|_| {
            at += 1;
            at % 3 == 0
        });
        // In places that were left.
        waiting.extend((0..10).map(|_| Registration::new(&all)));
        assert!(waiting.iter_mut().all(|one| one.waits(&waker)));
        assert_eq!(all.places.lock().all.len(), 100);
        drop(Teller(&all));
        assert_eq!(woken.0.load(Ordering::Relaxed), waiting.len());
        assert!(!waiting.iter_mut().any(|one| one.waits(&waker)) && !Registration::new(&all).waits(&waker));
        drop(waiting);
        all.tell();
        assert_eq!(Arc::strong_count(&woken), 2, "no waker is left but ours");
    }
}
