//! Gauges that are rendered when `/metrics` is scraped, so that they end with their revision.

use runtime::telemetry::prometheus::{header, labels, sample};
use status::Instance;

/// Pods by `phase`.
const PODS: &str = "zeroscale_pods";
/// The age of the oldest held request; 0 if none is held.
const OLDEST_HELD: &str = "zeroscale_oldest_held_age_seconds";
/// Desired pods that cannot start because of `--max-pods`.
const NO_ROOM: &str = "zeroscale_no_room_pods";

/// The phases, as `autoscaler::diagnostics::status` names them.
const PHASES: [&str; 3] = ["starting", "ready", "terminating"];

pub(super) fn exposition(instance: &Instance) -> String {
    let mut page = String::new();
    header(&mut page, PODS, "Pods, by revision and phase.", "gauge");
    for revision in &instance.revisions {
        for phase in PHASES {
            let pods = revision.status.pods.iter().filter(|pod| pod.phase == phase).count();
            sample(&mut page, PODS, &labels([("revision", &*revision.status.revision), ("phase", phase)]), pods);
        }
    }
    header(&mut page, OLDEST_HELD, "Age of the oldest waiting request; 0 if none waits.", "gauge");
    for revision in &instance.revisions {
        let seconds = revision.oldest_held_seconds.unwrap_or(0.0);
        sample(&mut page, OLDEST_HELD, &labels([("revision", &revision.status.revision)]), seconds);
    }
    header(&mut page, NO_ROOM, "Pods not started because of --max-pods.", "gauge");
    for revision in &instance.revisions {
        sample(&mut page, NO_ROOM, &labels([("revision", &revision.status.revision)]), revision.status.no_room);
    }
    page
}
