//! Derives the deadline of a pod's drain together with its grace period.
//!
//! The kubelet counts the drain hook against the grace period. So that period grows by the longest drain, and the app
//! keeps the time after SIGTERM that it has without a sidecar.

use super::{Injection, is_injected};
use crate::names;
use crate::resource::Settings;
use model::duration;
use serde_json::Value;
use std::time::Duration;

/// Kubernetes' default, which the API server fills in before a webhook sees the pod.
const DEFAULT_SECONDS: u64 = 30;
/// The shortest drain. For this long the sidecar may still accept requests, while proxies drop the pod.
const SHORT_DRAIN: Duration = Duration::from_secs(15);
/// The deadline counts from the sidecar's SIGTERM, which on a busy node comes seconds after the hook's call.
const MARGIN: Duration = Duration::from_secs(5);

/// The times of a pod that stops.
pub(super) struct Grace {
    /// The grace period without a sidecar.
    original_seconds: u64,
    extended_seconds: u64,
    /// When the sidecar lets the app have its SIGTERM, whatever is open.
    deadline: Duration,
    /// When it does so if only tunnels and event streams are open.
    for_streams: Option<Duration>,
    /// Whether the pod accepts the requests of its sticky sessions until then. They must not delay an awaited pod.
    serves_sessions: bool,
    /// From when the pod serves while no other is ready.
    last_resort: Option<&'static str>,
}

/// Returns the grace period that a pod gets with the sidecar. `original_seconds` is its own.
pub fn extended_grace_seconds(original_seconds: u64, settings: &Settings, is_awaited: bool) -> u64 {
    Grace::new(original_seconds, settings, is_awaited).extended_seconds
}

impl Grace {
    pub(super) fn of_pod(pod: &Value, has_own_hook: bool, injection: &Injection<'_>) -> Grace {
        // The app of an awaited pod often saves its state after SIGTERM, and a later write would be lost.
        let last_resort = match has_own_hook {
            true => Some("at-once"),
            false if injection.is_awaited => None,
            false => Some("after-signal"),
        };
        Grace { last_resort, ..Grace::new(original_seconds(pod, injection), injection.settings, injection.is_awaited) }
    }

    fn new(original_seconds: u64, settings: &Settings, is_awaited: bool) -> Grace {
        let revision = &settings.revision;
        let chosen = (original_seconds != DEFAULT_SECONDS).then_some(Duration::from_secs(original_seconds));
        let for_requests = match revision.request_timeout() {
            Some(timeout) => SHORT_DRAIN + timeout,
            None if is_awaited => SHORT_DRAIN,
            None => revision.drain_timeout(),
        };
        // An app that ignores SIGTERM stays for the whole grace period, so the owner's choice bounds the drain too.
        let deadline = for_requests.min(chosen.unwrap_or(Duration::MAX)).max(SHORT_DRAIN);
        let extended = (deadline + MARGIN).saturating_add(chosen.unwrap_or(revision.stop_timeout));
        let serves_sessions = !is_awaited && settings.rules.as_ref().is_some_and(|rules| rules.is_sticky());
        // A request timeout is the owner's word on how long a response may take.
        let awaits_streams = serves_sessions || (!is_awaited && revision.request_timeout().is_some());
        Grace {
            original_seconds,
            extended_seconds: extended.as_secs().min(i64::MAX.cast_unsigned()),
            deadline,
            for_streams: (!awaits_streams && deadline > SHORT_DRAIN).then_some(SHORT_DRAIN),
            serves_sessions,
            last_resort: None,
        }
    }

    /// Returns the sidecar's variables.
    pub(super) fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = vec![("ZEROSCALE_DRAIN_DEADLINE", duration::text(self.deadline))];
        variables.extend(self.for_streams.map(|grace| ("ZEROSCALE_DRAIN_STREAM_GRACE", duration::text(grace))));
        variables.extend(self.serves_sessions.then(|| ("ZEROSCALE_DRAIN_SESSIONS", "true".to_owned())));
        variables.extend(self.last_resort.map(|from| ("ZEROSCALE_DRAIN_LAST_RESORT", from.to_owned())));
        variables
    }

    /// Extends the pod's grace period, and notes the original one for a later injection.
    pub(super) fn apply(&self, pod: &mut Value) {
        let note = format!("{},{}", self.original_seconds, self.extended_seconds);
        pod["metadata"]["annotations"][names::GRACE_ANNOTATION] = note.into();
        pod["spec"]["terminationGracePeriodSeconds"] = self.extended_seconds.into();
        set_probe_grace(&mut pod["spec"], self.original_seconds);
    }
}

/// Returns the grace period of a pod or template that has no sidecar.
pub(crate) fn without_sidecar(pod: &Value) -> Option<u64> {
    (!is_injected(pod)).then(|| given_seconds(pod))
}

fn given_seconds(pod: &Value) -> u64 {
    pod["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(DEFAULT_SECONDS)
}

/// Returns the owner's grace period, also for a pod whose period an earlier injection has extended.
fn original_seconds(pod: &Value, injection: &Injection<'_>) -> u64 {
    let given = given_seconds(pod);
    if !is_injected(pod) {
        return given;
    }
    if let Some(note) = pod["metadata"]["annotations"][names::GRACE_ANNOTATION].as_str() {
        let original = note.strip_suffix(&format!(",{given}"));
        return original.and_then(|seconds| seconds.parse().ok()).unwrap_or(given);
    }
    // Releases without the note extended only the default, by one of these.
    let revision = &injection.settings.revision;
    let drains = [revision.drain_timeout(), SHORT_DRAIN + MARGIN];
    let is_extended = drains.into_iter().any(|drain| (drain + revision.stop_timeout).as_secs() == given);
    if is_extended { DEFAULT_SECONDS } else { given }
}

/// Gives the app's liveness and startup probes a grace period of their own. The kubelet would
/// otherwise wait for the pod's, which we extend, before it restarts an app that hangs.
fn set_probe_grace(spec: &mut Value, seconds: u64) {
    for list in ["initContainers", "containers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for container in containers.filter(|container| container["name"] != names::SIDECAR) {
            for kind in ["livenessProbe", "startupProbe"] {
                let probe = container.get_mut(kind).filter(|probe| probe.is_object());
                if let Some(grace) = probe.map(|probe| &mut probe["terminationGracePeriodSeconds"])
                    && grace.is_null()
                {
                    // A pod's may be 0, but the API server rejects that in a probe.
                    *grace = seconds.max(1).into();
                }
            }
        }
    }
}
