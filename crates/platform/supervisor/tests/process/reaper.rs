//! No child process outlives the platform.

use crate::support::{Harness, apps};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use supervisor::config::Config;

/// An app that starts a daemon in its own session, then listens.
const WITH_DAEMON: &str = r#"
note_pid("pid")
daemon("daemon")
serve(listen())
"#;

/// Shortens the grace period, because the daemons ignore SIGTERM.
fn brief(config: &mut Config) {
    Arc::make_mut(&mut config.apps[0].spec).stop_timeout = Duration::from_millis(200);
}

#[tokio::test]
async fn a_daemon_of_the_app_ends_with_its_pod() {
    let harness = Harness::with(apps::python(WITH_DAEMON), brief);
    harness.hold(&[]);
    harness.want(1).await;
    harness.until_ready(1).await;
    let pids = [harness.pid_in("pid").await, harness.pid_in("daemon").await];
    harness.want(0).await;
    harness.until_ready(0).await;
    assert!(!pids.iter().any(|pid| apps::exists(*pid)), "not even zombies");
    harness.end().await;
}

#[tokio::test]
async fn a_daemon_of_one_pod_outlives_the_end_of_another() {
    let app = apps::python(
        r#"
daemon("daemon-" + os.environ["ZEROSCALE_POD"])
serve(listen())
"#,
    );
    let harness = Harness::with(app, brief);
    harness.hold(&[]);
    harness.want(2).await;
    let pods = harness.until_ready(2).await;
    let stays = harness.pid_in(&format!("daemon-{}", pods[0].name)).await;
    let goes = harness.pid_in(&format!("daemon-{}", pods[1].name)).await;
    harness.want(1).await;
    harness.until_ready(1).await;
    assert!(!apps::exists(goes));
    assert!(apps::runs(stays));
    harness.end().await;
    assert!(!apps::exists(stays));
}

#[tokio::test]
async fn what_a_crashed_app_left_behind_is_killed_before_it_starts_again() {
    let app = apps::python(
        r#"
note_pid("pid")
if os.path.exists("daemon"):
    os.rename("daemon", "daemon-before")
daemon("daemon")
serve(listen())
"#,
    );
    let harness = Harness::with(app, brief);
    harness.want(1).await;
    harness.until_ready(1).await;
    let daemon = harness.pid_in("daemon").await;
    apps::signal(harness.pid_in("pid").await, "KILL");
    harness.pid_in("daemon-before").await;
    assert!(!apps::exists(daemon));
    harness.until_ready(1).await;
    harness.end().await;
}

/// The reaper of the platform whose pod has this process.
fn reaper_of(pid: i32) -> i32 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    stat.rsplit_once(") ").unwrap().1.split(' ').nth(1).unwrap().parse().unwrap()
}

#[tokio::test]
async fn a_killed_reaper_leaves_nothing_and_the_pods_come_back() {
    let before = r#"
if os.path.exists("daemon"):
    os.rename("daemon", "daemon-before")
"#;
    let harness = Harness::with(apps::python(&format!("{before}{WITH_DAEMON}")), brief);
    harness.want(1).await;
    let before = harness.until_ready(1).await.remove(0);
    let pids = [harness.pid_in("pid").await, harness.pid_in("daemon").await];
    let reaper = reaper_of(pids[0]);
    apps::signal(reaper, "KILL");
    apps::until_gone(&[pids[0], pids[1], reaper]).await;
    harness.pid_in("daemon-before").await;
    let after = harness.until_ready(1).await.remove(0);
    assert_eq!(after.name, before.name);
    assert_eq!(harness.view().start_failure, None, "it was not the app's doing");
    assert_ne!(reaper_of(harness.pid_in("pid").await), reaper);
    harness.end().await;
}

/// The process group and session IDs are 0 here, as in a container entered from outside.
#[test]
fn pods_restart_after_a_killed_reaper_in_a_pid_namespace() {
    const NAMESPACE: [&str; 3] = ["--pid", "--fork", "--mount-proc"];
    let allowed = Command::new("unshare").args(NAMESPACE).arg("true").output();
    if !allowed.is_ok_and(|tried| tried.status.success()) {
        crate::skip::skip("no PID namespaces here");
        return;
    }
    let run = Command::new("unshare")
        .args(NAMESPACE)
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "reaper::a_killed_reaper_leaves_nothing_and_the_pods_come_back"])
        .output()
        .unwrap();
    let output = format!("{}{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success() && output.contains("1 passed") && !output.contains("panicked"), "{output}");
}

#[tokio::test]
async fn a_reaper_that_was_frozen_past_its_deadlines_still_kills() {
    // On SIGTERM the app freezes the reaper for longer than the stop timeout and the sweep limit together.
    let app = apps::python(
        r#"
def freeze(*_):
    os.kill(os.getppid(), signal.SIGSTOP)
    time.sleep(6.2)
    os.kill(os.getppid(), signal.SIGCONT)
on_term(freeze)
note_pid("pid")
serve(listen())
"#,
    );
    let harness =
        Harness::with(app, |config| Arc::make_mut(&mut config.apps[0].spec).stop_timeout = Duration::from_secs(1));
    harness.hold(&[]);
    harness.want(1).await;
    harness.until_ready(1).await;
    let pid = harness.pid_in("pid").await;
    harness.want(0).await;
    apps::until_gone(&[pid]).await;
    harness.end().await;
}

#[tokio::test]
async fn the_reaper_ignores_terminal_signals() {
    let app = apps::python(r#"note_pid("pid"); serve(listen())"#);
    let harness = Harness::start(app);
    harness.want(1).await;
    harness.until_ready(1).await;
    let pid = harness.pid_in("pid").await;
    for signal in ["INT", "TERM", "HUP"] {
        apps::signal(reaper_of(pid), signal);
    }
    // The reaper still starts pods.
    harness.want(2).await;
    harness.until_ready(2).await;
    assert!(apps::runs(pid));
    harness.end().await;
}

#[tokio::test]
async fn apps_inherit_no_signal_state_or_descriptors_from_the_reaper() {
    let app = apps::python(
        r#"
log("dispositions: %s" % [signal.getsignal(s) == signal.SIG_DFL
    for s in (signal.SIGTERM, signal.SIGHUP, signal.SIGCHLD)])
log("blocked: %d" % len(signal.pthread_sigmask(signal.SIG_BLOCK, [])))
import resource
log("files: %d" % resource.getrlimit(resource.RLIMIT_NOFILE)[0])
log("open: " + " ".join(sorted(n for n in os.listdir("/proc/self/fd") if os.path.exists("/proc/self/fd/" + n))))
serve(listen())
"#,
    );
    let harness = Harness::with(app, |config| config.reaper.soft_nofile = Some(77));
    harness.want(1).await;
    harness.until_ready(1).await;
    harness.until_logged("open").await;
    let logged = harness.lines();
    // A child has the descriptors that this process inherited, and no others.
    let list = Command::new("sh").args(["-c", "ls /proc/$$/fd"]).stdin(Stdio::null()).output();
    let list = String::from_utf8(list.unwrap().stdout).unwrap();
    let open = list.split_ascii_whitespace().filter(|fd| fd.parse::<u32>().is_ok());
    let mut open: Vec<&str> = open.collect();
    open.sort_unstable();
    for line in [
        "out: dispositions: [True, True, True]".to_owned(),
        "out: blocked: 0".to_owned(),
        "out: files: 77".to_owned(),
        format!("out: open: {}", open.join(" ")),
    ] {
        assert!(logged.contains(&line), "{line} not in {logged:#?}");
    }
    harness.end().await;
}

#[tokio::test]
async fn nothing_outlives_a_killed_zeroscale() {
    let dir = tempfile::tempdir().unwrap();
    let mut host = Command::new(env!("CARGO_BIN_EXE_supervisor-host"))
        .args(apps::python(WITH_DAEMON))
        .current_dir(dir.path())
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    let pid = apps::pid_in(&dir.path().join("pid")).await;
    let daemon = apps::pid_in(&dir.path().join("daemon")).await;
    let reaper = reaper_of(pid);
    assert!(apps::runs(reaper) && apps::runs(pid) && apps::runs(daemon));
    host.kill().unwrap();
    host.wait().unwrap();
    crate::support::eventually("the end of all", || ![reaper, pid, daemon].into_iter().any(apps::runs)).await;
}

#[test]
fn nothing_outlives_a_dropped_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (pids, dir) = runtime.block_on(async {
        let harness = Harness::with(apps::python(WITH_DAEMON), brief);
        harness.want(1).await;
        harness.until_ready(1).await;
        ([harness.pid_in("pid").await, harness.pid_in("daemon").await], harness.dir)
    });
    let reaper = reaper_of(pids[0]);
    drop(runtime);
    let other = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    other.block_on(crate::support::eventually("the end of all", || {
        ![pids[0], pids[1], reaper].into_iter().any(apps::runs)
    }));
    drop(dir);
}

#[tokio::test]
async fn a_reaper_that_exits_at_once_is_reported() {
    let harness = Harness::with(apps::plain(), |config| {
        config.reaper.program = "true".into();
    });
    harness.want(1).await;
    let view = harness.until("a failed start", |view| view.start_failure.is_some()).await;
    let text = &view.start_failure.as_ref().unwrap().text;
    assert!(text.contains("reaper"), "{text}");
    harness.end().await;
}
