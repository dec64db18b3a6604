//! Strict mode: probes all pods that have not passed yet together and waits for the slowest, as Knative does.
//!
//! A *check* starts when the Endpoints change, and on each tick while some pod is not healthy. It
//! probes the pods in one *round*. If no pod is healthy and every result may be due to a mesh, the
//! check goes on to probe the cluster IP.
//!
//! Knative's flaws are kept: updates wait for the round, the fallback to the cluster IP is
//! permanent, and unready pods are probed and reported again on every tick.

use super::in_flight::InFlight;
use super::{Answer, ProbeId, Settings, Subject};
use crate::discovery::backends::{Backends, Destination};
use crate::discovery::endpoints::Listed;
use crate::discovery::mesh::MeshMode;
use model::moment::Moment;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Rounds {
    pub(super) settings: Settings,
    pub(super) in_flight: InFlight,
    /// The address of the private service.
    pub(super) cluster_ip: Option<Destination>,
    /// The Endpoints before their last change.
    previous: Listed,
    current: Listed,
    /// An Endpoints update that arrived during a check, applied afterwards.
    deferred: Option<Listed>,
    pub(super) healthy: BTreeSet<Destination>,
    pub(super) cluster_ip_healthy: bool,
    /// Whether checks still probe the pods. It is false for good once the cluster IP has passed a probe.
    pub(super) pods_addressable: bool,
    stage: Stage,
    /// The backends that the caller has yet to take.
    pub(super) pending_update: Option<Backends>,
    /// The time from which ticks are counted, one per probe interval. As in Go, they go on while no check needs them.
    ticker_start: Moment,
    /// When a tick last started a check.
    last_tick: Moment,
}

/// The progress of a check.
#[derive(Debug)]
enum Stage {
    Idle,
    Pods(Round),
    ClusterIp,
}

#[derive(Debug)]
struct Round {
    /// The previously healthy pods, plus those that passed.
    healthy: BTreeSet<Destination>,
    /// Whether some response cannot have come from a mesh.
    has_direct_response: bool,
    /// Whether a ready pod became unready. An update is then published whatever the results.
    has_pod_turned_unready: bool,
}

impl Rounds {
    pub(super) fn new(settings: Settings, now: Moment) -> Rounds {
        Rounds {
            settings,
            in_flight: InFlight::default(),
            cluster_ip: None,
            previous: Listed::default(),
            current: Listed::default(),
            deferred: None,
            healthy: BTreeSet::new(),
            cluster_ip_healthy: false,
            pods_addressable: true,
            stage: Stage::Idle,
            pending_update: None,
            ticker_start: now,
            last_tick: now,
        }
    }

    pub(super) fn endpoints(&mut self, listed: Listed, now: Moment) {
        if !self.is_idle() {
            self.deferred = Some(listed);
            return;
        }
        self.previous = std::mem::replace(&mut self.current, listed);
        self.start_check(now);
    }

    pub(super) fn end(&mut self) {
        self.in_flight.clear();
        self.stage = Stage::Idle;
        self.deferred = None;
        self.current = Listed::default();
    }

    pub(super) fn wake(&mut self, now: Moment) {
        for probe in self.in_flight.expired(now) {
            self.on_result(probe, Answer::Failed, now);
        }
        if self.is_idle() && self.needs_checks() && self.next_tick() <= now {
            self.last_tick = now;
            self.start_check(now);
        }
    }

    pub(super) fn wake_at(&self) -> Option<Moment> {
        if !self.is_idle() {
            return self.in_flight.first_deadline();
        }
        if self.needs_checks() { Some(self.next_tick()) } else { None }
    }

    /// Counts the pods that are listed and not healthy.
    pub(super) fn polled_pods(&self) -> usize {
        self.current.all().difference(&self.healthy).count()
    }

    /// Starts a check of all pods, unless one is running.
    pub(super) fn start_check(&mut self, now: Moment) {
        if !self.is_idle() {
            return;
        }
        if self.current.is_empty() {
            self.cluster_ip_healthy = false;
            self.healthy.clear();
            self.pending_update = Some(Backends::default());
        } else if self.pods_addressable && self.settings.mesh != MeshMode::Enabled {
            self.start_round(now);
        } else {
            self.try_cluster_ip(now);
        }
    }

    pub(super) fn on_result(&mut self, probe: ProbeId, result: Answer, now: Moment) {
        let Some((to, _)) = self.in_flight.take(probe) else { return };
        match &mut self.stage {
            Stage::Idle => {}
            Stage::Pods(round) => {
                // Knative takes any 502 or 503 for a mesh's response, so `Unready` does not count as direct.
                round.has_direct_response |= matches!(result, Answer::Passed | Answer::Odd);
                let may_be_used = self.settings.trust_probe || self.current.ready.contains(&to);
                if result == Answer::Passed && may_be_used {
                    round.healthy.insert(to);
                }
                if self.in_flight.is_empty() {
                    self.end_round(now);
                }
            }
            Stage::ClusterIp => {
                if result == Answer::Passed {
                    self.pods_addressable = false;
                    self.cluster_ip_healthy = true;
                    self.healthy.clear();
                    self.publish_cluster_ip(to);
                }
                self.end_check(now);
            }
        }
    }

    fn start_round(&mut self, now: Moment) {
        let turned_unready: Vec<&Destination> = self.previous.ready.intersection(&self.current.not_ready).collect();
        self.healthy.retain(|pod| !turned_unready.contains(&pod));
        let mut round = Round {
            healthy: self.healthy.clone(),
            has_direct_response: false,
            has_pod_turned_unready: !turned_unready.is_empty(),
        };
        let all = self.current.all();
        if self.healthy != all {
            if self.settings.mesh == MeshMode::Disabled {
                // Without a mesh, a pod that Kubernetes marks ready needs no probe.
                round.healthy.extend(self.current.ready.iter().cloned());
            }
            for pod in all.difference(&round.healthy) {
                self.in_flight.start(pod.clone(), Subject::Pod);
            }
        }
        self.stage = Stage::Pods(round);
        if self.in_flight.is_empty() {
            self.end_round(now);
        }
    }

    /// Publishes a round's changes, or tries the cluster IP if the round reached no pod.
    fn end_round(&mut self, now: Moment) {
        let Stage::Pods(mut round) = std::mem::replace(&mut self.stage, Stage::Idle) else { return };
        let all = self.current.all();
        round.healthy.retain(|pod| all.contains(pod));
        if round.has_pod_turned_unready || round.healthy != self.healthy {
            self.healthy = round.healthy;
            self.pending_update = Some(Backends::Pods(self.healthy.clone()));
            self.end_check(now);
        } else if !self.healthy.is_empty() || round.has_direct_response {
            self.end_check(now);
        } else {
            self.try_cluster_ip(now);
        }
    }

    /// Continues the check with the cluster IP, or ends the check if the cluster IP cannot be used.
    fn try_cluster_ip(&mut self, now: Moment) {
        let is_allowed = !self.settings.passthrough && self.settings.mesh != MeshMode::Disabled;
        if !is_allowed {
            return self.end_check(now);
        }
        let Some(address) = self.cluster_ip.clone() else { return self.end_check(now) };
        if self.cluster_ip_healthy {
            self.publish_cluster_ip(address);
            self.end_check(now);
        } else {
            self.stage = Stage::ClusterIp;
            self.in_flight.start(address, Subject::ClusterIp);
        }
    }

    fn publish_cluster_ip(&mut self, address: Destination) {
        self.pending_update = Some(Backends::ClusterIp { address, ready: self.current.ready.clone() });
    }

    fn end_check(&mut self, now: Moment) {
        self.stage = Stage::Idle;
        if let Some(listed) = self.deferred.take() {
            self.endpoints(listed, now);
        }
    }

    fn is_idle(&self) -> bool {
        matches!(self.stage, Stage::Idle)
    }

    /// Returns whether a tick should start a check, because some listed pod is not known to be healthy.
    fn needs_checks(&self) -> bool {
        !self.current.is_empty() && !self.cluster_ip_healthy && self.current.all() != self.healthy
    }

    /// Returns the first tick after `last_tick`, which may be in the past. As with Go's ticker, several missed ticks
    /// thus start only one check.
    fn next_tick(&self) -> Moment {
        let every = self.settings.every.max(Duration::from_millis(1));
        let ticks = self.last_tick.since(self.ticker_start).as_nanos() / every.as_nanos() + 1;
        self.ticker_start + Duration::from_nanos_u128(every.as_nanos() * ticks)
    }
}
