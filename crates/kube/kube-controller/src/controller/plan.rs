//! The writes that one ScaledService needs now, as its plans return them.

use k8s_openapi::api::core::v1::Endpoints;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::events::Event;
use kube_api::name::Name;
use kube_api::resource::condition::Reason;
use kube_api::resource::status::Status;
use kube_checks::progress::Progress;
use serde_json::Value;
use std::time::{Duration, Instant};

/// Rechecks pods that are not ready.
pub(super) const SLOW_POLL: Duration = Duration::from_secs(3);
/// Rechecks a handover that is under way.
pub(super) const FAST_POLL: Duration = Duration::from_secs(1);
/// How long a change of EndpointSlices takes to come into force. kube-proxy applies changes once a second.
pub(super) const PROXY_DELAY: Duration = Duration::from_secs(2);

/// The writes of one step, and what the step has achieved once all of them have succeeded.
pub(super) struct Plan<T = ()> {
    /// In order. Each is safe only if those before it have succeeded.
    pub(super) writes: Vec<Write>,
    pub(super) outcome: T,
}

/// How a pass has ended, unless it has failed. `recheck_after` is the longest time until the next one.
pub(super) enum Pass {
    /// It has made one step of a change, or waits for one. The next pass follows within [`FAST_POLL`].
    Continues,
    /// The object no longer has our finalizer.
    Released,
    /// The status is current, and reports no refusal.
    Accepted { recheck_after: Option<Duration> },
    /// The status reports this refusal. Not every cause is watched, so the object must be checked again.
    Refused { reason: Reason, recheck_after: Option<Duration> },
}

/// A `Value` is a merge patch.
pub(super) enum Write {
    /// Changes our finalizer or our annotation.
    Metadata(Value),
    Status(Box<Status>),
    Event(Event),
    Service(Name, Value),
    Endpoints(Box<Endpoints>),
    DeleteEndpoints(Name),
    Slice(Box<EndpointSlice>),
    DeleteSlice(Name),
    /// Sets a pod's deletion cost, or removes it for `None`.
    DeletionCost(Name, Option<&'static str>),
    /// The pod's name and UID. The UID is needed because a StatefulSet reuses the name.
    DeletePod(Name, String),
    Replicas(i64),
    /// Becomes a second owner of the replicas, which have this value.
    ShareReplicas(i64),
    /// Changes the progress in memory. It is a write so that a timer starts only once the earlier writes succeed.
    Progress(Box<Update>),
}

type Update = dyn FnOnce(&mut Progress, Instant) + Send + Sync;

impl Default for Plan {
    fn default() -> Plan {
        Plan::of(Vec::new())
    }
}

impl Plan {
    pub(super) fn of(writes: Vec<Write>) -> Plan {
        Plan { writes, outcome: () }
    }

    pub(super) fn ends_in<T>(self, outcome: T) -> Plan<T> {
        Plan { writes: self.writes, outcome }
    }

    /// Changes the service's progress in memory, once the writes so far have succeeded.
    pub(super) fn remember(&mut self, update: impl FnOnce(&mut Progress, Instant) + Send + Sync + 'static) {
        self.writes.push(Write::Progress(Box::new(update)));
    }

    /// Writes the replicas in such a way that the next pass does not take them for an outside change.
    pub(super) fn scale_to(&mut self, replicas: i64) {
        // A write that times out may still be applied.
        self.remember(|progress, _| progress.settled_at = None);
        self.writes.push(Write::Replicas(replicas));
        self.remember(move |progress, _| progress.settled_at = Some(replicas));
    }
}
