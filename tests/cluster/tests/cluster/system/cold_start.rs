//! Cold starts with and without announcements, in turns.

use crate::support::*;

/// Milliseconds from request to scale write, from listening to response, and in all.
fn wake(ns: &Namespace, app: &str) -> [f64; 3] {
    let ip = ns.get(&format!("services/{app}"))["spec"]["clusterIP"].take();
    let response = parse(&ns.exec(&format!("fixture once http://{}", text(&ip))));
    ns.until_pods(app, 1);
    let scale = path(&ns.0, &format!("deployments/{app}/scale"));
    let write = writes().into_iter().find(|write| text(&write["requestURI"]).starts_with(&scale)).unwrap();
    let written: f64 = sh(&format!("date -d {} +%s.%N", write["stageTimestamp"])).trim().parse().unwrap();
    let [sent, listening, received] = ["sent", "listening", "received"].map(|key| response[key].as_f64().unwrap());
    [written - sent, received - listening, received - sent].map(|seconds| seconds * 1000.0)
}

fn medians(rounds: Vec<[f64; 3]>) -> [f64; 3] {
    [0, 1, 2].map(|column| median(rounds.iter().map(|round| round[column])))
}

#[test]
fn announcements_shorten_a_cold_start_on_own_node() {
    until_settled();
    let announced =
        || replicas("activator").iter().map(|pod| metric(pod, "zeroscale_activator_announcements_total")).sum::<f64>();
    let (mut on, mut off, before) = (Vec::new(), Vec::new(), announced());
    // Pods stay up within a batch, so that no teardown overlaps a measurement.
    for _ in 0..count(1, 6) {
        let ns = Namespace::new("cold");
        let app = |name: String| App::new(&name).scaled(json!({"scaling": {"window": "10m"}}));
        for round in 0..count(2, 5) {
            ns.apply(
                &try_sh("zeroscale inject --no-announce -", app(format!("off{round}")).yaml().as_bytes()).unwrap(),
            );
            ns.deploy(&app(format!("on{round}")));
            ns.until_routed(&format!("off{round}"));
        }
        until_quiet();
        for round in 0..count(2, 5) {
            on.push(wake(&ns, &format!("on{round}")));
            let so_far = announced();
            off.push(wake(&ns, &format!("off{round}")));
            assert_eq!(announced(), so_far);
        }
    }
    assert!(announced() > before);
    let (rounds, on, off) = (on.len(), medians(on), medians(off));
    let ratio = on[2] / off[2];
    println!(
        "figure: {rounds} cold starts, median ms [to scale write, listening to response, total]: {on:.1?}, without announcements {off:.1?}, ratio {ratio:.2}"
    );
    if is_full() {
        assert!(on[0] <= 20.0 && on[1] <= 50.0 && ratio <= 0.7);
    }
}
