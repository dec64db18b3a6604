//! Databases with several members and volume claims.

use crate::support::*;

#[test]
fn a_database_keeps_its_claims_its_members_and_a_refused_app_on_own_node() {
    let ns = Namespace::new("stateful");
    ns.add_volumes(2);
    let database = App::database(&ns, 2);
    ns.apply(&database.workload.to_string());
    ns.until_pods("db", 2);
    let claims = ns.claims();
    ns.set_claim_policy("Delete");

    let needs = json!({"needs": [{"name": "db", "ready": true}]});
    ns.apply(&database.scaled.to_string());
    ns.deploy(&App::new("api").scaled(needs.clone()));
    assert_contains(&ns.until_reason("db", "Compatible", "DeletesClaims"), "never scaled down");
    until("the autoscaler to know", || ns.why("db").contains("needed by its volume claims"));
    ns.patch("scaledservices/db", json!({"spec": {"pausedReplicas": 0}}));
    ns.until_reason("db", "Paused", "DeletesClaims");
    ns.patch("scaledservices/db", json!({"spec": {"pausedReplicas": null}}));
    ns.set_claim_policy("Retain");
    ns.until_pods("db", 0);

    let refused = App::new("web").workload(json!({"replicas": 1})).scaled(needs);
    ns.apply(&refused.scaled(json!({"timeouts": {"total": "0s"}})).yaml());
    ns.until_reason("web", "Ready", "InvalidSpec");
    ns.until_pods("db", 2);
    assert_contains(&ns.why("db"), "needed by web");
    ns.kubectl("scale deployment web --replicas 0");
    ns.until_pods("db", 0);
    assert_eq!(ns.claims(), claims);
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_store_of_three_members_sleeps_wakes_and_takes_a_burst_with_all_its_records_on_own_node() {
    let ns = Namespace::new("store");
    ns.deploy_etcd();
    // Keys and values are in Base64, which any four letters or digits are.
    let call = |method: &str, body: Value| ns.curl(&format!("web/v3/kv/{method} -d '{body}'"));
    let all = json!({"key": "k000", "range_end": "k999"});
    let mut saved = Vec::new();
    for round in 0..2 {
        for record in
            (0..10).map(|number| json!({"key": format!("k{round}{number}0"), "value": format!("v{round}{number}0")}))
        {
            call("put", record.clone());
            saved.push(record);
        }
        ns.until_pods("web", 0);
        let wake = |time| sh(&format!("zeroscale wake web --kube -n {} --for {time}", ns.0));
        let burst = ns.exec(&format!("hey -n 2000 -c 100 -t 120 -m POST -d '{all}' http://web/v3/kv/range"));
        assert_contains(&burst, "[200]\t2000 responses");
        // Requests to a pod's own port do not keep it awake.
        wake("1h");
        for pod in ns.until_pods("web", 3) {
            let read = ns.curl(&format!("{}:8080/v3/kv/range -d '{all}'", text(&pod["status"]["podIP"])));
            let records = items(&read["kvs"]).iter().map(|it| json!({"key": it["key"], "value": it["value"]}));
            assert_eq!(Vec::from_iter(records), saved, "{}", name(&pod));
        }
        wake("0s");
    }
    let events = ns.get("events?fieldSelector=involvedObject.name=web,reason=Scaled");
    let mut steps = items(&events["items"]).iter().map(|event| text(&event["message"]).split(' ').nth(2).unwrap());
    assert!(steps.all(|replicas| ["0", "3"].contains(&replicas)), "{events}");
    assert_eq!(ns.claims().len(), 3);
}

#[test]
fn a_manifest_changes_the_members_unless_it_only_drops_their_number_on_own_node() {
    let ns = Namespace::new("members");
    ns.add_volumes(3);
    let spec = merged(App::database(&ns, 3).workload["spec"].take(), json!({"selector": null, "template": null}));
    let app = App::new("web").stateful().workload(spec).scaled(json!({"scaling": {"minScale": 1, "maxScale": null}}));
    ns.deploy(&app);
    ns.until_pods("web", 3);
    for (replicas, members) in [(json!(2), 2), (Value::Null, 2), (json!(1), 1), (json!(3), 3)] {
        ns.apply(&app.clone().workload(json!({"replicas": replicas})).workload.to_string());
        assert_eq!(ns.get("statefulsets/web")["spec"]["replicas"], members, "{replicas}");
        until("the new members", || ns.status("web")["members"] == members);
        ns.until_pods("web", members);
    }
}

/// Three members that start side by side, and need no volumes.
fn three_members() -> App {
    let app = App::new("web").stateful().workload(json!({"replicas": 3, "podManagementPolicy": "Parallel"}));
    app.scaled(json!({"scaling": {"maxScale": null}}))
}

#[test]
fn a_store_that_is_restored_from_its_sleep_without_a_status_wakes_with_all_members() {
    let original = Namespace::new("backup");
    // Server-side apply leaves no copy of the manifest.
    original.apply_server_side(&three_members().yaml());
    original.until_routed("web");
    until("the sleep", || original.get("statefulsets/web")["spec"]["replicas"] == 0);
    let copy = Namespace::new("restored");
    original.restore_without_status(&copy, &["scaledservices", "statefulsets", "services"]);
    copy.until_routed("web");
    assert_eq!(copy.pods("web").len(), 0);
    copy.curl("web");
    copy.until_pods("web", 3);
}

#[test]
fn a_partition_holds_its_rollout_back_even_if_it_is_applied_during_a_sleep() {
    let ns = Namespace::new("partition");
    ns.deploy(&three_members());
    until("the sleep", || ns.get("statefulsets/web")["spec"]["replicas"] == 0);
    ns.until_pods("web", 0);
    let template = json!({"metadata": {"labels": {"version": "2"}}});
    let release = json!({"updateStrategy": {"rollingUpdate": {"partition": 2}}, "template": template});
    ns.patch("statefulsets/web", json!({"spec": release}));
    let is_upgraded = |pod: &Value| pod["metadata"]["labels"]["version"] == "2";
    assert_eq!(Vec::from_iter(ns.until_pods("web", 3).iter().map(is_upgraded)), [false, false, true]);
    ns.until_reason("web", "Compatible", "HeldRollout");
    until("the autoscaler to know", || ns.why("web").contains("needed by its held rollout"));
    ns.patch("statefulsets/web", json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 0}}}}));
    ns.until_pods("web", 0);
}
