//! Turns a desired pod count into an order by applying scale bounds and scale-to-zero.
//!
//! A revision without traffic is first marked idle, which puts the activator in its path. Its last
//! pods are removed only once the activator is known to be there. [`verdict`] is Knative's rule for
//! one instant, and [`ZeroState::step`] applies it on each tick.
//!
//! The pod count has three stages here. `desired` comes from the decision, and `bounded` is that count after the
//! bounds, which a [`ZeroVerdict`] calls `want`. `order` is the revision's own order, which lags behind a bounded count
//! of 0 while the last pods are retained.

use crate::scaling::active::{Active, Activity, Standing};
use crate::scaling::limit::{LimitKind, Steps};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::{Bounds, ScaleSpec};
use model::service::Path;
use std::time::Duration;

/// The time added to `progress-deadline`, so that the platform reports a failed start before the autoscaler gives up.
const START_SLACK: Duration = Duration::from_secs(30);

/// The delay until the next step, if a revision goes idle with the activator already in its path.
const IDLE_RECHECK: Duration = Duration::from_secs(3);

/// The result of the probe that checks whether the activator is in the request path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// The probe was not needed.
    Unused,
    Passed,
    /// The probe failed; the caller should probe again and re-evaluate.
    Failed,
}

/// What to do with the pods at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The pod count after the bounds, or -1 if unknown. It can be 0 while the last pods are retained.
    pub want: i32,
    /// The pod count to order; `None` keeps the previous order.
    pub order: Option<u32>,
    /// Re-evaluate after this delay at the latest.
    pub recheck_after: Option<Duration>,
    /// The result of the activator's probe, if it was needed.
    pub probe: Probe,
    /// The limits that acted, in order.
    pub(crate) steps: Steps,
}

/// The result of [`ZeroState::step`]: a [`Verdict`], the request path, and whether the state changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZeroVerdict {
    /// The pod count after the bounds, or -1 if unknown. It can be 0 while the last pods are retained.
    pub want: i32,
    /// The pod count to order; `None` keeps the previous order.
    pub order: Option<u32>,
    /// How requests should reach the revision from now on.
    pub path: Path,
    /// Activators that should serve the revision; never 0.
    pub activators: u32,
    /// Re-evaluate after this delay at the latest.
    pub recheck_after: Option<Duration>,
    /// The result of the activator's probe, if it was needed.
    pub probe: Probe,
    /// Whether the revision turned active, idle or starting in this step.
    pub changed: bool,
    /// The limits that acted, in order.
    pub steps: Steps,
}

/// The inputs of one step.
#[derive(Clone, Copy, Debug)]
pub struct ZeroInput<'a> {
    /// Desired pods before bounds, or -1 before the first decision.
    pub desired: i32,
    /// See [`crate::scaling::scale::Decision::excess_burst_capacity`].
    pub excess_burst_capacity: i32,
    /// The ready pods.
    pub ready: u32,
    /// Scale bounds and scale-to-zero settings.
    pub bounds: &'a Bounds,
    /// The settings with which the decision was made.
    pub spec: &'a ScaleSpec,
    /// How long the activator has been in the request path; `None` if it is not known to be.
    pub path_through_activator_for: Option<Duration>,
    /// Whether a probe through the ingress reached the activator.
    pub probe_ok: bool,
}

/// A revision's scale-to-zero state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZeroState {
    activity: Activity,
    path: Path,
    /// When capacity was last short, if the revision has left the direct path for that reason.
    pub lacked_capacity: Option<Moment>,
    compat: Compat,
}

impl ZeroState {
    /// Returns the state of a new revision: starting, and behind the activator.
    pub fn new(now: Moment, compat: Compat) -> ZeroState {
        ZeroState::restore(Activity::new(now), Path::Activator, compat)
    }

    /// Returns the state of an existing revision after a restart.
    pub fn restore(activity: Activity, path: Path, compat: Compat) -> ZeroState {
        ZeroState { activity, path, lacked_capacity: None, compat }
    }

    /// Returns whether the revision is starting, active or idle.
    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Computes the current order and advances the state.
    pub fn step(&mut self, input: &ZeroInput<'_>, now: Moment) -> ZeroVerdict {
        let verdict = verdict(input, &self.activity, self.path, now, self.compat);
        self.update_path(input, verdict.want, now);
        let standing = Standing {
            want: verdict.want,
            ready: input.ready,
            min_scale: min_scale(input),
            initial_scale: input.spec.initial_scale,
        };
        let changed = self.activity.settle(&standing, now, self.compat);
        let turned_idle = changed && matches!(self.activity.active(), Active::No(_));
        // The default mode continues towards zero at once instead of waiting for the next tick.
        let continues_at_once = turned_idle && self.compat == Compat::Better;
        let recheck_after = if continues_at_once { Some(Duration::ZERO) } else { verdict.recheck_after };
        ZeroVerdict {
            want: verdict.want,
            order: verdict.order,
            path: self.path,
            activators: num_activators(input.ready, input.spec),
            recheck_after,
            probe: verdict.probe,
            changed,
            steps: verdict.steps,
        }
    }

    /// A revision that has left the direct path for lack of capacity returns only when capacity has sufficed for a
    /// stable window. A steady load near the threshold would otherwise switch the path every few seconds.
    fn update_path(&mut self, input: &ZeroInput<'_>, bounded: i32, now: Moment) {
        let follows_load = bounded != 0 && input.ready > 0 && input.spec.target_burst_capacity > 0.0;
        let has_been_direct = self.path == Path::Direct || self.lacked_capacity.is_some();
        if self.compat == Compat::Strict || !follows_load {
            self.lacked_capacity = None;
        } else if has_been_direct && bounded > 0 && input.excess_burst_capacity < 0 {
            self.lacked_capacity = Some(now);
        }
        self.lacked_capacity.take_if(|lacked| now.since(*lacked) >= input.spec.stable_window);
        self.path = match self.lacked_capacity {
            Some(_) => Path::Activator,
            None => next_path(self.path, bounded, input.excess_burst_capacity, input.ready, self.compat),
        };
    }
}

/// Chooses the request path; `path` is the one last ordered.
///
/// Knative routes through the activator whenever the desired count is unknown, so an autoscaler
/// restart moves every revision. The default mode keeps the path in that case, and never routes
/// directly to a revision without ready pods.
pub(crate) fn next_path(path: Path, bounded: i32, excess_burst_capacity: i32, ready: u32, compat: Compat) -> Path {
    match compat {
        Compat::Strict => wanted_path(bounded, excess_burst_capacity),
        Compat::Better if ready == 0 => Path::Activator,
        Compat::Better if bounded < 0 => path,
        Compat::Better => wanted_path(bounded, excess_burst_capacity),
    }
}

/// Returns the direct path if pods are desired and can absorb a burst, and the path through the activator otherwise.
pub fn wanted_path(bounded: i32, excess_burst_capacity: i32) -> Path {
    if bounded > 0 && excess_burst_capacity >= 0 { Path::Direct } else { Path::Activator }
}

/// Returns how many activators should serve a revision. Each carries `activator-capacity`, and together they must
/// cover the ready pods' capacity plus a burst. The result is at least 2.
pub fn num_activators(ready: u32, spec: &ScaleSpec) -> u32 {
    const FEWEST: u32 = 2;
    let burst = spec.target_burst_capacity;
    if burst == 0.0 {
        return FEWEST;
    }
    let load = f64::from(ready) * spec.total + burst.max(0.0);
    // The cast saturates, and maps NaN to 0.
    FEWEST.max((load / spec.activator_capacity).ceil() as u32)
}

/// Returns the desired count to display. An unknown count does not replace a known one.
pub fn shown_scale(before: Option<i32>, bounded: i32) -> i32 {
    match before {
        Some(known) if bounded < 0 && known >= 0 => known,
        _ => bounded,
    }
}

/// The current replica count of the object that is scaled, such as a Deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// There is no such object.
    Missing,
    /// The object has no `replicas` field, which means 1.
    Unset,
    Pods(i32),
}

/// The object to be scaled does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetMissing;

/// Returns the replica count to write to `target`, or `None` if no write is needed.
///
/// # Errors
/// [`TargetMissing`] if there is an order but no target.
pub fn patch(order: Option<u32>, target: Target) -> Result<Option<u32>, TargetMissing> {
    let Some(order) = order else { return Ok(None) };
    let current = match target {
        Target::Missing => return Err(TargetMissing),
        Target::Unset => 1,
        Target::Pods(pods) => i64::from(pods),
    };
    if i64::from(order) == current { Ok(None) } else { Ok(Some(order)) }
}

/// Applies the bounds and the scale-to-zero rules. `path` is the path last ordered.
pub fn verdict(input: &ZeroInput<'_>, activity: &Activity, path: Path, now: Moment, compat: Compat) -> Verdict {
    let is_starting = matches!(activity.active(), Active::Starting(_));
    // Without a decision the order stays. A starting revision is the exception, because it must get its initial scale
    // before there is any load to decide on.
    if input.desired < 0 && !is_starting {
        return Verdict::keep_order(input.desired, Steps::new());
    }
    let mut steps = Steps::new();
    let bounded = within_bounds(input, activity, compat, &mut steps);
    if bounded > 0 {
        return Verdict::scale_to(bounded, steps);
    }
    if !input.bounds.scale_to_zero {
        steps.push(LimitKind::ScaleToZeroOff, 0, 1);
        return Verdict::scale_to(1, steps);
    }
    let time_in_state = activity.lasts(now);
    match activity.active() {
        Active::Starting(_) => zero_while_starting(input, time_in_state, compat, steps),
        Active::Yes => zero_while_active(input, time_in_state, path, steps),
        Active::No(_) => zero_while_idle(input, time_in_state, steps),
    }
}

/// Returns `min-scale`, or 0 for an unreachable revision.
fn min_scale(input: &ZeroInput<'_>) -> i32 {
    if input.spec.reachable { input.bounds.min_scale } else { 0 }
}

/// Clamps the desired count to the scale bounds. If the bounds conflict, the minimum wins. In strict mode, as in
/// Knative, the minimum wins only when the count is below it.
fn within_bounds(input: &ZeroInput<'_>, activity: &Activity, compat: Compat, steps: &mut Steps) -> i32 {
    let mut min = min_scale(input).max(0);
    let mut min_kind = LimitKind::MinScale;
    let needs_initial_scale = !activity.initialized() && input.spec.reachable;
    // An initial scale of 1 needs no bound, because a starting revision keeps its pod anyway.
    if needs_initial_scale && input.spec.initial_scale > min.max(1) {
        min = input.spec.initial_scale;
        min_kind = LimitKind::InitialScale;
    }
    if input.desired < min {
        // A minimum of 0 only raises the -1 of an unknown count, which is not reported as a limit.
        if min > 0 {
            steps.push(min_kind, input.desired, min);
        }
        return min;
    }
    let max_scale = if input.bounds.max_scale > 0 { input.bounds.max_scale } else { i32::MAX };
    let max = match compat {
        Compat::Strict => max_scale,
        Compat::Better => max_scale.max(min),
    };
    steps.change(LimitKind::MaxScale, input.desired, input.desired.min(max))
}

/// Handles a starting revision that needs no pods. Its pods stay until the progress deadline has passed,
/// and until then the count is unknown (-1), so that the revision does not go idle.
fn zero_while_starting(input: &ZeroInput<'_>, starting_for: Duration, compat: Compat, mut steps: Steps) -> Verdict {
    let timeout = input.bounds.progress_deadline.saturating_add(START_SLACK);
    // Knative rechecks after a whole further timeout. The default mode rechecks at the deadline itself, so that moment
    // must count as timed out.
    let has_timed_out = match compat {
        Compat::Strict => starting_for > timeout,
        Compat::Better => starting_for >= timeout,
    };
    if has_timed_out {
        steps.push(LimitKind::StartTimedOut, 0, 0);
        return Verdict::scale_to(0, steps);
    }
    steps.push(LimitKind::Starting, 0, -1);
    let recheck = match compat {
        Compat::Strict => timeout,
        Compat::Better => timeout - starting_for,
    };
    Verdict { recheck_after: Some(recheck), ..Verdict::keep_order(-1, steps) }
}

/// Handles an active revision that needs no pods. It keeps one pod until it has been active for a stable window, and
/// then goes idle.
fn zero_while_active(input: &ZeroInput<'_>, active_for: Duration, path: Path, mut steps: Steps) -> Verdict {
    let window = input.spec.stable_window;
    if active_for < window {
        steps.push(LimitKind::StableWindow, 0, 1);
        return Verdict { recheck_after: Some(window - active_for), ..Verdict::scale_to(1, steps) };
    }
    steps.push(LimitKind::MarkedIdle, 0, 0);
    let recheck_after = (path == Path::Activator).then_some(IDLE_RECHECK);
    Verdict { recheck_after, ..Verdict::keep_order(0, steps) }
}

/// Handles an idle revision that needs no pods. Its last pods are removed once the activator is in the path and the
/// retention and grace periods have passed.
fn zero_while_idle(input: &ZeroInput<'_>, idle_for: Duration, mut steps: Steps) -> Verdict {
    let is_activator_always_in_path = input.spec.target_burst_capacity == -1.0;
    if !is_activator_always_in_path && !input.probe_ok {
        steps.push(LimitKind::ActivatorMissing, 0, 0);
        return Verdict { probe: Probe::Failed, ..Verdict::keep_order(0, steps) };
    }
    let probe = if is_activator_always_in_path { Probe::Unused } else { Probe::Passed };

    let retention = if input.spec.reachable { input.bounds.retention } else { Duration::ZERO };
    if idle_for < retention {
        steps.push(LimitKind::Retention, 0, 0);
        return Verdict { probe, recheck_after: Some(retention - idle_for), ..Verdict::keep_order(0, steps) };
    }
    // The grace period runs from when the revision went idle or the activator entered its path, whichever came first.
    let grace = input.bounds.grace;
    let in_path_for = input.path_through_activator_for.unwrap_or_default();
    if idle_for < grace && in_path_for < grace {
        steps.push(LimitKind::Grace, 0, 0);
        return Verdict { probe, recheck_after: Some(grace - in_path_for), ..Verdict::keep_order(0, steps) };
    }
    Verdict { probe, ..Verdict::scale_to(0, steps) }
}

impl Verdict {
    /// Returns a verdict that leaves the previous order in force.
    fn keep_order(bounded: i32, steps: Steps) -> Verdict {
        Verdict { want: bounded, order: None, recheck_after: None, probe: Probe::Unused, steps }
    }

    /// Returns a verdict that orders `bounded` pods.
    fn scale_to(bounded: i32, steps: Steps) -> Verdict {
        debug_assert!(bounded >= 0, "an unknown number is never ordered");
        Verdict { order: u32::try_from(bounded).ok(), ..Verdict::keep_order(bounded, steps) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scaling::active::{Idle, Starting};

    const BOUNDS: Bounds = Bounds {
        min_scale: 0,
        max_scale: 0,
        scale_to_zero: true,
        grace: Duration::from_secs(30),
        retention: Duration::ZERO,
        progress_deadline: Duration::from_secs(600),
    };

    const SPEC: ScaleSpec = ScaleSpec::KNATIVE;

    const IDLE: Active = Active::No(Idle::NoTraffic);
    const BUSY_START: Active = Active::Starting(Starting::Queued);

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn input<'a>(desired: i32, bounds: &'a Bounds, spec: &'a ScaleSpec) -> ZeroInput<'a> {
        ZeroInput {
            desired,
            excess_burst_capacity: -1,
            ready: 1,
            bounds,
            spec,
            path_through_activator_for: None,
            probe_ok: true,
        }
    }

    /// The verdict for a started revision that is `active` for that long.
    fn after(active: Active, lasts: i64, input: &ZeroInput<'_>, compat: Compat) -> Verdict {
        let activity = Activity::restore(active, second(0), true);
        verdict(input, &activity, Path::Activator, second(lasts), compat)
    }

    fn kinds(verdict: &Verdict) -> Vec<LimitKind> {
        verdict.steps.iter().map(|step| step.limit).collect()
    }

    #[test]
    fn an_unknown_desired_count_changes_nothing_once_started() {
        let verdict = after(Active::Yes, 0, &input(-1, &BOUNDS, &SPEC), Compat::Better);
        assert_eq!((verdict.want, verdict.order, kinds(&verdict)), (-1, None, vec![]));
    }

    #[test]
    fn bounds_hold_and_name_themselves() {
        let bounds = Bounds { min_scale: 2, max_scale: 5, ..BOUNDS };
        for (desired, want, kind) in
            [(1, 2, Some(LimitKind::MinScale)), (9, 5, Some(LimitKind::MaxScale)), (3, 3, None)]
        {
            let verdict = after(Active::Yes, 0, &input(desired, &bounds, &SPEC), Compat::Better);
            assert_eq!((verdict.order, kinds(&verdict).pop()), (Some(want), kind));
        }
    }

    #[test]
    fn the_initial_scale_holds_until_it_was_reached_once() {
        let spec = ScaleSpec { initial_scale: 4, ..SPEC };
        let fresh = Activity::restore(BUSY_START, second(0), false);
        let input = input(1, &BOUNDS, &spec);
        let first = verdict(&input, &fresh, Path::Activator, second(1), Compat::Better);
        assert_eq!((first.want, kinds(&first)), (4, vec![LimitKind::InitialScale]));
        assert_eq!(after(BUSY_START, 1, &input, Compat::Better).want, 1);
    }

    #[test]
    fn a_lower_bound_above_the_upper_one_wins_always_unless_strict() {
        let bounds = Bounds { min_scale: 5, max_scale: 3, ..BOUNDS };
        let want = |desired, compat| after(Active::Yes, 0, &input(desired, &bounds, &SPEC), compat).want;
        assert_eq!((want(1, Compat::Better), want(9, Compat::Better)), (5, 5));
        assert_eq!((want(1, Compat::Strict), want(9, Compat::Strict)), (5, 3));
    }

    #[test]
    fn an_unreachable_revision_keeps_no_pods() {
        let spec = ScaleSpec { reachable: false, ..SPEC };
        let day = Duration::from_secs(86_400);
        let bounds = Bounds { min_scale: 3, retention: day, ..BOUNDS };
        let verdict = after(IDLE, 30, &input(0, &bounds, &spec), Compat::Better);
        assert_eq!(verdict.order, Some(0));
    }

    #[test]
    fn scale_to_zero_can_be_off() {
        let bounds = Bounds { scale_to_zero: false, ..BOUNDS };
        let verdict = after(IDLE, 999, &input(0, &bounds, &SPEC), Compat::Better);
        assert_eq!((verdict.order, kinds(&verdict)), (Some(1), vec![LimitKind::ScaleToZeroOff]));
    }

    #[test]
    fn a_start_gets_its_time_and_then_ends() {
        let zero = input(0, &BOUNDS, &SPEC);
        let early = after(BUSY_START, 100, &zero, Compat::Better);
        assert_eq!((early.want, early.order), (-1, None));
        assert_eq!(early.recheck_after, Some(Duration::from_secs(530)));
        let strict = after(BUSY_START, 100, &zero, Compat::Strict);
        assert_eq!(strict.recheck_after, Some(Duration::from_secs(630)));
        let late = after(BUSY_START, 630, &zero, Compat::Better);
        assert_eq!((late.order, kinds(&late)), (Some(0), vec![LimitKind::StartTimedOut]));
    }

    #[test]
    fn an_active_revision_keeps_one_pod_for_a_stable_window() {
        let zero = input(0, &BOUNDS, &SPEC);
        let young = after(Active::Yes, 59, &zero, Compat::Strict);
        assert_eq!((young.order, young.recheck_after), (Some(1), Some(Duration::from_secs(1))));
        let old = after(Active::Yes, 60, &zero, Compat::Strict);
        assert_eq!((old.want, old.order, old.recheck_after), (0, None, Some(IDLE_RECHECK)));
    }

    #[test]
    fn the_last_pod_waits_for_the_activator_the_grace_and_the_retention() {
        let bounds = Bounds { retention: Duration::from_secs(10), ..BOUNDS };
        let seen = |lasts, in_path: u64, probe_ok| {
            let mut input = input(0, &bounds, &SPEC);
            input.path_through_activator_for = Some(Duration::from_secs(in_path));
            input.probe_ok = probe_ok;
            let verdict = after(IDLE, lasts, &input, Compat::Better);
            (verdict.order, kinds(&verdict).pop(), verdict.recheck_after.map(|d| d.as_secs()))
        };
        assert_eq!(seen(90, 90, false), (None, Some(LimitKind::ActivatorMissing), None));
        assert_eq!(seen(4, 90, true), (None, Some(LimitKind::Retention), Some(6)));
        assert_eq!(seen(12, 13, true), (None, Some(LimitKind::Grace), Some(17)));
        assert_eq!(seen(12, 30, true), (Some(0), None, None));
        assert_eq!(seen(30, 0, true), (Some(0), None, None));
    }

    #[test]
    fn no_probe_is_needed_where_the_activator_never_leaves() {
        let spec = ScaleSpec { target_burst_capacity: -1.0, ..SPEC };
        let input = ZeroInput { probe_ok: false, ..input(0, &BOUNDS, &spec) };
        let verdict = after(IDLE, 30, &input, Compat::Better);
        assert_eq!((verdict.order, verdict.probe), (Some(0), Probe::Unused));
    }

    /// Local mode: initial scale 0, no grace period, and a path that switches with the next snapshot.
    #[test]
    fn a_local_revision_wakes_serves_and_goes_back_to_zero() {
        let bounds = Bounds { grace: Duration::ZERO, ..BOUNDS };
        let spec = ScaleSpec { initial_scale: 0, target_burst_capacity: 0.0, ..SPEC };
        let mut state = ZeroState::new(second(0), Compat::Better);
        let mut step = |now, desired, ready, through: Option<u64>| {
            let input = ZeroInput {
                excess_burst_capacity: 0,
                ready,
                path_through_activator_for: through.map(Duration::from_secs),
                probe_ok: through.is_some(),
                ..input(desired, &bounds, &spec)
            };
            let got = state.step(&input, second(now));
            (got.order, got.path, state.activity().active())
        };
        assert_eq!(step(0, -1, 0, Some(0)), (None, Path::Activator, IDLE));
        assert_eq!(step(1, 0, 0, Some(1)), (Some(0), Path::Activator, IDLE));
        assert_eq!(step(2, 1, 0, Some(2)), (Some(1), Path::Activator, BUSY_START));
        // The load may be gone before the pod is there: it starts all the same.
        assert_eq!(step(3, 0, 0, Some(3)), (None, Path::Activator, BUSY_START));
        assert_eq!(step(4, 1, 1, Some(4)), (Some(1), Path::Direct, Active::Yes));
        assert_eq!(step(30, 0, 1, None), (Some(1), Path::Direct, Active::Yes));
        // Idle first: the path switches while the pod still stays.
        assert_eq!(step(64, 0, 1, None), (None, Path::Activator, IDLE));
        assert_eq!(step(64, 0, 1, None), (None, Path::Activator, IDLE));
        assert_eq!(step(65, 0, 1, Some(0)), (Some(0), Path::Activator, IDLE));
        // Traffic that comes back meanwhile finds it active at once.
        assert_eq!(step(66, 1, 1, Some(1)), (Some(1), Path::Direct, Active::Yes));
    }

    #[test]
    fn only_a_return_to_the_direct_path_waits_for_a_stable_window() {
        // The second, the ready pods, the excess burst capacity, and whether the default mode goes direct.
        let steps = [
            (1, 1, -1, false),
            (2, 3, 1, true),
            (4, 3, -1, false),
            (30, 3, -1, false),
            (89, 3, 1, false),
            (90, 3, 1, true),
            (92, 3, -1, false),
            (94, 0, -1, false),
            (96, 3, 1, true),
        ];
        let spec = ScaleSpec { target_burst_capacity: 211.0, ..SPEC };
        for compat in [Compat::Better, Compat::Strict] {
            let mut state = ZeroState::new(second(0), compat);
            for (now, ready, excess_burst_capacity, is_direct) in steps {
                let input = ZeroInput { ready, excess_burst_capacity, ..input(3, &BOUNDS, &spec) };
                let expected = if compat == Compat::Better { is_direct } else { excess_burst_capacity >= 0 };
                assert_eq!(state.step(&input, second(now)).path == Path::Direct, expected, "{compat:?} at {now}");
            }
        }
    }

    #[test]
    fn an_edit_of_the_burst_capacity_switches_the_path_at_once() {
        let mut state = ZeroState::new(second(0), Compat::Better);
        for (excess_burst_capacity, path) in [(0, Path::Direct), (-1, Path::Activator), (0, Path::Direct)] {
            let spec = ScaleSpec { target_burst_capacity: excess_burst_capacity.into(), ..SPEC };
            let input = ZeroInput { ready: 3, excess_burst_capacity, ..input(3, &BOUNDS, &spec) };
            assert_eq!(state.step(&input, second(1)).path, path);
        }
    }

    #[test]
    fn an_order_of_zero_pods_forgets_a_lack_of_capacity() {
        let spec = ScaleSpec { target_burst_capacity: 211.0, ..SPEC };
        let mut state = ZeroState::new(second(0), Compat::Better);
        for (want, excess_burst_capacity) in [(3, 1), (3, -1), (0, 1), (3, 1)] {
            let input = ZeroInput { ready: 3, excess_burst_capacity, ..input(want, &BOUNDS, &spec) };
            state.update_path(&input, want, second(1));
        }
        assert_eq!(state.path, Path::Direct);
    }

    #[test]
    fn turning_idle_schedules_the_next_step_at_once() {
        let activity = Activity::restore(Active::Yes, second(0), true);
        let mut state = ZeroState::restore(activity, Path::Direct, Compat::Better);
        let got = state.step(&input(0, &BOUNDS, &SPEC), second(60));
        assert_eq!((got.changed, got.recheck_after), (true, Some(Duration::ZERO)));
        let got = state.step(&input(0, &BOUNDS, &SPEC), second(60));
        assert_eq!((got.changed, got.recheck_after), (false, Some(Duration::from_secs(30))));
    }

    #[test]
    fn a_restart_moves_no_path_unless_strict() {
        for (compat, path) in [(Compat::Better, Path::Direct), (Compat::Strict, Path::Activator)] {
            let activity = Activity::restore(Active::Yes, second(0), true);
            let mut state = ZeroState::restore(activity, Path::Direct, compat);
            assert_eq!(state.step(&input(-1, &BOUNDS, &SPEC), second(1)).path, path);
        }
    }

    #[test]
    fn a_patch_is_written_only_where_it_changes_something() {
        assert_eq!(patch(Some(1), Target::Unset), Ok(None));
        assert_eq!(patch(Some(2), Target::Pods(3)), Ok(Some(2)));
        assert_eq!(patch(None, Target::Missing), Ok(None));
        assert_eq!(patch(Some(0), Target::Missing), Err(TargetMissing));
    }

    #[test]
    fn activators_follow_what_pods_can_carry_and_absurd_input_does_not_panic() {
        assert_eq!(num_activators(4, &SPEC), 7);
        assert_eq!(num_activators(4, &ScaleSpec { target_burst_capacity: 0.0, ..SPEC }), 2);
        for odd in [f64::NAN, f64::INFINITY, 0.0, -1.0] {
            let spec = ScaleSpec { activator_capacity: odd, total: odd, ..SPEC };
            assert!(num_activators(u32::MAX, &spec) >= 2);
        }
        let bounds = Bounds { min_scale: i32::MIN, max_scale: i32::MIN, progress_deadline: Duration::MAX, ..BOUNDS };
        for desired in [i32::MIN, -1, 0, i32::MAX] {
            for active in [BUSY_START, Active::Yes, IDLE] {
                let activity = Activity::restore(active, Moment::MIN, false);
                let mut state = ZeroState::restore(activity, Path::Direct, Compat::Better);
                state.step(&input(desired, &bounds, &SPEC), second(0));
            }
        }
    }
}
