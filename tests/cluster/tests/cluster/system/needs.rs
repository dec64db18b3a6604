//! Many services that one request wakes.

use crate::support::*;

fn seconds(response: &Value, key: &str) -> f64 {
    response[key].as_f64().unwrap()
}

fn cluster_ip(ns: &Namespace, app: &str) -> String {
    text(&ns.get(&format!("services/{app}"))["spec"]["clusterIP"]).to_owned()
}

/// When the last of these workloads was first scaled after `since`. Times are Unix seconds.
fn all_scaled_at(ns: &Namespace, workloads: &[&str], since: f64) -> f64 {
    let mut writes = writes();
    writes.retain(|write| write["objectRef"]["namespace"] == ns.0 && write["objectRef"]["subresource"] == "scale");
    let time = |write: &Value| sh(&format!("date -d {} +%s.%N", write["stageTimestamp"])).trim().parse().unwrap();
    let first = |workload: &&str| {
        let own = writes.iter().filter(|write| write["objectRef"]["name"] == *workload);
        own.map(time).find(|at: &f64| *at > since).expect(workload)
    };
    workloads.iter().map(first).fold(since, f64::max)
}

fn until_asleep(ns: &Namespace) {
    until("only the client's pod", || list(&ns.0, "pods", "").len() == 1);
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_chain_wakes_in_little_more_than_the_time_of_one_service_on_own_node() {
    until_settled();
    let ns = Namespace::new("chain");
    for (app, next) in [("alone", None), ("d", None), ("c", Some("d")), ("b", Some("c")), ("a", Some("b"))] {
        let mut env = vec![json!({"name": "START_MILLIS", "value": "2000"})];
        env.extend(next.map(|next| json!({"name": "CALLS", "value": format!("http://{}", cluster_ip(&ns, next))})));
        let needs = Vec::from_iter(next.map(|next| json!({"name": next})));
        ns.deploy(&App::new(app).container(json!({"env": env})).scaled(json!({"needs": needs})));
    }
    let wake = |app: &str| {
        until_quiet();
        parse(&ns.exec(&format!("fixture once http://{}", cluster_ip(&ns, app))))
    };
    let took = |response: &Value| seconds(response, "received") - seconds(response, "sent");
    let mut ratios = Vec::new();
    for _ in 0..count(1, 5) {
        let alone = took(&wake("alone"));
        until_asleep(&ns);
        let response = wake("a");
        let apps = ["a", "b", "c", "d"];
        assert_eq!(apps.map(|app| ns.pods(app).len()), [1; 4]);
        assert!(all_scaled_at(&ns, &apps, seconds(&response, "sent")) < seconds(&response, "listening"));
        until_asleep(&ns);
        let chain = took(&response);
        println!("figure: one service wakes in {alone:.2} s, a chain of four in {chain:.2} s");
        ratios.push(chain / alone);
    }
    ratios.sort_by(f64::total_cmp);
    let ratio = ratios[ratios.len() / 2];
    println!("figure: a chain of four against one service, median ratio {ratio:.2}");
    if is_full() {
        assert!(ratio <= 1.25);
    }
}

#[test]
fn one_request_orders_twenty_workloads_and_a_new_leader_stops_none_on_own_node() {
    until_settled();
    let ns = Namespace::new("preview");
    let selected = |mut app: App| {
        app.scaled["metadata"]["labels"] = json!({"preview": "7"});
        app
    };
    let mut apps = vec![selected(App::new("db").worker().stateful())];
    apps.extend((0..16).map(|number| selected(App::new(&format!("worker{number}")).worker())));
    apps.extend((0..3).map(|number| selected(App::new(&format!("api{number}")))));
    let needs = json!([{"selector": {"matchLabels": {"preview": "7"}}}]);
    ns.deploy(&App::new("web").scaled(json!({"needs": needs})));
    ns.deploy(&App::new("unselected"));
    ns.apply(&apps.iter().map(App::yaml).collect::<String>());
    for app in &apps {
        ns.until_reason(name(&app.scaled), "Ready", "Managed");
        ns.until_reason(name(&app.scaled), "Active", "Idle");
    }
    until_asleep(&ns);
    until_quiet();

    let response = parse(&ns.exec(&format!("fixture once http://{}", cluster_ip(&ns, "web"))));
    let report = ns.during_load("web", || {
        let pods = || {
            Vec::from_iter(apps.iter().map(|app| ns.until_pods(name(&app.workload), 1)[0]["metadata"]["uid"].take()))
        };
        let running = pods();
        let sent = seconds(&response, "sent");
        let took = all_scaled_at(&ns, &Vec::from_iter(apps.iter().map(|app| name(&app.workload))), sent) - sent;
        println!("figure: from one request to the last of twenty scale writes: {took:.3} s");
        assert!(!is_full() || took <= 1.0);

        // The second new leader is a replica that started after the wake-up.
        for _ in 0..2 {
            let old = leader().unwrap();
            request("DELETE", &path(SYSTEM, &format!("pods/{}", name(&old))), "").unwrap();
            kill(&old, "autoscaler");
            until("another leader", || leader().is_some_and(|new| name(&new) != name(&old)));
            until_settled();
        }
        ns.curl("web/8000");
        assert_eq!(pods(), running);
        assert_eq!(ns.pods("unselected").len(), 0);
    });
    assert_none_lost("two killed leaders", &report);
    until_asleep(&ns);
}
