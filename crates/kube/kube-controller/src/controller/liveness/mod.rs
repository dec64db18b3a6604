//! Takes a silent activator or autoscaler out of service within seconds, where Kubernetes needs up to a minute.
//!
//! Every replica probes, so that a new leader can act at once. The verdict is a condition of the
//! pod, which all activators see, and which Kubernetes applies to the Services that select it.
//! That condition is also a readiness gate, so the leader must admit each new activator.

mod verdict;

use super::probes;
use futures::future::join_all;
use k8s_openapi::jiff::Timestamp;
use kube::api::Patch;
use kube_api::client::calls::{found, patch_params};
use kube_api::client::errors::message;
use kube_api::names::{ACTIVATOR, AUTOSCALER, IN_SERVICE};
use kube_api::pod::Pod;
use kube_checks::context::Context;
use kube_watch::cluster::pod::PodInfo;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{MissedTickBehavior, interval, sleep};
use verdict::{Change, Replica, SILENT_AFTER, Verdict};

/// Activators and autoscalers that the leader has taken out of service.
const SILENT: &str = "zeroscale_kubernetes_silent_replicas";
const PROBE_EVERY: Duration = Duration::from_secs(1);
const EVALUATE_EVERY: Duration = Duration::from_millis(250);
/// A longer pause between two verdicts means that this process has stalled.
const STALL: Duration = Duration::from_millis(1500);

/// What is known of one replica, by its UID.
struct Heartbeat {
    /// Its last batch of stats or passed probe.
    last_heard: Instant,
    /// The end of its last silence of at least [`SILENT_AFTER`].
    heard_steadily_since: Instant,
    /// It has responded that it cannot reach the API server, so it would not learn of new pods.
    is_stale: bool,
}

impl Heartbeat {
    /// Records that the replica was heard at the time `at`. Hearing a stale replica does not count.
    fn note(&mut self, at: Instant) {
        if !self.is_stale && at > self.last_heard {
            if at - self.last_heard >= SILENT_AFTER {
                self.heard_steadily_since = at;
            }
            self.last_heard = at;
        }
    }
}

/// `own` is the name of this replica's pod.
pub(super) async fn run(context: Arc<Context>, own: String) {
    metrics::describe_gauge!(SILENT, "Activators and autoscalers that the leader has taken out of service.");
    let heartbeats = Mutex::default();
    context.synced().await;
    tokio::join!(probe(&context, &own, &heartbeats), evaluate(&context, &own, &heartbeats));
}

/// The other replicas, and whether each is an activator.
fn others(context: &Context, own: &str) -> Vec<(Arc<PodInfo>, bool)> {
    let activators = context.cluster.replicas(ACTIVATOR).into_iter().map(|pod| (pod, true));
    let autoscalers = context.cluster.replicas(AUTOSCALER).into_iter().map(|pod| (pod, false));
    activators.chain(autoscalers).filter(|(pod, _)| *pod.name.name != *own).collect()
}

async fn probe(context: &Context, own: &str, heartbeats: &Mutex<HashMap<String, Heartbeat>>) {
    let mut ticks = interval(PROBE_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let probes = others(context, own).into_iter().map(|(pod, is_activator)| async move {
            let Some(is_current) = probes::is_current(&pod, is_activator).await else { return };
            if let Some(heartbeat) = heartbeats.lock().get_mut(&pod.uid) {
                heartbeat.is_stale = !is_current;
                heartbeat.note(Instant::now());
            }
        });
        join_all(probes).await;
    }
}

async fn evaluate(context: &Context, own: &str, heartbeats: &Mutex<HashMap<String, Heartbeat>>) {
    let cluster = &context.cluster;
    loop {
        let before = Instant::now();
        sleep(EVALUATE_EVERY).await;
        let reaches_api_server = *cluster.contact.borrow();
        // The others' silence says nothing while we could not have heard them.
        let was_not_listening = before.elapsed() > STALL || !reaches_api_server;
        let replicas = observe(context, others(context, own), &mut heartbeats.lock(), was_not_listening);
        let own_pod = cluster.pods.get(&kube_api::name::Name::new(cluster.namespace.as_str(), own));
        let out_of_service =
            replicas.iter().map(|replica| &replica.pod).chain(&own_pod).filter(|pod| pod.is_out_of_service());
        metrics::gauge!(SILENT).set(out_of_service.count() as f64);
        if context.is_leading() {
            apply_verdict(context, &replicas, own_pod).await;
        }
    }
}

async fn apply_verdict(context: &Context, replicas: &[Replica], own_pod: Option<Arc<PodInfo>>) {
    let own_node = own_pod.as_ref().and_then(|pod| pod.node.as_deref());
    let Verdict { is_cut_off, mut changes } = verdict::decide(replicas, own_node, || reporters(context));
    if is_cut_off {
        // The leader then offers its Lease to a standby.
        context.leadership.cut_off.notify_waiters();
    }
    for Replica { pod, .. } in replicas {
        let awaits_first_admission = pod.has_gate && pod.in_service.is_none();
        if awaits_first_admission {
            changes.push((pod.clone(), Change::Admit));
        }
    }
    // A replica that has won the Lease and hears the others is no longer silent.
    if !is_cut_off && let Some(pod) = own_pod.filter(|pod| pod.is_out_of_service()) {
        changes.push((pod, Change::Admit));
    }
    join_all(changes.iter().map(|(pod, change)| set_in_service(context, pod, *change))).await;
}

/// Brings the heartbeats up to date, and returns what they say of each pod.
fn observe(
    context: &Context,
    pods: Vec<(Arc<PodInfo>, bool)>,
    all: &mut HashMap<String, Heartbeat>,
    was_not_listening: bool,
) -> Vec<Replica> {
    all.retain(|uid, _| pods.iter().any(|(pod, _)| pod.uid == *uid));
    let now = Instant::now();
    let replica = |(pod, is_activator): (Arc<PodInfo>, bool)| {
        let heartbeat = all.entry(pod.uid.clone()).or_insert(Heartbeat {
            last_heard: now,
            heard_steadily_since: now,
            is_stale: false,
        });
        // A pod that is starting has not had its chance yet.
        let is_starting = !pod.ready && !pod.is_out_of_service();
        if was_not_listening || is_starting {
            heartbeat.last_heard = now;
            heartbeat.heard_steadily_since = now;
        } else if let Some(at) = context.cluster.heard.get(&pod.name) {
            heartbeat.note(*at);
        }
        let silent_for = now.saturating_duration_since(heartbeat.last_heard);
        let heard_for = heartbeat.last_heard - heartbeat.heard_steadily_since;
        Replica { pod, is_activator, silent_for, heard_for, is_stale: heartbeat.is_stale }
    };
    pods.into_iter().map(replica).collect()
}

/// The nodes with ready pods that have reported to us, and whether any of those still does.
fn reporters(context: &Context) -> BTreeMap<String, bool> {
    let mut nodes = BTreeMap::new();
    for entry in &context.cluster.heard {
        if let Some(pod) = context.cluster.pods.get(entry.key())
            && pod.is_serving()
            && let Some(node) = pod.node.clone()
        {
            *nodes.entry(node).or_default() |= entry.value().elapsed() < SILENT_AFTER;
        }
    }
    nodes
}

/// Writes the pod's condition [`IN_SERVICE`]. A removal also sets `Ready` to false, because a lost node's kubelet would
/// not derive it. After an admission, `Ready` is left to the kubelet.
async fn set_in_service(context: &Context, pod: &PodInfo, change: Change) {
    let conditions = match change {
        Change::Admit => vec![condition(IN_SERVICE, "True", "Admitted", "")],
        Change::Remove(problem) => {
            tracing::warn!(pod = %pod.name, node = pod.node, problem, "taking a replica out of service");
            [IN_SERVICE, "Ready"].map(|kind| condition(kind, "False", "Silent", problem)).into()
        }
    };
    set_conditions(context, pod, conditions).await;
}

pub(super) fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    let time = format!("{:.0}", Timestamp::now());
    json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": time})
}

/// A failure is only logged, since the caller's next round finds the condition missing.
pub(super) async fn set_conditions(context: &Context, pod: &PodInfo, conditions: Vec<Value>) {
    let api = context.api::<Pod>(&pod.name);
    let patch = Patch::Strategic(json!({"status": {"conditions": conditions}}));
    if let Err(error) = found(api.patch_status(&pod.name.name, &patch_params(), &patch).await) {
        tracing::warn!(pod = %pod.name, error = message(&error), "cannot write a replica's condition");
        sleep(PROBE_EVERY).await;
    }
}
