//! An instance that is left alone on a server.

use super::*;
use crate::support::{free_port, python, until_logged};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const SERVER: &str = "serve(listen())";

/// A worker that listens on this port after a moment.
fn database(port: u16) -> Value {
    let command = format!("sleep 0.5; exec python3 -m http.server --bind 127.0.0.1 {port}");
    json!({"command": command, "worker": true, "app-port": port})
}

async fn until_table_has(instance: &Instance, part: &str) {
    poll(TIMEOUT, async || output(instance, "status").await, |table| table.contains(part)).await.expect(part);
}

#[tokio::test]
async fn each_kind_of_mistake_at_the_start_stops_only_its_service_and_keeps_that_closed() {
    let good = entry(&python(SERVER), json!({}));
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = format!("port: {}", taken.local_addr().unwrap().port());
    for mistake in
        ["sleep-afer: 1m", "max-scale: many", "needs: nobody", "guards: {alow: 10.0.0.1}", "environment: [\"A=b", &port]
    {
        let bad = format!("  bad:\n    command: {}\n    hosts: bad.example\n    {mistake}\n", good["command"]);
        let file = File::with(format!("apps:\n{bad}  good: {good}\n"));
        let instance = file.up("").await;
        assert!(post(instance.address, "good", "/").await.is_good(), "{mistake}");
        let refused = Request::get("").send_to("bad.example", instance.address).await.unwrap();
        assert!(refused.status >= 400, "{mistake}: {}", refused.text);
        let status = output(&instance, "status").await;
        assert!(status.lines().any(|line| line.starts_with("error: ") && line.contains("bad")), "{mistake}: {status}");

        file.save(format!("apps:\n  bad: {good}\n  good: {good}\n"));
        wait_for("the mended service", async || post(instance.address, "bad", "/").await.is_good()).await.unwrap();
    }
}

#[tokio::test]
async fn a_worker_is_not_ready_through_another_programs_port() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let (_file, instance) = up_with(json!({
        "db": database(port),
        "web": entry(&python(SERVER), json!({"needs": [{"name": "db", "ready": true}]})),
    }))
    .await;
    assert_eq!(post(instance.address, "web", "/").await.status, 503);
    drop(taken);
    wait_for("its own database", async || post(instance.address, "web", "/").await.is_good()).await.unwrap();
}

#[tokio::test]
async fn status_tells_of_crashes_kills_and_daemons() {
    let deaf = python("import signal; signal.signal(signal.SIGTERM, signal.SIG_IGN); serve(listen())");
    let (_file, instance) = up_with(json!({
        "crasher": {"command": "sleep 1.5; echo lost >&2; exit 7", "worker": true},
        "daemon": {"command": "sleep 1000 &"},
        "deaf": entry(&deaf, json!({"stop-timeout": "1s", "hosts": "deaf.example"})),
        "told": entry(&deaf, json!({"stop-timeout": "60s", "stop-signal": "INT"})),
    }))
    .await;
    assert!(post(instance.address, "daemon", "/").await.text.contains("background"));
    for service in ["deaf", "told"] {
        assert!(post(instance.address, service, "/").await.is_good());
        output(&instance, &format!("sleep {service}")).await;
    }
    until_table_has(&instance, "note: deaf: ").await;
    assert!(output(&instance, "status deaf").await.contains("hosts        deaf.example"));
    assert!(!output(&instance, "status told").await.contains("last exit"));
    until_table_has(&instance, "crasher  failing").await;
    let details = output(&instance, "status crasher").await;
    assert!(details.contains("restarts") && details.contains("lost"), "{details}");
}

#[tokio::test]
async fn a_failed_start_ends_with_the_idle_time_and_a_backup_can_hold_the_database() {
    let port = free_port();
    let (_file, instance) = up_with(json!({
        "db": database(port),
        "web": {"command": "false", "needs": [{"name": "db", "ready": true}], "sleep-after": "2s", "start-timeout": "1h"},
    }))
    .await;
    assert_eq!(post(instance.address, "web", "/").await.status, 503);
    until_table_has(&instance, "db       asleep").await;

    output(&instance, "wake db --for 1h").await;
    assert!(std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
    assert!(output(&instance, "status db").await.contains("by `zeroscale wake`, for another 60 min"));
    output(&instance, "wake db --for 0s").await;
    until_table_has(&instance, "db       asleep").await;
}

#[tokio::test]
async fn an_edit_leaves_a_sleeping_service_asleep_and_its_flags_on_several_lines_are_kept() {
    let describe = |key: &str| {
        format!(
            "apps:\n  web:\n    command: |\n      python3 app.py\n        --key {key}\n    sleep-after: 1h 30 min\n"
        )
    };
    let file = File::with(describe("one"));
    let app = format!("{}\nimport sys\nserve(listen(), lambda path: (200, sys.argv[-1]))", include_str!("../app.py"));
    std::fs::write(file.folder.path().join("app.py"), app).unwrap();
    let instance = file.up("").await;
    assert_eq!(text(instance.address, "web").await, "one");
    assert!(output(&instance, "status web").await.contains("about 90 min"));
    output(&instance, "sleep web").await;

    file.save(describe("two"));
    until_logged(&instance, "the edit takes effect at the next wake-up").await;
    assert!(instance.apps().is_empty());
    assert_eq!(text(instance.address, "web").await, "two");
}

#[tokio::test]
async fn logs_have_no_colour_codes_and_show_a_progress_bar() {
    let bar = r"printf '\033[1;32mgreen\033[0m\n\r10%%\r42%%'; sleep 1000";
    let (_file, instance) = up_with(json!({"job": {"command": bar, "worker": true}})).await;
    let logs = poll(TIMEOUT, async || output(&instance, "logs job").await, |logs| logs.contains("42%")).await.unwrap();
    assert!(logs.contains("green\n") && !logs.contains("32m") && !logs.contains("10%"), "{logs}");
}

#[tokio::test]
async fn the_waiting_page_names_what_it_waits_for_and_shows_visitors_no_output() {
    let db = python("wait_for('go'); raise SystemExit('the pass' + 'word is wrong')");
    let (_file, instance) = up_with(json!({
        "db": entry(&db, json!({})),
        "web": entry(&python(SERVER), json!({"needs": [{"name": "db", "ready": true}], "waiting-page": true, "hosts": "web.example"})),
    }))
    .await;
    let page = async || {
        let mut stream = tokio::net::TcpStream::connect(instance.address).await.unwrap();
        stream
            .write_all(b"GET / HTTP/1.1\r\nhost: web.example\r\naccept: text/html\r\nconnection: close\r\n\r\n")
            .await
            .unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).await.unwrap();
        page
    };
    let waiting = poll(TIMEOUT, &page, |page| page.contains("web is waiting for db.")).await.unwrap();
    assert!(waiting.contains(" s so far"), "{waiting}");
    std::fs::write(instance.file("go"), "").unwrap();
    let failed = poll(TIMEOUT, page, |page| page.contains("This page keeps trying")).await.unwrap();
    assert!(!failed.contains("password") && !failed.contains("python"), "{failed}");
}

#[test]
fn the_short_help_fits_a_screen_and_its_sample_is_valid() {
    let [_, help] = ["check", "up"].map(|command| {
        let help = String::from_utf8(zeroscale([command, "-h"]).unwrap().output().unwrap().stdout).unwrap();
        assert!(help.lines().count() <= 24, "{help}");
        help
    });
    let file = File::with(&help[help.find("  apps:").unwrap()..]);
    assert!(zeroscale(["check"]).unwrap().arg(&file.path).output().unwrap().status.success());
}
