//! The next step for a pod that dozes or should, and the requests that it may give back. No I/O.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube_api::inject::resources::{self, LimitRangeInfo};
use kube_api::pod::PodSpec;
use kube_api::resource::thousandths;
use kube_watch::doze::{CPU, Dozing, MEMORY, Record, Report, Requests, Resize, differ};
use policy::scaling::doze::{self, Room, reason};
use std::sync::Arc;
use std::time::Duration;

/// How long a woken pod may wait for room on its node.
const DEFERRED_MAX: Duration = Duration::from_secs(5);
/// Millicores, which cover timers and probes.
const CPU_REQUEST: i64 = 10;

/// What a pod's service needs of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    Doze(Room),
    Wake,
    /// Like `Wake`, but nothing will replace the pod, so there is no use in waiting for the kubelet.
    Release,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    /// Records the original requests, and asks the agent to reclaim.
    Begin,
    /// Awaits the agent, warms the app up, and records the lower requests.
    Measure,
    Resize(Requests),
    /// Follows the pod's memory.
    Watch,
    /// Records that it has woken.
    MarkWoken,
    /// Replaces or removes the record.
    Write(Option<Box<Record>>),
}

pub(super) fn age(since: &MicroTime, now: Timestamp) -> Duration {
    now.duration_since(since.0).try_into().unwrap_or_default()
}

pub(super) fn step(goal: Goal, pod: Option<&Dozing>, now: Timestamp) -> Option<Step> {
    match (goal, pod) {
        (Goal::Doze(room), Some(pod)) if pod.is_dozing() => while_dozing(pod, room),
        (Goal::Doze(_), _) => Some(Step::Begin),
        (Goal::Wake | Goal::Release, pod) => while_waking(pod?, goal, now),
    }
}

fn write(record: Record) -> Option<Step> {
    Some(Step::Write(Some(record.into())))
}

/// A reclaim and a resize never overlap, because both write the cgroup's swap limit.
fn while_dozing(Dozing { record, requests, resize }: &Dozing, room: Room) -> Option<Step> {
    let mut target = record.original.clone();
    for (container, requests) in &mut target {
        let lowered = record.lowered.get(container).cloned().unwrap_or_default();
        requests.extend(lowered.into_iter().filter(|(resource, _)| resource == CPU || room != Room::Waits));
    }
    match resize {
        _ if record.evicted => None,
        _ if room == Room::Evicted => write(Record { evicted: true, ..record.clone() }),
        _ if record.reclaim.is_some() => Some(Step::Measure),
        Resize::Infeasible if record.given_back(&record.lowered, MEMORY) > 0 => {
            let mut record = record.clone();
            record.keep_memory(kept("the memory request stays, because the kubelet refuses to change it"));
            write(record)
        }
        _ if differ(&target, requests) => Some(Step::Resize(target)),
        Resize::Done if record.swap.is_some() => Some(Step::Watch),
        _ => None,
    }
}

fn while_waking(Dozing { record, requests, resize }: &Dozing, goal: Goal, now: Timestamp) -> Option<Step> {
    let is_overdue = record.woke.as_ref().is_some_and(|woke| age(woke, now) >= DEFERRED_MAX);
    match resize {
        _ if differ(&record.original, requests) => Some(Step::Resize(record.original.clone())),
        _ if goal == Goal::Release => Some(Step::Write(None)),
        Resize::Done => Some(Step::Write(None)),
        _ if record.woke.is_none() => Some(Step::MarkWoken),
        Resize::Deferred | Resize::Infeasible if is_overdue && !record.replace => {
            write(Record { replace: true, ..record.clone() })
        }
        _ => None,
    }
}

pub(super) fn kept(message: impl Into<String>) -> (String, String) {
    (reason::REQUESTS_KEPT.to_owned(), message.into())
}

/// The record after the API server has refused a resize.
pub(super) fn after_refusal(record: &Record, goal: Goal, message: &str, now: Timestamp) -> Record {
    let mut record = record.clone();
    if matches!(goal, Goal::Doze(_)) {
        record.lowered.clear();
        record.problems.extend([kept(format!("the requests stay, because the resize is refused: {message:.300}"))]);
    } else {
        record.woke.get_or_insert(MicroTime(now));
        record.replace = true;
    }
    record
}

/// The record that asks for a second reclaim, if the first warm-up has undone the first.
pub(super) fn after_warm_up(record: &Record, report: &Report, now: Timestamp) -> Option<Record> {
    let is_undone =
        record.memory.is_none() && report.is_paged_out && doze::needs_second_page_out(report.before, report.total());
    let memory = Some((report.before, report.total()));
    is_undone.then(|| Record { reclaim: Some(MicroTime(now)), memory, ..record.clone() })
}

/// The record after the agent has found `usage` bytes in memory, if that changes it.
pub(super) fn after_usage(record: &Record, usage: u64, now: Timestamp) -> Option<Record> {
    let (_, after) = record.memory?;
    if usage <= doze::allowance(after) {
        return None;
    }
    let mut record = record.clone();
    if doze::may_repeat(record.repeated.as_ref().map(|at| age(at, now))) {
        record.reclaim = Some(MicroTime(now));
        record.repeated = Some(MicroTime(now));
    } else {
        record.swap = None;
        record.keep_memory(doze::regrew(usage));
    }
    Some(record)
}

/// The most bytes of memory requests that a node's pods may give back together.
pub(super) fn cap(allocatable: u64, percentage: f64, swap: u64) -> u64 {
    ((allocatable as f64 * percentage / 100.0) as u64).min(swap)
}

/// What decides a pod's lower requests.
pub(super) struct Lowering<'a> {
    pub(super) spec: &'a PodSpec,
    /// Why no request may change.
    pub(super) obstacle: Option<String>,
    pub(super) ranges: &'a [Arc<LimitRangeInfo>],
    /// `None` without an agent.
    pub(super) report: Option<&'a Report>,
    /// The node's [`cap`].
    pub(super) cap: u64,
}

impl Lowering<'_> {
    /// The record at the end of a reclaim. It holds the problems so far.
    pub(super) fn apply(self, mut record: Record) -> Record {
        record.reclaim = None;
        record.lowered = Requests::new();
        let measured = self.report.filter(|report| !report.usage.is_empty());
        let before = record.memory.map(|(before, _)| before);
        record.memory = measured.map(|report| (before.unwrap_or(report.before), report.total()));
        let paged_out = measured.filter(|report| report.is_paged_out);
        record.swap = paged_out.map(|report| report.swap);
        // The scheduler counts a pod's own requests, whatever its containers have.
        if self.spec.resources.as_ref().is_some_and(|own| own.requests.is_some() || own.limits.is_some()) {
            record.problems.extend([kept("the requests stay, because the pod has pod-level resources")]);
            return record;
        }
        if !record.original.is_empty()
            && let Some(obstacle) = self.obstacle
        {
            record.problems.extend([kept(format!("the requests stay, because {obstacle}"))]);
            return record;
        }
        if paged_out.is_some_and(|report| report.has_swap_share) {
            record.problems.extend([kept("the memory request stays, because the kubelet has LimitedSwap")]);
        }
        // A pod alone never exceeds the cap, or it would go to zero at once.
        let mut room = i64::try_from(self.cap >> 20).unwrap_or(i64::MAX).saturating_mul(resources::MIB);
        for container in &self.spec.containers {
            for (resource, original) in record.original.get(&container.name).into_iter().flatten() {
                let usage = paged_out.filter(|it| !it.has_swap_share).and_then(|it| it.usage.get(&container.name));
                let Some(original) = thousandths(&original.0) else { continue };
                let needed = match usage {
                    _ if resource == CPU => CPU_REQUEST,
                    Some(bytes) => (doze::allowance(*bytes).div_ceil(1 << 20) as i64).saturating_mul(resources::MIB),
                    None => continue,
                };
                let mut policies = container.resize_policy.iter().flatten();
                if policies.any(|it| it.resource_name == *resource && it.restart_policy == "RestartContainer") {
                    let name = &container.name;
                    record
                        .problems
                        .extend([kept(format!("a request of {name} stays, because a resize would restart it"))]);
                    continue;
                }
                let limit =
                    container.resources.as_ref().and_then(|it| thousandths(&it.limits.as_ref()?.get(resource)?.0));
                let mut request = needed.max(resources::least_request(self.ranges, resource, limit));
                if resource == MEMORY {
                    request = request.max(original.saturating_sub(room));
                    room -= original.saturating_sub(request).max(0);
                }
                if request < original {
                    let lowered = record.lowered.entry(container.name.clone()).or_default();
                    lowered.insert(resource.clone(), Quantity(resources::text(resource, request)));
                }
            }
        }
        record
    }
}
