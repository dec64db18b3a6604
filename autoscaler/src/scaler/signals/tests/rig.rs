//! An autoscaler in virtual time, with a platform that follows each order at once.

use crate::diagnostics::explain::changes::Changes;
use crate::diagnostics::explain::{Replay, Told};
use crate::diagnostics::record::{Ask, Recording};
use crate::diagnostics::why::tests::{id, spec};
use crate::{Autoscaler, Config};
use model::moment::Moment;
use model::revision::Metric;
use model::service::{Order, Pod, PodState, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use policy::hpa::{self, Container, ContainerKind, ContainerUsage, Phase, PodMetrics, Quantities, Readiness};
use policy::load::collect::Silence;
use policy::signal::{MetricType, Reading, SignalSpec, TriggerValue, Usage};
use std::sync::Arc;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// Every second, `requests`, `cores` and `queue` are reported. Dropping the rig checks that its
/// recordings replay without a difference.
pub(super) struct Rig {
    pub(super) autoscaler: Autoscaler,
    pub(super) spec: ServiceSpec,
    pub(super) now: Moment,
    /// When each pod became ready.
    pods: Vec<Moment>,
    pub(super) requests: f64,
    /// CPU use of all pods together; each requests one core.
    pub(super) cores: Option<f64>,
    /// The value of the trigger `jobs`, whose target is 5.
    pub(super) queue: Option<Result<f64, &'static str>>,
    recordings: Vec<(Recording, Vec<u8>)>,
}

pub(super) fn queue(value: f64) -> TriggerValue {
    TriggerValue { value, target: 5.0, metric_type: MetricType::AverageValue, active: value > 0.0 }
}

impl Rig {
    pub(super) fn new(signals: SignalSpec) -> Rig {
        Rig::with(Config { silence: Silence::Idle, ..Config::default() }, signals, 0)
    }

    /// An autoscaler that finds `pods` running.
    pub(super) fn with(config: Config, signals: SignalSpec, pods: usize) -> Rig {
        let now = Moment::from_unix_millis(1_000_000);
        let mut spec = spec(0, Metric::Concurrency);
        spec.bounds.max_scale = 20;
        let autoscaler = Autoscaler::new(config);
        let pods = vec![now - 600 * SECOND; pods];
        let mut rig =
            Rig { autoscaler, spec, now, pods, requests: 0.0, cores: None, queue: None, recordings: Vec::new() };
        rig.record();
        rig.autoscaler.set_signals(&id(), Some(signals.into()), now);
        rig.publish();
        rig.decide();
        rig
    }

    /// Starts another recording, which begins with a checkpoint.
    pub(super) fn record(&mut self) {
        self.recordings.extend(self.autoscaler.record_from(Ask::default(), self.now).map(|new| (new, Vec::new())));
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        let address = ([127, 0, 0, 1], 1).into();
        let pod = |(number, &since)| Pod::new(name(number), address, PodState::Ready, since);
        let pods = self.pods.iter().enumerate().map(pod).collect();
        let view = ServiceView { pods, ..ServiceView::new(self.spec.clone().into(), Moment::default()) };
        Snapshot { revisions: [(id(), view.into())].into(), ..Snapshot::default() }
    }

    pub(super) fn publish(&self) {
        self.autoscaler.apply(&self.snapshot(), self.now);
    }

    /// Carries out the decisions that are due, and returns the pods.
    pub(super) fn decide(&mut self) -> usize {
        let mut orders = Vec::new();
        self.autoscaler.evaluate_due(usize::MAX, self.now, |order| orders.push(order));
        self.obey(&orders);
        self.pods.len()
    }

    fn obey(&mut self, orders: &[Order]) {
        if let Some(order) = orders.last() {
            self.pods.resize(order.wanted as usize, self.now);
            self.publish();
        }
    }

    pub(super) fn poll(&self, name: &str, value: Result<TriggerValue, &str>) {
        let reading = Reading::Trigger { name: name.into(), value: value.map_err(Arc::from) };
        self.autoscaler.observe(&id(), &reading, self.now);
    }

    /// Lets `seconds` pass, and returns the successive pod counts, starting with the current one.
    pub(super) fn run(&mut self, seconds: u32) -> Vec<usize> {
        let mut counts = vec![self.pods.len()];
        for _ in 0..seconds {
            self.now = self.now + SECOND;
            self.report();
            if self.now.unix_seconds() % 2 == 0 {
                self.autoscaler.tick();
            }
            counts.push(self.decide());
            self.read_recordings();
        }
        counts.dedup();
        counts
    }

    fn report(&mut self) {
        if self.requests > 0.0 {
            self.report_requests();
        }
        if let Some(value) = self.queue {
            self.poll("jobs", value.map(queue));
        }
        if let Some(cores) = self.cores {
            self.autoscaler.observe(&id(), &Reading::Usage(Ok(self.usage(cores).into())), self.now);
        }
    }

    /// Ends the requests, as the activator's last report does.
    pub(super) fn end_requests(&mut self) {
        self.requests = 0.0;
        self.report_requests();
    }

    fn report_requests(&mut self) {
        let stat = Stat {
            pod_name: "activator".into(),
            average_concurrency: self.requests,
            average_proxied_concurrency: 0.0,
            request_count: self.requests,
            proxied_request_count: 0.0,
        };
        let orders =
            self.autoscaler.record_stats(&StatBatch { at: self.now, stats: vec![(id(), stat)], poke: false }, self.now);
        self.obey(&orders);
    }

    pub(super) fn usage(&self, cores: f64) -> Usage {
        let cpu = |cores: f64| Quantities { cpu: Some((cores * 1000.0) as i64), memory: None };
        let pod = |(number, &since)| hpa::Pod {
            name: name(number),
            phase: Phase::Running,
            deleting: false,
            started: Some(since),
            ready: Some(Readiness { status: Some(true), since }),
            containers: vec![Container { name: "app".into(), kind: ContainerKind::App, requests: cpu(1.0) }],
            requests: Quantities::default(),
        };
        let containers = vec![ContainerUsage { name: "app".into(), usage: cpu(cores / self.pods.len() as f64) }];
        let sample =
            |number| PodMetrics { name: name(number), at: self.now, window: SECOND, containers: containers.clone() };
        Usage {
            pods: self.pods.iter().enumerate().map(pod).collect(),
            metrics: (0..self.pods.len()).map(sample).collect(),
        }
    }

    fn read_recordings(&mut self) {
        self.recordings.iter_mut().for_each(|(recording, lines)| lines.extend(recording.read()));
    }

    /// Replays the newest recording with overrides, and returns the successive pod counts.
    pub(super) fn replayed(&mut self, settings: &[&str]) -> Vec<u32> {
        self.read_recordings();
        let mut changes = Changes::default();
        settings.iter().for_each(|setting| changes.set(setting).unwrap());
        let steps = decisions(&self.recordings.last().unwrap().1, changes);
        let mut counts: Vec<u32> = steps.filter_map(|step| step.now?.ordered()).collect();
        counts.dedup();
        counts
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        self.read_recordings();
        for (_, lines) in &self.recordings {
            let differences: Vec<_> = decisions(lines, Changes::default()).map(|step| step.differs).collect();
            assert!(!differences.is_empty());
            assert_eq!(differences.into_iter().flatten().next(), None);
        }
    }
}

fn decisions(lines: &[u8], changes: Changes) -> impl Iterator<Item = Box<crate::diagnostics::explain::Step>> {
    let mut replay = Replay::new(changes);
    let lines = lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.filter_map(move |line| if let Told::Decision(step) = replay.line(line).unwrap() { Some(step) } else { None })
}

fn name(number: usize) -> Arc<str> {
    format!("pod-{number}").into()
}
