//! Records the limits that changed a pod count, in order, as `status` and `why` show them.
//!
//! A pod count passes two stages, and each has its own list of [`Steps`]. The *decision* ([`super::scale`]) computes
//! the count from the load. The *verdict* ([`super::zero`]) then applies the scale bounds and scale-to-zero.

/// A rule that can change a pod count, or delay a change. The rules up to `Capacity` belong to the decision, and the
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
    /// The [`Floor`] of a schedule.
    Schedule,
    /// The [`Floor`] of a learned capacity.
    Capacity,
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
    pub const ALL: [LimitKind; 21] = [
        LimitKind::RateUp,
        LimitKind::RateDown,
        LimitKind::ActivationScale,
        LimitKind::StartingPods,
        LimitKind::PanicFloor,
        LimitKind::AfterPanic,
        LimitKind::Steady,
        LimitKind::DelayWindow,
        LimitKind::Schedule,
        LimitKind::Capacity,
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
            LimitKind::Schedule => "override",
            LimitKind::Capacity => "capacity",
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
    /// The most steps that a list holds. A decision records at most seven of its ten limits, because `RateUp` excludes
    /// `RateDown`, `PanicFloor` excludes `AfterPanic`, and it has one floor. A verdict records at most two.
    pub(crate) const CAPACITY: usize = 8;

    pub const fn new() -> Steps {
        let unused = Step { limit: LimitKind::Schedule, from: 0, to: 0 };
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
    pub(crate) fn change(&mut self, limit: LimitKind, from: i32, to: i32) -> i32 {
        if from != to {
            self.push(limit, from, to);
        }
        to
    }

    /// Returns the steps in the order in which they applied.
    pub(crate) fn as_slice(&self) -> &[Step] {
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

/// A minimum pod count from outside the load. It is the last limit of a decision, so it affects neither panic mode nor
/// the scale-down delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Floor {
    pub(crate) pods: i32,
    /// [`LimitKind::Schedule`] or [`LimitKind::Capacity`].
    pub(crate) source: LimitKind,
}

impl Floor {
    /// Returns the higher of a schedule's and a learned capacity's minimum, or the schedule's if they are equal.
    pub fn higher(schedule: Option<i32>, capacity: Option<i32>) -> Option<Floor> {
        let source = if capacity > schedule { LimitKind::Capacity } else { LimitKind::Schedule };
        Some(Floor { pods: schedule.max(capacity)?, source })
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
    fn the_higher_floor_names_its_source() {
        let floor = |pods, source| Some(Floor { pods, source });
        assert_eq!(Floor::higher(None, None), None);
        assert_eq!(Floor::higher(Some(3), Some(3)), floor(3, LimitKind::Schedule));
        assert_eq!(Floor::higher(Some(3), Some(4)), floor(4, LimitKind::Capacity));
        assert_eq!(Floor::higher(None, Some(0)), floor(0, LimitKind::Capacity));
    }
}
