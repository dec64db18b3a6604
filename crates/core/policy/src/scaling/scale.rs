//! Computes a revision's desired pod count with Knative's algorithm, including panic mode.
//!
//! A load window's *wish* is the pods that it needs: its average divided by the target. Normally the stable window sets
//! the count. The revision panics when the panic window needs `panic-threshold` times the ready pods. It then takes the
//! higher of the two counts and does not scale down, until it has stayed below the threshold for a stable window.
//!
//! The caller keeps one [`Memory`] per revision and passes it to [`decide`] on every tick. The counts in a
//! [`Memory`] are unbounded, because [`crate::scaling::zero`] applies the scale bounds and scale-to-zero afterwards.

use super::rates::{BacklogRange, Limited, RateLimits, truncate};
use super::wish_bounds::WishBounds;
use crate::load::collect::Load;
use crate::load::window::DelayWindow;
use crate::scaling::backlog::PodBounds;
use crate::scaling::limit::{Floor, LimitKind, Steps};
use crate::scaling::steady::Steady;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::ScaleSpec;
use std::time::Duration;

/// Width of one bucket of the delay window: Knative's tick.
const TICK: Duration = Duration::from_secs(2);

/// Load counts as still rising when the panic window exceeds the stable one by this factor.
const RISING_RATIO: f64 = 1.25;

/// The result of counting a revision's ready pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// The number of ready pods.
    Pods(u32),
    /// The revision has no list of pods yet, which counts as zero pods.
    NotFound,
    /// The pods could not be counted, so no decision is made.
    Unknown,
}

/// The current observations of a revision.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Observed {
    /// Averages over the two windows, in the unit of [`ScaleSpec::metric`].
    pub(crate) load: Load,
    /// Pods that take new requests.
    pub(crate) ready: Ready,
    /// Pods that are starting ([`Compat::Better`] only).
    pub(crate) starting: u32,
    /// Cap on the desired pods while requests queue for starting pods ([`Compat::Better`] only).
    pub(crate) bounds: Option<WishBounds>,
}

impl Observed {
    /// Returns an observation with no starting pods and no cap.
    pub fn new(load: Load, ready: Ready) -> Observed {
        Observed { load, ready, starting: 0, bounds: None }
    }
}

/// While a pod is ready, the load must stay above the [`burst_threshold`] for this long. A report counts for a whole
/// second, so it would overstate a peak that the pods clear sooner.
pub const BURST_DURATION_MIN: Duration = Duration::from_millis(500);

/// Returns the concurrency above which an activator reports a burst early. `pods` counts all pods, ready or not.
///
/// The result is at least the load at which the ready pods would panic. A lower peak is ordinary noise, and deciding on
/// it would make the count flap.
pub fn burst_threshold(spec: &ScaleSpec, pods: u32, ready: u32) -> f64 {
    let target_load = f64::from(pods.max(1)) * spec.target.max(1.0);
    let panic_load = f64::from(ready) * spec.target * spec.panic_threshold;
    target_load.max(panic_load)
}

/// Why no decision was made. The previous one remains in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undecided {
    /// The windows are empty.
    NoData,
    /// Load is not being collected for this revision.
    NotCollecting,
    /// The pods could not be counted.
    PodsUnknown,
    /// An average is infinite or NaN ([`Compat::Better`] only).
    NotFinite,
}

impl Undecided {
    /// The inverse of [`Undecided::as_str`].
    pub fn parse(word: &str) -> Option<Undecided> {
        let all = [Undecided::NoData, Undecided::NotCollecting, Undecided::PodsUnknown, Undecided::NotFinite];
        all.into_iter().find(|kind| kind.as_str() == word)
    }

    /// Returns the name used in `why`, logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Undecided::NoData => "no-data",
            Undecided::NotCollecting => "not-collecting",
            Undecided::PodsUnknown => "pods-unknown",
            Undecided::NotFinite => "not-finite",
        }
    }
}

/// The state that a revision keeps between decisions.
#[derive(Clone, Debug, PartialEq)]
pub struct Memory {
    panic_since: Option<Moment>,
    max_panic_pods: i32,
    /// Pods retained after a panic until the stable window catches up with the panic window.
    after_panic: Option<i32>,
    steady: Steady,
    /// The recent desired counts, if there is a `scale-down-delay`.
    delay: Option<DelayWindow>,
    delay_length: Duration,
    compat: Compat,
}

/// A [`Memory`] as plain values.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedMemory {
    /// When the panic threshold was last reached; `None` outside panic mode.
    pub panic_since: Option<Moment>,
    /// The highest desired count since panic began.
    pub max_panic_pods: i32,
    /// Pods retained after a panic.
    pub after_panic: Option<i32>,
    /// Hysteresis state.
    pub steady: Steady,
    /// The delay window's contents as pairs of a bucket index and a pod count, oldest first.
    pub delay: Vec<(i64, i32)>,
}

/// The desired pod count, and the reasons for it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Decision {
    /// Desired pods, before bounds.
    pub desired: i32,
    /// The ready pods' spare capacity minus `target-burst-capacity`. While it is negative, the activator stays in the
    /// request path.
    pub excess_burst_capacity: i32,
    /// Whether the revision is in panic mode.
    pub panic: bool,
    /// The highest desired count since panic began.
    pub max_panic_pods: i32,
    /// The inputs and limits behind the decision.
    pub why: Why,
}

/// Inputs of a decision and the limits that acted on it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Why {
    /// Load averaged over the stable window.
    pub stable: f64,
    /// Load averaged over the panic window.
    pub panic: f64,
    /// Ready pods.
    pub ready: u32,
    /// Load that one pod should carry.
    pub target: f64,
    /// Pods that `stable` needs, before any limit.
    pub wish_stable: f64,
    /// Pods that `panic` needs, before any limit.
    pub wish_panic: f64,
    /// `wish_panic` divided by the ready pods (at least 1), compared with the panic threshold.
    pub ratio: f64,
    /// Pods that are starting.
    pub starting: u32,
    /// Whether the panic window determined the count.
    pub by_panic_window: bool,
    /// The limits that changed the count, in order.
    pub steps: Steps,
}

impl Memory {
    /// Returns the heap memory in use.
    pub fn heap_bytes(&self) -> usize {
        self.delay.as_ref().map_or(0, DelayWindow::heap_bytes)
    }

    /// Returns the state for a revision that the autoscaler has just found. `ready` is 0 if the pods could not be
    /// counted. A revision with two or more pods starts in panic mode, so that a restarted autoscaler removes no pod
    /// for a stable window.
    pub fn new(spec: &ScaleSpec, ready: u32, now: Moment, compat: Compat) -> Memory {
        Memory {
            panic_since: (ready > 1).then_some(now),
            max_panic_pods: i32::try_from(ready).unwrap_or(i32::MAX),
            after_panic: None,
            steady: Steady::default(),
            delay: delay_window(spec.scale_down_delay),
            delay_length: spec.scale_down_delay,
            compat,
        }
    }

    /// Exports the state for a restart.
    pub fn save(&self) -> SavedMemory {
        SavedMemory {
            panic_since: self.panic_since,
            max_panic_pods: self.max_panic_pods,
            after_panic: self.after_panic,
            steady: self.steady,
            delay: self.delay.as_ref().map(DelayWindow::values).unwrap_or_default(),
        }
    }

    /// Restores saved state; `delay` is the `scale-down-delay`.
    pub fn restore(delay: Duration, saved: &SavedMemory, compat: Compat) -> Memory {
        Memory {
            panic_since: saved.panic_since,
            max_panic_pods: saved.max_panic_pods,
            after_panic: saved.after_panic,
            steady: saved.steady,
            delay: delay_window(delay).map(|window| window.with_values(&saved.delay)),
            delay_length: delay,
            compat,
        }
    }

    /// Returns the `scale-down-delay` in use. Strict mode keeps the value that the revision had at first.
    pub fn delay(&self) -> Duration {
        self.delay_length
    }

    /// Returns when the panic threshold was last reached, or `None` outside panic mode.
    pub fn panic_since(&self) -> Option<Moment> {
        self.panic_since
    }

    /// Returns the highest desired count since panic began.
    pub fn max_panic_pods(&self) -> i32 {
        self.max_panic_pods
    }

    /// Resizes the delay window and keeps its samples. Strict mode, like Knative, ignores changes
    /// of the setting.
    fn set_delay(&mut self, delay: Duration) {
        if self.compat == Compat::Strict || delay == self.delay_length {
            return;
        }
        self.delay_length = delay;
        match &mut self.delay {
            Some(window) if !delay.is_zero() => window.resize(delay),
            _ => self.delay = delay_window(delay),
        }
    }

    /// Enters or extends panic mode if `ratio` reaches the threshold, and leaves it after a stable window below
    /// the threshold. In the default mode, the panic's pods then become the pods retained after a panic.
    fn update_panic_mode(&mut self, spec: &ScaleSpec, ratio: f64, now: Moment) {
        if ratio >= spec.panic_threshold {
            self.panic_since = Some(now);
        } else if let Some(since) = self.panic_since
            && since + spec.stable_window < now
        {
            self.panic_since = None;
            self.after_panic = (self.compat == Compat::Better).then_some(self.max_panic_pods);
            self.max_panic_pods = 0;
        }
    }

    /// Updates the pods that are retained after a panic, given the pods that each window needs.
    ///
    /// The retained count follows the panic window until the stable window catches up. It grows only while the load is
    /// still rising.
    fn update_after_panic(&mut self, by_stable: i32, by_panic: i32) {
        let Some(retained) = self.after_panic else { return };
        let is_rising = f64::from(by_panic) > f64::from(by_stable) * RISING_RATIO;
        let retained = if is_rising { by_panic } else { retained.min(by_panic) };
        let is_still_needed = self.panic_since.is_none() && retained > by_stable;
        self.after_panic = is_still_needed.then_some(retained);
    }

    /// Raises `desired` to the pods that a current or a recent panic keeps. In panic mode, it updates `max_panic_pods`.
    fn keep_panic_pods(&mut self, desired: i32, caps: Option<WishBounds>, steps: &mut Steps) -> i32 {
        if self.panic_since.is_some() {
            // The cap falls once a backlog has drained, so the panic does not keep pods that only the backlog needed.
            let cap = caps.map_or(i32::MAX, |caps| caps.panic);
            self.max_panic_pods = self.max_panic_pods.min(cap).max(desired);
            steps.change(LimitKind::PanicFloor, desired, self.max_panic_pods)
        } else if let Some(retained) = self.after_panic {
            steps.change(LimitKind::AfterPanic, desired, retained)
        } else {
            desired
        }
    }

    /// Records `desired` for hysteresis and `scale-down-delay`, and raises it to the pods that those two keep.
    fn delay_scale_down(
        &mut self,
        mut desired: i32,
        spec: &ScaleSpec,
        sample: Sample,
        steps: &mut Steps,
        now: Moment,
    ) -> i32 {
        if self.compat == Compat::Better {
            let may_hold = self.panic_since.is_none() && spec.reachable;
            let min_age = may_hold.then_some(spec.stable_window);
            let load_in_pods = (sample.stable / spec.target, sample.panic / spec.target);
            let held = self.steady.hold(desired, load_in_pods, min_age, now);
            desired = steps.change(LimitKind::Steady, desired, held);
        }
        if spec.reachable
            && let Some(delay) = &mut self.delay
        {
            let highest = delay.record(now, desired);
            desired = steps.change(LimitKind::DelayWindow, desired, highest);
        }
        desired
    }
}

fn delay_window(delay: Duration) -> Option<DelayWindow> {
    if delay.is_zero() { None } else { Some(DelayWindow::new(delay, TICK)) }
}

/// Computes the desired pod count for one tick.
///
/// # Errors
/// Returns [`Undecided`] if the load or the ready pods are unknown. `memory` is then unchanged.
pub fn decide(
    spec: &ScaleSpec,
    observed: &Observed,
    floor: Option<Floor>,
    memory: &mut Memory,
    now: Moment,
) -> Result<Decision, Undecided> {
    decide_with_backlog(PodBounds::default(), spec, observed, floor, memory, now)
}

/// Like [`decide`], but orders at least the backlog's minimum if the revision panics or the backlog is urgent. The
/// backlog's maximum comes in [`Observed::bounds`], and without that maximum the minimum does not apply either.
pub(super) fn decide_with_backlog(
    backlog: PodBounds,
    spec: &ScaleSpec,
    observed: &Observed,
    floor: Option<Floor>,
    memory: &mut Memory,
    now: Moment,
) -> Result<Decision, Undecided> {
    let compat = memory.compat;
    let sample = validate(observed, compat)?;
    let Sample { stable: stable_load, panic: panic_load, ready } = sample;
    memory.set_delay(spec.scale_down_delay);

    // Strict mode, like Knative, ignores starting pods and backlogs.
    let starting = if compat == Compat::Better { observed.starting } else { 0 };
    let caps = if compat == Compat::Better { observed.bounds } else { None };

    let wish_stable = (stable_load / spec.target).ceil();
    let wish_panic = (panic_load / spec.target).ceil();
    let ratio = wish_panic / f64::from(ready.max(1));
    memory.update_panic_mode(spec, ratio, now);
    let in_panic = memory.panic_since.is_some();

    // The backlog's minimum raises the panic window's count in panic mode, and the stable window's count otherwise.
    let stable_min = if backlog.is_urgent && !in_panic { backlog.min } else { 0 };
    // The minimum is left out if the panic already keeps that many pods, so that the steps name the panic instead.
    let panic_min = if in_panic && backlog.min > memory.max_panic_pods { backlog.min } else { 0 };
    let stable_range = caps.map(|caps| BacklogRange { min: stable_min, max: caps.stable });
    let panic_range = caps.map(|caps| BacklogRange { min: panic_min, max: caps.panic });

    let rates = RateLimits::new(spec, ready, starting);
    let by_stable = rates.apply(wish_stable, stable_range, spec, compat);
    let by_panic = rates.apply(wish_panic, panic_range, spec, compat);
    memory.update_after_panic(by_stable.pods, by_panic.pods);
    let by_panic_window = in_panic && by_panic.pods > by_stable.pods;
    let Limited { pods, mut steps } = if by_panic_window { by_panic } else { by_stable };

    let desired = memory.keep_panic_pods(pods, caps, &mut steps);
    let desired = memory.delay_scale_down(desired, spec, sample, &mut steps, now);
    let desired = floor.map_or(desired, |floor| steps.change(floor.source, desired, desired.max(floor.pods)));

    let why = Why {
        stable: stable_load,
        panic: panic_load,
        ready,
        target: spec.target,
        wish_stable,
        wish_panic,
        ratio,
        starting,
        by_panic_window,
        steps,
    };
    Ok(Decision {
        desired,
        excess_burst_capacity: excess_burst_capacity(spec, ready, panic_load, compat),
        panic: in_panic,
        max_panic_pods: memory.max_panic_pods,
        why,
    })
}

/// The two load averages and the ready pods of a valid observation.
#[derive(Clone, Copy)]
struct Sample {
    stable: f64,
    panic: f64,
    ready: u32,
}

/// Validates an observation. Like Knative, it checks the pods before the load.
fn validate(observed: &Observed, compat: Compat) -> Result<Sample, Undecided> {
    let ready = match observed.ready {
        Ready::Pods(pods) => pods,
        Ready::NotFound => 0,
        Ready::Unknown => return Err(Undecided::PodsUnknown),
    };
    match observed.load {
        Load::NoData => Err(Undecided::NoData),
        Load::NotCollecting => Err(Undecided::NotCollecting),
        Load::Average { stable, panic } => {
            let finite = stable.is_finite() && panic.is_finite();
            if compat == Compat::Better && !finite {
                return Err(Undecided::NotFinite);
            }
            Ok(Sample { stable, panic, ready })
        }
    }
}

/// Returns the spare capacity beyond the target burst capacity. Only the sign matters. NaN counts as negative, which
/// keeps the activator in the path. A target of 0 never asks for the activator, and a target of -1 always does.
fn excess_burst_capacity(spec: &ScaleSpec, ready: u32, panic_load: f64, compat: Compat) -> i32 {
    let burst = spec.target_burst_capacity;
    if burst == 0.0 {
        0
    } else if burst > 0.0 {
        truncate((f64::from(ready) * spec.total - burst - panic_load).floor(), compat)
    } else {
        -1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec() -> ScaleSpec {
        ScaleSpec::KNATIVE
    }

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn calm(spec: &ScaleSpec) -> Memory {
        Memory::new(spec, 1, second(0), Compat::Better)
    }

    fn seen(stable: f64, panic: f64, ready: u32) -> Observed {
        Observed::new(Load::Average { stable, panic }, Ready::Pods(ready))
    }

    fn at(spec: &ScaleSpec, seen: &Observed, memory: &mut Memory, now: i64) -> Decision {
        decide(spec, seen, None, memory, second(now)).unwrap()
    }

    fn limits(decision: &Decision) -> Vec<LimitKind> {
        decision.why.steps.iter().map(|step| step.limit).collect()
    }

    #[test]
    fn an_exact_multiple_of_the_target_may_round_up() {
        let spec = ScaleSpec { target: 0.7, total: 1.0, ..spec() };
        assert_eq!(at(&spec, &seen(2.1, 2.1, 3), &mut calm(&spec), 0).desired, 4);
    }

    #[test]
    fn rates_limit_both_directions_and_are_reported() {
        let spec = ScaleSpec { max_scale_up_rate: 2.0, panic_threshold: 1e9, ..spec() };
        let up = at(&spec, &seen(7000.0, 0.0, 3), &mut calm(&spec), 0);
        assert_eq!((up.desired, limits(&up)), (6, vec![LimitKind::RateUp]));
        let down = at(&spec, &seen(0.0, 0.0, 9), &mut calm(&spec), 0);
        assert_eq!((down.desired, limits(&down)), (4, vec![LimitKind::RateDown]));
        assert_eq!((down.why.steps.as_slice()[0].from, down.why.wish_stable), (0, 0.0));
    }

    #[test]
    fn an_unreachable_revision_may_go_at_once() {
        let spec = ScaleSpec { reachable: false, ..spec() };
        assert_eq!(at(&spec, &seen(0.0, 0.0, 9), &mut calm(&spec), 0).desired, 0);
    }

    #[test]
    fn activation_scale_goes_beyond_the_up_rate_but_wants_some_load() {
        let spec = ScaleSpec { activation_scale: 9, max_scale_up_rate: 1.5, ..spec() };
        let woken = at(&spec, &seen(1.0, 1.0, 0), &mut calm(&spec), 0);
        assert_eq!((woken.desired, limits(&woken)), (9, vec![LimitKind::ActivationScale]));
        assert_eq!(at(&spec, &seen(0.0, 0.0, 0), &mut calm(&spec), 0).desired, 0);
    }

    #[test]
    fn panic_never_lowers_and_ends_strictly_after_a_stable_window() {
        let spec = spec();
        let mut memory = calm(&spec);
        let burst = at(&spec, &seen(70.0, 700.0, 1), &mut memory, 0);
        assert!(burst.panic && burst.why.by_panic_window);
        assert_eq!((burst.desired, burst.why.ratio), (10, 10.0));
        let held = at(&spec, &seen(70.0, 70.0, 10), &mut memory, 60);
        assert_eq!((held.desired, limits(&held).last()), (10, Some(&LimitKind::PanicFloor)));
        let after = at(&spec, &seen(70.0, 70.0, 10), &mut memory, 61);
        assert_eq!((after.desired, after.panic, after.max_panic_pods), (5, false, 0));
    }

    #[test]
    fn a_revision_found_with_two_pods_starts_in_panic() {
        let spec = spec();
        let mut memory = Memory::new(&spec, 2, second(0), Compat::Better);
        assert_eq!(at(&spec, &seen(0.0, 0.0, 2), &mut memory, 2).desired, 2);
        assert_eq!(memory.panic_since(), Some(second(0)));
    }

    #[test]
    fn the_delay_window_holds_a_lower_number_back() {
        let spec = ScaleSpec { scale_down_delay: Duration::from_secs(10), ..spec() };
        let mut memory = calm(&spec);
        at(&spec, &seen(140.0, 140.0, 2), &mut memory, 0);
        let held = at(&spec, &seen(0.0, 0.0, 2), &mut memory, 8);
        assert_eq!((held.desired, limits(&held).last()), (2, Some(&LimitKind::DelayWindow)));
        assert_eq!(at(&spec, &seen(0.0, 0.0, 2), &mut memory, 10).desired, 1);
    }

    #[test]
    fn a_changed_delay_is_followed_unless_strict() {
        let delayed = ScaleSpec { scale_down_delay: Duration::from_secs(60), ..spec() };
        for (compat, expected) in [(Compat::Better, 1), (Compat::Strict, 2)] {
            let mut memory = Memory::new(&delayed, 1, second(0), compat);
            at(&delayed, &seen(140.0, 140.0, 2), &mut memory, 0);
            assert_eq!(at(&spec(), &seen(0.0, 0.0, 2), &mut memory, 8).desired, expected);
        }
        let mut memory = calm(&spec());
        at(&spec(), &seen(140.0, 140.0, 2), &mut memory, 0);
        at(&delayed, &seen(140.0, 140.0, 2), &mut memory, 2);
        assert_eq!(at(&delayed, &seen(0.0, 0.0, 2), &mut memory, 4).desired, 2);
    }

    #[test]
    fn a_floor_acts_last_and_is_not_remembered() {
        let spec = ScaleSpec { scale_down_delay: Duration::from_secs(60), ..spec() };
        let mut memory = calm(&spec);
        let floor = Floor::higher(Some(50), None);
        let burst = seen(70.0, 700.0, 1);
        let raised = decide(&spec, &burst, floor, &mut memory, second(0)).unwrap();
        assert_eq!((raised.desired, raised.max_panic_pods), (50, 10));
        assert_eq!(limits(&raised).last(), Some(&LimitKind::Schedule));
        assert_eq!(at(&spec, &burst, &mut memory, 2).desired, 10);
    }

    #[test]
    fn nothing_is_remembered_of_an_attempt_without_data() {
        let spec = spec();
        let mut memory = calm(&spec);
        at(&spec, &seen(70.0, 700.0, 1), &mut memory, 0);
        let before = memory.clone();
        let average = Load::Average { stable: 1.0, panic: 1.0 };
        let endless = Load::Average { stable: f64::INFINITY, panic: 1.0 };
        for (load, ready, why) in [
            (Load::NoData, Ready::Pods(1), Undecided::NoData),
            (Load::NotCollecting, Ready::Pods(1), Undecided::NotCollecting),
            (average, Ready::Unknown, Undecided::PodsUnknown),
            (endless, Ready::Pods(1), Undecided::NotFinite),
        ] {
            let seen = Observed::new(load, ready);
            let result = decide(&spec, &seen, None, &mut memory, second(900));
            assert_eq!(result, Err(why));
        }
        assert_eq!(memory, before);
    }

    #[test]
    fn a_revision_without_a_list_of_pods_has_none() {
        let spec = spec();
        let seen = Observed::new(Load::Average { stable: 1.0, panic: 1.0 }, Ready::NotFound);
        let decision = at(&spec, &seen, &mut calm(&spec), 0);
        assert_eq!((decision.desired, decision.excess_burst_capacity), (1, -212));
    }

    #[test]
    fn only_the_sign_of_the_burst_setting_matters_at_its_ends() {
        for (burst, expected) in [(0.0, 0), (-1.0, -1), (f64::NAN, -1), (10.0, 35)] {
            let spec = ScaleSpec { target_burst_capacity: burst, ..spec() };
            let decision = at(&spec, &seen(55.0, 55.0, 1), &mut calm(&spec), 0);
            assert_eq!(decision.excess_burst_capacity, expected, "{burst}");
        }
    }

    #[test]
    fn numbers_that_do_not_fit_saturate_unless_strict() {
        for (number, better, strict) in [
            (1e300, i32::MAX, i32::MIN),
            (-1e300, i32::MIN, i32::MIN),
            (2_147_483_647.9, i32::MAX, i32::MAX),
            (-2.9, -2, -2),
            (f64::NAN, i32::MIN, i32::MIN),
        ] {
            let got = (truncate(number, Compat::Better), truncate(number, Compat::Strict));
            assert_eq!(got, (better, strict), "{number}");
        }
    }

    #[test]
    fn absurd_inputs_do_not_panic() {
        let odd = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -1.0, 0.0, 1e308];
        for compat in [Compat::Strict, Compat::Better] {
            for target in odd {
                for rate in odd {
                    let spec = ScaleSpec {
                        target,
                        max_scale_down_rate: rate,
                        max_scale_up_rate: rate,
                        panic_threshold: rate,
                        total: target,
                        scale_down_delay: Duration::MAX,
                        stable_window: Duration::MAX,
                        activation_scale: i32::MIN,
                        ..spec()
                    };
                    let mut memory = Memory::new(&spec, u32::MAX, Moment::MIN, compat);
                    for load in odd {
                        let seen = seen(load, load, u32::MAX);
                        let _ = decide(&spec, &seen, None, &mut memory, second(i64::MAX / 2000));
                    }
                }
            }
        }
    }
}
