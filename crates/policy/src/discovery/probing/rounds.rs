//! Strict mode: probes all unconfirmed pods together and waits for the slowest, as Knative does.
//!
//! Knative's flaws are kept: updates wait for the round, the fallback to the cluster IP is
//! permanent, and unready pods are probed and reported again on every tick.

use super::in_flight::InFlight;
use super::{Answer, ProbeId, Settings, Subject};
use crate::backends::{Backends, Destination};
use crate::endpoints::Listed;
use crate::mesh::MeshMode;
use model::moment::Moment;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct Rounds {
    pub(super) settings: Settings,
    pub(super) in_flight: InFlight,
    pub(super) service: Option<Destination>,
    previous: Listed,
    current: Listed,
    /// An Endpoints update that arrived during a check, applied afterwards.
    next: Option<Listed>,
    pub(super) healthy: BTreeSet<Destination>,
    pub(super) cluster_ip_healthy: bool,
    pub(super) pods_addressable: bool,
    stage: Stage,
    pub(super) update: Option<Backends>,
    /// The ticker's origin. Like Go's ticker, it runs even while no tick is consumed.
    began: Moment,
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
    /// Some response cannot have come from a mesh.
    not_mesh: bool,
    /// A healthy pod became unready, so an update is published whatever the results.
    lost_some: bool,
}

impl Rounds {
    pub(super) fn new(settings: Settings, now: Moment) -> Rounds {
        Rounds {
            settings,
            in_flight: InFlight::default(),
            service: None,
            previous: Listed::default(),
            current: Listed::default(),
            next: None,
            healthy: BTreeSet::new(),
            cluster_ip_healthy: false,
            pods_addressable: true,
            stage: Stage::Idle,
            update: None,
            began: now,
            last_tick: now,
        }
    }

    pub(super) fn endpoints(&mut self, listed: Listed, now: Moment) {
        if !self.is_idle() {
            self.next = Some(listed);
            return;
        }
        self.previous = std::mem::replace(&mut self.current, listed);
        self.check(now);
    }

    pub(super) fn end(&mut self) {
        self.in_flight.clear();
        self.stage = Stage::Idle;
        self.next = None;
        self.current = Listed::default();
    }

    pub(super) fn wake(&mut self, now: Moment) {
        for probe in self.in_flight.expired(now) {
            self.on_result(probe, Answer::Failed, now);
        }
        if self.is_idle() && self.is_armed() && self.next_tick() <= now {
            self.last_tick = now;
            self.check(now);
        }
    }

    pub(super) fn wake_at(&self) -> Option<Moment> {
        if self.is_idle() { self.is_armed().then(|| self.next_tick()) } else { self.in_flight.first_deadline() }
    }

    /// Pods that are listed and not healthy.
    pub(super) fn missing(&self) -> usize {
        self.current.all().difference(&self.healthy).count()
    }

    /// Starts a check of all pods, unless one is running.
    pub(super) fn check(&mut self, now: Moment) {
        if !self.is_idle() {
            return;
        }
        if self.current.is_empty() {
            self.cluster_ip_healthy = false;
            self.healthy.clear();
            self.update = Some(Backends::default());
        } else if self.pods_addressable && self.settings.mesh != MeshMode::Enabled {
            self.probe_pods(now);
        } else {
            self.try_cluster_ip(now);
        }
    }

    pub(super) fn on_result(&mut self, probe: ProbeId, result: Answer, now: Moment) {
        let Some((to, _)) = self.in_flight.take(probe) else { return };
        match &mut self.stage {
            Stage::Idle => {}
            Stage::Pods(round) => {
                round.not_mesh |= matches!(result, Answer::Passed | Answer::Odd);
                let counts = self.settings.trust_probe || self.current.ready.contains(&to);
                if result == Answer::Passed && counts {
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

    fn probe_pods(&mut self, now: Moment) {
        let lost: Vec<&Destination> = self.previous.ready.intersection(&self.current.not_ready).collect();
        self.healthy.retain(|pod| !lost.contains(&pod));
        let mut round = Round { healthy: self.healthy.clone(), not_mesh: false, lost_some: !lost.is_empty() };
        let all = self.current.all();
        if self.healthy != all {
            if self.settings.mesh == MeshMode::Disabled {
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

    fn end_round(&mut self, now: Moment) {
        let Stage::Pods(mut round) = std::mem::replace(&mut self.stage, Stage::Idle) else { return };
        let all = self.current.all();
        round.healthy.retain(|pod| all.contains(pod));
        if round.lost_some || round.healthy != self.healthy {
            self.healthy = round.healthy;
            self.update = Some(Backends::Pods(self.healthy.clone()));
            self.end_check(now);
        } else if !self.healthy.is_empty() || round.not_mesh {
            self.end_check(now);
        } else {
            self.try_cluster_ip(now);
        }
    }

    fn try_cluster_ip(&mut self, now: Moment) {
        let never = self.settings.passthrough || self.settings.mesh == MeshMode::Disabled;
        match self.service.clone() {
            Some(address) if !never && self.cluster_ip_healthy => {
                self.publish_cluster_ip(address);
                self.end_check(now);
            }
            Some(address) if !never => {
                self.stage = Stage::ClusterIp;
                self.in_flight.start(address, Subject::ClusterIp);
            }
            _ => self.end_check(now),
        }
    }

    fn publish_cluster_ip(&mut self, address: Destination) {
        self.update = Some(Backends::ClusterIp { address, ready: self.current.ready.clone() });
    }

    fn end_check(&mut self, now: Moment) {
        self.stage = Stage::Idle;
        if let Some(listed) = self.next.take() {
            self.endpoints(listed, now);
        }
    }

    fn is_idle(&self) -> bool {
        matches!(self.stage, Stage::Idle)
    }

    /// Whether ticks start a check.
    fn is_armed(&self) -> bool {
        !self.current.is_empty() && !self.cluster_ip_healthy && self.current.all() != self.healthy
    }

    /// The first tick after the last consumed one. As in Go, one missed tick is buffered and the rest are dropped.
    fn next_tick(&self) -> Moment {
        let every = self.settings.every.max(Duration::from_millis(1));
        let ticks = self.last_tick.since(self.began).as_nanos() / every.as_nanos() + 1;
        self.began + Duration::from_nanos_u128(every.as_nanos() * ticks)
    }
}
