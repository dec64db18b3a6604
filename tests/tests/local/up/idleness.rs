//! What keeps a service awake, and edits of that.

use super::stateful::*;
use super::*;
use crate::support::until_logged;
use rustix::process::Signal;
use std::time::Duration;
use tests::support::local::instance::kill;

/// `clock` has the same idle time and nothing that keeps it, so its sleep shows that the time has passed.
async fn outlast_the_idle_time(instance: &Instance) {
    for _ in 0..2 {
        let clock = pid(instance, "clock").await;
        let has_slept = async || noted(instance, "terms").contains(&format!("clock {clock}"));
        wait_for("the other service has slept", has_slept).await.unwrap();
    }
}

fn stops_of_web(instance: &Instance) -> usize {
    noted(instance, "terms").iter().filter(|line| line.starts_with("web ")).count()
}

async fn beside_a_clock(annotations: &str) -> (File, Instance) {
    let file = File::with(yaml(&[&app("web", "", annotations), &app("clock", "", "")]));
    let instance = file.up("--sleep-after 2s").await;
    (file, instance)
}

#[tokio::test]
async fn a_change_of_scaling_takes_effect_without_a_restart() {
    let version = |annotations: &str| yaml(&[&app("web", "", annotations)]);
    let file = File::with(version("sleep-after=10m max-scale=1"));
    let instance = file.up("").await;
    let first = pid(&instance, "web").await;
    file.save(version("sleep-after=2h doze=1h quiet-after=1h busy-cpu=90 target=7 window=30s metric=rps"));
    until_status_has(&instance, "target 4.9 per pod").await;
    file.save(version("min-scale=2"));
    instance.until_status("a second pod", |status| status.pods("ready") == 2).await.unwrap();
    assert!(instance.apps().iter().any(|process| process.pid == first) && stops_of_web(&instance) == 0);
    file.save(version("sleep-after=1s"));
    instance.until_zero().await.unwrap();
    file.save(version("min-scale=1"));
    instance.until_status("it wakes", |status| status.pods("ready") == 1).await.unwrap();
    assert!(!instance.output().contains("web-00002"));
}

#[tokio::test]
async fn cpu_use_keeps_a_pod_until_it_ends() {
    let (_file, instance) = beside_a_clock("").await;
    assert!(post(instance.address, "web", "/spin").await.is_good());
    outlast_the_idle_time(&instance).await;
    assert_eq!(stops_of_web(&instance), 0);
    create(&instance, "go");
    poll(TIMEOUT, async || stops_of_web(&instance), |stops| *stops == 1).await.unwrap();
}

#[tokio::test]
async fn a_request_whose_client_has_left_keeps_a_pod_while_the_app_may_be_working() {
    // Each service is named for its request.
    let cases = [
        ("get-wait", json!({}), true),
        ("post-wait", json!({}), true),
        ("delete-hangup", json!({}), true),
        ("put-wait", json!({"container-concurrency": 1}), true),
        ("get-hangup", json!({}), false),
        ("patch-hangup", json!({"progress-timeout": "5s"}), false),
        ("clock", json!({}), false),
    ];
    let apps = Value::from_iter(cases.iter().map(|(name, keys, _)| (*name, entry(&app_command(), keys.clone()))));
    let file = File::with(json!({"apps": apps}).to_string());
    let instance = file.up("--sleep-after 2s").await;
    let has = |file, name: &str| noted(&instance, file).iter().any(|line| line.starts_with(name));
    for (name, ..) in &cases {
        let Some((method, path)) = name.split_once('-') else { continue };
        let request = format!("{} /{path} HTTP/1.1\r\nhost: {name}.localhost\r\n\r\n", method.to_uppercase());
        let _client = send(instance.address, &request).await;
        until("the app has the request", || has("waiting", name)).await;
    }
    for (name, ..) in cases[..6].iter().filter(|(.., stays_awake)| !stays_awake) {
        until(name, || has("terms", name)).await;
    }
    outlast_the_idle_time(&instance).await;
    for (name, _, stays_awake) in &cases {
        assert_eq!(has("terms", name), !stays_awake, "{name}");
    }
    assert!(output(&instance, "why post-wait").await.contains("a request whose client has left"));
    create(&instance, "go");
    for name in ["get-wait", "post-wait", "put-wait"] {
        until(name, || has("terms", name)).await;
    }
}

#[tokio::test]
async fn a_response_of_202_keeps_a_pod_unless_the_user_wrote_an_idle_time_and_delays_no_stop() {
    let app = |keys| entry(&app_command(), keys);
    let (_file, instance) = up_with(json!({"web": app(json!({})), "timed": app(json!({"sleep-after": "1s"}))})).await;
    for name in ["web", "timed"] {
        assert_eq!(post(instance.address, name, "/accept").await.status, 202);
    }
    until("the other service sleeps", || !noted(&instance, "terms").is_empty()).await;
    assert!(output(&instance, "status web").await.contains("ten minutes after a response of 202"));
    output(&instance, "restart web").await;
    assert_eq!(stops_of_web(&instance), 1);
}

#[tokio::test]
async fn a_lease_on_the_pods_own_port_keeps_it_until_it_is_released() {
    let (_file, instance) = beside_a_clock("metric=rps").await;
    assert!(post(instance.address, "web", "/lease/600").await.is_good());
    outlast_the_idle_time(&instance).await;
    assert_eq!(stops_of_web(&instance), 0);
    assert!(post(instance.address, "web", "/lease/0").await.is_good());
    instance.until_zero().await.unwrap();
}

#[tokio::test]
async fn connections_that_only_ping_stop_keeping_the_service_awake() {
    let (_file, instance) = beside_a_clock("quiet-after=2s").await;
    let mut tab = websocket(&instance).await;
    let events = begin(&instance, "/stream", "accept: text/event-stream\r\n").await;
    let chatting = async {
        while echoes(&mut tab, TEXT).await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        () = chatting => panic!("a socket in use was closed"),
        () = outlast_the_idle_time(&instance) => assert_eq!(stops_of_web(&instance), 0),
    }
    let pinging = async {
        while echoes(&mut tab, PING).await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, pinging).await.expect("the quiet socket is closed");
    rest(events).await;
    instance.until_zero().await.unwrap();
}

#[tokio::test]
async fn a_request_without_a_response_is_not_quiet_and_by_default_nothing_is() {
    let (_file, strict) = beside_a_clock("quiet-after=1s").await;
    let (_file, usual) = beside_a_clock("").await;
    let slow = tokio::spawn(post(strict.address, "web", "/wait"));
    let mut tab = websocket(&usual).await;
    tokio::join!(outlast_the_idle_time(&strict), outlast_the_idle_time(&usual));
    assert_eq!((strict.status().await.unwrap().pods("ready"), usual.status().await.unwrap().pods("ready")), (1, 1));
    create(&strict, "go");
    assert!(slow.await.unwrap().is_good() && echoes(&mut tab, TEXT).await);
}

#[tokio::test]
async fn an_app_that_exits_with_0_stays_down_until_the_next_request() {
    let services = [app("web", "", "sleep-after=1h activation-scale=2"), app("kept", "", "min-scale=1")];
    let file = File::with(yaml(&[&services[0], &services[1]]));
    let instance = file.up("").await;
    let starts = |name: &str| noted(&instance, "starts").iter().filter(|line| line.starts_with(name)).count();
    pid(&instance, "web").await;
    instance.until_status("all are ready", |status| status.pods("ready") == 3).await.unwrap();
    // An exit in the first moments is a failed start, so they serve for a while first.
    assert!(post(instance.address, "web", "/work/600").await.is_good());
    instance.apps().iter().for_each(|process| kill(process.pid, Signal::USR1).unwrap());
    until_logged(&instance, "the next request starts it again").await;
    let is_asleep = |status: &tests::support::local::status::Status| {
        status.revisions.iter().any(|revision| revision.wanted == Some(0) && revision.pods.is_empty())
    };
    instance.until_status("it is asleep", is_asleep).await.unwrap();
    wait_for("the minimum is kept", async || starts("kept") == 2).await.unwrap();
    assert_eq!(starts("web"), 2);
    pid(&instance, "web").await;
}
