//! Many services, with five pod objects each on a node without a kubelet.

use crate::support::*;
use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// A Node object, which is deleted on drop because other tests wait for all nodes to be ready.
struct Node {
    name: String,
    _running: mpsc::Sender<()>,
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = request("DELETE", &format!("/api/v1/nodes/{}", self.name), "");
    }
}

/// Reports the node as ready until the result is dropped, or Kubernetes would evict its pods.
fn add_node(ns: &Namespace) -> Node {
    ns.apply(&object("v1", "Node", &ns.0, json!({"unschedulable": true})).to_string());
    let (status, (running, dropped)) = (format!("/api/v1/nodes/{}/status", ns.0), mpsc::channel());
    let report = move || {
        let ready = json!({"type": "Ready", "status": "True", "lastHeartbeatTime": sh("date -u +%FT%TZ").trim()});
        // A failed report is repeated in time.
        let _ = request("PATCH", &status, &json!({"status": {"conditions": [ready]}}).to_string());
    };
    report();
    std::thread::spawn(move || {
        while dropped.recv_timeout(Duration::from_secs(10)) == Err(RecvTimeoutError::Timeout) {
            report();
        }
    });
    Node { name: ns.0.clone(), _running: running }
}

fn add_services(ns: &Namespace, indexes: Range<usize>) {
    let app = |index| {
        App::new(&format!("app{index}"))
            .workload(
                json!({"replicas": 5, "template": {"spec": {"nodeName": ns.0, "terminationGracePeriodSeconds": 0}}}),
            )
            .service(json!({"selector": null}))
            .scaled(json!({"scaling": {"minScale": 5, "maxScale": 5}}))
    };
    in_parallel(indexes.clone(), |index| _ = ns.create("deployments", &app(index).workload).unwrap());
    let pending = || ns.get("pods?fieldSelector=status.phase=Pending")["items"].take();
    until("the last pods", || ns.pods(&format!("app{}", indexes.end - 1)).len() == 5);
    until("all pods", || items(&pending()).len() == 5 * indexes.len());
    let pods = pending();
    in_parallel(0..5 * indexes.len(), |index| {
        let number = 5 * indexes.start + index;
        let ip = format!("10.244.{}.{}", 128 + number / 250, 1 + number % 250);
        let status = json!({"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}], "conditions": [{"type": "Ready", "status": "True"}]});
        ns.patch(&format!("pods/{}/status", name(&pods[index])), json!({"status": status}));
    });
    in_parallel(indexes, |index| {
        ns.create("services", &app(index).unproxied().service).unwrap();
        ns.create("scaledservices", &app(index).scaled).unwrap();
    });
    let is_settled = |scaled: &Value| is_ready(scaled) && scaled["status"]["lastDecision"]["desiredReplicas"] == 5;
    until("all ScaledServices", || list(&ns.0, "scaledservices", "").iter().all(is_settled));
}

fn sync_seconds(pod: &Value) -> f64 {
    metric(pod, "zeroscale_kubernetes_sync_seconds")
}

/// Starts a copy of a replica, and returns the copy's sync seconds. The copy has no labels, so
/// the leader rewrites no EndpointSlice for it, and the API server stays quiet while it lists.
fn start_copy(replica: &Value, number: usize) -> f64 {
    let copy = format!("{}-copy{number}", name(replica));
    let manifest = object("v1", "Pod", &copy, replica["spec"].clone());
    request("POST", &path(SYSTEM, "pods"), &manifest.to_string()).unwrap();
    let resource = format!("pods/{copy}");
    until("the copy's first snapshot", || condition(&get(SYSTEM, &resource), "ContainersReady")["status"] == "True");
    let seconds = sync_seconds(&get(SYSTEM, &resource));
    request("DELETE", &path(SYSTEM, &format!("{resource}?gracePeriodSeconds=0")), "").unwrap();
    seconds
}

/// What one program costs with a number of services.
#[derive(Debug)]
struct Cost {
    /// The resident memory after a restart.
    mib: f64,
    /// The median sync seconds of new replicas.
    start_seconds: f64,
    /// The sync seconds after a crash.
    restart_seconds: f64,
}

/// Measures an activator and the standby autoscaler in turn.
fn measure(services: usize) -> [Cost; 2] {
    let leader = leader().unwrap();
    ["activator", "autoscaler"].map(|component| {
        until_at_rest();
        let pod = replicas(component).into_iter().find(|pod| name(pod) != name(&leader)).unwrap();
        let start_seconds = median((0..count(1, 5)).map(|number| start_copy(&pod, number)));
        crash(&pod, component);
        until_at_rest();
        let pod = get(SYSTEM, &format!("pods/{}", name(&pod)));
        assert_eq!(metric(&pod, "zeroscale_kubernetes_services"), services as f64);
        let cost = Cost { mib: resident_mib(&pod), start_seconds, restart_seconds: sync_seconds(&pod) };
        println!("figure: {services} services, {component}: {cost:.2?}");
        // The kubelet would delay the restart after a second crash.
        request("DELETE", &path(SYSTEM, &format!("pods/{}", name(&pod))), "").unwrap();
        until_settled();
        cost
    })
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn cost_grows_at_most_linearly_and_nothing_is_written_at_rest_on_own_node() {
    until_settled();
    let ns = Namespace::with("size", json!({}));
    let _node = add_node(&ns);
    until_quiet();
    let sizes: &[usize] = if is_full() { &[0, 10, 200, 2000] } else { &[0, 10, 100] };
    let grow = |step: &[usize]| {
        add_services(&ns, step[0]..step[1]);
        measure(step[1])
    };
    let figures: Vec<_> = sizes.windows(2).map(grow).collect();
    // The goal is for the programs that ship, which the full run builds.
    let ships = is_full() || std::env::var("ZEROSCALE_BIN_DIR").is_ok_and(|folder| folder.ends_with("/dist"));
    assert!(!ships || figures[0][0].mib + figures[0][1].mib <= 40.0);
    let [small, tenfold] = figures.last_chunk().unwrap();
    // The activator's goal leaves room for the API server, whose lists grow a little faster than their length.
    for ((small, tenfold), factor) in small.iter().zip(tenfold).zip([12.0, 10.0]) {
        assert!(tenfold.mib <= 10.0 * small.mib);
        assert!(!is_full() || tenfold.start_seconds <= factor * small.start_seconds);
        assert!(!is_full() || tenfold.restart_seconds <= factor * small.restart_seconds);
    }
}
