//! What `status`, `why` and the log say about use, wake-ups and failures.

use super::*;
use crate::support::{free_port, python, until_logged};
use std::time::Instant;

/// The cells of a service's row.
async fn row(instance: &Instance, service: &str) -> Vec<String> {
    let table = output(instance, "status").await;
    let line = table.lines().find(|line| line.starts_with(&format!("{service} "))).unwrap();
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).map(str::to_owned).collect()
}

#[tokio::test]
async fn ten_services_fit_in_a_small_table() {
    let test_app = TestApp::new("").unwrap();
    let names = (0..10).map(|number| format!("a-rather-long-name-{number}"));
    let mut apps = Value::from_iter(names.map(|name| (name, entry(&test_app.command, json!({"sleep-after": "10m"})))));
    apps["a-rather-long-name-1"]["needs"] = "a-rather-long-name-2".into();
    apps["a-rather-long-name-3"]["min-scale"] = 1.into();
    let (_file, instance) = up_with(apps).await;
    assert!(post(instance.address, "a-rather-long-name-1", "/").await.is_good());

    let is_measured = |cells: &Vec<String>| cells[1] == "running" && cells[5].ends_with(" MiB");
    let used = poll(TIMEOUT, async || row(&instance, "a-rather-long-name-1").await, is_measured).await.unwrap();
    assert!(used[2] == "1" && (used[3] == "now" || used[3].ends_with(" s ago")) && used[4] == "10 min", "{used:?}");
    assert_eq!(row(&instance, "a-rather-long-name-0").await[1..], ["asleep", "0", "-", "-", "-"]);
    assert_eq!(row(&instance, "a-rather-long-name-2").await[4], "needed");
    assert_eq!(row(&instance, "a-rather-long-name-3").await[4], "never");
    let table = output(&instance, "status").await;
    assert!(table.lines().count() <= 15 && table.lines().all(|line| line.chars().count() <= 80), "{table}");
}

#[tokio::test]
async fn each_kind_of_waker_is_named_in_the_log_and_by_status_and_why() {
    let test_app = TestApp::new("").unwrap();
    let always = json!([{"type": "cron", "name": "day", "metadata": {"timezone": "UTC", "start": "0 0 1 1 *", "end": "59 23 31 12 *", "desiredReplicas": "1"}}]);
    let (_file, instance) = up_with(json!({
        "web": entry(&test_app.command, json!({"needs": "api"})),
        "api": entry(&test_app.command, json!({})),
        "manual": entry(&test_app.command, json!({})),
        "timed": entry(&test_app.command, json!({"triggers": always})),
        "dozer": entry(&test_app.command, json!({"sleep-after": "1s", "doze": "1h"})),
    }))
    .await;
    post(instance.address, "web", "/hook/\u{202e}<b>?token=secret").await;
    post(instance.address, "web", "/later").await;
    output(&instance, "wake manual").await;
    post(instance.address, "dozer", "/first").await;
    poll(TIMEOUT, async || row(&instance, "dozer").await, |cells| cells[1] == "dozing").await.unwrap();
    post(instance.address, "dozer", "/second").await;

    for (service, waker) in [
        ("web", "POST /hook/%E2%80%AE%3Cb%3E from 127.0.0.1"),
        ("api", "web, which needs it"),
        ("manual", "`zeroscale wake`"),
        ("timed", "the trigger day"),
        ("dozer", "POST /second from 127.0.0.1"),
    ] {
        until_logged(&instance, &format!("woken by {waker} revision=default/{service}-00001")).await;
        for command in ["status", "why"] {
            let text = output(&instance, &format!("{command} {service}")).await;
            assert!(text.contains(&format!(" by {waker}\n")) && !text.contains("secret"), "{text}");
        }
    }
    assert!(!instance.output().contains("secret"));
}

#[tokio::test]
async fn percentiles_tell_slow_requests_from_fast_ones() {
    let test_app = TestApp::new("").unwrap();
    let (_file, instance) =
        up_with(json!({"web": entry(&test_app.command, json!({})), "unused": entry(&test_app.command, json!({}))}))
            .await;
    let began = Instant::now();
    for _ in 0..27 {
        assert!(post(instance.address, "web", "/").await.is_good());
    }
    // The median is one of these requests, and at least ten of them took as long.
    let median_max = began.elapsed().as_secs_f64() / 10.0;
    for _ in 0..3 {
        assert!(post(instance.address, "web", "/work/1000").await.is_good());
    }
    let status: Value = serde_json::from_str(&output(&instance, "status --json").await).unwrap();
    let [unused, web] = &status[0]["revisions"].as_array().unwrap()[..] else { panic!("{status}") };
    let seconds = |key: &str| web["request_latency"][key].as_f64().unwrap();
    assert!(
        seconds("p50_seconds") <= median_max && seconds("p95_seconds") > 0.96 && seconds("p99_seconds") > 0.96,
        "{web}"
    );
    assert_eq!([&web["request_latency"]["count"], &web["cold_start_latency"]["count"]], [30, 1]);
    assert!(unused.get("request_latency").is_none() && unused.get("cold_start_latency").is_none());
    let details = output(&instance, "status web").await;
    assert!(details.contains("latency      p50 ") && details.contains("cold starts  p50 "), "{details}");
}

#[tokio::test]
async fn timeouts_and_failed_starts_leave_a_trace_with_the_services_name() {
    let test_app = TestApp::new("").unwrap();
    let stalls = "server, held = listen(), []
while True:
    connection, _ = server.accept()
    if connection.recv(9999).startswith(b'POST'):
        connection.sendall(b'HTTP/1.1 200 OK\\r\\ncontent-length: 99\\r\\n\\r\\nhalf'); held.append(connection)";
    let (_file, instance) = up_with(json!({
        "slow": entry(&test_app.command, json!({"timeout": "1s"})),
        "stalled": entry(&python(stalls), json!({"idle-timeout": "1s"})),
        "broken": {"command": "echo cannot lock the queue; exit 1"},
    }))
    .await;
    assert_eq!(post(instance.address, "slow", "/work/3600000").await.reason(), Some("total_timeout"));
    let _ = Request::get("").body(1).send_to("stalled.localhost", instance.address).await;
    assert_eq!(post(instance.address, "broken", "/").await.reason(), Some("start_failed"));

    for (service, reason) in [("slow", "total_timeout"), ("stalled", "idle_timeout"), ("broken", "start_failed")] {
        until_logged(&instance, &format!("a request failed revision=default/{service}-00001 reason={reason}")).await;
        assert!(output(&instance, &format!("status {service}")).await.contains(&format!("failed       1 {reason}")));
    }
    // A later request finds the pod ready, and its failure counts too.
    let _ = Request::get("").body(1).send_to("stalled.localhost", instance.address).await;
    let details = async || output(&instance, "status stalled").await;
    poll(TIMEOUT, details, |text| text.contains("failed       2 idle_timeout")).await.unwrap();
    let table = output(&instance, "status").await;
    assert!(
        table.contains("error: broken: ") && table.contains("its last line on stdout: cannot lock the queue"),
        "{table}"
    );
    assert!(output(&instance, "status broken").await.contains("zeroscale logs broken"));
}

#[tokio::test]
async fn why_names_a_stream_that_keeps_a_service_awake() {
    let file = File::with(yaml(&[&stateful::app("web", "", "")]));
    let instance = file.up("").await;
    let until_why_says = async |words: &str| {
        poll(TIMEOUT, async || output(&instance, "why web").await, |why| why.contains(words)).await.unwrap();
    };
    let tab = stateful::websocket(&instance).await;
    until_why_says("because a request or stream is still open").await;
    drop(tab);
    until_why_says("because it has had requests lately").await;
}

/// Waits until `why` has this text, however its rows are wrapped.
async fn until_why_has(instance: &Instance, service: &str, part: &str) {
    let shown = async || Vec::from_iter(output(instance, &format!("why {service}")).await.split_whitespace()).join(" ");
    poll(TIMEOUT, shown, |shown| shown.contains(part)).await.expect(part);
}

#[tokio::test]
async fn why_names_the_setting_in_force_as_it_is_written() {
    let app = TestApp::new("").unwrap();
    let of_triggers = json!({"minReplicaCount": 2, "maxReplicaCount": 2, "triggers": [{"type": "cpu", "metricType": "AverageValue", "metadata": {"value": "1"}}], "advanced": {"horizontalPodAutoscalerConfig": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}}}}});
    let apps = json!({"apps": {
        "key": entry(&app.command, json!({"min-scale": 1})),
        "flag": entry(&app.command, json!({"container-concurrency": 1})),
        "idle": entry(&app.command, json!({"window": "6s", "sleep-after": "1h"})),
        "scaled": entry(&app.command, json!({"triggers": of_triggers})),
        "worker": {"command": "sleep 1000", "worker": true},
    }});
    let knative = annotated(service("knative", &app.command), json!({"autoscaling.knative.dev/minScale": "1"}));
    let file = File::with(yaml(&[&apps, &knative]));
    let instance = file.up("--max-scale 1").await;
    let request = "GET /work/3600000 HTTP/1.1\r\nhost: flag.localhost\r\n\r\n";
    let _load = [send(instance.address, request).await, send(instance.address, request).await];
    assert!(post(instance.address, "idle", "/").await.is_good());

    let path = file.path.display();
    for (service, part) in [
        ("key", format!("min-scale = 1 set by: {path}:2: apps.key.min-scale ")),
        ("flag", "max-scale = 1 set by: the flag --max-scale ".to_owned()),
        ("idle", format!("sleep-after = 1h set by: {path}:2: apps.idle.sleep-after ")),
        ("scaled", "min-scale = 2 set by: its triggers ".to_owned()),
        ("knative", "autoscaling.knative.dev/min-scale = 1 set by: ".to_owned()),
        ("knative", "autoscaling.knative.dev/minScale".to_owned()),
        ("worker", "worker keeps 1 pod, because it is a worker without triggers.".to_owned()),
    ] {
        until_why_has(&instance, service, &part).await;
    }
}

#[tokio::test]
async fn an_apps_last_lines_are_bounded_and_only_in_the_status_that_asks_the_admin_socket_for_them() {
    let chatty = python("[print('se' + 'cret', n, 'x' * 5000, flush=True) for n in range(60)]; serve(listen())");
    let file = File::with(json!({"apps": {"web": entry(&chatty, json!({}))}}).to_string());
    let port = free_port();
    let instance = file.up(&format!("--metrics-listen 127.0.0.1:{port}")).await;
    assert!(post(instance.address, "web", "/").await.is_good());

    let asked = async || super::failures::admin_page(&instance, "/status?log=web").await;
    let page = poll(TIMEOUT, asked, |page| page.contains("secret 59 x")).await.unwrap();
    assert!(page.matches("secret").count() <= 50 && page.len() < 80_000, "{}", page.len());
    assert!(!output(&instance, "status --json").await.contains("secret"));
    let open = exchange(([127, 0, 0, 1], port).into(), "GET /status?log=web HTTP/1.0\r\n\r\n").await;
    assert!(open.contains(" 404 ") && !open.contains("secret"), "{open}");
}
