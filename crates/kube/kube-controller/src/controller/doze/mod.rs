//! Makes pods doze and wake: `plan` chooses each pod's next step, and `steps` carries it out.
//!
//! This loop runs beside the passes over the services, so that a slow reclaim or warm-up delays none of the
//! autoscaler's orders.

mod annotations;
mod plan;
mod steps;
#[cfg(test)]
mod tests;

use k8s_openapi::jiff::Timestamp;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names::DOZE_ANNOTATION;
use kube_checks::context::Context;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::doze::{Dozing, MEMORY};
use plan::{Goal, Step};
use policy::scaling::doze::{self, Room};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The least and the most time between two looks at all dozing pods.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The default of the chart value `doze.nodeMemoryPercentage`.
const NODE_PERCENTAGE: f64 = 25.0;

/// A step in progress. Dropping it stops the step, which is safe because each write is conditional.
struct Task {
    /// What the step was started for. The task goes on while this stays the same.
    inputs: (Step, Goal, Option<Box<Dozing>>),
    _running: JoinSet<()>,
}

pub(super) async fn run(context: Arc<Context>) {
    context.synced().await;
    let changes = context.cluster.subscribe();
    let mut ordered_to_doze = HashSet::new();
    let mut tasks = HashMap::new();
    loop {
        ordered_to_doze.extend(changes.take());
        ordered_to_doze.retain(|service| has_order_to_doze(&context, service));
        // The chart value that turns deletion costs off also takes away the right to patch pods.
        let may_patch_pods = !context.config.omits_deletion_cost;
        if context.is_leading() && may_patch_pods {
            tasks = next_tasks(&context, &ordered_to_doze, tasks);
        } else {
            tasks.clear();
        }
        sleep(PAUSE_MIN).await;
        let _ = timeout(PAUSE_MAX, changes.wait()).await;
    }
}

fn has_order_to_doze(context: &Context, service: &Name) -> bool {
    let all = context.progress.lock();
    all.get(service).and_then(|progress| progress.order.as_ref()).is_some_and(|order| order.doze)
}

/// Returns a task for each pod that needs a step, by the pod's UID. The `running` tasks that are outdated stop.
fn next_tasks(
    context: &Arc<Context>,
    ordered: &HashSet<Name>,
    mut running: HashMap<String, Task>,
) -> HashMap<String, Task> {
    let mut tasks = HashMap::new();
    for (pod, goal) in goals(context, ordered) {
        let Some(step) = plan::step(goal, pod.doze.as_deref(), Timestamp::now()) else { continue };
        let inputs = (step.clone(), goal, pod.doze.clone());
        let task = match running.remove(&pod.uid) {
            Some(task) if task.inputs == inputs => task,
            _ => {
                Task { inputs, _running: JoinSet::from_iter([steps::repeat(context.clone(), pod.clone(), step, goal)]) }
            }
        };
        tasks.insert(pod.uid.clone(), task);
    }
    tasks
}

/// Returns the goals of the pods that have a doze record, and of the pods of the services that are `ordered` to doze.
///
/// A pod keeps its record (`pod.doze`) while it wakes. `pod.dozing()` is set only until it is marked as woken.
fn goals(context: &Context, ordered: &HashSet<Name>) -> Vec<(Arc<PodInfo>, Goal)> {
    let cluster = &context.cluster;
    let mut pods = cluster.pods.find(Key::new(DOZE_ANNOTATION));
    pods.retain(|pod| !pod.terminating && !pod.finished);
    let rooms = fit_under_caps(context, &pods);
    // `pods` already has the pods with a record, so only those without one are added.
    for scaled in ordered.iter().filter_map(|name| cluster.scaled.get(name)) {
        pods.extend(cluster.pods_of(&scaled).into_iter().filter(|pod| pod.doze.is_none() && !pod.terminating));
    }
    let mut goals = Vec::new();
    for pod in pods {
        let room = rooms.get(&pod.name).copied().unwrap_or(Room::Fits);
        if let Some(goal) = goal(context, &pod, room) {
            goals.push((pod, goal));
        }
    }
    goals
}

/// Returns `None` if the pod is to stay as it is.
fn goal(context: &Context, pod: &PodInfo, room: Room) -> Option<Goal> {
    let Some(scaled) = context.cluster.services_of(pod).next() else { return Some(Goal::Release) };
    let (order, is_releasing) =
        context.progress(&scaled.name, |progress| (progress.order.clone(), progress.releasing_since.is_some()));
    if scaled.deleting || is_releasing {
        return Some(Goal::Release);
    }
    if scaled.pause.is_some() || context.caches.has_hpa(&scaled) {
        return Some(Goal::Wake);
    }
    // The pod stays as it is while a new leader has no order yet. It also stays after an order for zero pods, because a
    // pod that is about to be removed need not get its CPU and memory back.
    let order = order.filter(|order| order.wanted > 0)?;
    let is_alone = context.cluster.pods_of(&scaled).iter().all(|other| other.terminating || other.uid == pod.uid);
    let ready_for =
        pod.resources.ready_since().and_then(|since| Timestamp::now().duration_since(since).try_into().ok());
    let is_old_enough = pod.dozing().is_some()
        || doze::time_until_allowed(&scaled.settings.revision, ready_for.unwrap_or_default()).is_zero();
    // A pod that is not ready may be restarting a container, which needs its full CPU and memory.
    Some(if order.doze && is_alone && pod.ready && is_old_enough { Goal::Doze(room) } else { Goal::Wake })
}

/// Returns the most bytes of memory requests that the node's pods may give back.
fn node_cap(context: &Context, node: &str, swap: u64) -> u64 {
    let allocatable = context.caches.nodes.get(&Name::new("", node)).map_or(0, |node| node.allocatable_memory);
    plan::cap(allocatable, context.config.doze.node_percentage.unwrap_or(NODE_PERCENTAGE), swap)
}

/// Returns for each dozing pod whether it fits under its node's cap.
fn fit_under_caps(context: &Context, pods: &[Arc<PodInfo>]) -> HashMap<Name, Room> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for pod in pods {
        if let Some((node, dozing)) = pod.node.as_ref().zip(pod.dozing()) {
            nodes.entry(node).or_default().push((&pod.name, &dozing.record));
        }
    }
    let mut rooms = HashMap::new();
    for (node, mut pods) in nodes {
        // The oldest pods are evicted first, and the newest knows best how much swap the node has now.
        pods.sort_by_key(|(_, record)| record.since.0);
        let swap = pods.iter().rev().find_map(|(_, record)| record.swap).unwrap_or(0);
        // The records count in thousandths of a byte.
        let given_back =
            pods.iter().map(|(_, record)| record.given_back(&record.lowered, MEMORY).unsigned_abs() / 1000);
        let of_node = doze::rooms(&Vec::from_iter(given_back), node_cap(context, node, swap));
        rooms.extend(pods.iter().map(|(name, _)| (*name).clone()).zip(of_node));
    }
    rooms
}
