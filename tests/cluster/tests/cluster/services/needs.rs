//! A service that waits for its database.

use crate::support::*;

/// It is ready once the file `/tmp/open` exists, and stops only once `/tmp/stop` does.
fn gated(app: App) -> App {
    let script = "fixture & trap 'until busybox test -e /tmp/stop; do busybox sleep 0.1; done; exit' TERM; wait";
    let probe = json!({"exec": {"command": ["busybox", "test", "-e", "/tmp/open"]}, "periodSeconds": 1});
    app.container(json!({"command": ["busybox", "sh", "-c", script], "readinessProbe": probe}))
}

/// Returns whether the app has a pod in which the file could be created.
fn touch(ns: &Namespace, app: &str, file: &str) -> bool {
    let command = |pod: &Value| format!("kubectl -n {} exec {} -c app -- busybox touch {file}", ns.0, name(pod));
    ns.pods(app).first().is_some_and(|pod| try_sh(&command(pod), b"").is_ok())
}

fn let_start(ns: &Namespace, app: &str) {
    until(&format!("a pod of {app}"), || touch(ns, app, "/tmp/open"));
}

fn let_stop(ns: &Namespace, app: &str) {
    until(&format!("{app} sleeps"), || {
        touch(ns, app, "/tmp/stop");
        condition(&ns.get(&format!("scaledservices/{app}")), "Active")["reason"] == "Idle" && ns.pods(app).is_empty()
    });
}

fn replicas_of(ns: &Namespace, workload: &str) -> Value {
    ns.get(workload)["spec"]["replicas"].take()
}

fn awaiting_db() -> App {
    App::new("web").scaled(json!({"needs": [{"name": "db", "ready": true}]}))
}

#[test]
fn a_database_starts_before_its_app_and_stops_after_it() {
    let ns = Namespace::new("needs");
    ns.apply(&gated(App::new("db")).worker().stateful().yaml());
    assert_contains(&ns.until_reason("db", "Ready", "InvalidSpec"), "or another ScaledService needs this one");
    ns.deploy(&gated(awaiting_db()));
    ns.until_reason("db", "Ready", "Managed");
    // The database may have got a pod before its dependant was taken over.
    until("the database is idle", || {
        touch(&ns, "db", "/tmp/open");
        replicas_of(&ns, "statefulsets/db") == 0
    });
    let_stop(&ns, "db");

    std::thread::scope(|scope| {
        let request = scope.spawn(|| ns.curl("web"));
        assert_eq!(ns.until_reason("web", "Active", "WaitingForNeeds"), "Waiting for db to be ready");
        until("the cause in `why`", || ns.why("db").contains("needed by web"));
        assert_contains(&sh(&format!("zeroscale status web --kube -n {}", ns.0)), "waiting for db");
        assert_eq!(replicas_of(&ns, "deployments/web"), 0);
        let_start(&ns, "db");
        let_start(&ns, "web");
        request.join().unwrap();
    });
    assert_eq!(ns.get("services/db")["spec"]["selector"], json!({"app": "db"}));

    until("the app is stopping", || ns.pods("web").iter().any(|pod| pod["metadata"]["deletionTimestamp"].is_string()));
    until("the database waits for it", || ns.why("db").contains("needed by web until its last pod is gone"));
    assert_eq!(replicas_of(&ns, "statefulsets/db"), 1);
    let_stop(&ns, "web");
    let_stop(&ns, "db");
}

#[test]
fn a_new_template_is_tried_with_its_database_and_one_that_cannot_start_is_named() {
    let ns = Namespace::new("needs-trial");
    ns.apply(&awaiting_db().yaml());
    let error = ns.until_reason("web", "Ready", "InvalidSpec");
    assert_contains(&error, "spec.needs[0].name: the namespace has no ScaledService db");
    ns.apply(&App::new("db").worker().yaml());
    ns.until_routed("web");
    ns.until_reason("db", "Active", "Idle");

    let tried = ns.status("web")["template"].take();
    ns.patch("deployments/web", json!({"spec": {"template": {"metadata": {"annotations": {"edit": "1"}}}}}));
    until("the template has passed", || ns.status("web")["template"]["hash"] != tried["hash"]);
    assert_eq!(ns.status("web")["template"]["failure"], Value::Null);
    ns.until_event("db", "Scaled", "1 (needs)");
    ns.until_pods("web", 0);
    ns.until_pods("db", 0);

    ns.apply(&App::new("db").worker().container(json!({"image": "localhost/zeroscale-test/missing:1"})).yaml());
    let response = ns.exec("curl -sS -i --max-time 120 web");
    assert_contains(&response, "start_failed");
    assert!(!response.contains("needs db"), "{response}");
    assert_contains(&ns.until_reason("web", "Active", "StartFailed"), "it needs db, which cannot start");

    ns.patch("scaledservices/db", json!({"spec": {"needs": [{"selector": {}, "ready": true}]}}));
    assert_contains(&ns.until_reason("db", "Ready", "InvalidSpec"), "spec.needs[0].ready: db and web would wait");
}

#[test]
fn a_pod_and_a_person_hold_a_database() {
    let ns = Namespace::new("holds");
    ns.apply(&App::new("db").worker().stateful().yaml());
    ns.deploy(&awaiting_db());
    ns.until_reason("db", "Active", "Idle");

    let mut job = object("v1", "Pod", "job", pod_spec(json!({})));
    job["metadata"]["annotations"] = json!({"zeroscale.dev/needs": "db, bd"});
    ns.create("pods", &job).unwrap();
    ns.until_pods("db", 1);
    assert_contains(&ns.why("db"), "needed by pod job");
    ns.until_event("job", "UnknownNeed", "no ScaledService bd");
    ns.kubectl("delete pod job");
    ns.until_pods("db", 0);

    let wake = |arguments: &str| try_sh(&format!("zeroscale wake --kube -n {} {arguments}", ns.0), b"");
    assert_contains(&wake("db --for 1h").unwrap(), "db is awake until");
    assert!(ns.pods("db").iter().any(is_ready) && ns.pods("web").is_empty());
    wake("db --for 0s").unwrap();
    ns.until_pods("db", 0);
    ns.patch("scaledservices/db", json!({"spec": {"pausedReplicas": 0}}));
    assert_contains(&wake("db").unwrap_err(), "paused at zero");
}
