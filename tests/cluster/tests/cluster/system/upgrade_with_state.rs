//! What an upgrade from an earlier release makes of the services that had its default `maxScale`.

use super::upgrade::install_release;
use crate::support::*;

/// Three loads at the usual rate would overload two cores.
const LOAD: &str = "load http://web/10 50";

/// That load needs three such pods. A busy host's bursts may add more, and only an upgrade could remove one.
fn by_rate(app: App) -> App {
    let scaling = json!({"maxScale": null, "metric": "rps", "target": 25, "window": "30s", "scaleDownDelay": "20m"});
    app.scaled(json!({"containerConcurrency": null, "scaling": scaling}))
}

fn pod_uids(ns: &Namespace) -> Vec<Value> {
    ns.pods("web").into_iter().map(|mut pod| pod["metadata"]["uid"].take()).collect()
}

/// The requests that the ledgers of all running pods have counted.
fn recorded(ns: &Namespace) -> u64 {
    let count = |pod: &Value| ns.kubectl(&format!("exec {} -c app -- busybox cat /data/ledger", name(pod)));
    ns.pods("web").iter().map(|pod| count(pod).parse::<u64>().unwrap()).sum()
}

fn wants_more_pods(ns: &Namespace) {
    ns.patch("scaledservices/web", json!({"spec": {"scaling": {"target": 2}}}));
}

/// One pod, whose ledger is in scratch space.
fn one_pod() -> Namespace {
    let ns = Namespace::for_load("one-pod");
    let app = by_rate(App::new("web").with_ledger(0)).scaled(json!({"scaling": {"minScale": 1, "target": 5000}}));
    let volumes = json!([{"name": "data", "emptyDir": {"medium": "Memory"}}]);
    ns.deploy(&app.workload(json!({"template": {"spec": {"volumes": volumes}}})));
    ns
}

/// A StatefulSet of one member, whose status is as release 0.6 leaves it. Load still adds members.
fn store_of_0_6() -> Namespace {
    let ns = Namespace::for_load("earlier");
    ns.add_volumes(10);
    let claims = App::database(&ns, 1).workload["spec"]["volumeClaimTemplates"].take();
    let spec = json!({"podManagementPolicy": "Parallel", "volumeClaimTemplates": claims, "template": {"spec": {"volumes": null}}});
    ns.deploy(&by_rate(App::new("web").with_ledger(0).stateful().workload(spec)));
    ns.patch("scaledservices/web/status", json!({"status": {"defaults": 1, "members": null, "fixedMembers": null}}));
    ns.until_reason("web", "Compatible", "MembersScaled");
    ns
}

#[test]
fn an_upgrade_from_release_removes_no_pod_and_then_adds_none_that_was_not_asked_for() {
    install_release();
    let single = one_pod();
    let scaled_out = Namespace::for_load("scaled-out");
    scaled_out.deploy(&by_rate(App::new("web")));
    let earlier = store_of_0_6();
    let asleep = Namespace::new("asleep");
    asleep.deploy_etcd();
    let record = json!({"key": "k000", "value": "v000"});
    asleep.curl(&format!("web/v3/kv/put -d '{record}'"));
    asleep.until_pods("web", 0);

    let loaded = [&single, &scaled_out, &earlier];
    let (mut of_scaled_out, mut of_earlier) = (Value::Null, Value::Null);
    let mut members = 0;
    let upgrade = || {
        until("three pods", || [&scaled_out, &earlier].iter().all(|ns| ns.pods("web").len() >= 3));
        let before = loaded.map(pod_uids);
        helm_upgrade("");
        for ns in loaded.into_iter().chain([&asleep]) {
            until("the migration", || ns.status("web")["defaults"] == 3);
            assert_eq!(ns.get("scaledservices/web")["spec"]["scaling"]["maxScale"], 10, "the spec is edited");
        }
        members = earlier.status("web")["members"].as_u64().unwrap() as usize;
        loaded.into_iter().for_each(wants_more_pods);
        until("further pods", || scaled_out.pods("web").len() == 10);
        until("the limits", || [&single, &earlier].iter().all(|ns| ns.why("web").contains("max")));
        let after = loaded.map(pod_uids);
        assert_eq!([after[0].len(), after[2].len()], [1, members]);
        for (before, after) in before.iter().zip(after) {
            assert!(before.iter().all(|pod| after.contains(pod)), "of {before:?}, {after:?} are left");
        }
    };
    let of_single = single.during(LOAD, || {
        of_scaled_out = scaled_out.during(LOAD, || of_earlier = earlier.during(LOAD, upgrade));
    });
    assert_none_lost("upgrade, one pod", &of_single);
    assert_none_lost("upgrade, scaled out", &of_scaled_out);
    assert_none_lost("upgrade, a store of 0.6", &of_earlier);
    assert_eq!(recorded(&single), of_single["ok"]);

    earlier.patch("scaledservices/web", json!({"spec": {"scaling": {"window": "6s", "scaleDownDelay": "0s"}}}));
    earlier.until_pods("web", 0);
    earlier.curl("web");
    earlier.until_pods("web", members);
    assert_eq!(recorded(&earlier) - 1, of_earlier["ok"]);
    assert_eq!(asleep.curl(r#"web/v3/kv/range -d '{"key": "k000"}'"#)["kvs"][0]["value"], record["value"]);
    asleep.until_pods("web", 3);
}
