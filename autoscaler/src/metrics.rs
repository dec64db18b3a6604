//! Process-wide counters. Per-revision series are rendered in `diagnostics::exposition`.

use metrics::counter;
use policy::load::collect::Dropped;

/// Stats that were dropped because of invalid numbers, by `why`.
pub(crate) const DROPPED: &str = "zeroscale_autoscaler_stat_drops_total";
/// Rejected stats messages and connections. The label `bound` names the limit or check, such as `connections` or
/// `rate`.
const REFUSED: &str = "zeroscale_autoscaler_stat_refusals_total";

/// Exports the counters of rejected stats at zero, because Prometheus sees no increase in a series that first
/// appears with the value 1.
pub(crate) fn register() {
    for why in Dropped::ALL {
        counter!(DROPPED, "why" => why.as_str()).increment(0);
    }
    for bound in ["bytes", "connections", "malformed", "queue", "rate", "silence", "streams", "text"] {
        counter!(REFUSED, "bound" => bound).increment(0);
    }
}

/// Counts a rejected message or connection. `bound` names the limit or the check that rejected it.
pub(crate) fn count_refusal(bound: &'static str) {
    counter!(REFUSED, "bound" => bound).increment(1);
}

/// Counts a stat that was dropped because of an invalid number.
pub(crate) fn dropped(why: Dropped) {
    counter!(DROPPED, "why" => why.as_str()).increment(1);
}
