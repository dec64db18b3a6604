//! Dozing: an idle service keeps its last pod, with its memory paged out, for a set time before it scales to zero.
//!
//! To the scale-to-zero rules, a doze is only a longer retention period. During that time the platform pages the app
//! out, and sends warm-up requests that bring back the memory that requests use. If the app later outgrows its
//! [`allowance`], the platform pages it out again.

use crate::scaling::active::{Active, Activity, Idle};
use crate::scaling::zero::{ZeroState, ZeroVerdict};
use model::doze::{Doze, Problems};
use model::moment::Moment;
use model::revision::Bounds;
use model::service::{Pod, ServiceSpec, ServiceView};
use std::time::Duration;

/// The most warm-up paths that a service may have.
pub const WARM_PATHS_MAX: usize = 16;
/// The greatest length of a warm-up path.
pub const WARM_PATH_BYTES_MAX: usize = 2048;
/// The shortest time between two repeated page-outs of one app.
const REPEAT_INTERVAL: Duration = Duration::from_secs(600);
/// The bytes by which any dozing app may grow: 32 MiB. Half of a small app's memory would not cover its garbage.
const HEADROOM_MIN: u64 = 32 << 20;

/// The reason codes of [`Problems`].
pub mod reason {
    pub const NO_CGROUP: &str = "no-cgroup";
    pub const NO_AGENT: &str = "no-agent";
    pub const NO_SWAP: &str = "no-swap";
    pub const SWAP_DENIED: &str = "swap-denied";
    pub const RECLAIM_FAILED: &str = "reclaim-failed";
    pub const WARM_UP_FAILED: &str = "warm-up-failed";
    pub(crate) const REGREW: &str = "regrew";
    pub const REQUESTS_KEPT: &str = "requests-kept";
}

/// Whether the service dozes before it scales to zero. A revision without a route does not, because no request could
/// wake it.
pub fn is_enabled(spec: &ServiceSpec) -> bool {
    !spec.doze.is_zero() && spec.scale.reachable
}

/// Returns an error message if the service is set to doze, but its scale bounds prevent that.
pub fn conflict(spec: &ServiceSpec) -> Option<&'static str> {
    let keeps_a_pod = spec.bounds.min_scale > 0 || !spec.bounds.scale_to_zero;
    if keeps_a_pod && !spec.doze.is_zero() {
        return Some("needs a minimum scale of 0");
    }
    None
}

/// Like [`conflict`], but also refuses dozing for a worker.
pub fn conflict_with(spec: &ServiceSpec, is_worker: bool) -> Option<&'static str> {
    if is_worker && !spec.doze.is_zero() {
        return Some("a worker cannot doze, because it would keep working");
    }
    conflict(spec)
}

/// Returns an error message if the service's warm-up paths are invalid.
pub fn warm_problem(spec: &ServiceSpec) -> Option<String> {
    let count = spec.doze_warm.len();
    if count == 0 {
        return None;
    }
    if spec.doze.is_zero() {
        return Some("needs a time to doze for".to_owned());
    }
    if count > WARM_PATHS_MAX {
        return Some(format!("{count} paths are more than {WARM_PATHS_MAX}"));
    }
    spec.doze_warm.iter().find_map(|path| path_problem(path))
}

fn path_problem(path: &str) -> Option<String> {
    if path.len() > WARM_PATH_BYTES_MAX {
        return Some(format!("a path is longer than {WARM_PATH_BYTES_MAX} bytes"));
    }
    if !path.starts_with('/') {
        return Some(format!("{path:?} must begin with /"));
    }
    let is_encoded = path.bytes().all(|byte| byte.is_ascii_graphic() && !b"#<>`".contains(&byte));
    if !is_encoded {
        return Some(format!("in {path:?}, percent-encode spaces, #, <, >, ` and non-ASCII characters, as in /a%20b"));
    }
    None
}

/// Adds the doze time to the retention period, if the revision has a pod that can doze.
pub(super) fn extend_retention(spec: &ServiceSpec, bounds: Bounds, activity: &Activity, pods: u32) -> Bounds {
    // A pod whose start has timed out is not worth keeping.
    let can_doze = is_enabled(spec) && pods > 0 && activity.active() != Active::No(Idle::TimedOut);
    if !can_doze {
        return bounds;
    }
    Bounds { retention: bounds.retention.saturating_add(spec.doze), ..bounds }
}

/// Whether the last pod should doze, because the service's own retention period is over and only the doze time keeps
/// the pod. `own_order` is the pod count that is in force once `verdict` has been applied.
pub fn is_due(
    spec: &ServiceSpec,
    zero: &ZeroState,
    verdict: &ZeroVerdict,
    own_order: Option<u32>,
    now: Moment,
) -> bool {
    let activity = zero.activity();
    let retains_a_pod = verdict.want <= 0 && own_order.is_some_and(|pods| pods > 0);
    let is_idle = activity.active() == Active::No(Idle::NoTraffic);
    let is_past_retention = activity.lasts(now) >= spec.bounds.retention;
    is_enabled(spec) && retains_a_pod && is_idle && is_past_retention
}

/// Returns how much longer a pod that has been ready for `ready_for` must run before it may doze. A new pod gets a
/// stable window, because apps compile code and fill caches after their start.
pub fn time_until_allowed(spec: &ServiceSpec, ready_for: Duration) -> Duration {
    spec.scale.stable_window.saturating_sub(ready_for)
}

/// Returns the state of the service's dozing pod, if it has one.
pub fn dozing_state(view: &ServiceView) -> Option<&Doze> {
    view.pods.iter().filter(|pod| !pod.is_leaving()).find_map(|pod: &Pod| pod.doze.as_deref())
}

/// Returns the idle state of a service that a new autoscaler finds dozing. Without this state, each restart of the
/// autoscaler would wake every dozing service.
pub fn resumed(view: &ServiceView) -> Option<Activity> {
    if !is_enabled(&view.spec) {
        return None;
    }
    // A doze begins one retention period after the service went idle.
    let idle_since = dozing_state(view)?.since - view.spec.bounds.retention;
    let initialized = true;
    Some(Activity::restore(Active::No(Idle::NoTraffic), idle_since, initialized))
}

/// Returns the bytes that a dozing app may grow to, given the bytes that it used after its warm-up.
pub fn allowance(after_warm_up: u64) -> u64 {
    after_warm_up.saturating_add((after_warm_up / 2).max(HEADROOM_MIN))
}

/// Whether the first warm-up has brought back so much memory that the app should be paged out again at once. A second
/// try helps, because an app may load classes and collect garbage only for its very first request.
pub fn needs_second_page_out(before_doze: u64, after_warm_up: u64) -> bool {
    after_warm_up > (before_doze / 2).max(HEADROOM_MIN)
}

/// Whether an app that has outgrown its [`allowance`] may be paged out again. `since_repeat` is the time since the
/// last repeated page-out, or `None` if there has been none.
pub fn may_repeat(since_repeat: Option<Duration>) -> bool {
    since_repeat.is_none_or(|since| since >= REPEAT_INTERVAL)
}

/// Returns the reason code and the message for an app that has grown back to `bytes` and may not be paged out again.
pub fn regrew(bytes: u64) -> (String, String) {
    let message =
        format!("the app does not stay paged out, and is back at {} MiB; let it go to zero", mebibytes(bytes));
    (reason::REGREW.to_owned(), message)
}

/// Converts bytes to MiB, rounded to the nearest.
pub fn mebibytes(bytes: u64) -> u64 {
    const MIB: u64 = 1 << 20;
    bytes.saturating_add(MIB / 2) / MIB
}

/// Describes a doze for the user: the app's memory before and after it was paged out, and any problems.
pub fn describe(mebibytes: Option<(u64, u64)>, problems: &Problems) -> String {
    let mut parts = Vec::new();
    if let Some((before, after)) = mebibytes {
        parts.push(format!("{before} MiB before, {after} MiB after"));
    }
    parts.extend(problems.values().cloned());
    if parts.is_empty() { "paging out".to_owned() } else { parts.join("; ") }
}

/// Whether a dozing pod fits under its node's cap. The cap limits the total by which the pods on one node lower their
/// memory requests, so that they cannot exhaust the node by waking together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// The pod may lower its memory request.
    Fits,
    /// The pod must wait until evicted pods have gone.
    Waits,
    /// The pod's service must scale to zero, to make room for pods that began to doze later.
    Evicted,
}

/// Returns the [`Room`] of each dozing pod on a node. `given_back` has the bytes by which each pod lowers its memory
/// request, starting with the pod that has dozed longest.
///
/// The oldest pods are evicted until the others fit under the cap. An evicted pod still counts until it has gone, so a
/// newer pod waits if it does not fit beside all older pods.
pub fn rooms(given_back: &[u64], cap: u64) -> Vec<Room> {
    let cap = u128::from(cap);
    let total = given_back.iter().map(|bytes| u128::from(*bytes)).sum::<u128>();
    let mut older_bytes = 0;
    let mut rooms = Vec::with_capacity(given_back.len());
    for &bytes in given_back {
        let with_newer_pods = total - older_bytes;
        let with_older_pods = older_bytes + u128::from(bytes);
        let room = if bytes == 0 {
            Room::Fits
        } else if with_newer_pods > cap {
            Room::Evicted
        } else if with_older_pods > cap {
            Room::Waits
        } else {
            Room::Fits
        };
        rooms.push(room);
        older_bytes = with_older_pods;
    }
    rooms
}

#[cfg(test)]
mod tests;
