//! Counts of what concerns no revision alone. What is said of each comes from
//! its state when it is asked for ([`crate::exposition`]): so it costs decisions
//! nothing, and one that is gone leaves no series.

use metrics::counter;
use policy::collect::Dropped;

/// Stats that were dropped because their numbers made no sense, by reason.
pub(crate) const DROPPED: &str = "zeroscale_autoscaler_stat_drops_total";

/// Exports the counters of rejected stats at zero. Prometheus sees no increase
/// in a series that first appears at one.
pub(crate) fn register() {
    for why in Dropped::ALL {
        counter!(DROPPED, "why" => why.as_str()).increment(0);
    }
    for bound in ["bytes", "connections", "malformed", "queue", "rate", "silence", "streams", "text"] {
        counter!(crate::ingest::REFUSED, "bound" => bound).increment(0);
    }
}

/// Counts one.
pub(crate) fn dropped(why: Dropped) {
    counter!(DROPPED, "why" => why.as_str()).increment(1);
}
