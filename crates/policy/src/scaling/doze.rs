//! Dozing: an idle service keeps its last pod, with its memory paged out, for a set time before zero.
//!
//! For scale-to-zero it is a longer retention. The platform makes the pod cheap meanwhile.

use crate::active::{Active, Activity, Idle};
use crate::zero::{ZeroState, ZeroVerdict};
use model::doze::{Doze, Problems};
use model::moment::Moment;
use model::revision::Bounds;
use model::service::{Pod, ServiceSpec, ServiceView};
use std::time::Duration;

pub const WARM_PATHS_MAX: usize = 16;
pub const WARM_PATH_BYTES_MAX: usize = 2048;
/// The least time between two repeats of a reclaim.
const REPEAT_INTERVAL: Duration = Duration::from_secs(600);
/// A small app's ordinary garbage is large against what is left of it.
const HEADROOM_MIN: u64 = 32 << 20;

/// The reason codes of [`Problems`].
pub mod reason {
    pub const NO_CGROUP: &str = "no-cgroup";
    pub const NO_AGENT: &str = "no-agent";
    pub const NO_SWAP: &str = "no-swap";
    pub const SWAP_DENIED: &str = "swap-denied";
    pub const RECLAIM_FAILED: &str = "reclaim-failed";
    pub const WARM_UP_FAILED: &str = "warm-up-failed";
    pub const REGREW: &str = "regrew";
    pub const REQUESTS_KEPT: &str = "requests-kept";
}

/// Whether the service dozes before it goes to zero. Nothing would wake a revision without a route.
pub fn is_enabled(spec: &ServiceSpec) -> bool {
    !spec.doze.is_zero() && spec.scale.reachable
}

/// Why a service that asks to doze never would.
pub fn conflict(spec: &ServiceSpec) -> Option<&'static str> {
    let keeps_a_pod = spec.bounds.min_scale > 0 || !spec.bounds.scale_to_zero;
    (keeps_a_pod && !spec.doze.is_zero()).then_some("needs a minimum scale of 0")
}

/// [`conflict`] for a service that may be a worker.
pub fn conflict_with(spec: &ServiceSpec, is_worker: bool) -> Option<&'static str> {
    let works = is_worker && !spec.doze.is_zero();
    works.then_some("a worker cannot doze, because it would keep working").or(conflict(spec))
}

/// What is wrong with the warm-up paths of a service.
pub fn warm_problem(spec: &ServiceSpec) -> Option<String> {
    let problem = |path: &String| match path {
        _ if path.len() > WARM_PATH_BYTES_MAX => Some(format!("a path is longer than {WARM_PATH_BYTES_MAX} bytes")),
        _ if !path.starts_with('/') => Some(format!("{path:?} must begin with /")),
        _ if !path.bytes().all(|byte| byte.is_ascii_graphic() && !b"#<>`".contains(&byte)) => {
            Some(format!("in {path:?}, percent-encode spaces, #, <, >, ` and non-ASCII characters, as in /a%20b"))
        }
        _ => None,
    };
    match spec.doze_warm.len() {
        0 => None,
        _ if spec.doze.is_zero() => Some("needs a time to doze for".to_owned()),
        count if count > WARM_PATHS_MAX => Some(format!("{count} paths are more than {WARM_PATHS_MAX}")),
        _ => spec.doze_warm.iter().find_map(problem),
    }
}

/// The bounds for scale-to-zero. A start that has timed out leaves no pod worth keeping.
pub(super) fn bounds(spec: &ServiceSpec, bounds: Bounds, activity: &Activity, pods: u32) -> Bounds {
    let keeps = is_enabled(spec) && pods > 0 && activity.active() != Active::No(Idle::TimedOut);
    Bounds { retention: bounds.retention.saturating_add(if keeps { spec.doze } else { Duration::ZERO }), ..bounds }
}

/// Whether the last pod should doze after this verdict. `ordered` includes the verdict's own order.
pub fn is_due(spec: &ServiceSpec, zero: &ZeroState, verdict: &ZeroVerdict, ordered: Option<u32>, now: Moment) -> bool {
    let activity = zero.activity();
    is_enabled(spec)
        && verdict.want <= 0
        && ordered > Some(0)
        && activity.active() == Active::No(Idle::NoTraffic)
        && activity.lasts(now) >= spec.bounds.retention
}

/// How long a pod that has been ready for `ready_for` must still run before it may doze. Apps compile
/// and fill caches after their start.
pub fn wait(spec: &ServiceSpec, ready_for: Duration) -> Duration {
    spec.scale.stable_window.saturating_sub(ready_for)
}

/// The dozing pod's state, if there is one.
pub fn of(view: &ServiceView) -> Option<&Doze> {
    view.pods.iter().filter(|pod| !pod.is_leaving()).find_map(|pod: &Pod| pod.doze.as_deref())
}

/// The activity of a service that a new autoscaler finds dozing. Without it every restart would wake all of them.
pub fn resumed(view: &ServiceView) -> Option<Activity> {
    if !is_enabled(&view.spec) {
        return None;
    }
    let since = of(view)?.since - view.spec.bounds.retention;
    Some(Activity::restore(Active::No(Idle::NoTraffic), since, true))
}

/// The memory that a dozing app may grow to, from what it had after its warm-up.
pub fn allowance(after: u64) -> u64 {
    after.saturating_add((after / 2).max(HEADROOM_MIN))
}

/// Whether the first warm-up has brought so much back that the app is paged out again at once. An app's
/// very first request may load classes and collect garbage, which its second does not.
pub fn is_undone(before: u64, after: u64) -> bool {
    after > (before / 2).max(HEADROOM_MIN)
}

/// Whether an app that has outgrown its [`allowance`] is paged out again, `since_repeat` after the last time.
pub fn may_repeat(since_repeat: Option<Duration>) -> bool {
    since_repeat.is_none_or(|since| since >= REPEAT_INTERVAL)
}

/// The problem of an app that may not be paged out again.
pub fn regrew(bytes: u64) -> (String, String) {
    let message =
        format!("the app does not stay paged out, and is back at {} MiB; let it go to zero", mebibytes(bytes));
    (reason::REGREW.to_owned(), message)
}

/// Rounded to the nearest.
pub fn mebibytes(bytes: u64) -> u64 {
    bytes.saturating_add(1 << 19) >> 20
}

/// The memory and the problems in a sentence.
pub fn describe(mebibytes: Option<(u64, u64)>, problems: &Problems) -> String {
    let memory = mebibytes.map(|(before, after)| format!("{before} MiB before, {after} MiB after"));
    let parts = Vec::from_iter(memory.into_iter().chain(problems.values().cloned()));
    if parts.is_empty() { "paging out".to_owned() } else { parts.join("; ") }
}

/// What the cap on one node means for a dozing pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// It may lower its memory request.
    Fits,
    /// Older pods must go first.
    Waits,
    /// It must go to zero, to make room for newer ones.
    Evicted,
}

/// Applies a node's `cap` to the bytes that its dozing pods give back, longest dozing first.
pub fn rooms(given_back: &[u64], cap: u64) -> Vec<Room> {
    let mut older = 0;
    let mut newer = given_back.iter().map(|bytes| u128::from(*bytes)).sum::<u128>();
    let room = |&bytes: &u64| {
        older += u128::from(bytes);
        let room = match u128::from(cap) {
            _ if bytes == 0 => Room::Fits,
            cap if newer > cap => Room::Evicted,
            cap if older > cap => Room::Waits,
            _ => Room::Fits,
        };
        newer -= u128::from(bytes);
        room
    };
    given_back.iter().map(room).collect()
}

#[cfg(test)]
mod tests;
