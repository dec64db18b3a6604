//! Makes pods doze and wake: `plan` chooses each pod's next step, and `steps` carries it out.
//!
//! It runs beside the passes over the services, so that a slow reclaim or warm-up delays no order.

mod annotations;
mod plan;
mod steps;
#[cfg(test)]
mod tests;

use k8s_openapi::jiff::Timestamp;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names::DOZE_ANNOTATION;
use kube_state::context::Context;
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
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));
const NODE_PERCENTAGE: f64 = 25.0;

/// A step in progress. Dropping it stops the step, which is safe because each write is conditional.
struct Task {
    inputs: (Step, Goal, Option<Box<Dozing>>),
    _running: JoinSet<()>,
}

pub(super) async fn run(context: Arc<Context>) {
    context.synced().await;
    let changes = context.cluster.subscribe();
    let mut ordered = HashSet::<Name>::new();
    let mut tasks = HashMap::<String, Task>::new();
    loop {
        ordered.extend(changes.take());
        let progress = || context.progress.lock();
        ordered.retain(|name| progress().get(name).and_then(|it| it.order.as_ref()).is_some_and(|order| order.doze));
        let mut old = std::mem::take(&mut tasks);
        let may_write = context.is_leading() && !context.setup.options.omits_deletion_cost;
        for (pod, goal) in if may_write { goals(&context, &ordered) } else { Vec::new() } {
            let Some(step) = plan::step(goal, pod.doze.as_deref(), Timestamp::now()) else { continue };
            let inputs = (step.clone(), goal, pod.doze.clone());
            let task = old.remove(&pod.uid).filter(|task| task.inputs == inputs).unwrap_or_else(|| Task {
                inputs,
                _running: JoinSet::from_iter([steps::repeat(context.clone(), pod.clone(), step, goal)]),
            });
            tasks.insert(pod.uid.clone(), task);
        }
        drop(old);
        sleep(PAUSE.0).await;
        let _ = timeout(PAUSE.1, changes.wait()).await;
    }
}

/// The pods that doze or should. Those that are to stay as they are, are left out.
fn goals(context: &Context, ordered: &HashSet<Name>) -> Vec<(Arc<PodInfo>, Goal)> {
    let cluster = &context.cluster;
    let fresh = ordered.iter().filter_map(|name| cluster.scaled.get(name)).flat_map(|scaled| cluster.pods_of(&scaled));
    let mut pods = cluster.pods.find(Key::new(DOZE_ANNOTATION));
    pods.retain(|pod| !pod.terminating && !pod.finished);
    let rooms = rooms(context, &pods);
    let with_goal = |pod: Arc<PodInfo>| {
        let goal = goal(context, &pod, rooms.get(&pod.name).copied().unwrap_or(Room::Fits))?;
        Some((pod, goal))
    };
    pods.into_iter().chain(fresh.filter(|pod| pod.doze.is_none() && !pod.terminating)).filter_map(with_goal).collect()
}

fn goal(context: &Context, pod: &PodInfo, room: Room) -> Option<Goal> {
    let Some(scaled) = context.cluster.services_of(pod).next() else { return Some(Goal::Release) };
    let (order, is_releasing) = context.progress(&scaled.name, |it| (it.order.clone(), it.releasing_since.is_some()));
    if scaled.deleting || is_releasing {
        return Some(Goal::Release);
    }
    if scaled.pause.is_some() || context.caches.has_hpa(&scaled) {
        return Some(Goal::Wake);
    }
    // A new leader has no order yet, and a pod that is about to be removed needs no requests.
    let order = order.filter(|order| order.wanted > 0)?;
    let is_alone = context.cluster.pods_of(&scaled).iter().all(|other| other.terminating || other.uid == pod.uid);
    let ready_for =
        pod.resources.ready_since().and_then(|since| Timestamp::now().duration_since(since).try_into().ok());
    let is_old_enough = pod.dozing().is_some()
        || doze::time_until_allowed(&scaled.settings.revision, ready_for.unwrap_or_default()).is_zero();
    // A container that starts again needs its requests.
    Some(if order.doze && is_alone && pod.ready && is_old_enough { Goal::Doze(room) } else { Goal::Wake })
}

fn cap(context: &Context, node: &str, swap: u64) -> u64 {
    let allocatable = context.caches.nodes.get(&Name::new("", node)).map_or(0, |node| node.allocatable_memory);
    plan::cap(allocatable, context.setup.options.doze.node_percentage.unwrap_or(NODE_PERCENTAGE), swap)
}

/// Applies each node's cap.
fn rooms(context: &Context, pods: &[Arc<PodInfo>]) -> HashMap<Name, Room> {
    let mut nodes = BTreeMap::<_, Vec<_>>::new();
    for pod in pods {
        if let Some((node, dozing)) = pod.node.as_ref().zip(pod.dozing()) {
            nodes.entry(node).or_default().push((&pod.name, &dozing.record));
        }
    }
    let mut rooms = HashMap::new();
    for (node, mut pods) in nodes {
        pods.sort_by_key(|(_, record)| record.since.0);
        let swap = pods.iter().rev().find_map(|(_, record)| record.swap).unwrap_or(0);
        let given_back = pods.iter().map(|(_, it)| it.given_back(&it.lowered, MEMORY).unsigned_abs() / 1000);
        let of_node = doze::rooms(&Vec::from_iter(given_back), cap(context, node, swap));
        rooms.extend(pods.iter().map(|(name, _)| (*name).clone()).zip(of_node));
    }
    rooms
}
