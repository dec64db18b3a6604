//! Samples the pods' usage, and drives Kubernetes' HPA algorithm with it.

use super::cluster::{self, Cluster, Phase};
use super::traffic::Sums;
use super::{STEPS, State, elapsed};
use crate::load::Demand;
use crate::scenario::{PODS_MAX, Scenario};
use model::revision::Metric;
use policy::hpa::{self, Container, ContainerKind, ContainerUsage, PodMetrics, Quantities, Readiness, Resource};
use policy::signal::Usage;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// One sync of the HPA.
#[derive(Clone, Debug)]
pub struct HpaSync {
    /// Time since the beginning.
    pub at: Duration,
    /// The pods and nodes that it found.
    pub before: State,
    pub synced: hpa::Synced,
}

/// The scaling metric's value per ready pod. The load is shared equally.
pub(super) struct Meter {
    scenario: Arc<Scenario>,
    container: Arc<str>,
    /// Each second of the metric window, in thousandths.
    window: VecDeque<f64>,
    /// The millicores of all pods, if the load is given as CPU.
    cpu_load: Option<i64>,
}

pub(super) struct Hpa {
    scenario: Arc<Scenario>,
    controller: hpa::Controller,
    pub(super) last: Option<HpaSync>,
}

impl Meter {
    pub(super) fn new(scenario: Arc<Scenario>) -> Meter {
        Meter { scenario, container: "app".into(), window: VecDeque::new(), cpu_load: None }
    }

    /// Takes in the second that has ended, and the load of the one that begins.
    pub(super) fn add(&mut self, ended: &Sums, offered: f64, ready: u32) {
        let Scenario { requests, pods, service: revision, demand, hpa, .. } = &*self.scenario;
        let total = match (pods.cpu_target, revision.scale.metric) {
            (Some(_), _) if *demand == Demand::Cpu => {
                self.cpu_load = Some((offered * requests.cores * 1000.0).round() as i64);
                return;
            }
            (Some(_), _) => ended.served * requests.cores,
            (None, Metric::Concurrency) => ended.inside,
            (None, Metric::Rps) => ended.arrived,
        };
        if self.window.len() as u64 >= hpa.metric_window.as_secs() {
            self.window.pop_front();
        }
        self.window.push_back(if ready == 0 { 0.0 } else { total * 1000.0 / f64::from(ready) });
    }

    fn per_pod(&self, ready: u32) -> i64 {
        match self.cpu_load {
            Some(millis) => millis / i64::from(ready.max(1)),
            None => (self.window.iter().sum::<f64>() / self.window.len().max(1) as f64).round() as i64,
        }
    }

    /// All pods, and a fresh sample of each ready one.
    pub(super) fn usage(&self, cluster: &Cluster) -> Usage {
        let usage = Quantities { cpu: Some(self.per_pod(cluster.counts.ready)), memory: None };
        let sample = |pod: &cluster::Pod| PodMetrics {
            name: pod.name.clone(),
            at: cluster.now(),
            window: self.scenario.hpa.metric_window,
            containers: vec![ContainerUsage { name: self.container.clone(), usage }],
        };
        Usage {
            pods: cluster.pods.iter().map(|pod| self.pod(pod)).collect(),
            metrics: cluster.pods.iter().filter(|pod| pod.phase == Phase::Ready).map(sample).collect(),
        }
    }

    fn pod(&self, pod: &cluster::Pod) -> hpa::Pod {
        let is_ready = pod.phase == Phase::Ready;
        let (bound, ready) = pod.started;
        let requests = Quantities { cpu: Some(self.scenario.pods.cpu_request), memory: None };
        hpa::Pod {
            name: pod.name.clone(),
            phase: if is_ready { hpa::Phase::Running } else { hpa::Phase::Pending },
            deleting: pod.phase == Phase::Terminating,
            started: is_ready.then_some(bound),
            ready: is_ready.then_some(Readiness { status: Some(true), since: ready }),
            containers: vec![Container { name: self.container.clone(), kind: ContainerKind::App, requests }],
            requests: Quantities::default(),
        }
    }
}

impl Hpa {
    pub(super) fn new(scenario: Arc<Scenario>) -> Hpa {
        Hpa { scenario, controller: hpa::Controller::default(), last: None }
    }

    /// Runs a sync if one is due. A request metric becomes a custom metric of the pods.
    pub(super) fn sync(&mut self, meter: &Meter, cluster: &mut Cluster) {
        let Scenario { hpa: settings, service: revision, pods, .. } = &*self.scenario;
        if !cluster.step.is_multiple_of(settings.sync_period.as_secs() * STEPS) {
            return;
        }
        let Usage { pods: listed, metrics } = meter.usage(cluster);
        let samples: hpa::Samples;
        let metric = if let Some(target) = pods.cpu_target {
            hpa::Metric::Resource { resource: Resource::Cpu, container: None, target, pods: &listed, usage: &metrics }
        } else {
            let value = meter.per_pod(cluster.counts.ready);
            let sample = |of: &PodMetrics| (of.name.clone(), hpa::Sample { value, at: of.at, window: of.window });
            samples = metrics.iter().map(sample).collect();
            let target = (revision.scale.target * 1000.0).round() as i64;
            hpa::Metric::Pods { target, pods: &listed, samples: &samples }
        };
        let spec = hpa::Spec {
            min: revision.bounds.min_scale.max(1),
            max: if revision.bounds.max_scale > 0 { revision.bounds.max_scale } else { PODS_MAX.cast_signed() },
            metrics: &[metric],
            behavior: settings.behavior.as_ref(),
        };
        let synced = self.controller.sync(&spec, &settings.controller, cluster.wanted.cast_signed(), cluster.now());
        let replicas = synced.replicas.unsigned_abs();
        self.last = Some(HpaSync { at: elapsed(cluster.step), before: cluster.state(0.0), synced });
        cluster.scale(replicas, &[]);
    }
}
