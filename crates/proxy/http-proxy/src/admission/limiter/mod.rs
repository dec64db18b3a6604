//! The concurrency limiter: [`policy::admission::admit`] behind one short lock. Slots and queue positions are
//! released on drop, so a disconnected client leaks neither.

pub mod departure;

use model::moment::Moment;
use parking_lot::Mutex;
use policy::admission::admit::{Admission, Bounds, Claim, PodKey, Refused, Slot, Ticket, Verdict};
use policy::admission::pick::Rule;
use runtime::clock;
use std::future::Future;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::Notify;

/// Called when a removed pod's last request has ended.
pub type LetGo = Box<dyn Fn(PodKey) + Send + Sync>;

/// A limiter. Clones share it.
#[derive(Clone)]
pub struct Limiter {
    shared: Arc<Shared>,
}

/// Hot fields first, as in [`Admission`].
#[repr(C)]
struct Shared {
    /// Tasks in [`Limiter::await_offer`].
    watchers: AtomicUsize,
    /// A copy of [`Admission::has_errors`], which spares most responses the lock.
    has_errors: AtomicBool,
    state: Mutex<State>,
    let_go: Option<LetGo>,
    freed: Notify,
}

#[repr(C)]
struct State {
    woken: Vec<Ticket>,
    admission: Admission,
    wakers: Wakers,
}

/// Wakers by ticket number. Numbers are small, and reused only after their entry is cleared.
#[derive(Default)]
struct Wakers {
    places: Vec<Option<Waker>>,
    waiting: usize,
}

/// The capacity that the table keeps when it is empty.
const SLOTS_KEPT: usize = 1024;

impl Wakers {
    fn put(&mut self, ticket: Ticket, waker: &Waker) {
        let at = ticket.number();
        if at >= self.places.len() {
            self.places.resize(at + 1, None);
        }
        if self.places[at].replace(waker.clone()).is_none() {
            self.waiting += 1;
        }
    }

    fn take(&mut self, ticket: Ticket) -> Option<Waker> {
        let waker = self.places.get_mut(ticket.number())?.take()?;
        self.waiting -= 1;
        // Frees the memory of a past burst.
        if self.waiting == 0 && self.places.len() > SLOTS_KEPT {
            self.places = Vec::new();
        }
        Some(waker)
    }
}

/// The result of requesting a slot.
pub enum Acquisition {
    /// A slot is free.
    Go(Permit),
    Wait(Waiting),
    Refuse(Refused),
}

impl Limiter {
    /// Creates a limiter without pods.
    pub fn new(bounds: Bounds, rule: Rule, let_go: Option<LetGo>) -> Limiter {
        let state = State { admission: Admission::new(bounds, rule), wakers: Wakers::default(), woken: Vec::new() };
        let state = Mutex::new(state);
        let shared = Shared { state, let_go, watchers: 0.into(), has_errors: false.into(), freed: Notify::new() };
        Limiter { shared: Arc::new(shared) }
    }

    /// Changes the state, then wakes the requests that were granted or refused.
    pub fn update<R>(&self, change: impl FnOnce(&mut Admission, &mut Vec<Ticket>) -> R) -> R {
        let mut state = self.shared.state.lock();
        let state_ref = &mut *state;
        if state_ref.admission.depends_on_time() {
            self.advance(state_ref);
        }
        let result = change(&mut state_ref.admission, &mut state_ref.woken);
        if state_ref.admission.depends_on_time() {
            self.advance(state_ref);
        }
        if self.shared.watchers.load(Ordering::SeqCst) > 0 {
            self.shared.freed.notify_waiters();
        }
        if state_ref.woken.is_empty() {
            return result;
        }
        let State { wakers, woken, .. } = state_ref;
        let wake: Vec<Waker> = woken.drain(..).filter_map(|ticket| wakers.take(ticket)).collect();
        drop(state);
        wake.into_iter().for_each(Waker::wake);
        result
    }

    #[cold]
    fn advance(&self, state: &mut State) {
        state.admission.advance(clock::now(), &mut state.woken);
    }

    /// Like [`Limiter::update`], for a change that counts a response.
    fn note_response<R>(&self, note: impl FnOnce(&mut Admission, &mut Vec<Ticket>) -> R) -> R {
        self.update(|admission, woken| {
            let result = note(admission, woken);
            self.shared.has_errors.store(admission.has_errors(), Ordering::Relaxed);
            result
        })
    }

    pub fn read<R>(&self, look: impl FnOnce(&Admission) -> R) -> R {
        look(&self.shared.state.lock().admission)
    }

    /// Waits until a slot is free, and returns the number of free slots without taking one. It also returns 1 once it
    /// is the turn of a request that has been waiting at an activator `since` then. See [`Admission::is_turn_of`].
    pub async fn await_offer(&self, since: Option<Moment>) -> u64 {
        let _watcher = Watcher::of(&self.shared.watchers);
        let has_turn = |since: Moment| {
            let now = clock::now();
            self.read(|admission| admission.is_turn_of(now.since(since), now))
        };
        loop {
            let mut freed = pin!(self.shared.freed.notified());
            freed.as_mut().enable();
            match self.read(Admission::free) {
                Some(0) if since.is_some_and(has_turn) => return 1,
                Some(0) => freed.await,
                free => return free.unwrap_or(u64::MAX),
            }
        }
    }

    /// Requests a slot.
    pub fn ask(&self) -> Acquisition {
        self.ask_at(clock::now())
    }

    /// Requests a slot for a request that arrived at `at`.
    pub fn ask_at(&self, at: Moment) -> Acquisition {
        let draw = fastrand::u64(..);
        let verdict = self.shared.state.lock().admission.ask(at, draw);
        self.acquisition(verdict)
    }

    /// [`Limiter::ask_at`] with fairness among clients. `client` is called only if no slot is free.
    #[inline]
    pub fn ask_for(&self, at: Moment, client: impl FnOnce() -> IpAddr) -> Acquisition {
        let draw = fastrand::u64(..);
        let slot = self.shared.state.lock().admission.try_take(at, draw);
        match slot {
            Some(slot) => Acquisition::Go(self.permit(slot)),
            None => self.queue_for(client(), at, draw),
        }
    }

    #[inline(never)]
    fn queue_for(&self, client: IpAddr, at: Moment, draw: u64) -> Acquisition {
        self.acquisition(self.update(|admission, woken| admission.ask_for(client, at, draw, woken)))
    }

    /// See [`Admission::ask_pinned_for`]. `client` is called under the lock.
    pub fn ask_pinned(&self, pod: PodKey, at: Moment, client: impl FnOnce() -> Option<IpAddr>) -> Option<Acquisition> {
        let verdict = self.update(|admission, woken| admission.ask_pinned_for(client, pod, at, woken))?;
        Some(self.acquisition(verdict))
    }

    /// See [`Admission::ask_first`].
    pub fn ask_first(&self, at: Moment) -> Acquisition {
        let verdict = self.shared.state.lock().admission.ask_first(at);
        self.acquisition(verdict)
    }

    /// See [`Admission::begin_polling`].
    pub fn begin_polling(&self) -> Vec<PodKey> {
        self.shared.state.lock().admission.begin_polling()
    }

    /// See [`Admission::continue_polling`].
    pub fn continue_polling(&self, pod: PodKey) -> Option<Duration> {
        self.shared.state.lock().admission.continue_polling(pod, clock::now())
    }

    /// See [`Admission::pin_to_new_pod`].
    pub fn pin_to_new_pod(&self, capacity: Option<u32>, at: Moment) -> Permit {
        let slot = self.shared.state.lock().admission.pin_to_new_pod(capacity, at);
        self.permit(slot)
    }

    fn acquisition(&self, verdict: Verdict) -> Acquisition {
        match verdict {
            Verdict::Go(slot) => Acquisition::Go(self.permit(slot)),
            Verdict::Wait(ticket) => Acquisition::Wait(Waiting { limiter: self.clone(), ticket: Some(ticket) }),
            Verdict::Refuse(why) => Acquisition::Refuse(why),
        }
    }

    /// A slot if one is free now; never waits.
    pub fn try_take(&self) -> Option<Permit> {
        let slot = self.shared.state.lock().admission.try_take(clock::now(), fastrand::u64(..))?;
        Some(self.permit(slot))
    }

    /// A slot on the direct path, where pods keep their own limits.
    pub fn take_beyond_limit(&self) -> Option<Permit> {
        let slot = self.shared.state.lock().admission.take_beyond_limit(clock::now(), fastrand::u64(..))?;
        Some(self.permit(slot))
    }

    fn permit(&self, slot: Slot) -> Permit {
        Permit { limiter: self.clone(), slot: Some(slot), pod: slot.pod }
    }

    fn release(&self, slot: Slot) {
        if self.update(|admission, woken| admission.release(slot, woken)) {
            self.notify_dropped(slot.pod);
        }
    }

    fn notify_dropped(&self, pod: PodKey) {
        if let Some(tell) = &self.shared.let_go {
            tell(pod);
        }
    }
}

/// Why a pod gave a request back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequeueCause {
    /// The pod is gone, or did not accept the connection in time. The limiter holds nothing against it.
    Gone,
    /// Other activators have filled it: see [`Admission::note_full`].
    Full,
    /// The pod is ejected until it is resumed.
    Ejected,
}

struct Watcher<'a>(&'a AtomicUsize);

impl Watcher<'_> {
    fn of(count: &AtomicUsize) -> Watcher<'_> {
        count.fetch_add(1, Ordering::SeqCst);
        Watcher(count)
    }
}

impl Drop for Watcher<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A slot at a pod, released on drop.
pub struct Permit {
    limiter: Limiter,
    slot: Option<Slot>,
    pod: PodKey,
}

impl Permit {
    /// The pod to go to.
    pub fn pod(&self) -> PodKey {
        self.pod
    }

    pub fn is_pinned(&self) -> bool {
        self.slot.is_some_and(|slot| slot.is_pinned())
    }

    /// Returns whether the request could get a slot at another pod now.
    pub fn has_alternative(&self) -> bool {
        !self.is_pinned() && self.limiter.read(|admission| admission.has_free_pod_besides(self.pod))
    }

    /// Moves the slot into a new permit.
    pub fn take(&mut self) -> Permit {
        Permit { limiter: self.limiter.clone(), slot: self.slot.take(), pod: self.pod }
    }

    /// See [`Admission::note_success`].
    #[inline]
    pub fn note_success(&self) {
        if self.limiter.shared.has_errors.load(Ordering::Relaxed) {
            self.limiter.note_response(|admission, woken| admission.note_success(self.pod, woken));
        }
    }

    /// See [`Admission::note_refusal`].
    pub fn note_refusal(&self) {
        self.limiter.note_response(|admission, woken| admission.note_refusal(self.pod, woken));
    }

    /// See [`Admission::note_error`]. Any [`Limiter::update`] advances the time.
    pub fn note_error(&self) -> Option<Duration> {
        self.limiter.note_response(|admission, _| admission.note_error(self.pod, clock::now()))
    }

    /// Exchanges the slot for one at `pod`, if that has a free one.
    pub fn prefer(&mut self, pod: PodKey) {
        if pod == self.pod {
            return;
        }
        if let Some(slot) = self.slot.and_then(|slot| self.limiter.shared.state.lock().admission.take_at(pod, slot)) {
            *self = self.limiter.permit(slot);
        }
    }

    /// Requeues the request at its old position after a handback. It stays pinned only to a pod that is merely full.
    pub fn requeue(mut self, why: RequeueCause) -> Waiting {
        let limiter = self.limiter.clone();
        let ticket = self.slot.take().map(|slot| {
            let (ticket, held) = limiter.update(|admission, woken| {
                match why {
                    RequeueCause::Gone => {}
                    RequeueCause::Full => admission.note_full(slot.pod),
                    RequeueCause::Ejected => admission.suspend_pod(slot.pod),
                }
                let ticket = match slot.is_pinned() && why == RequeueCause::Full {
                    true => admission.hand_back_pinned(slot, woken),
                    false => admission.hand_back(slot, woken),
                };
                (ticket, admission.holds(slot.pod))
            });
            if !held {
                limiter.notify_dropped(slot.pod);
            }
            ticket
        });
        Waiting { limiter, ticket }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            self.limiter.release(slot);
        }
    }
}

/// A queued request. Dropping it leaves the queue.
pub struct Waiting {
    limiter: Limiter,
    ticket: Option<Ticket>,
}

impl Waiting {
    pub fn is_pinned(&self) -> bool {
        self.ticket.is_some_and(|ticket| self.limiter.read(|admission| admission.is_pinned(ticket)))
    }

    /// See [`Admission::identify`].
    pub fn identify(&self, client: IpAddr) {
        if let Some(ticket) = self.ticket {
            self.limiter.shared.state.lock().admission.identify(ticket, client);
        }
    }
}

impl Future for Waiting {
    type Output = Result<Permit, Refused>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(ticket) = self.ticket else { return Poll::Ready(Err(Refused::RevisionRemoved)) };
        let claim = {
            let mut state = self.limiter.shared.state.lock();
            let claim = state.admission.claim(ticket);
            if claim == Claim::Pending {
                state.wakers.put(ticket, cx.waker());
                return Poll::Pending;
            }
            state.wakers.take(ticket);
            claim
        };
        self.ticket = None;
        Poll::Ready(match claim {
            Claim::Go(slot) => Ok(self.limiter.permit(slot)),
            Claim::Refused(why) => Err(why),
            Claim::Pending => return Poll::Pending,
        })
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket.take() {
            self.limiter.shared.state.lock().wakers.take(ticket);
            if let Some(pod) = self.limiter.update(|admission, woken| admission.abandon(ticket, woken)) {
                self.limiter.notify_dropped(pod);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { waiting_max: 100, places_max: usize::MAX };

    fn one_slot() -> (Limiter, PodKey) {
        let limiter = Limiter::new(BOUNDS, Rule::FirstFree, None);
        let pod = limiter.update(|admission, woken| admission.add_pod(Some(1), woken));
        (limiter, pod)
    }

    fn go(asked: Acquisition) -> Permit {
        match asked {
            Acquisition::Go(permit) => permit,
            _ => panic!("a slot is free"),
        }
    }

    fn wait(asked: Acquisition) -> Waiting {
        match asked {
            Acquisition::Wait(waiting) => waiting,
            _ => panic!("no slot is free"),
        }
    }

    fn counts(limiter: &Limiter) -> (usize, usize) {
        limiter.read(|admission| (admission.running(), admission.waiting()))
    }

    #[tokio::test]
    async fn waiters_are_served_in_order_by_hand_over() {
        let (limiter, _) = one_slot();
        let first = go(limiter.ask());
        let (send, mut served) = tokio::sync::mpsc::unbounded_channel();
        for n in 0..20 {
            let waiting = wait(limiter.ask());
            let send = send.clone();
            tokio::spawn(async move {
                let permit = waiting.await.unwrap();
                send.send(n).unwrap();
                tokio::task::yield_now().await;
                drop(permit);
            });
        }
        drop((first, send));
        let mut order = Vec::new();
        while let Some(n) = served.recv().await {
            order.push(n);
        }
        assert_eq!(order, (0..20).collect::<Vec<_>>());
        assert_eq!(counts(&limiter), (0, 0));
    }

    #[tokio::test]
    async fn a_client_that_leaves_in_any_state_gives_its_place_back() {
        let (limiter, _) = one_slot();
        let held = go(limiter.ask());
        let queued = wait(limiter.ask());
        let granted = wait(limiter.ask());
        drop(queued);
        assert_eq!(counts(&limiter), (1, 1));
        drop(held);
        assert_eq!(counts(&limiter), (1, 0));
        drop(granted);
        assert_eq!(counts(&limiter), (0, 0));
        assert!(limiter.try_take().is_some());
    }

    #[tokio::test]
    async fn the_last_request_of_a_removed_pod_is_reported() {
        let (send, receive) = std::sync::mpsc::channel();
        let limiter = Limiter::new(BOUNDS, Rule::FirstFree, Some(Box::new(move |pod| send.send(pod).unwrap())));
        let pod = limiter.update(|admission, woken| admission.add_pod(Some(1), woken));
        let permit = go(limiter.ask());
        assert!(!limiter.update(|admission, _| admission.remove_pod(pod)));
        assert!(receive.try_recv().is_err());
        drop(permit);
        assert_eq!(receive.try_recv(), Ok(pod));
    }

    #[tokio::test]
    async fn a_removed_pod_is_reported_when_its_last_slot_was_never_used() {
        let (send, receive) = std::sync::mpsc::channel();
        let limiter = Limiter::new(BOUNDS, Rule::FirstFree, Some(Box::new(move |pod| send.send(pod).unwrap())));
        for leave_unclaimed in [true, false] {
            let pod = limiter.update(|admission, woken| admission.add_pod(Some(1), woken));
            let first = go(limiter.ask());
            let second = wait(limiter.ask());
            drop(first);
            assert!(!limiter.update(|admission, _| admission.remove_pod(pod)));
            let _place = if leave_unclaimed {
                drop(second);
                None
            } else {
                Some(second.await.unwrap().requeue(RequeueCause::Gone))
            };
            assert_eq!(receive.try_recv(), Ok(pod));
        }
    }

    #[tokio::test]
    async fn a_watcher_is_notified_of_a_free_slot_and_takes_none() {
        let (limiter, _) = one_slot();
        assert_eq!(limiter.await_offer(None).await, 1);
        let held = go(limiter.ask());
        let queued = wait(limiter.ask());
        let watching = tokio::spawn({
            let limiter = limiter.clone();
            async move { limiter.await_offer(None).await }
        });
        tokio::task::yield_now().await;
        drop(held);
        tokio::task::yield_now().await;
        assert!(!watching.is_finished(), "it is another's");
        drop(queued.await.unwrap());
        assert_eq!(watching.await.unwrap(), 1);
        assert_eq!((counts(&limiter), limiter.shared.watchers.load(Ordering::SeqCst)), ((0, 0), 0));
    }

    #[tokio::test]
    async fn a_request_handed_back_by_an_ejected_pod_waits_for_its_return() {
        let (limiter, pod) = one_slot();
        let mut waiting = go(limiter.ask()).requeue(RequeueCause::Ejected);
        assert!(limiter.try_take().is_none());
        let pending = std::future::poll_fn(|cx| Poll::Ready(Pin::new(&mut waiting).poll(cx).is_pending())).await;
        assert!(pending);
        limiter.update(|admission, woken| admission.resume_pod(pod, woken));
        assert_eq!(waiting.await.map(|permit| permit.pod()), Ok(pod));
    }
}
