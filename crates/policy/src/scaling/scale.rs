//! Computes a revision's desired pod count with Knative's algorithm, including panic mode.
//!
//! [`crate::zero`] applies bounds, initial scale and scale-to-zero afterwards, so the panic and
//! delay state holds unbounded counts. The caller keeps one [`Memory`] per revision and passes it
//! to [`decide`] on every tick.

use super::wish_bounds::WishBounds;
use crate::collect::Load;
use crate::limit::{LimitKind, Overrides, Steps};
use crate::scaling::backlog::Size;
use crate::steady::Steady;
use crate::window::DelayWindow;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::ScaleSpec;
use std::time::Duration;

/// Width of one bucket of the delay window: Knative's tick.
const TICK: Duration = Duration::from_secs(2);

/// Load counts as still rising when the panic window exceeds the stable one by this factor.
const BEHIND: f64 = 1.25;

/// The result of counting a revision's ready pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ready {
    /// The count.
    Pods(u32),
    /// The revision has no list of pods yet: counts as none.
    NotFound,
    /// They could not be counted: no decision.
    Unknown,
}

/// The current observations of a revision.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Observed {
    /// Averages over the two windows, in the unit of [`ScaleSpec::metric`].
    pub load: Load,
    /// Pods that take new requests.
    pub ready: Ready,
    /// Pods that are starting ([`Compat::Better`] only).
    pub starting: u32,
    /// Cap on the desired pods while requests queue for starting pods ([`Compat::Better`] only).
    pub bounds: Option<WishBounds>,
}

impl Observed {
    /// An observation with no starting pods and no cap.
    pub fn new(load: Load, ready: Ready) -> Observed {
        Observed { load, ready, starting: 0, bounds: None }
    }
}

/// The concurrency above which an activator reports a burst at once, given the pods that exist and
/// those of them that are ready. Ready pods get the panic threshold as headroom: a lower peak is
/// ordinary noise, and deciding on it would make the count flap.
pub fn burst_threshold(spec: &ScaleSpec, pods: u32, ready: u32) -> f64 {
    (f64::from(pods.max(1)) * spec.target.max(1.0)).max(f64::from(ready) * spec.target * spec.panic_threshold)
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

    /// The name used in `why`, logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Undecided::NoData => "no-data",
            Undecided::NotCollecting => "not-collecting",
            Undecided::PodsUnknown => "pods-unknown",
            Undecided::NotFinite => "not-finite",
        }
    }
}

/// The state kept between decisions.
#[derive(Clone, Debug, PartialEq)]
pub struct Memory {
    panic_since: Option<Moment>,
    max_panic_pods: i32,
    /// Pods retained after a panic until the stable window catches up with the panic window.
    after_panic: Option<i32>,
    steady: Steady,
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
    /// Bucket and value of each candidate of the delay window, oldest first.
    pub delay: Vec<(i64, i32)>,
}

/// How many pods, and why.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Decision {
    /// Desired pods, before bounds.
    pub desired: i32,
    /// Spare load beyond `target-burst-capacity`; the activator may leave the
    /// path only when it is not negative.
    pub excess_burst_capacity: i32,
    /// True while in panic.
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
    /// Heap memory in use.
    pub fn heap_bytes(&self) -> usize {
        self.delay.as_ref().map_or(0, DelayWindow::heap_bytes)
    }

    /// For a revision first seen `now` with `ready` pods (0 when they could
    /// not be counted). With two or more it starts in panic, so that a
    /// restarted autoscaler takes no pod away for a stable window.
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

    /// The `scale-down-delay` that it follows: that of the last decision, or,
    /// in strict mode, of the first one.
    pub fn delay(&self) -> Duration {
        self.delay_length
    }

    /// When the panic threshold was last reached; `None` outside panic mode.
    pub fn panic_since(&self) -> Option<Moment> {
        self.panic_since
    }

    /// The highest desired count since panic began.
    pub fn max_panic_pods(&self) -> i32 {
        self.max_panic_pods
    }

    /// Resizes the delay window and keeps its samples. Strict mode, like Knative, ignores changes
    /// of the setting.
    fn follow_delay(&mut self, wanted: Duration) {
        if self.compat == Compat::Strict || wanted == self.delay_length {
            return;
        }
        self.delay_length = wanted;
        match &mut self.delay {
            Some(window) if !wanted.is_zero() => window.resize(wanted),
            place => *place = delay_window(wanted),
        }
    }
}

fn delay_window(delay: Duration) -> Option<DelayWindow> {
    (!delay.is_zero()).then(|| DelayWindow::new(delay, TICK))
}

/// Computes the desired pod count for one tick.
///
/// # Errors
/// [`Undecided`] when there is nothing to decide on; `memory` is then as before.
pub fn decide(
    spec: &ScaleSpec,
    seen: &Observed,
    overrides: &Overrides,
    memory: &mut Memory,
    now: Moment,
) -> Result<Decision, Undecided> {
    decide_at_least(Size::default(), spec, seen, overrides, memory, now)
}

/// Like [`decide`], but a panic orders at least the pods that a backlog needs.
pub(crate) fn decide_at_least(
    size: Size,
    spec: &ScaleSpec,
    seen: &Observed,
    overrides: &Overrides,
    memory: &mut Memory,
    now: Moment,
) -> Result<Decision, Undecided> {
    let (stable, panic, ready) = usable(seen, memory.compat)?;
    memory.follow_delay(spec.scale_down_delay);

    let pods = f64::from(ready.max(1));
    let better = memory.compat == Compat::Better;
    let bounds = if better { seen.bounds } else { None };
    let wish_stable = (stable / spec.target).ceil();
    let wish_panic = (panic / spec.target).ceil();
    let ratio = wish_panic / pods;
    panic_mode(spec, ratio, memory, now);

    let rates = Rates::new(spec, pods, if better { ready.saturating_add(seen.starting) } else { ready });
    let in_panic = memory.panic_since.is_some();
    // Up to the panic's own floor, that floor is the reason for the count.
    let least = if in_panic && size.least > memory.max_panic_pods { size.least } else { 0 };
    let least_if_stable = if size.is_urgent && !in_panic { size.least } else { 0 };
    let by_stable =
        rates.limit(wish_stable, bounds.map(|bounds| (least_if_stable, bounds.stable)), spec, memory.compat);
    let by_panic = rates.limit(wish_panic, bounds.map(|bounds| (least, bounds.panic)), spec, memory.compat);
    let held = match memory.after_panic {
        Some(held) if !in_panic => after_panic(held, &by_stable, &by_panic),
        _ => None,
    };
    memory.after_panic = held;
    let by_panic_window = in_panic && by_panic.pods > by_stable.pods;
    let Limited { pods, mut steps } = if by_panic_window { by_panic } else { by_stable };

    let mut desired = pods;
    if in_panic {
        // Pods that were ordered to drain a backlog are not kept for the panic.
        let most = bounds.map_or(i32::MAX, |bounds| bounds.panic);
        memory.max_panic_pods = memory.max_panic_pods.min(most).max(desired);
        desired = steps.change(LimitKind::PanicFloor, desired, memory.max_panic_pods);
    } else if let Some(held) = held {
        desired = steps.change(LimitKind::AfterPanic, desired, held);
    }
    if better {
        let after = (!in_panic && spec.reachable).then_some(spec.stable_window);
        desired = steps.change(
            LimitKind::Steady,
            desired,
            memory.steady.hold(desired, (stable / spec.target, panic / spec.target), after, now),
        );
    }
    if spec.reachable
        && let Some(delay) = &mut memory.delay
    {
        desired = steps.change(LimitKind::DelayWindow, desired, delay.record(now, desired));
    }
    desired = overrides.apply(desired, &mut steps);

    Ok(Decision {
        desired,
        excess_burst_capacity: excess_burst_capacity(spec, ready, panic, memory.compat),
        panic: in_panic,
        max_panic_pods: memory.max_panic_pods,
        why: Why {
            stable,
            panic,
            ready,
            target: spec.target,
            wish_stable,
            wish_panic,
            ratio,
            starting: if better { seen.starting } else { 0 },
            by_panic_window,
            steps,
        },
    })
}

/// Validates the observation. Pods are checked before load, in Knative's order.
fn usable(seen: &Observed, compat: Compat) -> Result<(f64, f64, u32), Undecided> {
    let ready = match seen.ready {
        Ready::Pods(pods) => pods,
        Ready::NotFound => 0,
        Ready::Unknown => return Err(Undecided::PodsUnknown),
    };
    match seen.load {
        Load::NoData => Err(Undecided::NoData),
        Load::NotCollecting => Err(Undecided::NotCollecting),
        Load::Average { stable, panic } => {
            let finite = stable.is_finite() && panic.is_finite();
            if compat == Compat::Better && !finite {
                return Err(Undecided::NotFinite);
            }
            Ok((stable, panic, ready))
        }
    }
}

/// Enters or extends panic at the threshold, and leaves it after a stable window below it.
fn panic_mode(spec: &ScaleSpec, ratio: f64, memory: &mut Memory, now: Moment) {
    if ratio >= spec.panic_threshold {
        memory.panic_since = Some(now);
    } else if let Some(since) = memory.panic_since
        && since + spec.stable_window < now
    {
        memory.panic_since = None;
        memory.after_panic = (memory.compat == Compat::Better).then_some(memory.max_panic_pods);
        memory.max_panic_pods = 0;
    }
}

/// The pods to retain after a panic, until the stable window catches up. The count follows the
/// panic window, but exceeds `held` only while load is still rising.
fn after_panic(held: i32, by_stable: &Limited, by_panic: &Limited) -> Option<i32> {
    let needed = by_panic.pods;
    let rises = f64::from(needed) > f64::from(by_stable.pods) * BEHIND;
    (needed > by_stable.pods)
        .then(|| if rises { needed } else { held.min(needed) })
        .filter(|&held| held > by_stable.pods)
}

/// The range of pod counts that the scale-up and scale-down rates allow.
struct Rates {
    up: f64,
    down: f64,
}

/// A rate-limited pod count, and the limits that changed it.
struct Limited {
    pods: i32,
    steps: Steps,
}

impl Rates {
    /// `pods` are ready, and `existing` may include starting ones. Knative limits scale-down by
    /// ready pods only, so it removes all starting pods at once.
    fn new(spec: &ScaleSpec, pods: f64, existing: u32) -> Rates {
        let up = (spec.max_scale_up_rate * pods).ceil();
        // An unreachable revision gets no traffic, so it may scale down at once.
        let down = (f64::from(existing.max(1)) / spec.max_scale_down_rate).floor();
        Rates { up, down: if spec.reachable { lower(down, up) } else { 0.0 } }
    }

    fn limit(&self, desired: f64, size: Option<(i32, i32)>, spec: &ScaleSpec, compat: Compat) -> Limited {
        let mut steps = Steps::new();
        let desired = match size {
            Some((least, most)) => {
                let wish = whole(desired, Compat::Better);
                steps.change(LimitKind::StartingPods, wish, wish.max(least).min(most)).into()
            }
            None => desired,
        };
        let mut pods = whole(lower(higher(desired, self.down), self.up), compat);
        if desired < self.down {
            steps.change(LimitKind::RateDown, whole(desired, Compat::Better), pods);
        } else if desired > self.up {
            steps.change(LimitKind::RateUp, whole(desired, Compat::Better), pods);
        }
        if spec.activation_scale > 1 && desired > 0.0 && spec.activation_scale > pods {
            pods = steps.change(LimitKind::ActivationScale, pods, spec.activation_scale);
        }
        Limited { pods, steps }
    }
}

/// Like [`f64::max`], but propagates NaN as Go does.
fn higher(a: f64, b: f64) -> f64 {
    if a.is_nan() || b.is_nan() { f64::NAN } else { a.max(b) }
}

/// Like [`f64::min`], but propagates NaN as Go does.
fn lower(a: f64, b: f64) -> f64 {
    if a.is_nan() || b.is_nan() { f64::NAN } else { a.min(b) }
}

/// Spare capacity beyond the target burst capacity. Only the sign matters; NaN counts as negative,
/// which keeps the activator in the path.
fn excess_burst_capacity(spec: &ScaleSpec, ready: u32, panic: f64, compat: Compat) -> i32 {
    let burst = spec.target_burst_capacity;
    if burst == 0.0 {
        0
    } else if burst > 0.0 {
        whole((f64::from(ready) * spec.total - burst - panic).floor(), compat)
    } else {
        -1
    }
}

/// Truncates to `i32`. NaN becomes `i32::MIN`, which later means "unknown". Overflow saturates,
/// except in strict mode, where it gives `i32::MIN` as recorded from Knative.
pub(crate) fn whole(number: f64, compat: Compat) -> i32 {
    // One below i32::MIN, and one above i32::MAX: both exact as f64.
    let fits = number > -2_147_483_649.0 && number < 2_147_483_648.0;
    if number.is_nan() || (compat == Compat::Strict && !fits) { i32::MIN } else { number as i32 }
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
        decide(spec, seen, &Overrides::NONE, memory, second(now)).unwrap()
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
    fn an_override_acts_last_and_is_not_remembered() {
        let spec = ScaleSpec { scale_down_delay: Duration::from_secs(60), ..spec() };
        let mut memory = calm(&spec);
        let floor = Overrides { floor: Some(50), ceiling: None };
        let burst = seen(70.0, 700.0, 1);
        let raised = decide(&spec, &burst, &floor, &mut memory, second(0)).unwrap();
        assert_eq!((raised.desired, raised.max_panic_pods), (50, 10));
        assert_eq!(limits(&raised).last(), Some(&LimitKind::Override));
        assert_eq!(at(&spec, &burst, &mut memory, 2).desired, 10);
        let ceiling = Overrides { floor: None, ceiling: Some(3) };
        let lowered = decide(&spec, &burst, &ceiling, &mut memory, second(4)).unwrap();
        assert_eq!((lowered.desired, memory.max_panic_pods()), (3, 10));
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
            let result = decide(&spec, &seen, &Overrides::NONE, &mut memory, second(900));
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
            let got = (whole(number, Compat::Better), whole(number, Compat::Strict));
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
                        let none = Overrides::NONE;
                        let _ = decide(&spec, &seen, &none, &mut memory, second(i64::MAX / 2000));
                    }
                }
            }
        }
    }
}
