//! Drives the real autoscaler. It gets the stats that the activator and the sidecars would send, and
//! its orders take effect at once.

use super::STEPS;
use super::cluster::{self, Cluster, Phase};
use super::flow::Flow;
use super::hpa::Meter;
use super::traffic::Sums;
use crate::scenario::Scenario;
use autoscaler::diagnostics::record::{Ask, Recording};
use autoscaler::{Autoscaler, Config};
use model::moment::Moment;
use model::revision::{Metric, RevisionId};
use model::service::{Order, Path, Pod, PodName, PodState, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use policy::hpa::Resource;
use policy::scaling::capacity::Responses;
use policy::scaling::saved::Saved;
use policy::scaling::scale::{BURST_DURATION_MIN, burst_threshold};
use policy::signal::{Reading, Requests, ResourceSpec, SignalSpec};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Seconds for which a restarted autoscaler is away. Reports are lost meanwhile.
pub const DOWNTIME: usize = 3;
/// The shortest time between two reports of a burst, in steps.
const BURST_INTERVAL: u64 = 2;

pub(super) struct Zeroscale {
    scenario: Arc<Scenario>,
    config: Config,
    /// Steps between decisions, and their offset after the reports.
    tick: (u64, u64),
    id: RevisionId,
    /// `None` before the first step and during a restart.
    autoscaler: Option<Autoscaler>,
    saved: BTreeMap<RevisionId, Saved>,
    profiles: Vec<u8>,
    path: Path,
    path_since: Moment,
    /// The cluster's version in the last snapshot.
    published: u64,
    activator: Activator,
    recording: Option<Recording>,
    recorded: Option<Vec<u8>>,
}

/// What the activator has reported to the autoscaler.
#[derive(Default)]
struct Activator {
    name: PodName,
    reports_bursts: bool,
    /// Whether it reports every second.
    tracked: bool,
    /// The concurrency and the arrivals that it has announced within this second.
    announced: (f64, f64),
    /// The concurrency in the last regular report.
    reported: f64,
    /// The concurrency at the last report of a burst, and the earliest step for the next.
    burst: (f64, u64),
    /// Since when the load has been above the threshold for a burst.
    above_since: Option<Moment>,
}

impl Zeroscale {
    pub(super) fn new(scenario: Arc<Scenario>, config: Config, reports_bursts: bool) -> Zeroscale {
        Zeroscale {
            scenario: scenario.clone(),
            tick: (super::steps(config.tick.as_secs_f64()), super::steps(config.after_reports.as_secs_f64())),
            config,
            id: RevisionId::new("default", "load"),
            autoscaler: None,
            saved: BTreeMap::new(),
            profiles: Vec::new(),
            path: Path::Activator,
            path_since: super::BEGINS,
            published: 0,
            activator: Activator { name: "activator".into(), reports_bursts, ..Activator::default() },
            recording: None,
            recorded: None,
        }
    }

    pub(super) fn record(&mut self) {
        self.recorded = Some(Vec::new());
    }

    pub(super) fn into_recording(mut self) -> Vec<u8> {
        self.read_recording();
        self.recorded.unwrap_or_default()
    }

    fn read_recording(&mut self) {
        if let (Some(recording), Some(recorded)) = (&mut self.recording, &mut self.recorded) {
            recorded.extend(recording.read());
        }
    }

    /// Starts or kills the autoscaler, and sends the reports of the second that has ended.
    pub(super) fn begin_second(&mut self, ended: &Sums, inside: f64, cluster: &mut Cluster) {
        self.read_recording();
        let second = (cluster.step / STEPS) as usize;
        let restarts = self.scenario.load.restarts.clone();
        if second == 0 {
            self.start(cluster);
        }
        if restarts.contains(&second) {
            self.profiles.clear();
            self.autoscaler.iter().for_each(|old| _ = old.write_profiles(&mut self.profiles));
            self.saved = self.autoscaler.take().map(|old| old.save(cluster.now())).unwrap_or_default();
        }
        if self.autoscaler.is_none() && restarts.iter().any(|at| at + DOWNTIME == second) {
            self.start(cluster);
        }
        if second > 0 {
            self.report(ended, inside, cluster);
        }
    }

    fn start(&mut self, cluster: &mut Cluster) {
        let autoscaler = Autoscaler::new(self.config.clone());
        autoscaler.restore(std::mem::take(&mut self.saved));
        let _ = autoscaler.read_profiles(&*self.profiles);
        if self.recorded.is_some() {
            self.recording = autoscaler.record_from(Ask::default(), cluster.now()).ok();
        }
        if let Some(target) = self.scenario.pods.cpu_target {
            let signals = SignalSpec {
                requests: Requests::Wake,
                resources: vec![ResourceSpec { resource: Resource::Cpu, container: None, target }],
                behavior: self.scenario.hpa.behavior.clone().unwrap_or_default(),
                ..SignalSpec::default()
            };
            autoscaler.set_signals(&self.id, Some(signals.into()), cluster.now());
        }
        self.autoscaler = Some(autoscaler);
        self.publish(cluster);
    }

    fn report(&mut self, ended: &Sums, inside: f64, cluster: &mut Cluster) {
        let activator = &mut self.activator;
        let proxied = self.path == Path::Activator;
        let mut stats = Vec::with_capacity(cluster.counts.ready as usize + 1);
        // Connections outlast a change of the path. The pods' stats now call them proxied, so the activator must count them.
        activator.tracked |= proxied && inside > 0.0;
        if activator.tracked {
            let announced = std::mem::take(&mut activator.announced);
            // On the direct path the activator reports zero once.
            let (load, arrived) = if proxied { (ended.inside, ended.arrived) } else { (0.0, 0.0) };
            activator.reported = (load - announced.0).max(0.0);
            let stat = stat(&activator.name, activator.reported, arrived - announced.1, false);
            stats.push((self.id.clone(), stat));
            activator.tracked = proxied && (load > 0.0 || inside > 0.0);
            activator.burst.0 = activator.burst.0.min(inside.round());
        }
        let share = 1.0 / f64::from(cluster.counts.ready.max(1));
        let (load, arrived) =
            if proxied { (ended.served, ended.started.max(0.0)) } else { (ended.inside, ended.arrived) };
        let load = load * share;
        let arrived = arrived * share;
        let ready = cluster.pods.iter().filter(|pod| pod.phase == Phase::Ready);
        stats.extend(ready.map(|pod| (self.id.clone(), stat(&pod.name, load, arrived, proxied))));
        if self.scenario.overload.is_some()
            && let Some(autoscaler) = &self.autoscaler
        {
            // Only the sum matters, and the number of reports.
            let reports = std::iter::once(ended.responses).chain(std::iter::repeat(Responses::default()));
            for responses in reports.take(cluster.counts.ready as usize) {
                autoscaler.record_responses(&self.id, responses, cluster.now());
            }
        }
        self.send(stats, false, cluster);
    }

    /// Follows changes of the pods, and decides if it is time.
    pub(super) fn decide(&mut self, meter: &Meter, cluster: &mut Cluster) {
        if self.published != cluster.version {
            self.publish(cluster);
        }
        let Some(autoscaler) = &self.autoscaler else { return };
        if cluster.step % self.tick.0 != self.tick.1 {
            return;
        }
        if self.scenario.pods.cpu_target.is_some() {
            autoscaler.observe(&self.id, &Reading::Usage(Ok(meter.usage(cluster).into())), cluster.now());
        }
        autoscaler.tick();
        self.apply(autoscaler.evaluate_all_due(cluster.now()), cluster);
    }

    /// Requests have arrived. The activator reports the first one at once, and also a burst that is
    /// too much for the pods.
    pub(super) fn announce(&mut self, traffic: &mut Flow, cluster: &mut Cluster) {
        if self.path != Path::Activator {
            return;
        }
        if !self.activator.tracked {
            self.activator.tracked = true;
            self.poke((1.0, 1.0), cluster);
        }
        let ServiceSpec { scale, bounds, .. } = &*self.scenario.service;
        let Activator { reports_bursts, announced, reported, burst: (level, earliest), .. } = self.activator;
        let can_grow = bounds.max_scale == 0 || cluster.wanted < bounds.max_scale.unsigned_abs();
        let inside = traffic.inside().round();
        let is_above = can_grow && inside > self.burst_threshold(cluster);
        if !reports_bursts || scale.metric != Metric::Concurrency || !is_above {
            self.activator.above_since = None;
            return;
        }
        let above_since = *self.activator.above_since.get_or_insert(cluster.now());
        let is_brief = cluster.counts.ready > 0 && cluster.now().since(above_since) < BURST_DURATION_MIN;
        if inside > level && cluster.step >= earliest && !is_brief {
            self.activator.burst = (inside, cluster.step + BURST_INTERVAL);
            let beyond = inside - reported.round();
            if beyond > announced.0 {
                self.poke((beyond, traffic.sums().arrived.max(announced.1)), cluster);
            }
        }
    }

    /// No request has arrived. If the load has fallen, the first request of the next step will end the burst.
    pub(super) fn note_pause(&mut self, traffic: &Flow, cluster: &Cluster) {
        if self.activator.above_since.is_some() && traffic.inside().round() < self.burst_threshold(cluster) {
            self.activator.above_since = None;
        }
    }

    fn burst_threshold(&self, cluster: &Cluster) -> f64 {
        burst_threshold(&self.scenario.service.scale, cluster.wanted, cluster.counts.ready)
    }

    fn poke(&mut self, announced: (f64, f64), cluster: &mut Cluster) {
        let before = std::mem::replace(&mut self.activator.announced, announced);
        let stat = stat(&self.activator.name, announced.0 - before.0, announced.1 - before.1, false);
        self.send(vec![(self.id.clone(), stat)], true, cluster);
    }

    fn send(&mut self, stats: Vec<(RevisionId, Stat)>, poke: bool, cluster: &mut Cluster) {
        if let Some(autoscaler) = &self.autoscaler {
            let orders = autoscaler.record_stats(&StatBatch { at: cluster.now(), stats, poke }, cluster.now());
            self.apply(orders, cluster);
        }
    }

    fn apply(&mut self, orders: Vec<Order>, cluster: &mut Cluster) {
        let path = self.path;
        for order in orders {
            if order.path != self.path {
                self.path = order.path;
                self.path_since = cluster.now();
            }
            cluster.scale(order.wanted, &order.go_first);
            cluster.dozes = order.doze;
        }
        if self.path != path || self.published != cluster.version {
            self.publish(cluster);
        }
    }

    fn publish(&mut self, cluster: &mut Cluster) {
        self.published = cluster.version;
        let Some(autoscaler) = &self.autoscaler else { return };
        let view = ServiceView {
            pods: cluster.pods.iter().map(pod).collect(),
            path: self.path,
            profile: self.scenario.learned,
            ..ServiceView::new(self.scenario.service.clone(), self.path_since)
        };
        let revisions = BTreeMap::from([(self.id.clone(), Arc::new(view))]);
        autoscaler.apply(&Snapshot { version: cluster.step, revisions, ..Snapshot::default() }, cluster.now());
        self.apply(autoscaler.evaluate_all_due(cluster.now()), cluster);
    }
}

fn pod(pod: &cluster::Pod) -> Pod {
    let state = match pod.phase {
        Phase::Pending | Phase::Starting => PodState::Starting,
        Phase::Ready => PodState::Ready,
        Phase::Terminating => PodState::Terminating,
    };
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    Pod::new(pod.name.clone(), address, state, pod.since)
}

fn stat(name: &PodName, concurrency: f64, requests: f64, proxied: bool) -> Stat {
    Stat {
        pod_name: name.clone(),
        average_concurrency: concurrency,
        average_proxied_concurrency: if proxied { concurrency } else { 0.0 },
        request_count: requests,
        proxied_request_count: if proxied { requests } else { 0.0 },
    }
}
