//! What `rollout-status` reports, and what serves after a deploy has failed.

use super::*;
use crate::support::until_logged;

#[tokio::test]
async fn the_exit_status_tells_whether_the_saved_version_serves_awake_or_asleep() {
    let host = Host::new().await;
    assert!(host.fail("web", app("crash-0", json!({}))).await.contains("exited with code 1"));
    assert!(host.error("rollout-status wep").await.contains("no local instance has this service"));
    for (round, sleeps) in [(1, false), (2, true)] {
        let good = format!("v{round}");
        host.deploy("web", app(&good, json!({}))).await;
        assert_eq!(host.instance().status().await.unwrap().pods("ready"), 1);
        for (bad, parts) in [
            (app("crash", json!({})), &["exited with code 1", " | loading crash\n", " | a module is missing\n"][..]),
            (app("hang", json!({})), &["did not open port"]),
            (app("v9", json!({"sleep-after": "soon"})), &["web.yaml:1: apps.web.sleep-after"]),
        ] {
            if sleeps {
                host.output("sleep web").await;
            }
            let error = host.fail("web", bad).await;
            assert!(parts.iter().all(|part| error.contains(part)), "{error}");
            assert_eq!(host.version("web").await, good);
            assert!(host.output("status").await.contains("edit failed"));
        }
    }
    host.deploy("web", app("v2", json!({}))).await;
    host.write("web.yaml", "");
    assert!(host.error("restart web").await.contains("it has restarted, but without its last edit"));
    assert!(host.error("rollout-status wep").await.contains("web.yaml: it is empty"));
    assert!(host.fail("1157-fix", app("v1", json!({}))).await.contains("start with a letter"));
}

#[tokio::test]
async fn a_wait_ends_at_its_timeout_or_when_a_later_edit_replaces_its_version() {
    let host = Host::new().await;
    host.deploy("web", app("v1", json!({}))).await;
    host.save("web", app("hang", json!({"start-timeout": "1h"})));
    assert!(host.error("rollout-status web --timeout 200ms").await.contains("no verdict within"));

    host.output("sleep web --for 1h").await;
    host.save("web", app("v2", json!({})));
    let mut waiting = zeroscale(["rollout-status", "web"]).unwrap();
    waiting.env("XDG_RUNTIME_DIR", host.instance().file("")).stderr(std::fs::File::create(host.path("said")).unwrap());
    let mut waiting = waiting.spawn().unwrap();
    until("it says what it waits for", || !lines(&host.path("said")).is_empty()).await;
    host.save("web", app("v3", json!({})));
    until("it has ended", || lines(&host.path("said")).concat().contains("a later edit has replaced")).await;
    assert_eq!(waiting.wait().unwrap().code(), Some(1));
}

#[tokio::test]
async fn a_failed_edit_is_tried_again_only_for_its_own_edit_or_a_command() {
    let mut host = Host::new().await;
    let counted = |idle: &str| {
        let mut app = app("v2", json!({"sleep-after": idle}));
        let guard = ["sh", "-c", "echo >> attempts; test -e cure && exec \"$@\"", "sh"];
        app["command"].as_array_mut().unwrap().splice(..0, guard.map(Value::from));
        app
    };
    let file = host.path("attempts");
    let attempts = || lines(&file).len();
    host.deploy("web", app("v1", json!({}))).await;
    host.fail("web", counted("1h")).await;
    let process = host.process("web").await;
    let before = attempts();
    host.deploy("other", app("v1", json!({}))).await;
    assert_eq!(host.process("web").await, process);
    host.output("sleep web").await;
    assert_eq!(host.version("web").await, "v1");
    for signal in [Signal::TERM, Signal::KILL] {
        host.restart(signal).await;
        assert_eq!(host.version("web").await, "v1");
        assert!(host.output("status").await.contains("web-00002 did not become ready"));
    }
    assert_eq!(attempts(), before);

    host.save("web", counted("2h"));
    until_logged(host.instance(), "the old revision comes back").await;
    assert!(attempts() > before);
    host.error("restart web").await;
    host.write("cure", "");
    assert_eq!(host.output("restart web").await, "web has restarted\n");
    assert_eq!(host.version("web").await, "v2");
}

#[tokio::test]
async fn a_first_version_is_tried_again_once_its_cause_is_gone() {
    let host = Host::new().await;
    assert!(host.fail("web", app("v1", json!({"directory": "build"}))).await.contains("web-00001 did not"));
    std::fs::create_dir(host.path("build")).unwrap();
    host.output("rollout-status web").await;
}

#[tokio::test]
async fn an_edit_that_is_saved_while_zeroscale_is_down_falls_back_too() {
    let mut host = Host::new().await;
    host.deploy("web", app("v1", json!({"min-scale": 1}))).await;
    host.stop(Signal::TERM).await;
    host.save("web", app("crash", json!({"min-scale": 1})));
    host.start().await;
    assert_eq!(host.version("web").await, "v1");
}

#[tokio::test]
async fn a_worker_falls_back_with_a_probe_and_without() {
    let host = Host::new().await;
    let port = free_port();
    let database = |version| {
        let mut database = app(version, json!({"worker": true, "app-port": port}));
        database["environment"]["PORT_OF_DB"] = json!(port.to_string());
        let with_port = ["sh", "-c", "PORT=$PORT_OF_DB exec \"$@\"", "sh"];
        database["command"].as_array_mut().unwrap().splice(..0, with_port.map(Value::from));
        database
    };
    host.save("web", app("v1", json!({"needs": [{"name": "db", "ready": true}]})));
    host.save("db", database("v1"));
    host.output("rollout-status web").await;
    for sleeps in [false, true] {
        if sleeps {
            host.output("sleep web").await;
        }
        assert!(host.fail("db", database("crash")).await.contains("a module is missing"));
        host.output("sleep web").await;
        assert_eq!(host.version("web").await, "v1");
        assert!(text(([127, 0, 0, 1], port).into(), "db").await.starts_with("v1 "));
    }
    host.deploy("db", database("v2")).await;
    assert!(text(([127, 0, 0, 1], port).into(), "db").await.starts_with("v2 "));

    let job = |script: &str| json!({"command": format!("echo $K_REVISION >> jobs; {script}"), "worker": true});
    host.deploy("job", job("exec sleep 1000")).await;
    for crash in ["exit 3", "sleep 0.6; exit 3"] {
        assert!(host.fail("job", job(crash)).await.contains("exited with code 3"), "{crash}");
        until("the old worker is back", || lines(&host.path("jobs")).last().unwrap() == "job-00001").await;
    }
    host.deploy("job", job("sleep 1")).await;
}

#[tokio::test]
async fn under_run_it_waits_for_the_only_revision() {
    let instance = Instance::start("--name web", &python(APP)).await.unwrap();
    assert_eq!(output(&instance, "rollout-status web").await, "web is ready with web-00001\n");
    assert_eq!(instance.status().await.unwrap().pods("ready"), 1);
}
