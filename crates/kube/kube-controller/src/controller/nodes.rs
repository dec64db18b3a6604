//! Pods on nodes that are lost. Kubernetes would leave them for five minutes before it evicts them.

use super::events::{EventReason, publish};
use super::plan::{Plan, Write};
use kube::runtime::events::EventType;
use kube_checks::inputs::{Cause, Inputs, Stranded};
use kube_checks::one_copy;
use kube_checks::progress::Latest;
use kube_checks::stranded::is_replaceable;
use kube_watch::cluster::pod::PodInfo;
use std::time::Duration;

/// A kubelet takes a pod on well within this time, even though creation times are cut to whole seconds.
const TAKEN_ON_WITHIN: Duration = Duration::from_secs(3);

/// Returns why the pod must stay on its lost node, or `None` if it may be replaced. The text continues the message
/// "node N of pod P is unreachable" of [`problem`].
fn obstacle(inputs: &Inputs<'_>, Stranded { pod, cause }: &Stranded) -> Option<&'static str> {
    if !is_replaceable(pod) {
        return Some(
            "it is replaced only when the node returns, is deleted, or gets the taint node.kubernetes.io/out-of-service",
        );
    }
    if *cause == Cause::CutOff && !inputs.pods.all.iter().any(|pod| pod.is_serving()) {
        return Some("it still reports, and gets requests");
    }
    if pod.started.is_some() && one_copy::forbids_spare(inputs) {
        return Some("it may still run, and the app runs once, so it stays until Kubernetes evicts it");
    }
    if pod.stays_on_node {
        return Some("its tolerations keep it there");
    }
    (*cause == Cause::Outage).then_some("so are most nodes, so no pod is replaced")
}

/// Deletes the pods that can be replaced.
pub(super) fn plan(inputs: &Inputs<'_>, latest: &Latest) -> Plan {
    let mut plan = Plan::default();
    for stranded in &inputs.pods.stranded {
        if should_replace(inputs, latest, stranded) {
            let pod = &stranded.pod;
            let note = format!("Replacing pod {}, whose node {} does not respond", pod.name.name, node_of(pod));
            plan.writes.push(Write::DeletePod(pod.name.clone(), pod.uid.clone()));
            plan.writes.push(publish(EventType::Warning, EventReason::PodReplaced, &note));
        }
    }
    plan
}

fn should_replace(inputs: &Inputs<'_>, latest: &Latest, stranded: &Stranded) -> bool {
    let pod = &stranded.pod;
    if pod.terminating || obstacle(inputs, stranded).is_some() {
        return false;
    }
    // Every other cause means that Kubernetes reports the node as unreachable. A mere suspicion needs the checks below.
    if stranded.cause != Cause::Suspect {
        return true;
    }
    // A pod on this node that was deleted before it started suggests that `pod` is its replacement. The scheduler would
    // then put the next replacement on this node too.
    let mut others = inputs.pods.stranded.iter().map(|other| &other.pod);
    let is_replacement = others.any(|other| other.terminating && other.started.is_none() && other.node == pod.node);
    latest.age(pod.created) >= TAKEN_ON_WITHIN && !is_replacement
}

/// Describes the first lost node that the workload waits for.
pub(super) fn problem(inputs: &Inputs<'_>) -> Option<String> {
    let stranded = inputs.pods.stranded.iter().find(|Stranded { pod, cause }| {
        let is_replaced = pod.terminating && is_replaceable(pod);
        *cause != Cause::Suspect && !is_replaced
    })?;
    let pod = &stranded.pod;
    let outlook = obstacle(inputs, stranded).unwrap_or("it is being replaced");
    Some(format!("node {} of pod {} is unreachable; {outlook}", node_of(pod), pod.name.name))
}

fn node_of(pod: &PodInfo) -> &str {
    pod.node.as_deref().unwrap_or_default()
}
