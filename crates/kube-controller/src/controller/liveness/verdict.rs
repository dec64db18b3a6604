//! Decides which replicas are silent, and whether it is rather the leader that is cut off. No I/O.

use kube_watch::cluster::pod::PodInfo;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Three batches of stats and three probes.
pub(super) const SILENT_AFTER: Duration = Duration::from_secs(3);
/// How long a replica must be heard before it returns. Its watches catch up meanwhile.
const RETURNS_AFTER: Duration = Duration::from_secs(5);

pub(super) struct Replica {
    pub(super) pod: Arc<PodInfo>,
    pub(super) is_activator: bool,
    pub(super) silent_for: Duration,
    /// How long it had been heard without a pause before that.
    pub(super) heard_for: Duration,
    /// It responds, but cannot reach the API server.
    pub(super) is_stale: bool,
}

#[derive(Default)]
pub(super) struct Verdict {
    pub(super) is_cut_off: bool,
    /// Pods to take out of service with the cause, and without one those that return.
    pub(super) changes: Vec<(Arc<PodInfo>, Option<&'static str>)>,
}

impl Replica {
    fn is_heard(&self) -> bool {
        self.silent_for < SILENT_AFTER
    }
}

/// `reporters` gives the nodes from which sidecars should be heard, and whether they are.
pub(super) fn decide(
    replicas: &[Replica],
    own_node: Option<&str>,
    reporters: impl FnOnce() -> BTreeMap<String, bool>,
) -> Verdict {
    let returns = |it: &&Replica| it.pod.is_silent() && it.is_heard() && it.heard_for >= RETURNS_AFTER;
    let mut changes: Vec<_> = replicas.iter().filter(returns).map(|it| (it.pod.clone(), None)).collect();
    let silent: Vec<_> = replicas.iter().filter(|it| it.pod.ready && !it.is_heard()).collect();
    if silent.is_empty() {
        return Verdict { is_cut_off: false, changes };
    }
    let mut nodes = reporters();
    for replica in replicas.iter().filter(|it| it.pod.ready) {
        *nodes.entry(replica.pod.node.clone().unwrap_or_default()).or_default() |=
            replica.is_heard() || replica.is_stale;
    }
    nodes.retain(|node, _| Some(node.as_str()) != own_node);
    // One silent node is more likely lost itself. Several, with no other heard, are not.
    if nodes.len() > 1 && !nodes.values().any(|is_heard| *is_heard) {
        return Verdict { is_cut_off: true, changes };
    }
    // The last activator is never taken out of service.
    let one_remains = replicas.iter().any(|it| it.is_activator && it.pod.is_serving() && it.is_heard());
    let cause = |it: &Replica| match it.is_stale {
        true => "it cannot reach the API server",
        false => "it sends no stats and fails the leader's probe",
    };
    let removed = silent.iter().filter(|it| one_remains || !it.is_activator);
    changes.extend(removed.map(|it| (it.pod.clone(), Some(cause(it)))));
    // With no activator heard, another replica may hear one.
    Verdict { is_cut_off: !one_remains && silent.iter().any(|it| it.is_activator && !it.is_stale), changes }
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
        let changes =
            changes.iter().map(|(pod, cause)| format!("{}{}", if cause.is_some() { "-" } else { "+" }, pod.name.name));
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
