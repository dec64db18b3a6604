//! Decides, without I/O, the next step for a pod that dozes or wakes, and which resource requests it may lower.
//!
//! The steps keep their progress in the pod's [`Record`]. In a *reclaim*, the *agent* on the pod's node pages out the
//! pod's memory. Throughout this module, *requests* are CPU and memory requests.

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
/// A dozing container's CPU request in millicores, which is enough for its timers and probes.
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
    /// Records that the pod has woken.
    MarkWoken,
    /// Replaces or removes the record.
    Write(Option<Box<Record>>),
}

pub(super) fn age(since: &MicroTime, now: Timestamp) -> Duration {
    now.duration_since(since.0).try_into().unwrap_or_default()
}

/// Returns the next step, or `None` if there is nothing to do now. `pod` is `None` for a pod without a record.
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

fn while_dozing(Dozing { record, requests, resize }: &Dozing, room: Room) -> Option<Step> {
    if record.evicted {
        return None;
    }
    if room == Room::Evicted {
        return write(Record { evicted: true, ..record.clone() });
    }
    // A reclaim ends before any resize begins, because both write the cgroup's swap limit.
    if record.reclaim.is_some() {
        return Some(Step::Measure);
    }
    if matches!(resize, Resize::Infeasible) && record.given_back(&record.lowered, MEMORY) > 0 {
        let mut record = record.clone();
        record.keep_memory(kept("the memory request stays, because the kubelet refuses to change it"));
        return write(record);
    }
    let target = dozing_requests(record, room);
    if differ(&target, requests) {
        return Some(Step::Resize(target));
    }
    let is_paged_out = matches!(resize, Resize::Done) && record.swap.is_some();
    is_paged_out.then_some(Step::Watch)
}

/// Returns the requests that a dozing pod should have. A pod that waits for room under its node's [`cap`] keeps its
/// memory request.
fn dozing_requests(record: &Record, room: Room) -> Requests {
    let mut target = record.original.clone();
    for (container, requests) in &mut target {
        let lowered = record.lowered.get(container).cloned().unwrap_or_default();
        requests.extend(lowered.into_iter().filter(|(resource, _)| resource == CPU || room != Room::Waits));
    }
    target
}

fn while_waking(Dozing { record, requests, resize }: &Dozing, goal: Goal, now: Timestamp) -> Option<Step> {
    if differ(&record.original, requests) {
        return Some(Step::Resize(record.original.clone()));
    }
    if goal == Goal::Release || matches!(resize, Resize::Done) {
        return Some(Step::Write(None));
    }
    let Some(woke) = &record.woke else { return Some(Step::MarkWoken) };
    let lacks_room = matches!(resize, Resize::Deferred | Resize::Infeasible);
    if lacks_room && age(woke, now) >= DEFERRED_MAX && !record.replace {
        return write(Record { replace: true, ..record.clone() });
    }
    None
}

/// Returns the problem that reports requests as not lowered: its reason code, and `message`.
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

/// Returns a record that asks for a second reclaim, if the warm-up has undone the first reclaim.
pub(super) fn after_warm_up(record: &Record, report: &Report, now: Timestamp) -> Option<Record> {
    let is_first_reclaim = record.memory.is_none();
    if !is_first_reclaim || !report.is_paged_out || !doze::needs_second_page_out(report.before, report.total()) {
        return None;
    }
    Some(Record { reclaim: Some(MicroTime(now)), memory: Some((report.before, report.total())), ..record.clone() })
}

/// Returns the next record if the pod's memory, `usage` bytes, has outgrown its allowance. The reclaim is repeated if
/// that is allowed yet. Otherwise the pod gets its memory request back.
pub(super) fn after_usage(record: &Record, usage: u64, now: Timestamp) -> Option<Record> {
    let (_, after_warm_up) = record.memory?;
    if usage <= doze::allowance(after_warm_up) {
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

/// The inputs from which a dozing pod's lower requests are computed.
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
    /// Returns `record` as it is after a reclaim: with the measured memory, the lower requests and any problems.
    pub(super) fn apply(self, mut record: Record) -> Record {
        record.reclaim = None;
        record.lowered = Requests::new();
        let measured = self.report.filter(|report| !report.usage.is_empty());
        // After a repeated reclaim, the record keeps the size from before the first one.
        let before = record.memory.map(|(before, _)| before);
        record.memory = measured.map(|report| (before.unwrap_or(report.before), report.total()));
        let paged_out = measured.filter(|report| report.is_paged_out);
        record.swap = paged_out.map(|report| report.swap);
        // With pod-level resources, the scheduler ignores the containers' requests, so lowering those frees nothing.
        if self.spec.resources.as_ref().is_some_and(|own| own.requests.is_some() || own.limits.is_some()) {
            record.problems.extend([kept("the requests stay, because the pod has pod-level resources")]);
            return record;
        }
        if !record.original.is_empty()
            && let Some(obstacle) = &self.obstacle
        {
            record.problems.extend([kept(format!("the requests stay, because {obstacle}"))]);
            return record;
        }
        if paged_out.is_some_and(|report| report.has_swap_share) {
            record.problems.extend([kept("the memory request stays, because the kubelet has LimitedSwap")]);
        }
        let memory_report = paged_out.filter(|report| !report.has_swap_share);
        self.lower_requests(&mut record, memory_report);
        record
    }

    /// Records each request that can be lowered. Without a `report`, the memory requests stay.
    fn lower_requests(&self, record: &mut Record, report: Option<&Report>) {
        // One pod gives back at most the cap. A pod that exceeded the cap by itself would be scaled to zero at once.
        let cap_mebibytes = i64::try_from(self.cap >> 20).unwrap_or(i64::MAX);
        // The amounts below are in thousandths of a byte or a core. `resources::MIB` is one MiB in that unit.
        let mut may_give_back = cap_mebibytes.saturating_mul(resources::MIB);
        for container in &self.spec.containers {
            let name = &container.name;
            let usage = report.and_then(|report| report.usage.get(name)).copied();
            for (resource, original) in record.original.get(name).into_iter().flatten() {
                let Some(original) = thousandths(&original.0) else { continue };
                let Some(needed) = needed_while_dozing(resource, usage) else { continue };
                let mut policies = container.resize_policy.iter().flatten();
                if policies
                    .any(|policy| policy.resource_name == *resource && policy.restart_policy == "RestartContainer")
                {
                    let problem = kept(format!("a request of {name} stays, because a resize would restart it"));
                    record.problems.extend([problem]);
                    continue;
                }
                let limits = container.resources.as_ref().and_then(|resources| resources.limits.as_ref());
                let limit = limits.and_then(|limits| thousandths(&limits.get(resource)?.0));
                let mut request = needed.max(resources::least_request(self.ranges, resource, limit));
                if resource == MEMORY {
                    let least_under_cap = original.saturating_sub(may_give_back);
                    request = request.max(least_under_cap);
                    may_give_back -= original.saturating_sub(request).max(0);
                }
                if request < original {
                    let lowered = record.lowered.entry(name.clone()).or_default();
                    lowered.insert(resource.clone(), Quantity(resources::text(resource, request)));
                }
            }
        }
    }
}

/// Returns what a dozing container needs of a resource, in thousandths. `usage` is its memory in bytes, if known.
fn needed_while_dozing(resource: &str, usage: Option<u64>) -> Option<i64> {
    if resource == CPU {
        return Some(CPU_REQUEST);
    }
    let mebibytes = doze::allowance(usage?).div_ceil(1 << 20);
    Some((mebibytes as i64).saturating_mul(resources::MIB))
}
