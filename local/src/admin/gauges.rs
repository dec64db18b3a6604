//! Gauges that are computed when `/metrics` is scraped.

use metrics::gauge;
use status::Instance;

/// Pods by `phase`.
const PODS: &str = "zeroscale_pods";
/// The age of the oldest held request; 0 if none is held.
const OLDEST_HELD: &str = "zeroscale_oldest_held_age_seconds";
/// Desired pods that cannot start because of `--max-pods`.
const NO_ROOM: &str = "zeroscale_no_room_pods";

/// The phases, as `autoscaler::diagnostics::status` names them.
const PHASES: [&str; 3] = ["starting", "ready", "terminating"];

pub(super) fn set(instance: &Instance) {
    for revision in &instance.revisions {
        let id = &revision.status.revision;
        for phase in PHASES {
            let pods = revision.status.pods.iter().filter(|pod| pod.phase == phase).count();
            gauge!(PODS, "revision" => id.clone(), "phase" => phase).set(pods as f64);
        }
        gauge!(OLDEST_HELD, "revision" => id.clone()).set(revision.oldest_held_seconds.unwrap_or(0.0));
        gauge!(NO_ROOM, "revision" => id.clone()).set(f64::from(revision.status.no_room));
    }
}
