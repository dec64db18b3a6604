//! `wake`, `sleep`, `restart`, `logs`, the idle time, and restarts of `zeroscale` itself.

use super::*;
use crate::support::{body, python, until_logged};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

fn pids(instance: &Instance) -> BTreeSet<i32> {
    instance.apps().iter().map(|process| process.pid).collect()
}

#[tokio::test]
async fn a_service_wakes_and_sleeps_on_command() {
    let app = TestApp::new("").unwrap();
    let instance =
        Instance::start("--name web --container-concurrency 1 --sleep-after 1h", &app.command).await.unwrap();
    assert_eq!(instance.status().await.unwrap().revisions[0].wanted, Some(0));
    assert_eq!(output(&instance, "restart web").await, "web is asleep\n");
    assert_eq!(output(&instance, "wake web").await, "web is awake\n");
    assert_eq!((instance.status().await.unwrap().pods("ready"), pids(&instance).len(), served(&app)), (1, 1, 0));

    let slow = tokio::spawn(post(instance.address, "web", "/work/1000"));
    wait_for("the request has begun", async || app.journal().of("begin").count() == 1).await.unwrap();
    assert_eq!(output(&instance, "sleep web").await, "web is asleep\n");
    assert!(slow.await.unwrap().is_good() && instance.apps().is_empty());
    // The load before it must not bring the pod back at a later decision.
    let repeated = async || {
        let status: Value = serde_json::from_str(&output(&instance, "status --json").await).unwrap();
        let newest = &status[0]["revisions"][0]["decisions"][0];
        newest["wanted"] == 0 && newest["times"].as_u64() > Some(1)
    };
    wait_for("a second decision for zero", repeated).await.unwrap();
    assert!(instance.status().await.unwrap().is_at_zero());

    let load = Load::on(instance.address, "web");
    until_served(&app).await;
    assert!(error(&instance, "sleep web").await.contains("a new request keeps it awake"));
    until_served(&app).await;
    load.finish().await;
    assert!(error(&instance, "wake wep").await.contains("no service is named wep"));
}

#[tokio::test]
async fn wake_says_why_it_cannot() {
    let [good, bad] = ["", "--exit 3"].map(|options| TestApp::new(options).unwrap());
    let [one, two] = ["one", "two"].map(|name| service(name, &good.command));
    let file = File::with(yaml(&[&one, &two, &service("bad", &bad.command)]));
    let instance = file.up("--max-pods 1").await;
    assert!(error(&instance, "wake bad").await.contains("exited with code 3"));
    output(&instance, "wake one").await;
    let _busy = tokio::spawn(post(instance.address, "one", "/work/600000"));
    wait_for("the request has begun", async || good.journal().of("begin").count() == 1).await.unwrap();
    assert!(error(&instance, "wake two").await.contains("--max-pods is reached"));
}

#[tokio::test]
async fn a_restart_replaces_all_pods_under_load_unless_the_new_ones_fail() {
    for (min, max) in [(1, 1), (2, 2), (2, 5)] {
        let file = File::with("");
        let works = file.folder.path().join("works");
        std::fs::write(&works, "").unwrap();
        let app = TestApp::new(&format!("--exit 3 --exit-unless {}", works.display())).unwrap();
        let bounds = json!({"autoscaling.knative.dev/min-scale": min, "autoscaling.knative.dev/max-scale": max});
        file.save(yaml(&[&annotated(service("web", &app.command), bounds)]));
        let instance = file.up("").await;
        instance.until_status("all are ready", |status| status.pods("ready") == min).await.unwrap();
        let (load, old) = (Load::on(instance.address, "web"), pids(&instance));
        until_served(&app).await;

        assert_eq!(output(&instance, "restart web").await, "web has restarted\n");
        let replaced =
            async || pids(&instance).is_disjoint(&old) && instance.status().await.unwrap().pods("ready") == min;
        wait_for("only new pods run", replaced).await.unwrap();
        if max > min {
            let running = pids(&instance);
            std::fs::remove_file(works).unwrap();
            assert!(error(&instance, "restart web").await.contains("3 times in a row"));
            wait_for("the old pods are left", async || pids(&instance) == running).await.unwrap();
        }
        until_served(&app).await;
        assert_eq!(load.finish().await, served(&app));
    }
}

#[tokio::test]
async fn logs_are_shown_as_text_and_a_stalled_reader_slows_nothing() {
    let printer = python("serve(listen(), lambda path: (200, print(eval(path[1:]), flush=True)))");
    let file = File::with(yaml(&[&service("one", &printer), &service("two", &printer)]));
    let instance = file.up("").await;
    let print = async |name: &str, text: &str| {
        let request = Request::get("").path(format!("/{text}"));
        assert!(request.send_to(&format!("{name}.localhost"), instance.address).await.unwrap().is_good());
    };
    print("one", "'first'+chr(27)+'[2J'+chr(27)+'c'").await;
    print("two", "'second'").await;
    wait_for("both lines are there", async || output(&instance, "logs").await.lines().count() == 2).await.unwrap();
    let one = output(&instance, "logs one").await;
    assert!(one.contains(" one-00001-") && one.ends_with(" | first\\u{1b}c\n") && !one.contains("second"), "{one}");
    assert!(error(&instance, "logs three").await.contains("no service is named three"));

    let mut follow = zeroscale(["logs", "two", "-f"]).unwrap();
    let mut follower = follow.env("XDG_RUNTIME_DIR", instance.file("")).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(follower.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.next().unwrap().ends_with("| second"));
    // Several times what the follower's pipe takes.
    for _ in 0..10 {
        print("two", "('x'*999+chr(10))*30").await;
    }
    print("two", "'last'").await;
    wait_for("the last line is there", async || output(&instance, "logs -n 1").await.ends_with("| last\n"))
        .await
        .unwrap();
    assert_eq!(lines.by_ref().take_while(|line| !line.ends_with("| last")).count(), 310);
    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();
    assert!(follower.wait().unwrap().success());
}

#[tokio::test]
async fn the_last_pod_stops_after_the_idle_time_and_the_history_survives_a_restart() {
    let app = TestApp::new("").unwrap();
    let file =
        File::with(yaml(&[&annotated(service("web", &app.command), json!({"zeroscale.dev/sleep-after": "2s"}))]));
    let flags = format!("--sleep-after 1h --state-dir {}", file.folder.path().join("state").display());
    let instance = file.up(&flags).await;
    let sent = Instant::now();
    assert!(post(instance.address, "web", "/").await.is_good());
    instance.until_zero().await.unwrap();
    // The window counts whole seconds.
    assert!(sent.elapsed() > Duration::from_secs(1), "{:?}", sent.elapsed());
    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();

    let instance = file.up(&flags).await;
    let status: Value = serde_json::from_str(&output(&instance, "status --json").await).unwrap();
    assert!(status.to_string().contains(r#""wanted":1"#), "{status:#}");
}

#[tokio::test]
async fn with_a_passed_socket_a_restart_refuses_no_connection() {
    let app = TestApp::new("").unwrap();
    let probe = python("serve(listen(), lambda path: (200, sorted(name for name in os.environ if 'LISTEN_' in name)))");
    let file = File::with(yaml(&[&service("web", &app.command)]));
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    // What systemd does: the socket is descriptor 3, and two variables say so.
    let activate = async |arguments: &[OsString]| {
        let script = r#"LISTEN_PID=$$ LISTEN_FDS=1 LISTEN_FDNAMES=web exec "$@" 3<&0 </dev/null"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, "sh"]).arg(binaries::zeroscale().unwrap()).args(arguments);
        Instance::launch(command.stdin(std::os::fd::OwnedFd::from(socket.try_clone().unwrap()))).await.unwrap()
    };
    let address = socket.local_addr().unwrap();
    let link = std::fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&socket))).unwrap();

    let run = activate(&[&["run".into(), "--".into()], &probe[..]].concat()).await;
    assert_eq!((run.address, body(&run, "/").await.as_str()), (address, "[]"));
    run.signal(Signal::TERM).unwrap();
    run.ended().await.unwrap();

    let load = Load::on(address, "web");
    for _ in 0..3 {
        let instance = activate(&["up".into(), file.path.clone().into()]).await;
        until_served(&app).await;
        for pid in pids(&instance).into_iter().chain(instance.reaper()) {
            let open = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
            assert!(!open.flat_map(|entry| std::fs::read_link(entry.path())).any(|target| target == link));
        }
        instance.signal(Signal::TERM).unwrap();
        until_logged(&instance, "all pods stopped").await;
        assert_eq!(instance.ended().await.unwrap().code, Some(0));
    }
    let _last = activate(&["up".into(), file.path.clone().into()]).await;
    assert_eq!(load.finish().await, served(&app));
}
