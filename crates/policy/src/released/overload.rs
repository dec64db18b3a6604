//! The cap of earlier releases on scale-up after a step in the arrival rate: that rate times the
//! service time, plus a margin. An evaluation now sizes for the backlog instead, and keeps that state here.

use crate::scaling::backlog::Backlog;
use crate::window::DelayWindow;
use model::moment::Moment;
use std::time::Duration;

/// Headroom over the capacity that arrivals need, which drains the queue.
const MARGIN: f64 = 1.2;
/// The arrival rate has jumped if it was below this fraction of its value in either of the last two seconds.
const JUMP: f64 = 0.6;
/// Rates within this factor of each other count as unchanged.
const SAME: f64 = 1.25;
/// Half-life of the service-time estimate, in seconds.
const HALF_LIFE: f64 = 60.0;
/// The service time is sampled only this many seconds after a queue was last discounted.
const UNDISTURBED: i64 = 5;
/// Completed requests needed for a service-time estimate.
const ENDED_MIN: f64 = 1.0;
/// A queue that does not shrink for this many seconds, with no pod starting, counts as load.
const STUCK: u32 = 10;
/// Replaces [`STUCK`] once the arrival rate has fallen again.
const STUCK_AFTER: u32 = 3;
/// A gap of more seconds than this resets the jump detection.
const PAUSE_MAX: i64 = 10;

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
    pub starting: u32,
    /// Load that one pod should carry.
    pub target: f64,
}

pub use crate::scaling::wish_bounds::WishBounds;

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
    /// The stable window's candidates for the maximum: a second, and its pod count without the queue.
    pub stable: Vec<(i64, i32)>,
    /// The panic window's candidates.
    pub panic: Vec<(i64, i32)>,
}

/// Tracks a revision's arrival rate, service time and queue. [`SavedOverload`] describes the fields.
#[derive(Clone, Debug, PartialEq)]
pub struct Overload {
    last: [Option<Second>; 2],
    served: f64,
    ended: f64,
    jump: Option<Jump>,
    stuck: u32,
    stable: DelayWindow,
    panic: DelayWindow,
    left_out: Option<i64>,
    window: Duration,
    pub(super) backlog: Option<Box<Backlog>>,
}

impl Overload {
    /// Starts without history, for windows of these lengths.
    pub fn new(stable: Duration, panic: Duration) -> Overload {
        let of = |window| DelayWindow::new(window, Duration::from_secs(1));
        Overload {
            last: [None; 2],
            served: 0.0,
            ended: 0.0,
            jump: None,
            stuck: 0,
            stable: of(stable),
            panic: of(panic),
            left_out: None,
            window: stable,
            backlog: None,
        }
    }

    pub fn save(&self) -> SavedOverload {
        let Overload { last, served, ended, jump, stuck, stable, panic, left_out, .. } = self;
        SavedOverload {
            last: *last,
            served: *served,
            ended: *ended,
            jump: *jump,
            stuck: *stuck,
            left_out: *left_out,
            stable: stable.values(),
            panic: panic.values(),
        }
    }

    /// Restores saved state for windows of these lengths.
    pub fn restore(stable: Duration, panic: Duration, saved: &SavedOverload) -> Overload {
        let Overload { stable: by_stable, panic: by_panic, window, .. } = Overload::new(stable, panic);
        let SavedOverload { last, served, ended, jump, stuck, left_out, stable, panic } = saved;
        Overload {
            last: *last,
            served: *served,
            ended: *ended,
            jump: *jump,
            stuck: *stuck,
            left_out: *left_out,
            stable: by_stable.with_values(stable),
            panic: by_panic.with_values(panic),
            window,
            backlog: None,
        }
    }

    /// Changes the window lengths.
    pub fn resize(&mut self, stable: Duration, panic: Duration) {
        self.stable.resize(stable);
        self.panic.resize(panic);
        self.window = stable;
    }

    /// Frees expired values.
    pub fn release(&mut self, now: Moment) {
        self.stable.release(now);
        self.panic.release(now);
    }

    pub fn heap_bytes(&self) -> usize {
        self.stable.heap_bytes() + self.panic.heap_bytes()
    }

    /// The next second to record.
    pub fn next(&self) -> Option<i64> {
        self.last[1].map(|last| last.index + 1)
    }

    /// Records a completed second.
    pub fn see(&mut self, second: Second, capacity: &Capacity) {
        if self.next().is_some_and(|next| second.index < next) {
            return;
        }
        if self.next().is_some_and(|next| second.index - next > PAUSE_MAX) {
            self.last = [None; 2];
            self.jump = None;
            self.stuck = 0;
        }
        self.learn(&second, capacity);
        self.follow(second.arrived);
        let waits = second.inside > capacity.slots;
        let shorter = self.last[1].is_some_and(|last| second.inside < last.inside);
        // A burst's queue shrinks afterwards. Closed-loop clients, which wait for each response, keep theirs.
        let over = self.jump.is_some_and(|jump| second.arrived * SAME < jump.first);
        self.stuck = if waits && !shorter && (over || capacity.starting == 0) { self.stuck + 1 } else { 0 };
        if self.stuck > if over { STUCK_AFTER } else { STUCK } {
            self.jump = None;
        }
        let load = self.load(second.index, second.inside, capacity);
        if load < second.inside {
            self.left_out = Some(second.index);
        } else if !waits && self.jump.is_some_and(|jump| second.arrived * SAME < jump.first) {
            // The burst and its queue are both over.
            self.jump = None;
        }
        let at = Moment::from_unix_millis(second.index.saturating_mul(1000));
        let pods = pods(load, capacity);
        self.stable.record(at, pods);
        self.panic.record(at, pods);
        self.last = [self.last[1], Some(second)];
    }

    /// The caps for the current second, given its concurrency so far; `None` if uncapped.
    pub fn bounds(&self, index: i64, inside: f64, capacity: &Capacity) -> Option<WishBounds> {
        let window = i64::try_from(self.window.as_secs()).unwrap_or(i64::MAX);
        self.left_out.filter(|&last| index.saturating_sub(last) <= window)?;
        let now = pods(self.load(index, inside, capacity), capacity);
        Some(WishBounds { stable: now.max(self.stable.largest()?), panic: now.max(self.panic.largest()?) })
    }

    /// Concurrency with the queue discounted, if requests are queued or were a second ago.
    fn load(&self, index: i64, inside: f64, capacity: &Capacity) -> f64 {
        let queue = inside > capacity.slots || self.left_out == Some(index.saturating_sub(1));
        match (self.jump, self.service()) {
            (Some(jump), Some(service)) if queue => inside.min((jump.most * service * MARGIN).max(capacity.carried)),
            _ => inside,
        }
    }

    /// The mean service time in seconds.
    fn service(&self) -> Option<f64> {
        (self.ended >= ENDED_MIN).then(|| self.served / self.ended)
    }

    /// Updates the service-time estimate from a second without a queue.
    fn learn(&mut self, second: &Second, capacity: &Capacity) {
        // Samples taken while a queue grows or drains are unreliable.
        let disturbed = self.left_out.is_some_and(|last| second.index - last < UNDISTURBED);
        if disturbed || second.inside > capacity.slots {
            return;
        }
        let fading = 0.5_f64.powf(1.0 / HALF_LIFE);
        self.served *= fading;
        self.ended *= fading;
        let [Some(before), Some(last)] = self.last else { return };
        // Extrapolates the concurrency at the end of a second from per-second averages.
        let end = |before: f64, now: f64| now + (now - before) / 2.0;
        let grown = end(last.inside, second.inside) - end(before.inside, last.inside);
        self.served += second.inside.max(0.0);
        // Not clamped, so that the errors of adjacent seconds cancel.
        self.ended += second.arrived - grown;
    }

    fn follow(&mut self, arrived: f64) {
        if let Some(jump) = self.jump.as_mut().filter(|jump| arrived <= jump.first * SAME) {
            jump.most = jump.most.max(arrived);
            return;
        }
        let known = self.last.iter().flatten().map(|last| last.arrived);
        let before = known.fold(f64::INFINITY, f64::min);
        self.jump = (arrived > 0.0 && before < arrived * JUMP).then_some(Jump { first: arrived, most: arrived });
    }
}

fn pods(load: f64, capacity: &Capacity) -> i32 {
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
