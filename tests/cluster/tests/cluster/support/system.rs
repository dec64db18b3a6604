//! Zeroscale's own pods, and the nodes.

use super::*;
use std::panic::{UnwindSafe, catch_unwind, resume_unwind};

pub(crate) const SYSTEM: &str = "zeroscale-system";

pub(crate) fn replicas(component: &str) -> Vec<Value> {
    list(SYSTEM, "pods", &format!("app.kubernetes.io/component={component}"))
}

pub(crate) fn leader() -> Option<Value> {
    let lease = get(SYSTEM, "leases/zeroscale-autoscaler");
    replicas("autoscaler").into_iter().find(|pod| lease["spec"]["holderIdentity"] == name(pod))
}

pub(crate) fn until_settled() {
    until("two ready replicas of each program, and a leader", || {
        let pods = list(SYSTEM, "pods", "");
        pods.len() == 4 && pods.iter().all(is_ready) && leader().is_some()
    });
}

/// Waits until what earlier tests left is gone, before a measurement. Their
/// empty namespaces can stay for half of a pod's grace period.
pub(crate) fn until_quiet() {
    let terminating = "/api/v1/namespaces?labelSelector=zeroscale.dev/test&fieldSelector=status.phase=Terminating";
    for namespace in items(&parse(&request("GET", terminating, "").unwrap())["items"]) {
        until(&format!("the objects of {} to go", name(namespace)), || {
            // Some apps ignore SIGTERM.
            let _ = request("DELETE", &path(name(namespace), "pods?gracePeriodSeconds=0"), "");
            ["pods", "scaledservices"].iter().all(|kind| list(name(namespace), kind, "").is_empty())
        });
    }
}

pub(crate) fn helm_upgrade(arguments: &str) {
    sh(&format!(
        "helm upgrade --install zeroscale deploy/helm/zeroscale -n {SYSTEM} --reset-values --wait {arguments}"
    ));
    until_settled();
}

/// Waits for the Deployments, because a new installation would take over and lose one that is still being deleted.
/// Helm's own `--wait` may return or fail before they are gone.
pub(crate) fn helm_uninstall() {
    sh(&format!("helm uninstall zeroscale -n {SYSTEM} --cascade foreground"));
    until("the Deployments to go", || list(SYSTEM, "deployments", "").is_empty());
}

pub(crate) fn metrics(pod: &Value) -> String {
    // The NetworkPolicies admit a pod's own node, but not the API server on another.
    if let Ok(folder) = std::env::var("ZEROSCALE_TEST_NODE") {
        let (node, ip) = (node_of(pod), text(&pod["status"]["podIP"]));
        return sh(&format!("tests/cluster/node {folder} exec {node} curl -sSf -m 30 {ip}:9090/metrics"));
    }
    request("GET", &path(SYSTEM, &format!("pods/{}:9090/proxy/metrics", name(pod))), "").unwrap()
}

pub(crate) fn metric(pod: &Value, series: &str) -> f64 {
    metrics(pod).lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok()).expect(series)
}

pub(crate) fn node_of(pod: &Value) -> &str {
    text(&pod["spec"]["nodeName"])
}

/// The state folder of the nodes that the runner has started.
pub(crate) fn own_node() -> String {
    std::env::var("ZEROSCALE_TEST_NODE").expect("this test needs the runner's own node")
}

/// Every write of Zeroscale's so far, from the audit log.
pub(crate) fn writes() -> Vec<Value> {
    let log = std::fs::read_to_string(format!("{}/audit.jsonl", own_node())).unwrap();
    log.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(parse).collect()
}

/// Runs `tests/cluster/node` on the runner's nodes.
pub(crate) fn node(arguments: &str) {
    sh(&format!("tests/cluster/node {} {arguments}", own_node()));
}

/// Moves one replica of each program to n1 and one to n2, where the leader is.
pub(crate) fn place_replicas() {
    sh("kubectl cordon n3");
    for component in ["activator", "autoscaler"] {
        until(&format!("an {component} on n1 and on n2"), || {
            until_settled();
            let mut pods = replicas(component);
            pods.sort_by(|one, other| node_of(one).cmp(node_of(other)));
            let is_apart = pods.iter().map(node_of).eq(["n1", "n2"]);
            let standby = leader().filter(|it| component == "autoscaler" && node_of(it) != "n2");
            let moved = if is_apart { standby } else { pods.pop() };
            moved.inspect(|pod| _ = request("DELETE", &path(SYSTEM, &format!("pods/{}", name(pod))), "")).is_none()
        });
    }
    sh("kubectl uncordon n3");
}

/// The pods that a Service's slices send new connections to.
pub(crate) fn ready_endpoints(namespace: &str, service: &str) -> Vec<String> {
    let slices = list(namespace, "endpointslices", &format!("kubernetes.io/service-name={service}"));
    let ready =
        slices.iter().flat_map(|slice| items(&slice["endpoints"])).filter(|it| it["conditions"]["ready"] == true);
    ready.map(|endpoint| text(&endpoint["targetRef"]["name"]).to_owned()).collect()
}

/// The Lease is renewed every 2 s, so a run of renewals is a time at rest.
pub(crate) fn until_at_rest() {
    until("no writes but the Lease's", || {
        let last = sh(&format!("tail -n {} {}/audit.jsonl", count(4, 11), own_node()));
        last.lines().all(|write| write.contains(r#""resource":"leases""#))
    });
}

pub(crate) fn container_status<'a>(pod: &'a Value, container: &str) -> &'a Value {
    items(&pod["status"]["containerStatuses"]).iter().find(|status| status["name"] == container).unwrap()
}

/// Runs `ctr tasks` on the pod's node, with the container's id in place of `{}`.
pub(crate) fn task(pod: &Value, container: &str, command: &str) -> String {
    let id = text(&container_status(pod, container)["containerID"]).trim_start_matches("containerd://");
    let socket = format!("{}/{}/run/containerd.sock", own_node(), node_of(pod));
    sh(&format!("ctr -a {socket} -n k8s.io tasks {}", command.replace("{}", id)))
}

/// Pauses a container during `work`. The container resumes after a panic too, because later tests need it.
pub(crate) fn while_paused<T>(pod: &Value, container: &str, work: impl FnOnce() -> T + UnwindSafe) -> T {
    task(pod, container, "pause {}");
    let result = catch_unwind(work);
    task(pod, container, "resume {}");
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

pub(crate) fn kill(pod: &Value, container: &str) {
    task(pod, container, "kill --signal KILL {}");
}

/// Sends KILL, and waits until the container has been restarted and is ready.
pub(crate) fn crash(pod: &Value, container: &str) {
    kill(pod, container);
    until_restarted(pod, container);
}

pub(crate) fn until_restarted(pod: &Value, container: &str) {
    let restarts = |pod: &Value| container_status(pod, container)["restartCount"].as_u64();
    until("the container's restart", || {
        let now = get(text(&pod["metadata"]["namespace"]), &format!("pods/{}", name(pod)));
        restarts(&now) > restarts(pod) && is_ready(&now)
    });
}

pub(crate) fn process(pod: &Value, container: &str) -> String {
    task(pod, container, "ps {} | awk 'NR == 2 { printf $1 }'")
}

/// Resident memory of all containers of a pod. The socket keeper maps the
/// activator's own files, so those pages are counted once.
pub(crate) fn resident_mib(pod: &Value) -> f64 {
    let kib = |container: &Value| {
        let pid = process(pod, text(&container["name"]));
        let field = if container["name"] == "socket-keeper" { "RssAnon" } else { "VmRSS" };
        sh(&format!("awk '/{field}/ {{ printf $2 }}' /proc/{pid}/status")).parse::<f64>().unwrap()
    };
    items(&pod["spec"]["containers"]).iter().map(kib).sum::<f64>() / 1024.0
}
