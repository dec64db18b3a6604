//! Measures the CPU and memory usage of each pod, as metrics-server does for a cluster: a process tree's
//! through /proc, and a container's through its cgroup.

use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Pod, PodName, Snapshot};
use policy::hpa::{self, Container, ContainerKind, ContainerUsage, Phase, PodMetrics, Quantities, Readiness};
use policy::signal::{Reading, Usage};
use procfs::WithCurrentSystemInfo;
use procfs::process::Process;
use runtime::clock;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use supervisor::PodProcess;
use supervisor::control::Control;
use tokio::sync::watch;

const CONTAINER: &str = "app";
/// CPU usage is averaged over this many periods: half the window, and at most metrics-server's 15 s.
const PERIODS: usize = 3;
const PERIOD_MIN: Duration = Duration::from_secs(1);
const PERIOD_MAX: Duration = Duration::from_secs(5);

pub(super) struct Sampler {
    pub(super) revision: RevisionId,
    pub(super) pods: Control,
    pub(super) snapshots: watch::Receiver<Arc<Snapshot>>,
    pub(super) requests: Quantities,
    /// Whether to measure memory, for which the kernel walks the page tables.
    pub(super) memory: bool,
}

/// A pod's counters at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Counters {
    pub(crate) at: Moment,
    pub(crate) cpu: Duration,
    pub(crate) bytes: Option<u64>,
}

/// The latest counters of each pod. The key has the pid because a restarted process counts from zero.
type Histories = BTreeMap<(PodName, u32), VecDeque<Counters>>;

impl Sampler {
    pub(super) async fn run(mut self, window: Duration, report: impl Fn(Reading)) -> ! {
        let period = (window / (2 * PERIODS as u32)).clamp(PERIOD_MIN, PERIOD_MAX);
        let mut histories = Histories::new();
        loop {
            let view = self.snapshots.borrow_and_update().revisions.get(&self.revision).cloned();
            let pods: Vec<_> = view.iter().flat_map(|view| &view.pods).map(|pod| self.describe(pod)).collect();
            let at_zero = pods.is_empty();
            let processes = self.pods.processes(&self.revision);
            let unmeasured = processes.iter().find_map(PodProcess::why_unmeasurable);
            let memory = self.memory;
            let advanced = tokio::task::spawn_blocking(move || advance(histories, processes, memory)).await;
            histories = advanced.unwrap_or_default();
            let metrics = histories.iter().filter_map(|((pod, _), history)| metrics(pod, history)).collect();
            report(Reading::Usage(match unmeasured {
                Some(cause) => Err(cause.into()),
                None => Ok(Arc::new(Usage { pods, metrics })),
            }));
            // At zero there is nothing to measure until the snapshot changes.
            if !at_zero || self.snapshots.changed().await.is_err() {
                tokio::time::sleep(period).await;
            }
        }
    }

    fn describe(&self, pod: &Pod) -> hpa::Pod {
        hpa::Pod {
            name: pod.name.clone(),
            phase: if pod.is_starting() { Phase::Pending } else { Phase::Running },
            deleting: pod.is_leaving(),
            started: Some(pod.since - pod.start_took.unwrap_or_default()),
            ready: Some(Readiness { status: Some(pod.takes_requests()), since: pod.since }),
            containers: vec![Container { name: CONTAINER.into(), kind: ContainerKind::App, requests: self.requests }],
            requests: Quantities::default(),
        }
    }
}

/// Adds the current counters to each history, and forgets the processes that are gone.
fn advance(mut histories: Histories, processes: Vec<PodProcess>, memory: bool) -> Histories {
    let advanced = processes.into_iter().filter_map(|process| {
        let counters = read(&process, memory)?;
        let pid = process.container.and_then(Result::ok).map_or(process.pid, |cgroup| cgroup.pid);
        let key = (process.pod, pid);
        let mut history = histories.remove(&key).unwrap_or_default();
        if history.len() > PERIODS {
            history.pop_front();
        }
        history.push_back(counters);
        Some((key, history))
    });
    advanced.collect()
}

/// `None` if nothing can be read, so that the pod counts as missing and not as idle.
pub(crate) fn read(process: &PodProcess, memory: bool) -> Option<Counters> {
    match &process.container {
        None => read_tree(&process.tree(), memory),
        Some(Ok(cgroup)) => {
            let bytes = if memory { cgroup.working_set() } else { None };
            Some(Counters { at: clock::now(), cpu: cgroup.cpu_time()?, bytes })
        }
        Some(Err(_)) => None,
    }
}

fn read_tree(pids: &[u32], memory: bool) -> Option<Counters> {
    let each = pids.iter().filter_map(|&pid| {
        let process = Process::new(pid.cast_signed()).ok()?;
        let stat = process.stat().ok()?;
        // Children that have exited and were waited for count through their parent.
        let ticks = stat.utime + stat.stime + stat.cutime.unsigned_abs() + stat.cstime.unsigned_abs();
        let bytes = if memory { proportional_size(&process).unwrap_or_else(|| stat.rss_bytes().get()) } else { 0 };
        Some((ticks, bytes))
    });
    let (ticks, bytes) = each.reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))?;
    let cpu = Duration::from_secs_f64(ticks as f64 / procfs::ticks_per_second() as f64);
    Some(Counters { at: clock::now(), cpu, bytes: memory.then_some(bytes) })
}

/// Unlike the resident size, this counts the pages that forked workers share only once.
fn proportional_size(process: &Process) -> Option<u64> {
    process.smaps_rollup().ok()?.memory_map_rollup.0.first()?.extension.map.get("Pss").copied()
}

/// The average CPU use over a history that has at least two samples.
fn cores(history: &VecDeque<Counters>) -> Option<f64> {
    let window = history.back()?.at.since(history.front()?.at);
    // The sum drops when a process leaves the tree without being waited for.
    let steps = history.iter().zip(history.iter().skip(1));
    let used: Duration = steps.map(|(before, after)| after.cpu.saturating_sub(before.cpu)).sum();
    (!window.is_zero()).then(|| used.div_duration_f64(window))
}

/// Waits for a full history. After a scale-up, the old pods' averages then no longer include the load
/// that the new pod has taken over.
fn metrics(pod: &PodName, history: &VecDeque<Counters>) -> Option<PodMetrics> {
    let first = history.front()?;
    let last = history.get(PERIODS)?;
    let window = last.at.since(first.at);
    let cores = cores(history)?;
    let memory = last.bytes.map(|bytes| bytes.cast_signed().saturating_mul(1000));
    let usage = Quantities { cpu: Some((cores * 1000.0).round() as i64), memory };
    let containers = vec![ContainerUsage { name: CONTAINER.into(), usage }];
    Some(PodMetrics { name: pod.clone(), at: last.at, window, containers })
}
