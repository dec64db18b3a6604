//! 200 POSTs a second through everything that happens to a cluster.

use crate::support::*;

#[test]
fn changes_to_the_workload_lose_nothing() {
    until_settled();
    let ns = Namespace::new("workload");
    let app = ns.deploy_two_pods();
    let switches = count(4, 50);
    let report =
        ns.under_load(|| ["direct", "activator"].iter().cycle().take(switches).for_each(|path| ns.switch_to(path)));
    assert_none_lost(&format!("{switches} path switches"), &report);
    for path in ["direct", "activator"].into_iter().take(count(1, 2)) {
        ns.switch_to(path);
        let report = ns.under_load(|| {
            ns.kubectl("rollout restart deploy/web");
            ns.kubectl("rollout status deploy/web --timeout 150s");
            let pod = ns.until_pods("web", 2).remove(0);
            let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name(&pod)}});
            ns.create(&format!("pods/{}/eviction", name(&pod)), &eviction).unwrap();
            ns.until_pods("web", 2);
            // The original manifests bring back the selector, and `replicas: 0`.
            ns.apply(&format!("{}\n{}", app.service, app.workload));
            assert_eq!(ns.get("services/web")["spec"]["selector"], Value::Null);
            until("the replicas", || ns.get("deployments/web")["spec"]["replicas"] == 2);
            ns.until_pods("web", 2);
        });
        assert_none_lost(&format!("rolling update, eviction and re-apply, {path} path"), &report);
    }
}

/// Upgrades the chart with a change that replaces all its pods. `mark` must be new.
fn replace_system_pods(mark: &str) {
    let before = list(SYSTEM, "pods", "");
    helm_upgrade(&format!("--set activator.podAnnotations.test={mark},autoscaler.podAnnotations.test={mark}"));
    assert!(list(SYSTEM, "pods", "").iter().all(|new| before.iter().all(|old| name(old) != name(new))));
}

#[test]
fn an_upgrade_loses_nothing() {
    until_settled();
    let ns = Namespace::new("upgrade");
    ns.deploy_two_pods();
    assert_none_lost("helm upgrade", &ns.under_load(|| replace_system_pods(&ns.0)));
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn five_upgrades_on_a_busy_machine_lose_nothing() {
    const REQUESTS_MIN: u64 = 100_000;
    until_settled();
    let services = ["busy-1", "busy-2", "busy-3"].map(Namespace::new);
    for ns in &services {
        ns.deploy_two_pods();
        ns.switch_to("activator");
    }
    let mut served = 0;
    beside_busy_loops(2, || {
        for round in 1.. {
            let mut reports = Vec::new();
            under_load_of_all(&services, &mut reports, || replace_system_pods(&format!("{}-{round}", services[0].0)));
            for report in &reports {
                assert_none_lost(&format!("upgrade {round}"), report);
                served += report["ok"].as_u64().unwrap();
            }
            if round >= 5 && served >= REQUESTS_MIN {
                return println!("figure: {round} upgrades beside two busy loops: 0 of {served} lost");
            }
        }
    });
}

/// Runs `event` while each namespace has its load, and collects their reports.
fn under_load_of_all(namespaces: &[Namespace], reports: &mut Vec<Value>, event: impl FnOnce()) {
    let Some((first, rest)) = namespaces.split_first() else { return event() };
    let report = first.under_load(|| under_load_of_all(rest, reports, event));
    reports.push(report);
}

fn beside_busy_loops(count: usize, work: impl FnOnce()) {
    // The loops end when this is dropped, also by a panic.
    let running = std::sync::Arc::new(());
    for _ in 0..count {
        let running = std::sync::Arc::downgrade(&running);
        std::thread::spawn(move || while running.strong_count() > 0 {});
    }
    work();
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_service_wakes_after_all_activators_were_replaced() {
    until_settled();
    let ns = Namespace::new("replaced");
    ns.deploy(&App::new("web"));
    sh(&format!("kubectl -n {SYSTEM} delete pods -l app.kubernetes.io/component=activator"));
    until_settled();
    assert!(ns.pods("web").is_empty());
    assert_eq!(ns.curl("web")["via"], "activator");
}

#[test]
fn a_crash_fails_only_its_own_requests_on_own_node() {
    until_settled();
    let ns = Namespace::new("crash");
    ns.deploy_two_pods();
    let pods = ns.pods("web");
    let activator = replicas("activator").remove(0);
    // The concurrency limit bounds what an app has. An activator may hold more.
    for (path, pod, container, most) in [
        ("activator", &activator, "activator", 50),
        ("activator", &pods[0], "app", 10),
        ("direct", &pods[1], "app", 10),
    ] {
        ns.switch_to(path);
        let report = ns.under_load(|| crash(pod, container));
        println!("figure: killed {container}, {path} path: {report}");
        let failures = report["failures"].as_object().unwrap();
        let was_sent = |error: &String| error.contains("after sending") || error.contains("reset_before_answer");
        // An activator takes the connections that it has accepted with it, also those whose client has yet to write.
        let was_accepted = |error: &String| container == "activator" && error.contains("closed before the request");
        assert!(failures.keys().all(|error| was_sent(error) || was_accepted(error)), "{report}");
        assert!(failures.values().filter_map(Value::as_u64).sum::<u64>() <= most, "{report}");
    }
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn the_crash_of_a_services_only_activator_refuses_no_connection_on_own_node() {
    until_settled();
    let ns = Namespace::new("only-activator");
    ns.deploy(&App::new("web").scaled(json!({"containerConcurrency": 1, "scaling": {"minScale": 1, "maxScale": 1}})));
    ns.until_pods("web", 1);
    let chosen = ready_endpoints(&ns.0, "web");
    let activator = get(SYSTEM, &format!("pods/{}", chosen[0]));
    // After a turn of its own, the other activator stays listed as terminating.
    while_paused(&activator, "activator", || until("the other activator", || ready_endpoints(&ns.0, "web") != chosen));
    until("the first activator", || ready_endpoints(&ns.0, "web") == chosen);
    until_at_rest();

    let address = ns.address("web");
    let outcomes = with_load(|| vec![address], || crash(&activator, "activator"));
    last_failure("killed the only activator", &outcomes, address, outcomes[0].sent);
    let mut errors = outcomes.iter().filter_map(|outcome| outcome.error.as_ref());
    assert_eq!(errors.find(|error| error.starts_with("connect")), None);
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_rollout_on_the_direct_path_loses_nothing_and_gets_its_sidecars_while_the_leader_hangs_on_own_node() {
    // The standby must not take over meanwhile.
    helm_upgrade("--set leaderElection.leaseDuration=300s,leaderElection.renewDeadline=290s");
    let ns = Namespace::new("hung-leader");
    ns.deploy_two_pods();
    ns.switch_to("direct");
    let hung = leader().unwrap();
    let report = ns.under_load(|| {
        while_paused(&hung, "autoscaler", || {
            ns.kubectl("rollout restart deploy/web");
            ns.kubectl("rollout status deploy/web --timeout 150s");
            assert!(ns.until_pods("web", 2).iter().all(has_sidecar));
            assert_eq!(name(&leader().unwrap()), name(&hung));
        });
    });
    helm_upgrade("");
    assert_none_lost("a rollout while the leader hangs", &report);
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn control_plane_outages_lose_nothing_on_own_node() {
    until_settled();
    let ns = Namespace::new("outage");
    ns.deploy_two_pods();
    ["first", "second"].iter().for_each(|app| ns.deploy(&App::new(app)));
    let report = ns.under_load(|| {
        let old = leader().unwrap();
        // Deleted as well, or the restarted container would keep the Lease.
        request("DELETE", &path(SYSTEM, &format!("pods/{}", name(&old))), "").unwrap();
        kill(&old, "autoscaler");
        let wake = parse(&ns.exec("fixture once http://first"));
        println!(
            "figure: wake-up during failover: {:.1} s",
            wake["received"].as_f64().unwrap() - wake["sent"].as_f64().unwrap()
        );
        assert_ne!(name(&leader().unwrap()), name(&old));
        until_settled();
    });
    assert_none_lost("a killed leader", &report);

    let (node, seconds) = (format!("tests/cluster/node {}", own_node()), count(10, 60));
    let [web, second] =
        ["web", "second"].map(|app| text(&ns.get(&format!("services/{app}"))["spec"]["clusterIP"]).to_owned());
    let report = ns.under_load(|| {
        sh(&format!("{node} stop-api"));
        // A request at zero is held until replicas can be written again.
        let held = std::thread::spawn(move || sh(&format!("curl -sS --fail-with-body -m 280 {second}")));
        let long = try_sh(&format!("curl -sSf {web}/{seconds}000"), b"");
        sh(&format!("{node} start-api"));
        assert_eq!(parse(&long.unwrap())["port"], 8080);
        assert_contains(&held.join().unwrap(), "second-");
    });
    assert_none_lost(&format!("{seconds} s without the API server"), &report);
}

/// It runs alone: a client that is starved of CPU can reuse an idle connection without having seen its close.
#[test]
fn adoption_and_deletion_under_load_lose_nothing() {
    until_quiet();
    let ns = Namespace::new("adopt");
    let app = App::new("web").workload(json!({"replicas": 1})).scaled(json!({"scaling": {"maxScale": 1}}));
    ns.apply(&format!("{}\n{}", app.workload, app.service));
    until("the app", || ns.try_exec("curl -sf -m 1 web", b"").is_ok());
    let report = ns.under_load(|| {
        ns.deploy(&app);
        until("the activators", || ns.curl("web")["via"] == "activator");
        let port = ns.status("web")["binding"]["activatorPort"].take();
        ns.kubectl("delete scaledservice web --timeout 100s");
        let connect = format!("busybox nc -w 1 {} {port}", text(&replicas("activator")[0]["status"]["podIP"]));
        until("the activator's port to close", || ns.try_exec(&connect, b"").is_err());
    });
    assert_none_lost("adoption and deletion", &report);
}
