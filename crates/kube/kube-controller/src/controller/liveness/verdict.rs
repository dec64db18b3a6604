//! Decides which replicas of the activator and the autoscaler are silent, or whether the leader itself is cut off. A
//! replica is *heard* when it sends stats or passes a probe. No I/O.

use kube_watch::cluster::pod::PodInfo;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A replica counts as silent after this time, in which it has missed three batches of stats and three probes.
pub(super) const SILENT_AFTER: Duration = Duration::from_secs(3);
/// How long a replica must be heard before it returns to service. Its watches catch up meanwhile.
const RETURNS_AFTER: Duration = Duration::from_secs(5);

pub(super) struct Replica {
    pub(super) pod: Arc<PodInfo>,
    pub(super) is_activator: bool,
    pub(super) silent_for: Duration,
    /// How long the replica had been heard without a pause when it was last heard.
    pub(super) heard_for: Duration,
    /// It responds, but cannot reach the API server. Its responses do not reset `silent_for`, so it becomes silent.
    pub(super) is_stale: bool,
}

#[derive(Default)]
pub(super) struct Verdict {
    pub(super) is_cut_off: bool,
    pub(super) changes: Vec<(Arc<PodInfo>, Change)>,
}

#[derive(Clone, Copy)]
pub(super) enum Change {
    /// Puts a replica into service.
    Admit,
    /// Takes it out of service, for this cause.
    Remove(&'static str),
}

impl Replica {
    /// Whether it is out of service, but has been heard for long enough.
    fn returns(&self) -> bool {
        self.pod.is_out_of_service() && self.is_heard() && self.heard_for >= RETURNS_AFTER
    }

    fn cause_of_silence(&self) -> &'static str {
        if self.is_stale { "it cannot reach the API server" } else { "it sends no stats and fails the leader's probe" }
    }

    fn is_heard(&self) -> bool {
        self.silent_for < SILENT_AFTER
    }
}

/// `reporters` gives each node whose sidecars should be sending stats, and whether the leader hears any of them.
pub(super) fn decide(
    replicas: &[Replica],
    own_node: Option<&str>,
    reporters: impl FnOnce() -> BTreeMap<String, bool>,
) -> Verdict {
    let returning = replicas.iter().filter(|replica| replica.returns());
    let mut changes: Vec<_> = returning.map(|replica| (replica.pod.clone(), Change::Admit)).collect();
    let silent: Vec<_> = replicas.iter().filter(|replica| replica.pod.ready && !replica.is_heard()).collect();
    if silent.is_empty() {
        return Verdict { is_cut_off: false, changes };
    }
    if hears_no_other_node(replicas, own_node, reporters()) {
        return Verdict { is_cut_off: true, changes };
    }
    let has_working_activator =
        replicas.iter().any(|replica| replica.is_activator && replica.pod.is_serving() && replica.is_heard());
    let mut is_cut_off = false;
    for replica in silent {
        let is_among_last_activators = replica.is_activator && !has_working_activator;
        if !is_among_last_activators {
            changes.push((replica.pod.clone(), Change::Remove(replica.cause_of_silence())));
        } else if !replica.is_stale {
            // The last activators stay in service. The leader counts as cut off, because another leader may be able to
            // hear them. A change of leader would not help a stale activator, which this leader reaches already.
            is_cut_off = true;
        }
    }
    Verdict { is_cut_off, changes }
}

/// Whether there are several other nodes and none is heard, which suggests that the leader is cut off. A single silent
/// node is more likely to be lost itself.
fn hears_no_other_node(replicas: &[Replica], own_node: Option<&str>, mut nodes: BTreeMap<String, bool>) -> bool {
    for replica in replicas.iter().filter(|replica| replica.pod.ready) {
        let is_heard = nodes.entry(replica.pod.node.clone().unwrap_or_default()).or_default();
        // A stale replica's response still shows that the leader reaches its node.
        *is_heard |= replica.is_heard() || replica.is_stale;
    }
    nodes.retain(|node, _| Some(node.as_str()) != own_node);
    nodes.len() > 1 && !nodes.values().any(|is_heard| *is_heard)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::tests::pod;
    use serde_json::json;

    /// Each replica is `KIND NODE STATE`, and each reporter `NODE STATE`. The leader is on node 1.
    fn verdict(replicas: &str, reporters: &str) -> String {
        let replica = |word: &str| {
            let kind = &word[..1];
            let node = &word[1..2];
            let state = &word[2..];
            let marked = json!({"status": {"conditions": [{"type": "zeroscale.dev/InService", "status": "False"}]}});
            let mut change = if state.contains('!') { marked } else { json!({}) };
            change["spec"]["nodeName"] = node.into();
            Replica {
                pod: pod(&word[..2], "10.0.0.1", &change),
                is_activator: kind == "a",
                silent_for: Duration::from_secs(if state.contains(['-', '~']) { 3 } else { 2 }),
                heard_for: Duration::from_secs(if state.contains('+') { 5 } else { 4 }),
                is_stale: state.contains('~'),
            }
        };
        let replicas: Vec<_> = replicas.split(' ').map(replica).collect();
        let nodes = || reporters.split_whitespace().map(|word| (word[..1].to_owned(), word.len() == 1)).collect();
        let Verdict { is_cut_off, changes } = decide(&replicas, Some("1"), nodes);
        let changes = changes.iter().map(|(pod, cause)| {
            format!("{}{}", if matches!(cause, Change::Remove(_)) { "-" } else { "+" }, pod.name.name)
        });
        changes.chain(is_cut_off.then(|| "cut off".to_owned())).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_silent_replica_goes_unless_it_is_the_last_or_the_leader_is_cut_off() {
        for (case, replicas, reporters, expected) in [
            ("all are heard", "a1 a2 s2", "3-", ""),
            ("a lost node", "a1 a2- s2-", "2- 3", "-a2 -s2"),
            ("a lost node of two", "a1 a2- s2-", "", "-a2 -s2"),
            ("a hung process", "a1- a2 s2", "", "-a1"),
            ("without the API server", "a1 a2~ s3-", "", "-a2 -s3"),
            ("the last one", "a2- s3", "", "cut off"),
            ("the last one in service", "a1-! a2- s3", "", "cut off"),
            ("all without the API server", "a1~ a2~ s3", "", ""),
            ("only the own node is heard", "a1 a2- s3-", "", "cut off"),
            ("no sidecar is heard either", "a1 a2- s2-", "1 3-", "cut off"),
            ("back for a moment", "a1 a2!", "", ""),
            ("back for good", "a1 a2!+", "", "+a2"),
            ("gone again", "a1 a2!+-", "", ""),
        ] {
            assert_eq!(verdict(replicas, reporters), expected, "{case}");
        }
    }
}
