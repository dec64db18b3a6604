use super::*;
use serde_json::{Value, json};

fn pod(phase: &str) -> Value {
    json!({"name": "web-1-0", "phase": phase, "address": "127.0.0.1:8012", "for_seconds": 1.0})
}

fn instance(listen: &str, pid: u32, revision: Value) -> Value {
    json!({"listen": listen, "pid": pid, "started_unix_seconds": 0, "up_seconds": 1, "revisions": [revision]})
}

/// A revision of `shop/web` with one ready pod, changed by `changes`.
fn revision(name: &str, changes: Value) -> Value {
    let mut revision = json!({
        "revision": format!("shop/{name}"), "service": "web", "wanted": 1, "ready": 1, "pods": [pod("ready")],
        "mode": "stable", "path": "activator", "metric": "concurrency", "target": 7.0, "stable": 2.0, "panic": 3.0,
        "stable_window_seconds": 60.0, "panic_window_seconds": 6.0, "no_room": 0, "trouble": null, "decisions": [],
        "request_rate": 10.0, "concurrency": 2.5, "excess_burst_capacity": -1, "dropped_stats": 0,
        "held": 0, "in_flight": 0, "sleep": {"share_asleep": 0},
    });
    revision.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    revision
}

fn report(model: &mut Model, source: &str, mut status: Value) {
    status["version"] = json!("0.1.0");
    model.report(source, Document::parse(status.to_string().as_bytes()));
}

fn activator(held: u64) -> Value {
    let traffic = |name| {
        json!({
            "revision": name, "held": held, "in_flight": 1, "rejections": {"queue_full": 2},
            "cold_start_count": 0, "cold_starts": [],
        })
    };
    json!({"traffic": [traffic("shop/web-1"), traffic("shop/web-2"), traffic("other/web-1")]})
}

fn overview(model: &mut Model, now: f64) -> Value {
    model.update(now);
    serde_json::from_slice(&model.overview()).unwrap()
}

fn figures(overview: &Value, keys: &[&str]) -> Value {
    keys.iter().map(|key| overview["data"][0][key].clone()).collect()
}

#[test]
fn revisions_and_activators_add_up_to_one_row() {
    let mut model = Model::new(None);
    report(&mut model, "a", json!({"revisions": [revision("web-1", json!({})), revision("web-2", json!({}))]}));
    report(&mut model, "b", json!({"revisions": [revision("web-2", json!({}))]}));
    report(&mut model, "c", activator(3));
    report(&mut model, "d", activator(4));
    let all = overview(&mut model, 1.0);
    assert_eq!(figures(&all, &["id", "ready", "held", "in_flight", "rate"]), json!(["shop/web", 2, 14, 4.0, 20.0]));
    let view: Value = serde_json::from_slice(&model.service("shop/web")).unwrap();
    assert_eq!(view["data"]["rejections"], json!({"queue_full": 8}));
    assert_eq!(view["data"]["history"]["samples"][0][1]["target"], 14.0);
}

#[test]
fn a_figure_that_no_source_has_is_null() {
    let keys = ["held", "in_flight", "in_flight_is_average", "rate"];
    let mut model = Model::new(None);
    let older = revision("web-1", json!({"request_rate": null, "concurrency": null}));
    report(&mut model, "a", json!({"revisions": [older]}));
    assert_eq!(figures(&overview(&mut model, 1.0), &keys), json!([null, null, true, null]));
    report(&mut model, "a", json!({"revisions": [revision("web-1", json!({"path": "direct"}))]}));
    report(&mut model, "b", activator(0));
    assert_eq!(figures(&overview(&mut model, 2.0), &keys), json!([0, 2.5, true, 10.0]));
    model.report("b", Err("no response".to_owned()));
    assert_eq!(figures(&overview(&mut model, 3.0), &keys), json!([null, 2.5, true, 10.0]));
}

#[test]
fn each_state_follows_from_the_status() {
    for (changes, state) in [
        (json!({}), "running"),
        (json!({"target": null, "stable": null, "panic": null}), "running"),
        (json!({"wanted": 0, "ready": 0, "pods": [], "mode": "panic"}), "asleep"),
        (json!({"wanted": null, "ready": 0, "pods": []}), "asleep"),
        (json!({"wanted": 0, "ready": 0, "pods": [], "held": 1, "in_flight": 0}), "waking"),
        (json!({"ready": 0}), "waking"),
        (json!({"ready": 0, "pods": [pod("starting")]}), "not_ready"),
        (json!({"wanted": 3}), "scaling_up"),
        (json!({"wanted": 3, "mode": "panic"}), "scaling_up"),
        (json!({"pods": [pod("ready"), pod("terminating")]}), "scaling_down"),
        (json!({"wanted": 0, "ready": 0, "pods": [pod("terminating")]}), "stopping"),
        (json!({"wanted": 0, "ready": 0, "pods": [], "held": 1, "asleep_for_seconds": 9}), "asleep"),
        (json!({"wanted": 0, "ready": 0, "pods": [], "failed_start": "exited with 1"}), "failing"),
        (json!({"ready": 0, "failed_start": "exited with 1"}), "failing"),
        (json!({"failed_start": "exited with 1"}), "running"),
        (json!({"wanted": 3, "no_room": 2}), "blocked"),
        (json!({"ready": 0, "trouble": "exited with 1"}), "failing"),
    ] {
        let mut model = Model::new(None);
        report(&mut model, "a", instance("127.0.0.1:8080", 1, revision("web-1", changes.clone())));
        let row = &overview(&mut model, 1.0)["data"][0];
        assert_eq!(row["state"], state, "{changes}");
        assert_eq!(row["group"] == "problem", row["problems"][0]["state"] == state, "{row}");
    }
}

/// The errors of the sources, and the states of the services.
fn losses(model: &mut Model, now: f64) -> Value {
    let all = overview(model, now);
    let column =
        |list: &str, key: &str| Value::from_iter(all[list].as_array().unwrap().iter().map(|of| of[key].clone()));
    json!([column("sources", "error"), column("data", "state")])
}

#[test]
fn an_instance_that_has_gone_is_lost_until_another_takes_its_place() {
    let of = |listen: &str, service: &str, started: u32| {
        let mut instance = instance(listen, started, revision("r", json!({"service": service})));
        instance["started_unix_seconds"] = started.into();
        instance
    };
    for (listen, next, is_replaced) in [
        ("127.0.0.1:8080", of("127.0.0.1:8080", "web", 20), true),
        ("127.0.0.1:8080", of("127.0.0.1:8080", "other", 20), true),
        ("127.0.0.1:8080", of("127.0.0.1:9090", "web", 20), true),
        ("127.0.0.1:0", of("127.0.0.1:0", "web", 20), true),
        ("127.0.0.1:8080", of("127.0.0.1:9090", "other", 20), false),
        ("127.0.0.1:8080", of("127.0.0.1:9090", "web", 5), false),
    ] {
        let mut model = Model::new(None);
        report(&mut model, "1.sock", of(listen, "web", 10));
        model.remove("1.sock", 11.0);
        for now in [12.0, 80.0, 100_000.0] {
            assert_eq!(losses(&mut model, now), json!([["not running"], ["unknown"]]));
        }
        report(&mut model, "2.sock", next.clone());
        let expected = if is_replaced {
            json!([[null], ["running"]])
        } else {
            json!([["not running", null], ["unknown", "running"]])
        };
        assert_eq!(losses(&mut model, 100_001.0), expected, "{next}");
    }
}

#[test]
fn an_autoscaler_that_has_gone_is_lost_until_another_responds() {
    let mut model = Model::new(None);
    report(&mut model, "a", json!({"revisions": [revision("web-1", json!({}))]}));
    report(&mut model, "b", activator(0));
    ["a", "b"].into_iter().for_each(|source| model.remove(source, 1.0));
    assert_eq!(losses(&mut model, 1000.0), json!([["not running"], ["unknown"]]));
    report(&mut model, "c", json!({"revisions": []}));
    assert_eq!(losses(&mut model, 1001.0), json!([[null], []]));
    model.update(1100.0);
    assert!(model.histories.is_empty());
}

#[test]
fn lost_instances_are_bounded() {
    let mut model = Model::new(None);
    for port in 1..100 {
        let source = port.to_string();
        report(&mut model, &source, instance(&format!("127.0.0.1:{port}"), port, revision("web-1", json!({}))));
        model.remove(&source, port.into());
        model.update(port.into());
    }
    assert!(model.sources.len() == GONE_MAX && model.sources.contains_key("99"));
}

#[test]
fn workers_of_the_same_name_have_a_row_each() {
    let mut model = Model::new(None);
    for pid in [7, 8] {
        let worker = instance("127.0.0.1:0", pid, revision("web-1", json!({})));
        report(&mut model, &format!("{pid}.sock"), worker);
    }
    let rows = &overview(&mut model, 1.0)["data"];
    assert_eq!([&rows[0]["place"], &rows[1]["place"]], ["pid 7", "pid 8"]);
}

#[test]
fn other_namespaces_are_left_out_and_other_json_is_an_error() {
    let mut model = Model::new(Some("other"));
    report(&mut model, "a", json!({"revisions": [revision("web-1", json!({}))]}));
    report(&mut model, "b", json!({"ok": true}));
    let all = overview(&mut model, 1.0);
    assert_eq!(all["data"], json!([]));
    assert!(all["sources"][1]["error"].as_str().unwrap().starts_with("invalid status"));
}
