//! Impatient clients and a failing pod, behind two activators.

use crate::support::*;

/// Three pods with two slots each, at 200 ms a request.
const CAPACITY: u32 = 30;

/// What became of the requests, as shares of all that were sent.
struct Shares {
    served: f64,
    /// The requests that got the failing pod's 500. Unlike timeouts, a slow machine does not add to them.
    failed: f64,
}

/// Sends `rate` requests a second. Each has a new connection, so both activators get some.
fn send(ns: &Namespace, rate: u32, seconds: u32) -> Shares {
    let report = parse(&ns.exec(&format!("fixture impatient http://{}/200 {rate} {seconds}", ns.address("web"))));
    println!("{report}");
    assert_eq!(report["proxied"], report["ok"]);
    assert!(report["concurrency"].as_u64() <= Some(2), "{report}");
    let failures = report["failures"].as_object().unwrap();
    let errors = failures.iter().filter(|(failure, _)| failure.contains(": 500 "));
    let failed: f64 = errors.map(|(_, count)| count.as_f64().unwrap()).sum();
    let sent = f64::from(rate * seconds);
    Shares { served: report["ok"].as_f64().unwrap() / sent, failed: failed / sent }
}

#[test]
fn twice_the_capacity_is_served_at_capacity_and_a_failing_pod_costs_little() {
    until_settled();
    let ns = Namespace::new("overload");
    let app = App::new("web")
        .container(json!({"env": [{"name": "IGNORES_DISCONNECTS", "value": "1"}]}))
        .scaled(json!({"containerConcurrency": 2, "scaling": {"minScale": 3, "maxScale": 3}}));
    ns.deploy(&app);
    ns.until_pods("web", 3);
    until("two activators in the path", || {
        let slices = ns.get("endpointslices")["items"].take();
        let is_ours = |slice: &&Value| slice["metadata"]["labels"]["kubernetes.io/service-name"] == "web";
        let endpoints = items(&slices).iter().filter(is_ours).flat_map(|slice| items(&slice["endpoints"]));
        let addresses = Vec::from_iter(endpoints.map(|endpoint| &endpoint["addresses"][0]));
        replicas("activator").iter().filter(|pod| addresses.contains(&&pod["status"]["podIP"])).count() == 2
    });
    until_quiet();

    let goodput = 2.0 * send(&ns, 2 * CAPACITY, 20).served;
    ns.exec("curl -sS web/break");
    let with_failing_pod = send(&ns, CAPACITY / 2, count(60, 120) as u32);
    let lost = 1.0 - with_failing_pod.served;
    println!("figure: goodput at twice the capacity {goodput:.2}; lost to one failing pod of three {lost:.3}");
    assert!(goodput > 0.0);
    assert!(with_failing_pod.failed > 0.0 && with_failing_pod.failed <= 0.05);
    if is_full() {
        assert!(goodput >= 0.85 && lost <= 0.05);
    }
}
