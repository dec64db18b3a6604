//! Records the limits that changed a pod count, in order, as `status` and `why` show them.
//!
//! A pod count passes two stages, and each has its own list of [`Steps`]. The *decision* ([`super::scale`]) computes
//! the count from the load. The *verdict* ([`super::zero`]) then applies the scale bounds and scale-to-zero.

/// A rule that can change a pod count, or delay a change. The rules up to `Override` belong to the decision, and the
/// others to the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitKind {
    /// `max-scale-up-rate`: at most this multiple of the ready pods.
    RateUp,
    /// `max-scale-down-rate`: at least a share of the ready pods.
    RateDown,
    /// `activation-scale`: the minimum while there is any load.
    ActivationScale,
    /// Requests wait for pods to start, so the count follows the work to be done instead of the requests in flight.
    StartingPods,
    /// Panic mode never scales down.
    PanicFloor,
    /// Panic mode has ended, but the panic window still needs more pods than the stable window.
    AfterPanic,
    /// The load almost needs the current pods, so they stay to prevent flapping.
    Steady,
    /// `scale-down-delay`: a lower count applies only after it has lasted that long.
    DelayWindow,
    /// An [`Overrides`] bound.
    Override,
    /// `initial-scale`, until it has been reached once.
    InitialScale,
    MinScale,
    MaxScale,
    ScaleToZeroOff,
    /// The revision is starting, so the count stays unchanged until the start ends.
    Starting,
    /// `progress-deadline` has passed without enough ready pods.
    StartTimedOut,
    /// The revision has not been active for a whole `stable-window`, so its last pod stays.
    StableWindow,
    /// The revision has just become idle. A later verdict removes its pods.
    MarkedIdle,
    /// No probe has found the activator in the request path, so the last pod stays.
    ActivatorMissing,
    /// `scale-to-zero-pod-retention-period`.
    Retention,
    /// `scale-to-zero-grace-period`.
    Grace,
}

impl LimitKind {
    pub const ALL: [LimitKind; 20] = [
        LimitKind::RateUp,
        LimitKind::RateDown,
        LimitKind::ActivationScale,
        LimitKind::StartingPods,
        LimitKind::PanicFloor,
        LimitKind::AfterPanic,
        LimitKind::Steady,
        LimitKind::DelayWindow,
        LimitKind::Override,
        LimitKind::InitialScale,
        LimitKind::MinScale,
        LimitKind::MaxScale,
        LimitKind::ScaleToZeroOff,
        LimitKind::Starting,
        LimitKind::StartTimedOut,
        LimitKind::StableWindow,
        LimitKind::MarkedIdle,
        LimitKind::ActivatorMissing,
        LimitKind::Retention,
        LimitKind::Grace,
    ];

    pub fn parse(word: &str) -> Option<LimitKind> {
        LimitKind::ALL.into_iter().find(|kind| kind.as_str() == word)
    }

    /// Returns the name used in `why`, logs, metrics and stored files. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            LimitKind::RateUp => "rate-up",
            LimitKind::RateDown => "rate-down",
            LimitKind::ActivationScale => "activation-scale",
            LimitKind::StartingPods => "starting-pods",
            LimitKind::PanicFloor => "panic-floor",
            LimitKind::AfterPanic => "after-panic",
            LimitKind::Steady => "steady",
            LimitKind::DelayWindow => "delay-window",
            LimitKind::Override => "override",
            LimitKind::InitialScale => "initial-scale",
            LimitKind::MinScale => "min-scale",
            LimitKind::MaxScale => "max-scale",
            LimitKind::ScaleToZeroOff => "scale-to-zero-off",
            LimitKind::Starting => "starting",
            LimitKind::StartTimedOut => "start-timed-out",
            LimitKind::StableWindow => "stable-window",
            LimitKind::MarkedIdle => "marked-idle",
            LimitKind::ActivatorMissing => "activator-missing",
            LimitKind::Retention => "retention",
            LimitKind::Grace => "grace",
        }
    }
}

/// One limit that applied. `from` equals `to` if the limit only delayed the order, as the grace and retention periods
/// do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    pub limit: LimitKind,
    /// The pod count before the limit.
    pub from: i32,
    /// The pod count after the limit.
    pub to: i32,
}

/// The limits that applied, in order. The list has a fixed size, so that a decision allocates nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Steps {
    list: [Step; Steps::CAPACITY],
    len: usize,
}

impl Steps {
    /// The most steps that a list holds. A decision records at most seven of its nine limits, because `RateUp` excludes
    /// `RateDown` and `PanicFloor` excludes `AfterPanic`. A verdict records at most two.
    pub const CAPACITY: usize = 8;

    pub const fn new() -> Steps {
        let unused = Step { limit: LimitKind::Override, from: 0, to: 0 };
        Steps { list: [unused; Steps::CAPACITY], len: 0 }
    }

    /// Records a limit, even if it left the count unchanged.
    pub fn push(&mut self, limit: LimitKind, from: i32, to: i32) {
        debug_assert!(self.len < Steps::CAPACITY, "more limits than there are");
        if let Some(place) = self.list.get_mut(self.len) {
            *place = Step { limit, from, to };
            self.len += 1;
        }
    }

    /// Records a limit only if it changed the count. Returns `to`.
    pub fn change(&mut self, limit: LimitKind, from: i32, to: i32) -> i32 {
        if from != to {
            self.push(limit, from, to);
        }
        to
    }

    /// Returns the steps in the order in which they applied.
    pub fn as_slice(&self) -> &[Step] {
        &self.list[..self.len]
    }

    pub fn iter(&self) -> impl Iterator<Item = &Step> {
        self.as_slice().iter()
    }

    /// Whether `limit` has applied.
    pub fn contains(&self, limit: LimitKind) -> bool {
        self.iter().any(|step| step.limit == limit)
    }
}

impl Default for Steps {
    fn default() -> Steps {
        Steps::new()
    }
}

impl std::fmt::Debug for Steps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// External bounds, such as a schedule's minimum. They are the last limit of a decision, so they affect neither panic
/// mode nor the scale-down delay. If they conflict, the floor wins, as `min-scale` wins over `max-scale`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// The fewest pods, if there is a lower bound.
    pub floor: Option<i32>,
    /// The most pods, if there is an upper bound.
    pub ceiling: Option<i32>,
}

impl Overrides {
    /// No bound at all.
    pub const NONE: Overrides = Overrides { floor: None, ceiling: None };

    /// Clamps `pods` to these bounds, and records any change in `steps`.
    pub fn apply(&self, pods: i32, steps: &mut Steps) -> i32 {
        let mut bounded = pods;
        if let Some(ceiling) = self.ceiling {
            bounded = bounded.min(ceiling);
        }
        if let Some(floor) = self.floor {
            bounded = bounded.max(floor);
        }
        steps.change(LimitKind::Override, pods, bounded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_keep_their_order_and_skip_limits_that_changed_nothing() {
        let mut steps = Steps::new();
        assert_eq!(steps.change(LimitKind::RateUp, 9, 4), 4);
        assert_eq!(steps.change(LimitKind::MaxScale, 4, 4), 4);
        steps.push(LimitKind::Grace, 0, 0);
        let kinds: Vec<_> = steps.iter().map(|step| step.limit).collect();
        assert_eq!(kinds, [LimitKind::RateUp, LimitKind::Grace]);
        assert!(!steps.contains(LimitKind::MaxScale));
    }

    #[test]
    fn each_word_is_one_limit() {
        for kind in LimitKind::ALL {
            assert_eq!(LimitKind::parse(kind.as_str()), Some(kind));
        }
        assert_eq!(LimitKind::parse("none"), None);
    }

    #[test]
    fn the_floor_wins_over_a_lower_ceiling() {
        let both = Overrides { floor: Some(5), ceiling: Some(2) };
        assert_eq!(both.apply(9, &mut Steps::new()), 5);
        assert_eq!(both.apply(1, &mut Steps::new()), 5);
        assert_eq!(Overrides::NONE.apply(9, &mut Steps::new()), 9);
    }
}
