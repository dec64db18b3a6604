//! The cap that earlier releases put on scaling up after a *jump* in the arrival rate.
//!
//! After a jump, requests queue until new pods are ready. Counting that queue as load would order far too many pods.
//! The queue is therefore *discounted*: the load is capped at the arrival rate times the service time, plus a margin.
//! A queue that is *stuck*, because it does not shrink, counts as load again.
//!
//! The current evaluation does not use this cap. The released `evaluate` takes an [`Overload`] only to keep the current
//! evaluation's backlog in it.

pub use crate::scaling::wish_bounds::WishBounds;

use crate::load::window::DelayWindow;
use crate::scaling::backlog::Backlog;
use model::moment::Moment;
use std::time::Duration;

/// Headroom over the capacity that arrivals need, which drains the queue.
const MARGIN: f64 = 1.2;
/// The arrival rate has jumped if, in either of the last two seconds, it was below this fraction of the current rate.
const JUMP_FRACTION: f64 = 0.6;
/// Rates within this factor of each other count as unchanged.
const SAME_RATE: f64 = 1.25;
/// Half-life of the service-time estimate, in seconds.
const HALF_LIFE: f64 = 60.0;
/// The service time is not sampled for this many seconds after a queue was discounted.
const SETTLING_SECONDS: i64 = 5;
/// Completed requests needed for a service-time estimate.
const COMPLETED_MIN: f64 = 1.0;
/// A queue that does not shrink for this many seconds, with no pod starting, counts as load.
const STUCK_SECONDS: u32 = 10;
/// The limit that replaces [`STUCK_SECONDS`] once the arrival rate has fallen again. It applies even while pods start.
const STUCK_SECONDS_AFTER_BURST: u32 = 3;
/// A gap of more seconds than this resets the jump detection.
const GAP_MAX: i64 = 10;

/// One second of a revision, as it was reported.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Second {
    /// The Unix second.
    pub index: i64,
    /// Requests in progress on average, waiting ones included.
    pub inside: f64,
    /// Requests that arrived.
    pub arrived: f64,
}

/// A revision's serving capacity.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Capacity {
    /// Concurrent requests that the ready pods can serve in total.
    pub slots: f64,
    /// The total target load of the ready pods.
    pub carried: f64,
    /// The number of pods that are starting.
    pub starting: u32,
    /// Load that one pod should carry.
    pub target: f64,
}

/// A step up in the arrival rate, in requests per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Jump {
    /// The rate in the first second after the step.
    pub first: f64,
    /// The highest rate since.
    pub most: f64,
}

/// An [`Overload`]'s state, for persistence.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedOverload {
    /// The last two seconds, the older one first.
    pub last: [Option<Second>; 2],
    /// Request-seconds spent at pods, exponentially decayed.
    pub served: f64,
    /// Completed requests, exponentially decayed.
    pub ended: f64,
    /// The current step in the arrival rate, if any.
    pub jump: Option<Jump>,
    /// Consecutive seconds in which the queue did not shrink.
    pub stuck: u32,
    /// The last second whose queue was discounted.
    pub left_out: Option<i64>,
    /// The candidates for the stable window's maximum. Each is a Unix second, and the number of pods that this second
    /// needed with the queue discounted.
    pub stable: Vec<(i64, i32)>,
    /// The same for the panic window.
    pub panic: Vec<(i64, i32)>,
}

/// Tracks a revision's arrival rate, service time and queue. [`SavedOverload`] describes the fields, under their
/// released names.
#[derive(Clone, Debug, PartialEq)]
pub struct Overload {
    recent_seconds: [Option<Second>; 2],
    request_seconds: f64,
    completed_requests: f64,
    jump: Option<Jump>,
    stuck_seconds: u32,
    stable_pods: DelayWindow,
    panic_pods: DelayWindow,
    last_discounted: Option<i64>,
    stable_length: Duration,
    /// The state of the current evaluation, which uses none of the other fields.
    pub(super) backlog: Option<Box<Backlog>>,
}

impl Overload {
    /// Starts without history, for windows of these lengths.
    pub fn new(stable: Duration, panic: Duration) -> Overload {
        Overload {
            recent_seconds: [None; 2],
            request_seconds: 0.0,
            completed_requests: 0.0,
            jump: None,
            stuck_seconds: 0,
            stable_pods: DelayWindow::new(stable, Duration::from_secs(1)),
            panic_pods: DelayWindow::new(panic, Duration::from_secs(1)),
            last_discounted: None,
            stable_length: stable,
            backlog: None,
        }
    }

    /// Returns the state to persist.
    pub fn save(&self) -> SavedOverload {
        SavedOverload {
            last: self.recent_seconds,
            served: self.request_seconds,
            ended: self.completed_requests,
            jump: self.jump,
            stuck: self.stuck_seconds,
            left_out: self.last_discounted,
            stable: self.stable_pods.values(),
            panic: self.panic_pods.values(),
        }
    }

    /// Restores saved state for windows of these lengths.
    pub fn restore(stable: Duration, panic: Duration, saved: &SavedOverload) -> Overload {
        let empty = Overload::new(stable, panic);
        Overload {
            recent_seconds: saved.last,
            request_seconds: saved.served,
            completed_requests: saved.ended,
            jump: saved.jump,
            stuck_seconds: saved.stuck,
            last_discounted: saved.left_out,
            stable_pods: empty.stable_pods.with_values(&saved.stable),
            panic_pods: empty.panic_pods.with_values(&saved.panic),
            stable_length: stable,
            backlog: None,
        }
    }

    /// Changes the window lengths.
    pub fn resize(&mut self, stable: Duration, panic: Duration) {
        self.stable_pods.resize(stable);
        self.panic_pods.resize(panic);
        self.stable_length = stable;
    }

    /// Frees expired values.
    pub fn release(&mut self, now: Moment) {
        self.stable_pods.release(now);
        self.panic_pods.release(now);
    }

    pub fn heap_bytes(&self) -> usize {
        self.stable_pods.heap_bytes() + self.panic_pods.heap_bytes()
    }

    /// Returns the Unix second that [`Overload::see`] expects next.
    pub fn next(&self) -> Option<i64> {
        self.recent_seconds[1].map(|last| last.index + 1)
    }

    /// Records a completed second, unless it is already recorded.
    pub fn see(&mut self, second: Second, capacity: &Capacity) {
        if self.next().is_some_and(|next| second.index < next) {
            return;
        }
        if self.next().is_some_and(|next| second.index - next > GAP_MAX) {
            self.recent_seconds = [None; 2];
            self.jump = None;
            self.stuck_seconds = 0;
        }
        self.learn_service_time(&second, capacity);
        self.track_jump(second.arrived);
        self.end_jump_if_stuck(&second, capacity);

        let has_queue = second.inside > capacity.slots;
        let load = self.discounted_load(second.index, second.inside, capacity);
        if load < second.inside {
            self.last_discounted = Some(second.index);
        } else if !has_queue && self.is_burst_over(&second) {
            self.jump = None;
        }
        let at = Moment::from_unix_millis(second.index.saturating_mul(1000));
        let pods = pods_for(load, capacity);
        self.stable_pods.record(at, pods);
        self.panic_pods.record(at, pods);
        self.recent_seconds = [self.recent_seconds[1], Some(second)];
    }

    /// Returns the caps for the Unix second `index`, given its `concurrency` so far.
    ///
    /// There are no caps unless a queue was discounted within the stable window.
    pub fn bounds(&self, index: i64, concurrency: f64, capacity: &Capacity) -> Option<WishBounds> {
        let window = i64::try_from(self.stable_length.as_secs()).unwrap_or(i64::MAX);
        let last_discounted = self.last_discounted?;
        if index.saturating_sub(last_discounted) > window {
            return None;
        }
        let pods = pods_for(self.discounted_load(index, concurrency, capacity), capacity);
        Some(WishBounds { stable: pods.max(self.stable_pods.largest()?), panic: pods.max(self.panic_pods.largest()?) })
    }

    /// Returns `concurrency`, with the queue discounted if requests are queued after a jump, or were a second ago.
    fn discounted_load(&self, index: i64, concurrency: f64, capacity: &Capacity) -> f64 {
        let has_queue = concurrency > capacity.slots;
        let was_just_discounted = self.last_discounted == Some(index.saturating_sub(1));
        if (has_queue || was_just_discounted)
            && let Some(jump) = self.jump
            && let Some(service_time) = self.service_time()
        {
            // By Little's law, the arrival rate times the service time is the concurrency without a queue.
            let needed = jump.most * service_time * MARGIN;
            return concurrency.min(needed.max(capacity.carried));
        }
        concurrency
    }

    /// Returns the mean service time in seconds, once enough requests have completed.
    fn service_time(&self) -> Option<f64> {
        if self.completed_requests >= COMPLETED_MIN {
            Some(self.request_seconds / self.completed_requests)
        } else {
            None
        }
    }

    /// Updates the service-time estimate from a second without a queue.
    fn learn_service_time(&mut self, second: &Second, capacity: &Capacity) {
        // Samples taken while a queue grows or drains are unreliable.
        let is_settling = self.last_discounted.is_some_and(|index| second.index - index < SETTLING_SECONDS);
        if is_settling || second.inside > capacity.slots {
            return;
        }
        let decay = 0.5_f64.powf(1.0 / HALF_LIFE);
        self.request_seconds *= decay;
        self.completed_requests *= decay;
        let [Some(before_last), Some(last)] = self.recent_seconds else { return };
        let growth = concurrency_at_end(&last, second) - concurrency_at_end(&before_last, &last);
        self.request_seconds += second.inside.max(0.0);
        // Completions are not reported, but equal the arrivals minus the growth in concurrency. That estimate may be
        // negative. It is not clamped, so that the errors of adjacent seconds cancel.
        self.completed_requests += second.arrived - growth;
    }

    /// Continues the current jump, unless the arrival rate has risen above it. Otherwise tests for a new jump.
    fn track_jump(&mut self, arrived: f64) {
        if let Some(jump) = &mut self.jump
            && arrived <= jump.first * SAME_RATE
        {
            jump.most = jump.most.max(arrived);
            return;
        }
        let recent_rates = self.recent_seconds.iter().flatten().map(|last| last.arrived);
        let lowest = recent_rates.fold(f64::INFINITY, f64::min);
        let has_jumped = arrived > 0.0 && lowest < arrived * JUMP_FRACTION;
        self.jump = has_jumped.then_some(Jump { first: arrived, most: arrived });
    }

    /// Counts the seconds for which the queue has been stuck, and ends the jump after too many.
    ///
    /// A burst's queue shrinks afterwards. Closed-loop clients wait for each response, so their queue stays.
    fn end_jump_if_stuck(&mut self, second: &Second, capacity: &Capacity) {
        let has_queue = second.inside > capacity.slots;
        let has_shrunk = self.recent_seconds[1].is_some_and(|last| second.inside < last.inside);
        let is_burst_over = self.is_burst_over(second);
        let should_shrink = is_burst_over || capacity.starting == 0;
        self.stuck_seconds = if has_queue && should_shrink && !has_shrunk { self.stuck_seconds + 1 } else { 0 };
        let limit = if is_burst_over { STUCK_SECONDS_AFTER_BURST } else { STUCK_SECONDS };
        if self.stuck_seconds > limit {
            self.jump = None;
        }
    }

    /// Returns whether the arrival rate has fallen again since the jump.
    fn is_burst_over(&self, second: &Second) -> bool {
        self.jump.is_some_and(|jump| second.arrived * SAME_RATE < jump.first)
    }
}

/// Extrapolates the concurrency at the end of `second` from its average and that of the `previous` second.
fn concurrency_at_end(previous: &Second, second: &Second) -> f64 {
    second.inside + (second.inside - previous.inside) / 2.0
}

fn pods_for(load: f64, capacity: &Capacity) -> i32 {
    // `as` saturates, and maps NaN to 0.
    (load / capacity.target).ceil() as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    const TARGET: f64 = 7.0;

    fn capacity(ready: u32, starting: u32) -> Capacity {
        Capacity { slots: f64::from(ready) * 10.0, carried: f64::from(ready) * TARGET, starting, target: TARGET }
    }

    /// Simulates seconds `from..to` with `arrivals` one-second requests in each.
    fn course(of: &mut Overload, from: i64, to: i64, inside: &mut f64, arrivals: f64, pods: &Capacity) {
        for index in from..to {
            let before = *inside;
            *inside += arrivals - inside.min(pods.slots);
            of.see(Second { index, inside: (before + *inside) / 2.0, arrived: arrivals }, pods);
        }
    }

    fn settled() -> (Overload, f64) {
        let mut of = Overload::new(Duration::from_secs(60), Duration::from_secs(6));
        let mut inside = 7.0;
        course(&mut of, 0, 100, &mut inside, 7.0, &capacity(1, 0));
        (of, inside)
    }

    #[test]
    fn steady_load_is_never_bounded() {
        let (of, inside) = settled();
        assert_eq!(of.bounds(100, inside, &capacity(1, 0)), None);
    }

    #[test]
    fn after_a_jump_the_queue_is_left_out() {
        let (mut of, mut inside) = settled();
        course(&mut of, 100, 120, &mut inside, 70.0, &capacity(1, 9));
        assert!(inside > 1000.0);
        let bounds = of.bounds(120, inside, &capacity(1, 9)).unwrap();
        assert!((10..=13).contains(&bounds.panic) && bounds.stable == bounds.panic, "{bounds:?}");
        // The jump is over, the queue is not.
        course(&mut of, 120, 125, &mut inside, 7.0, &capacity(1, 9));
        assert!(of.bounds(125, inside, &capacity(1, 9)).unwrap().panic <= 13);
    }

    #[test]
    fn arrivals_that_go_on_rising_count_in_full() {
        let (mut of, mut inside) = settled();
        for second in 0..20 {
            let arrivals = 7.0 + 6.0 * second as f64;
            course(&mut of, 100 + second, 101 + second, &mut inside, arrivals, &capacity(1, 9));
        }
        let bound = of.bounds(120, inside, &capacity(1, 9)).map_or(i32::MAX, |bounds| bounds.panic);
        assert!(f64::from(bound) >= (inside / TARGET).ceil(), "{bound} of {inside}");
    }

    #[test]
    fn a_queue_that_stays_though_no_pod_is_on_its_way_is_load() {
        let (mut of, mut inside) = settled();
        course(&mut of, 100, 130, &mut inside, 70.0, &capacity(1, 0));
        let bound = of.bounds(130, inside, &capacity(1, 0)).map_or(i32::MAX, |bounds| bounds.panic);
        assert!(f64::from(bound) >= (inside / TARGET).ceil(), "{bound} of {inside}");
    }

    #[test]
    fn without_a_limit_of_the_pods_or_history_there_is_no_bound() {
        let mut of = Overload::new(Duration::from_secs(60), Duration::from_secs(6));
        let mut inside = 0.0;
        course(&mut of, 0, 20, &mut inside, 70.0, &capacity(0, 3));
        assert_eq!(of.bounds(20, inside, &capacity(0, 3)), None);
        let (mut of, mut inside) = settled();
        let endless = Capacity { slots: f64::INFINITY, ..capacity(1, 0) };
        course(&mut of, 100, 120, &mut inside, 70.0, &endless);
        assert_eq!(of.bounds(120, inside, &endless), None);
    }

    #[test]
    fn absurd_seconds_do_not_panic() {
        let odd = [f64::NAN, f64::INFINITY, -1.0, 0.0, 1e308];
        for inside in odd {
            for arrived in odd {
                let mut of = Overload::new(Duration::MAX, Duration::ZERO);
                for index in [0, 1, 2, i64::MAX - 1, i64::MIN, 3] {
                    let capacity = Capacity { slots: inside, carried: inside, starting: 0, target: arrived };
                    of.see(Second { index, inside, arrived }, &capacity);
                    let _ = of.bounds(index, inside, &capacity);
                }
            }
        }
    }
}
