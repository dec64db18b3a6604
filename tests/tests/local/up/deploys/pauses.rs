//! `sleep --for` holds requests while the app is stopped.

use super::*;

async fn hold_request(host: &Host) -> tokio::task::JoinHandle<String> {
    let request = tokio::spawn(text(host.address, "web"));
    host.instance().until_status("the request is held", |status| status.held() == 1).await.unwrap();
    request
}

#[tokio::test]
async fn nothing_starts_before_wake_or_the_end_of_the_time() {
    let mut host = Host::new().await;
    let web = |version| app(version, json!({"min-scale": 1, "release-command": RELEASE}));
    host.deploy("web", web("v1")).await;
    let load = Load::on(host.address, "web");
    assert!(host.output("sleep web --for 1h").await.starts_with("web is asleep for 1h"));
    assert!(host.instance().apps().is_empty());
    host.output("wake web").await;
    load.finish().await;

    host.output("sleep web --for 1h").await;
    host.save("web", web("v2"));
    host.restart(Signal::KILL).await;
    let held = hold_request(&host).await;
    assert!(host.error("rollout-status web --timeout 300ms").await.contains("no verdict"));
    assert_eq!(host.output("sleep web").await, "web is asleep\n");
    assert!(host.output("status").await.contains("holds its requests for another 60 min"));
    assert!(!host.instance().output().contains("pod starting"));
    assert_eq!(host.releases(), ["web v1"]);

    host.output("sleep web --for 2s").await;
    held.await.unwrap();
    host.output("rollout-status web").await;
    assert_eq!(host.releases(), ["web v1", "web v2"]);
}

#[tokio::test]
async fn a_workers_dependants_stop_with_it_and_their_requests_are_held() {
    let host = Host::new().await;
    host.save("db", json!({"command": "sleep 1000", "worker": true}));
    host.deploy("web", app("v1", json!({"needs": "db"}))).await;
    host.output("sleep db --for 1h").await;
    let held = hold_request(&host).await;
    assert!(host.error("wake web").await.contains("as long as db"));
    assert!(host.instance().apps().is_empty());
    host.output("wake db").await;
    held.await.unwrap();
}

#[tokio::test]
async fn wake_for_survives_a_restart_until_it_is_ended() {
    let mut host = Host::new().await;
    host.deploy("web", app("v1", json!({}))).await;
    host.output("wake web --for 1h").await;
    host.restart(Signal::KILL).await;
    host.instance().until_status("it runs without a request", |status| status.pods("ready") == 1).await.unwrap();
    assert!(host.output("status web").await.contains("by `zeroscale wake`"));
    host.output("wake web --for 0s").await;
    host.restart(Signal::KILL).await;
    assert!(!host.output("status web").await.contains("by `zeroscale wake`"));
}

#[tokio::test]
async fn under_run_a_pause_survives_a_restart_too() {
    let state = tempfile::tempdir().unwrap();
    let flags = format!("--name paused --min-scale 1 --state-dir {}", state.path().display());
    let instance = Instance::start(&flags, &python(APP)).await.unwrap();
    output(&instance, "sleep paused --for 1h").await;
    instance.signal(Signal::KILL).unwrap();
    instance.ended().await.unwrap();
    let instance = Instance::start(&flags, &python(APP)).await.unwrap();
    let held = tokio::spawn(text(instance.address, "paused"));
    instance.until_status("the request is held", |status| status.held() == 1).await.unwrap();
    assert!(!instance.output().contains("pod starting"));
    output(&instance, "sleep paused --for 0s").await;
    held.await.unwrap();
}
