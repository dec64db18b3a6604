//! Decides which pods the activator probes, and which may receive requests.
//!
//! Each revision has a [`Watch`]. Its inputs are probe results ([`Watch::answered`]) and the Endpoints of the
//! *private* Service, which lists the revision's pods ([`Watch::endpoints`]). After each input, the caller sends the
//! due probes ([`Watch::next_probe`]), applies [`Watch::update`] and sleeps until [`Watch::wake_at`].
//!
//! Pods are probed before Kubernetes marks them ready, which shortens cold starts. If a mesh
//! prevents direct access to pods, requests use the cluster IP.
//!
//! Strict mode probes all pods together in rounds, as Knative does (`rounds.rs`). The default mode
//! gives each pod its own schedule (`per_pod.rs`).

mod backoff;
mod in_flight;
mod per_pod;
mod rounds;

use crate::discovery::backends::{Backends, Destination};
use crate::discovery::endpoints::Listed;
use crate::discovery::mesh::MeshMode;
pub use backoff::step;
use model::compat::Compat;
use model::moment::Moment;
use per_pod::PerPod;
use rounds::Rounds;
use std::collections::BTreeSet;
use std::time::Duration;

/// How a revision's pods are probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Whether pods may be behind a mesh.
    pub mesh: MeshMode,
    /// Whether the mesh routes to individual pods (`enable-mesh-pod-addressability`). If so, the cluster IP is unused.
    pub passthrough: bool,
    /// Whether a pod that passes a probe is used before Kubernetes marks it ready. This is false if the sidecar cannot
    /// determine readiness: the main container has an exec readiness probe, or any container has a startup probe.
    pub trust_probe: bool,
    /// Probe interval (`PROBE_FREQUENCY`).
    pub every: Duration,
    /// Probe timeout (`PROBE_TIMEOUT`).
    pub answer_max: Duration,
}

impl Default for Settings {
    /// Knative's defaults.
    fn default() -> Settings {
        Settings {
            mesh: MeshMode::Auto,
            passthrough: false,
            trust_probe: true,
            every: Duration::from_millis(200),
            answer_max: Duration::from_millis(300),
        }
    }
}

/// Identifies a probe of a [`Watch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProbeId(u64);

/// A probe for the caller to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The ID to pass to [`Watch::answered`] with the result.
    pub id: ProbeId,
    pub to: Destination,
    /// Whether the address is a pod or the cluster IP.
    pub subject: Subject,
    /// When the probe times out. The watch records the failure itself, so the caller only closes the connection.
    pub(crate) deadline: Moment,
}

/// The kind of target that a probe has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Pod,
    /// All pods, behind the cluster IP of their private service.
    ClusterIp,
}

/// The result of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The sidecar reports ready.
    Passed,
    /// The sidecar reports not ready.
    Unready,
    /// A 502 or 503 that may come from a mesh proxy between the activator and the sidecar.
    Between,
    /// Any other response. It comes neither from a ready sidecar nor from a mesh.
    Odd,
    /// No response: refused, reset or timed out.
    Failed,
}

impl Answer {
    /// Classifies a response. `from_zeroscale` means that it has the `x-zeroscale-proxy` header.
    ///
    /// A 503 from Knative's sidecar has an empty body or `shutting down`, whereas a mesh names the unreachable
    /// upstream.
    pub fn new(status: u16, body: &[u8], from_zeroscale: bool) -> Answer {
        match status {
            200 if body == b"queue" => Answer::Passed,
            503 if from_zeroscale || body.is_empty() || body.starts_with(b"shutting down") => Answer::Unready,
            502 | 503 => Answer::Between,
            _ => Answer::Odd,
        }
    }
}

/// The probing state of one revision.
#[derive(Debug)]
pub struct Watch {
    strategy: Strategy,
}

#[derive(Debug)]
enum Strategy {
    Rounds(Rounds),
    PerPod(PerPod),
}

impl Watch {
    /// Starts without pods. `seed` gives each activator its own jitter.
    pub fn new(settings: Settings, compat: Compat, seed: u64, now: Moment) -> Watch {
        let strategy = match compat {
            Compat::Strict => Strategy::Rounds(Rounds::new(settings, now)),
            Compat::Better => Strategy::PerPod(PerPod::new(settings, seed)),
        };
        Watch { strategy }
    }

    /// Sets the private service's cluster IP and serving port, if it has one.
    pub fn service(&mut self, address: Option<Destination>, now: Moment) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.cluster_ip = address,
            Strategy::PerPod(strategy) => strategy.set_service(address, now),
        }
    }

    /// Changes [`Settings::trust_probe`] for future results.
    pub fn set_trust_probe(&mut self, trust: bool) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.settings.trust_probe = trust,
            Strategy::PerPod(strategy) => strategy.settings.trust_probe = trust,
        }
    }

    /// Applies a change to the private Endpoints.
    pub fn endpoints(&mut self, listed: Listed, now: Moment) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.endpoints(listed, now),
            Strategy::PerPod(strategy) => strategy.endpoints(&listed, now),
        }
    }

    /// Stops probing because the private Endpoints were deleted. Strict mode keeps the known pods, as Knative does.
    pub fn end(&mut self) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.end(),
            Strategy::PerPod(strategy) => strategy.end(),
        }
    }

    /// Immediately probes all pods that have not passed yet, for example when a request starts to wait.
    pub fn check_now(&mut self, now: Moment) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.start_check(now),
            Strategy::PerPod(strategy) => strategy.check_now(now),
        }
    }

    /// Ejects an unreachable destination until it passes a probe. The first probe is sent after `backoff`. Strict mode
    /// ignores this call.
    pub fn doubt(&mut self, destination: &Destination, backoff: Duration, now: Moment) {
        match &mut self.strategy {
            Strategy::Rounds(_) => {}
            Strategy::PerPod(strategy) => strategy.eject(destination, backoff, now),
        }
    }

    /// Records a probe's result. Late results and those of removed pods are ignored.
    pub fn answered(&mut self, probe: ProbeId, answer: Answer, now: Moment) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.on_result(probe, answer, now),
            Strategy::PerPod(strategy) => strategy.on_result(probe, answer, now),
        }
    }

    /// Runs the timers. It is safe to call before [`Watch::wake_at`].
    pub fn wake(&mut self, now: Moment) {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.wake(now),
            Strategy::PerPod(strategy) => strategy.wake(now),
        }
    }

    /// Returns when to call [`Watch::wake`], or `None` if no timer is pending.
    pub fn wake_at(&self) -> Option<Moment> {
        match &self.strategy {
            Strategy::Rounds(strategy) => strategy.wake_at(),
            Strategy::PerPod(strategy) => strategy.wake_at(),
        }
    }

    /// Returns the next probe, which the caller must send now.
    pub fn next_probe(&mut self, now: Moment) -> Option<Probe> {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.in_flight.next(now + strategy.settings.answer_max),
            Strategy::PerPod(strategy) => strategy.in_flight.next(now + strategy.settings.answer_max),
        }
    }

    /// Returns whether a probe is waiting to be sent.
    pub fn has_probe(&self) -> bool {
        match &self.strategy {
            Strategy::Rounds(strategy) => strategy.in_flight.has_next(),
            Strategy::PerPod(strategy) => strategy.in_flight.has_next(),
        }
    }

    /// Returns the number of pods that are being polled because they have not passed yet.
    pub fn asked(&self) -> usize {
        match &self.strategy {
            Strategy::Rounds(strategy) => strategy.polled_pods(),
            Strategy::PerPod(strategy) => strategy.polled_pods(),
        }
    }

    /// Sets how many pods this process polls across all revisions. The default mode slows down as the number grows.
    pub fn set_crowd(&mut self, pods: usize) {
        if let Strategy::PerPod(strategy) = &mut self.strategy {
            strategy.polled_by_process = pods;
        }
    }

    /// Returns the healthy backends, if they changed since the last call.
    pub fn update(&mut self) -> Option<Backends> {
        match &mut self.strategy {
            Strategy::Rounds(strategy) => strategy.pending_update.take(),
            Strategy::PerPod(strategy) => strategy.take_update(),
        }
    }

    /// Returns the healthy pods that are addressed directly.
    pub fn healthy(&self) -> BTreeSet<Destination> {
        match &self.strategy {
            Strategy::Rounds(strategy) => strategy.healthy.clone(),
            Strategy::PerPod(strategy) => strategy.healthy(),
        }
    }

    /// Returns whether requests go through the cluster IP.
    pub fn cluster_ip_healthy(&self) -> bool {
        match &self.strategy {
            Strategy::Rounds(strategy) => strategy.cluster_ip_healthy,
            Strategy::PerPod(strategy) => strategy.uses_cluster_ip(),
        }
    }

    /// Returns whether pods are considered directly reachable. In strict mode they never are again, once the cluster IP
    /// has been used.
    pub fn pods_addressable(&self) -> bool {
        match &self.strategy {
            Strategy::Rounds(strategy) => strategy.pods_addressable,
            Strategy::PerPod(strategy) => !strategy.uses_cluster_ip(),
        }
    }
}

#[cfg(test)]
mod tests;
