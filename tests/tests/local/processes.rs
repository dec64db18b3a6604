//! Local processes as people run them.

use crate::support::{body, free_port, post, run, until_logged};
use rustix::process::Signal;
use tests::support::local::Instance;
use tests::support::local::instance::kill;
use tests::support::*;

#[tokio::test]
async fn an_app_on_ipv6_loopback_is_served() {
    for flags in ["", "--readiness-path /"] {
        body(&run(flags, "serve(listen('::1'))").await, "/").await;
    }
}

#[tokio::test]
async fn stdin_does_not_end() {
    let script = "import select; serve(listen(), lambda _: (200, select.select([0], [], [], 0)[0]))";
    assert_eq!(body(&run("", script).await, "/").await, "[]");
}

#[tokio::test]
async fn an_app_that_ignores_its_port_is_diagnosed_and_then_served_with_app_port() {
    let port = free_port();
    let script = format!("os.wait() if os.fork() else serve(listen(port={port}))");
    let instance = run("--start-timeout 3s --min-scale 1", &script).await;
    until_logged(&instance, &format!("it listens on 127.0.0.1:{port}: ")).await;
    assert!(post(&instance, "/").await.text.contains("--app-port"));
    drop(instance);
    body(&run(&format!("--app-port {port}"), &script).await, "/").await;
}

#[tokio::test]
async fn another_program_on_the_app_port_gets_no_requests() {
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let instance = run(&format!("--app-port {}", other.local_addr().unwrap().port()), "serve(listen())").await;
    assert!(post(&instance, "/").await.text.contains("(--app-port) is already in use"));
}

#[tokio::test]
async fn a_command_that_cannot_run_is_reported_before_any_request() {
    for (command, problem) in [("no-such-command", "is not in PATH"), ("./Cargo.toml", "is missing or not executable")]
    {
        let instance = Instance::start("", &[command.into()]).await.unwrap();
        until_logged(&instance, &format!("`{command}` {problem}")).await;
    }
}

#[tokio::test]
async fn a_port_forwarder_is_not_ready_before_the_app_behind_it() {
    // A probe waits 20 ms for the first close and 100 ms for a later one. After that it passes by design.
    let script = "
before = time.monotonic()
server = listen()
for limit in [0.02, 0.1, float('inf')]:
    connection = server.accept()[0]
    accepted = time.monotonic()
    connection.close()
    if time.monotonic() - before >= limit: print('closed late', flush=True)
    before = accepted
serve(server)";
    let instance = run("", script).await;
    if !post(&instance, "/").await.is_good() {
        until_logged(&instance, "closed late").await;
    }
}

#[tokio::test]
async fn an_app_that_listens_and_exits_without_accepting_fails_to_start() {
    let instance = run("", "server = listen(); time.sleep(1); exit('worker failed')").await;
    wait_for("start_failed", async || post(&instance, "/").await.reason() == Some("start_failed")).await.unwrap();
}

#[tokio::test]
async fn a_slow_readiness_path_passes_within_the_readiness_timeout() {
    let script = "serve(listen(), lambda _: (200, time.sleep(1.2)))";
    body(&run("--readiness-path /", script).await, "/").await;
    let impatient = run("--readiness-path / --readiness-timeout 100ms --start-timeout 3s --min-scale 1", script).await;
    until_logged(&impatient, "(--readiness-timeout)").await;
}

#[tokio::test]
async fn readiness_probes_are_not_load() {
    let instance = run("--readiness-path / --window 6s", "serve(listen())").await;
    body(&instance, "/").await;
    instance.until_zero().await.unwrap();
}

#[tokio::test]
async fn probes_of_an_app_that_says_not_ready_back_off() {
    let script = "
times = []
def respond(_):
    times.append(time.monotonic())
    return 200 if times[-1] - times[0] > 2 else 503, len(times)
serve(listen(), respond)";
    let probes: u32 = body(&run("--readiness-path /", script).await, "/").await.parse().unwrap();
    assert!(probes < 60, "{probes}");
}

#[tokio::test]
async fn a_server_that_died_under_a_live_wrapper_is_replaced() {
    let instance = run("--max-scale 1", "time.sleep(600) if os.fork() else serve(listen())").await;
    let first = body(&instance, "/").await;
    kill(first.parse().unwrap(), Signal::KILL).unwrap();
    until_logged(&instance, "its port is closed").await;
    assert_ne!(body(&instance, "/").await, first);
}

#[tokio::test]
async fn another_pod_serves_while_one_is_too_busy_for_its_probe() {
    let script = "
def respond(path):
    if path == '/job': wait_for('go')
    return 200, os.getpid()
serve(listen(), respond)";
    let instance = run("--readiness-path / --container-concurrency 1 --max-scale 2", script).await;
    let (first, second) = tokio::join!(body(&instance, "/job"), async {
        until_logged(&instance, "pod no longer ready").await;
        let second = body(&instance, "/").await;
        std::fs::write(instance.file("go"), "").unwrap();
        second
    });
    assert_ne!(first, second);
}

#[tokio::test]
async fn max_scale_counts_a_process_that_is_still_stopping() {
    let script = "
import signal
signal.signal(signal.SIGTERM, lambda *_: (wait_for('go'), os._exit(0)))
serve(listen())";
    let instance = run("--max-scale 1 --window 6s --stop-timeout 1h", script).await;
    let first = body(&instance, "/").await;
    instance.until_status("it stops", |status| status.pods("terminating") == 1).await.unwrap();
    let (second, ()) = tokio::join!(body(&instance, "/"), async {
        until_logged(&instance, "waiting=1").await;
        assert_eq!(instance.apps().len(), 1);
        std::fs::write(instance.file("go"), "").unwrap();
    });
    assert_ne!(first, second);
}
