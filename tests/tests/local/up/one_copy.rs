//! An app that locks its data runs once, whatever is done to it, and its requests are served.

use super::stateful::*;
use super::*;
use crate::support::until_logged;
use rustix::process::Signal;
use std::ops::Range;
use std::time::{Duration, Instant};
use tests::support::local::instance::{kill, run_to_end};

fn locking(variables: &str, annotations: &str) -> String {
    yaml(&[&app("web", &format!("LOCK=data {variables}"), annotations)])
}

/// Whether the request was served, and when it was in progress.
async fn timed_post(address: SocketAddr, service: &str, millis: u32) -> (Result<(), String>, Range<Instant>) {
    let sent = Instant::now();
    let response = post(address, service, &format!("/work/{millis}")).await;
    (if response.is_good() { Ok(()) } else { Err(response.text) }, sent..Instant::now())
}

/// `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_STEPS` choose another or a longer run.
#[tokio::test]
async fn random_edits_restarts_kills_sleeps_and_bursts_never_contend_the_lock() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let mut random = fastrand::Rng::with_seed(number("ZEROSCALE_TEST_SEED", 1));
    let save = |file: &File, variables: &str, idle: u32| {
        let web = app("web", &format!("LOCK=data {variables}"), &format!("max-scale=1 sleep-after={idle}m"));
        file.save(yaml(&[&web, &app("other", "", ""), &app("third", "", "")]));
    };
    let file = File::with("");
    save(&file, "VERSION=0", 10);
    // Two places let a second copy start, and the other two services make it give its place up.
    let instance = Arc::new(file.up("--max-pods 2").await);
    let mut requests = JoinSet::new();
    let mut outcomes = Vec::new();
    let mut commands = JoinSet::new();
    let mut kills = Vec::new();
    let mut variables = "VERSION=0".to_owned();
    let mut steps: Vec<u64> = (0..number("ZEROSCALE_TEST_STEPS", 40)).collect();
    random.shuffle(&mut steps);
    for step in steps {
        match step % 10 {
            0 | 1 => {
                variables = format!("VERSION={}", random.u32(..4));
                save(&file, &variables, 10);
            }
            2 => save(&file, &format!("NEEDS=missing VERSION={step}"), 10),
            3 => save(&file, &variables, random.u32(11..99)),
            action @ (4 | 5) => {
                let instance = instance.clone();
                let line = if action == 4 { "restart web" } else { "sleep web" };
                commands.spawn(async move { command(&instance, line).await });
            }
            // Three kills in a row, each at the moment of readiness, would be a failed start.
            6 if kills.last().is_none_or(|last: &Range<Instant>| last.end.elapsed() > Duration::from_secs(3)) => {
                let began = Instant::now();
                let pids: Vec<_> = instance.apps().iter().map(|process| process.pid).collect();
                pids.iter().for_each(|pid| _ = kill(*pid, Signal::KILL));
                let is_gone = |pid: &i32| !PathBuf::from(format!("/proc/{pid}")).exists();
                wait_for("the processes are gone", async || pids.iter().all(is_gone)).await.unwrap();
                kills.push(began..Instant::now());
            }
            7 => ["other", "third"]
                .into_iter()
                .for_each(|name| _ = requests.spawn(timed_post(instance.address, name, 0))),
            _ => (0..random.u32(10..60)).for_each(|_| _ = requests.spawn(timed_post(instance.address, "web", 20))),
        }
        // The pauses are part of the input: the steps overlap with each other's effects.
        for _ in 0..random.u32(..4) {
            requests.spawn(timed_post(instance.address, "web", random.u32(..400)));
            tokio::time::sleep(Duration::from_millis(random.u64(..400))).await;
        }
        // Without this, all steps could fall into one hold.
        if random.bool() {
            outcomes.extend(std::mem::take(&mut requests).join_all().await);
        }
    }
    save(&file, "VERSION=last", 10);
    outcomes.extend(requests.join_all().await);
    commands.join_all().await;
    until_version(&instance, "last").await;

    assert_eq!(noted(&instance, "clashes"), [""; 0]);
    let overlaps_kill = |time: &Range<Instant>| kills.iter().any(|kill| time.start < kill.end && kill.start < time.end);
    let failed: Vec<_> = outcomes.iter().filter_map(|(outcome, time)| Some((outcome.as_ref().err()?, time))).collect();
    for (response, time) in &failed {
        assert!(overlaps_kill(time) && response.starts_with("HTTP/1.1 502"), "{response}\n{time:?}\nkills: {kills:?}");
    }
    let starts = noted(&instance, "starts").len();
    println!("figure: {} requests, {} in {} kills, {starts} starts", outcomes.len(), failed.len(), kills.len());
}

#[tokio::test]
async fn an_edit_stops_the_old_copy_first_and_a_failed_one_brings_it_back_until_it_is_tried_again() {
    let file = File::with(locking("VERSION=1", "max-scale=1"));
    let instance = file.up("").await;
    let load = Load::on(instance.address, "web");
    let tab = websocket(&instance).await;
    file.save(locking("VERSION=2", "max-scale=1"));
    until_version(&instance, "2").await;
    assert_eq!(rest(tab).await, GOING_AWAY);

    file.save(locking("VERSION=3 NEEDS=cure", "max-scale=1"));
    until_logged(&instance, "the old revision comes back").await;
    until_version(&instance, "2").await;
    load.finish().await;
    create(&instance, "cure");
    output(&instance, "sleep web").await;
    assert!(text(instance.address, "web").await.ends_with(" 2"));
    output(&instance, "rollout-status web").await;
    until_version(&instance, "3").await;
    assert!(!output(&instance, "status").await.contains("did not become ready"));
    assert_eq!(noted(&instance, "clashes"), [""; 0]);
}

#[tokio::test]
async fn an_edit_that_failed_beside_the_old_copy_is_tried_alone() {
    let file = File::with(locking("VERSION=1", "max-scale=5"));
    let instance = file.up("").await;
    until_version(&instance, "1").await;
    file.save(locking("VERSION=2", "max-scale=5"));
    until_logged(&instance, "trying it once without the old pod").await;
    until_logged(&instance, "set autoscaling.knative.dev/max-scale to 1").await;
    until_version(&instance, "2").await;
}

#[tokio::test]
async fn a_restart_stops_the_old_copy_first_unless_the_service_has_a_number_of_pods() {
    let trigger = json!({"type": "cpu", "metricType": "Utilization", "metadata": {"value": "90"}});
    let cases = [
        ("plain", json!({"sleep-after": "10m"}), true),
        ("kept", json!({"min-scale": 1}), true),
        ("limit", json!({"container-concurrency": 5}), true),
        ("target", json!({"target": 5}), true),
        ("rate", json!({"metric": "rps"}), true),
        ("trigger", json!({"triggers": [trigger]}), true),
        ("scale", json!({"max-scale": 3}), false),
    ];
    let locked = |name: &str, keys: &Value| {
        let mut app = entry(&app_command(), keys.clone());
        app["environment"] = json!({"LOCK": name});
        (name.to_owned(), app)
    };
    let (_file, instance) = up_with(cases.iter().map(|(name, keys, _)| locked(name, keys)).collect()).await;
    for (name, _, stops_first) in cases {
        let before = pid(&instance, name).await;
        let restart = command(&instance, &format!("restart {name}")).await;
        let has_clashed = noted(&instance, "clashes").iter().any(|line| line.starts_with(name));
        assert_eq!((restart.status.success(), has_clashed), (stops_first, !stops_first), "{name}: {restart:?}");
        assert_eq!(pid(&instance, name).await != before, stops_first, "{name}");
    }
}

#[tokio::test]
async fn load_waits_at_one_copy_until_the_user_adds_the_line_that_status_and_why_print() {
    let apps = |keys| json!({"web": entry(&app_command(), keys)});
    let (file, instance) = up_with(apps(json!({"container-concurrency": 1}))).await;
    let held: JoinSet<_> = (0..10).map(|_| post(instance.address, "web", "/wait")).collect();
    // The line is also printed while the first copy starts.
    until("a copy runs", || !noted(&instance, "starts").is_empty()).await;
    for line in ["status web", "why web"] {
        poll(TIMEOUT, async || output(&instance, line).await, |text| text.contains("add `max-scale: 10`"))
            .await
            .unwrap();
    }
    assert_eq!(noted(&instance, "starts").len(), 1);
    file.save(json!({"apps": apps(json!({"container-concurrency": 1, "max-scale": 10}))}).to_string());
    until("more copies run", || noted(&instance, "starts").len() > 1).await;
    create(&instance, "go");
    assert!(held.join_all().await.iter().all(Response::is_good));
}

#[tokio::test]
async fn traffic_is_not_split_between_revisions_of_an_app_that_runs_once() {
    for (max_scale, code) in [(1, 1), (2, 0)] {
        let [mut old, mut new] =
            ["1", "2"].map(|it| app("web", &format!("VERSION={it}"), &format!("max-scale={max_scale}")));
        old["spec"]["template"]["metadata"]["name"] = json!("web-old");
        new["spec"]["template"]["metadata"]["name"] = json!("web-new");
        new["spec"]["traffic"] =
            json!([{"revisionName": "web-old", "percent": 90}, {"latestRevision": true, "percent": 10}]);
        let file = File::with(yaml(&[&old, &new]));
        let ended = run_to_end(&["check", file.path.to_str().unwrap()]).await.unwrap();
        assert_eq!(
            (ended.code, ended.stderr.contains("would run a copy")),
            (Some(code), code == 1),
            "{}",
            ended.stderr
        );
    }
}

#[tokio::test]
async fn a_request_waits_for_the_copy_that_is_going_to_sleep() {
    let file = File::with(locking("SAVED=saved", "sleep-after=1s max-scale=1"));
    let instance = file.up("--stop-timeout 1h").await;
    pid(&instance, "web").await;
    wait_for("it saves", async || !noted(&instance, "terms").is_empty()).await.unwrap();
    let finish = async {
        until_status_has(&instance, "blocked by the previous pod").await;
        create(&instance, "saved");
    };
    tokio::join!(pid(&instance, "web"), finish);
    assert_eq!(noted(&instance, "clashes"), [""; 0]);
}

#[tokio::test]
async fn a_service_that_is_removed_and_put_back_waits_for_its_old_copy() {
    let other = yaml(&[&service("other", &["true".into()])]);
    let file = File::with(locking("VERSION=1 SAVED=saved", "max-scale=1"));
    let instance = file.up("--stop-timeout 1h").await;
    until_version(&instance, "1").await;
    file.save(other);
    wait_for("it saves", async || !noted(&instance, "terms").is_empty()).await.unwrap();
    file.save(locking("VERSION=2", "min-scale=1"));
    until_status_has(&instance, "blocked by the previous revision").await;
    create(&instance, "saved");
    until_version(&instance, "2").await;
    assert_eq!(noted(&instance, "clashes"), [""; 0]);
}

#[tokio::test]
async fn a_spare_pod_that_fails_leaves_the_requests_to_the_one_that_is_starting() {
    let file = File::with(locking("GATE=open", "activation-scale=3"));
    let instance = file.up("").await;
    let held: JoinSet<_> = (0..5).map(|_| post(instance.address, "web", "/")).collect();
    wait_for("both spares have failed often", async || noted(&instance, "clashes").len() >= 8).await.unwrap();
    create(&instance, "open");
    assert!(held.join_all().await.iter().all(Response::is_good));

    // Once every pod fails, the requests are refused.
    let file = File::with(locking("NEEDS=missing", "activation-scale=3"));
    assert_eq!(post(file.up("").await.address, "web", "/").await.reason(), Some("start_failed"));
}

#[tokio::test]
async fn workers_stop_after_the_services() {
    let file = File::with(yaml(&[&app("database", "", "worker=true"), &app("web", "SAVED=saved", "")]));
    let instance = file.up("--stop-timeout 1h").await;
    let web = pid(&instance, "web").await;
    wait_for("both run", async || noted(&instance, "starts").len() == 2).await.unwrap();
    instance.signal(Signal::TERM).unwrap();
    wait_for("the service saves", async || !noted(&instance, "terms").is_empty()).await.unwrap();
    instance.until_status("only the worker is ready", |status| status.pods("ready") == 1).await.unwrap();
    assert_eq!(noted(&instance, "terms"), [format!("web {web}")]);
    create(&instance, "saved");
    assert_eq!(instance.ended().await.unwrap().code, Some(0));
    assert!(noted(&instance, "terms")[1].starts_with("database "));
}
