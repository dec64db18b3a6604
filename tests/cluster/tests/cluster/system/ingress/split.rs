//! A 90/10 split over TLS, under oha or, in the short run, hey.

use super::*;

/// Sends POSTs on 10 connections at 200 a second, and returns how many each app got. None may fail.
fn load(ns: &Namespace, address: &str, requests: usize, http2: bool) -> [usize; 2] {
    let (tool, flag) =
        if is_full() { ("oha --no-tui --insecure -q 200", "--http2") } else { ("hey -t 120 -q 20", "-h2") };
    let flag = if http2 { flag } else { "" };
    let report = ns.exec(&format!("{tool} {flag} -n {requests} -c 10 -m POST -d hello https://{address}/10"));
    let responses = ["[200]", "[201]"].map(|status| {
        let count = |line: &str| line.trim().strip_prefix(status)?.strip_suffix("responses")?.trim().parse().ok();
        report.lines().find_map(count).unwrap_or(0)
    });
    assert_eq!(responses[0] + responses[1], requests, "{report}");
    responses
}

fn rules(canary: usize, version: usize) -> Value {
    let header = json!({"set": [{"name": "x-version", "value": version.to_string()}]});
    json!({"rules": [{
        "backendRefs": [{"name": "stable", "port": 80, "weight": 100 - canary}, {"name": "canary", "port": 80, "weight": canary}],
        "filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": header}],
    }]})
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_split_wakes_both_and_survives_changes_a_rotation_and_a_restart() {
    enable();
    let ns = Namespace::new("split");
    ns.apply(&App::new("stable").yaml());
    ns.deploy(&App::new("canary").container(json!({"env": [{"name": "STATUS", "value": "201"}]})));
    ns.until_routed("stable");
    ns.apply(&certificate("tls", "first"));
    ns.create("httproutes", &http_route("web", rules(10, 0))).unwrap();
    // A later route without backends shows that the split is served, and wakes nothing.
    ns.create("httproutes", &http_route("probe", json!({"rules": [{"matches": [{"path": {"value": "/probe"}}]}]})))
        .unwrap();
    let address = ns.gateway(&[https_listener(443, "tls")]);
    let url = format!("https://{address}/");
    ns.until_status(&format!("{url}probe"), 500);
    assert!(ns.pods("stable").is_empty() && ns.pods("canary").is_empty());

    let requests = count(500, 5000);
    let [stable, canary] = load(&ns, &address, requests, false);
    println!("figure: 90/10 split from zero: {stable} and {canary}");
    assert!(canary.abs_diff(requests / 10) <= requests / 100);

    let events = || {
        for version in 1..=count(20, 100) {
            ns.patch("httproutes/web", json!({"spec": rules(10 + version % 2 * 40, version)}));
            ns.until_route("web", "Accepted", "Accepted");
        }
        ns.until_prints(&url, &format!("ersion: {}", count(20, 100)));
        ns.apply(&certificate("tls", "second"));
        ns.until_prints(&url, "subject: CN=second");
        for step in ["restart", "status"] {
            sh(&format!("kubectl -n {SYSTEM} rollout {step} deployment/zeroscale-activator"));
        }
        until_settled();
    };
    let [http1, http2] = std::thread::scope(|scope| {
        let (events, ns, address) = (std::sync::Arc::new(scope.spawn(events)), &ns, &address);
        let clients = [false, true].map(|http2| {
            let events = events.clone();
            let runs = std::iter::from_fn(move || {
                (!events.is_finished()).then(|| load(ns, address, count(1000, 8000), http2))
            });
            scope.spawn(move || runs.flatten().sum::<usize>())
        });
        clients.map(|client| client.join().unwrap())
    });
    println!(
        "figure: route changes, a rotation and a restart: {http1} HTTP/1.1 and {http2} HTTP/2 requests, none lost"
    );
}
