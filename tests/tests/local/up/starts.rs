//! What the commands and the log say about a start that takes long, or that ends too early.

use super::*;
use crate::support::{free_port, python};

#[tokio::test]
async fn a_start_says_what_it_waits_for_until_it_is_ready() {
    let [extra, fixed, database] = [free_port(), free_port(), free_port()];
    let loading = "serve(listen(), lambda _: (200 if os.path.exists('go') else 404, ''))";
    let late = "wait_for('go'); serve(listen())";
    let beside = |port: u16, script: &str| python(&format!("other = listen(port={port})\n{script}"));
    let mut apps = json!({
        "path": entry(&beside(extra, loading), json!({"readiness-path": "/healthz"})),
        "closed": entry(&python(late), json!({})),
        "elsewhere": entry(&beside(fixed, late), json!({})),
        "command": entry(&python(loading), json!({"readiness-command": "test -e $XDG_RUNTIME_DIR/go"})),
        "shop": entry(&python("serve(listen())"), json!({"needs": [{"name": "db", "ready": true}]})),
        "db": {"command": format!("cd $XDG_RUNTIME_DIR; until test -e go; do sleep 0.1; done; exec python3 -m http.server --bind 127.0.0.1 {database}"), "worker": true, "app-port": database},
    });
    apps.as_object_mut().unwrap().values_mut().for_each(|app| app["start-timeout"] = json!("4m"));
    let (_file, instance) = up_with(apps).await;
    let clients =
        ["path", "closed", "elsewhere", "command", "shop"].map(|name| tokio::spawn(post(instance.address, name, "/")));

    for (name, parts) in [
        (
            "path",
            ["has yet to pass GET /healthz on port", &format!("status 404; it also listens on 127.0.0.1:{extra}")],
        ),
        ("closed", ["has yet to open port", ""]),
        ("elsewhere", [&format!("it listens on 127.0.0.1:{fixed}"), "set app-port"]),
        ("command", ["pass the probe `sh -c test -e", "it exited with code 1"]),
        ("db", [&format!("has yet to open port {database}"), ""]),
    ] {
        for line in [format!("status {name}"), format!("why {name}"), "status".to_owned()] {
            // Long rows are wrapped.
            let shown = async || Vec::from_iter(output(&instance, &line).await.split_whitespace()).join(" ");
            poll(TIMEOUT, shown, |shown| parts.iter().all(|part| shown.contains(part))).await.expect(&line);
        }
    }

    std::fs::write(instance.file("go"), "").unwrap();
    for client in clients {
        assert!(client.await.unwrap().is_good());
    }
    let details = output(&instance, "status --details").await + &output(&instance, "why path").await;
    assert!(!details.contains("has yet to"), "{details}");
}

#[tokio::test]
async fn only_an_unprobed_app_that_responds_503_to_its_waking_request_draws_a_hint_and_only_once() {
    let app = python("serve(listen(), lambda path: (int(path[1:]), ''))");
    let (_file, instance) = up_with(json!({
        "probed": entry(&app, json!({"readiness-path": "/200"})),
        "later": entry(&app, json!({})),
        "other": entry(&app, json!({})),
        "broken": {"command": "false"},
        "model": entry(&app, json!({})),
    }))
    .await;
    for (name, status) in [("probed", 503), ("later", 200), ("later", 503), ("other", 500), ("broken", 503)] {
        assert_eq!(post(instance.address, name, &format!("/{status}")).await.status, status, "{name}");
    }
    for _ in 0..2 {
        assert_eq!(post(instance.address, "model", "/503").await.status, 503);
        output(&instance, "sleep model").await;
    }
    let is_complete = |log: &String| log.matches("pod stopped pod=model-").count() == 2;
    let log = poll(TIMEOUT, async || instance.output(), is_complete).await.unwrap();
    let hints = Vec::from_iter(log.lines().filter(|line| line.contains("set readiness-path")));
    assert!(hints.len() == 1 && hints[0].contains("model-00001"), "{log}");
}

#[tokio::test]
async fn a_cold_start_ends_when_the_pod_is_ready() {
    let app = TestApp::new("").unwrap();
    let (_file, instance) = up_with(json!({"web": entry(&app.command, json!({}))})).await;
    assert!(post(instance.address, "web", "/work/2000").await.is_good());
    let status: Value = serde_json::from_str(&output(&instance, "status --json").await).unwrap();
    let p50 = |key: &str| status[0]["revisions"][0][key]["p50_seconds"].as_f64().unwrap();
    assert!(p50("request_latency") - p50("cold_start_latency") > 1.0, "{status}");
}

#[tokio::test]
async fn a_service_whose_start_succeeds_at_last_is_no_longer_failing() {
    let app = python("assert os.path.exists('go'); serve(listen())");
    let (_file, instance) = up_with(json!({"web": entry(&app, json!({"min-scale": 1}))})).await;
    until_status_has(&instance, "times in a row").await;
    std::fs::write(instance.file("go"), "").unwrap();
    instance.until_status("it is ready", |status| status.pods("ready") == 1).await.unwrap();
    let table = output(&instance, "status").await;
    assert!(!table.contains("failing") && table.contains("note: web: "), "{table}");
}

#[tokio::test]
async fn the_fatal_line_after_a_flood_reaches_the_response_and_the_logs() {
    let flood = "import sys
sys.stderr.write(''.join(f'DEBUG loading class number {n} from the archive\\n' for n in range(30000)))
sys.exit('FATAL: no ' + 'database')";
    let (_file, instance) = up_with(json!({"web": entry(&python(flood), json!({}))})).await;
    let response = post(instance.address, "web", "/").await;
    assert!(response.text.contains("its last line on stderr: FATAL: no database"), "{}", response.text);
    assert!(output(&instance, "logs web --tail 100000").await.contains("| FATAL: no database"));
}
