//! An app of one pod with the shortest ScaledService.

use crate::support::*;

/// It has no `maxScale`. The limit of concurrency makes a burst ask for further pods.
fn unasked() -> App {
    App::new("web").scaled(json!({"scaling": {"maxScale": null}}))
}

fn count(ns: &Namespace) -> u64 {
    ns.curl("web")["count"].as_u64().unwrap()
}

fn replicas(ns: &Namespace) -> Value {
    ns.get("deployments/web")["spec"]["replicas"].take()
}

#[test]
fn a_running_app_stays_one_pod_sleeps_unaided_and_gets_more_by_the_printed_line() {
    let ns = Namespace::new("one-pod");
    let app = ns.start_plain(unasked());
    let line = "`scaling: {maxScale: 5}`";
    let report = ns.check(&app.scaled.to_string()).unwrap();
    assert_contains(&report, "follow the load from 0 to 1\n");
    assert_contains(&report, line);

    let old = name(&ns.pods("web")[0]).to_owned();
    // This client keeps its connection from before the adoption, so the service seems idle while it calls.
    let calls = "curl --rate 4/s -s -m 30 -d x -o /dev/null -w %{stderr}%{http_code}, web/10?[1-200]";
    ns.exec(&format!("busybox sh -c 'busybox setsid {calls} >/dev/null 2>/tmp/codes </dev/null &'"));
    let codes = || Vec::from_iter(ns.exec("busybox cat /tmp/codes").split_terminator(',').map(str::to_owned));
    until("the first response", || !codes().is_empty());
    ns.apply(&app.scaled.to_string());
    until("a pod with the sidecar", || {
        let pods = ns.pods("web");
        assert!(pods.iter().filter(|pod| is_ready(pod)).count() <= 1, "a spare pod");
        pods.iter().any(|pod| name(pod) != old && is_ready(pod))
    });
    until("the last response", || codes().len() == 200);
    assert_eq!(codes(), ["200"; 200]);
    assert_contains(&ns.until_reason("web", "Ready", "Managed"), line);
    assert_contains(&ns.why("web"), line);

    let burst = || assert_none_lost("a burst", &parse(&ns.exec("fixture burst http://web/1000 60")));
    burst();
    let events = ns.kubectl("events --for scaledservice/web");
    assert!(!(2..=10).any(|pods| events.contains(&format!("Desired replicas: {pods} "))), "{events}");
    ns.until_pods("web", 0);
    ns.patch("scaledservices/web", json!({"spec": {"scaling": {"maxScale": 5}}}));
    burst();
    ns.until_event("web", "Scaled", "Desired replicas: 5");
}

#[test]
fn requests_during_the_first_step_to_zero_wait_for_the_next_pod() {
    let ns = Namespace::new("first-sleep");
    let app = ns.start_plain(unasked());
    // The pod then runs for seconds after the step, and has no sidecar to drain it.
    let _slow_api = HangingWebhook::of_workloads(&ns, 5);
    ns.apply(&app.scaled.to_string());
    until("the step to zero", || replicas(&ns) == 0);
    assert_none_lost("the first sleep", &parse(&ns.exec("fixture burst http://web/15000 5")));
}

#[test]
fn a_zero_that_a_command_or_a_manifest_sets_holds_and_one_over_a_sleep_is_denied() {
    let ns = Namespace::new("stop");
    let app = unasked().workload(json!({"replicas": 1})).scaled(json!({"scaling": {"minScale": 1}}));
    ns.deploy(&app);
    let manifest = |replicas: u32| app.clone().workload(json!({"replicas": replicas})).workload.to_string();
    let writers: [&dyn Fn(u32); 3] = [
        &|replicas| drop(ns.kubectl(&format!("scale deployment web --replicas {replicas}"))),
        &|replicas| ns.apply(&manifest(replicas)),
        &|replicas| ns.apply_server_side(&manifest(replicas)),
    ];
    for write in writers {
        until("a pod that is meant to stay", || ns.status("web")["keepsReplicas"] == true);
        write(0);
        ns.until_reason("web", "Paused", "Stopped");
        ns.until_pods("web", 0);
        assert_contains(&ns.exec("curl -si -m 20 -d x web"), "eason: paused");
        assert_eq!(replicas(&ns), 0);
        write(1);
        ns.until_pods("web", 1);
        assert_eq!(ns.curl("web")["port"], 8080);
    }

    ns.patch("scaledservices/web", json!({"spec": {"scaling": {"minScale": 0}}}));
    until("the sleep", || replicas(&ns) == 0);
    let kubectl = format!("kubectl -n {}", ns.0);
    let denial = try_sh(&format!("{kubectl} scale deployment web --replicas 0"), b"").unwrap_err();
    let of_manifest = try_sh(&format!("{kubectl} apply -f -"), manifest(0).as_bytes()).unwrap_err();
    let command = denial.split_once("run: ").unwrap().1.trim();
    assert_contains(&of_manifest, command);
    sh(command);
    ns.until_reason("web", "Active", "Paused");
}

#[test]
fn a_manifest_with_zero_replicas_that_is_applied_again_stops_nothing() {
    for labels in [json!({"zeroscale.dev/inject": "enabled"}), json!({})] {
        let ns = Namespace::with("again", labels);
        let app = unasked().scaled(json!({"scaling": {"minScale": 1}}));
        ns.deploy(&app);
        for apply in [Namespace::apply, Namespace::apply_server_side] {
            until("a pod that is meant to stay", || ns.status("web")["keepsReplicas"] == true);
            apply(&ns, &app.workload.to_string());
            until("a replica", || replicas(&ns) == 1);
        }
    }
}

#[test]
fn an_app_with_data_in_an_empty_dir_stays_awake_until_that_is_acknowledged() {
    let ns = Namespace::new("empty-dir");
    let volumes = json!([{"name": "data", "emptyDir": {}}]);
    ns.deploy(&unasked().with_ledger(0).workload(json!({"template": {"spec": {"volumes": volumes}}})));
    // The same app without data shows that the idle time has passed.
    ns.deploy(&App::new("twin"));
    assert_eq!(count(&ns), 1);
    ns.curl("twin");
    ns.until_pods("twin", 0);
    let line = "`acknowledge: [ephemeral-data]`";
    assert_contains(&ns.until_reason("web", "Compatible", "EphemeralData"), line);
    let why = ns.why("web");
    assert!(why.contains("needed by its ephemeral volume") && why.contains(line), "{why}");
    assert_eq!(count(&ns), 2);
    ns.patch("scaledservices/web", json!({"spec": {"acknowledge": ["ephemeral-data"]}}));
    ns.until_pods("web", 0);
}
