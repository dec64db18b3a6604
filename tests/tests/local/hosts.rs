//! Broken log outputs, signals and PID 1.

use crate::support::{body, free_port, python, run, until_logged};
use rustix::process::Signal;
use std::io::Write;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use tests::support::local::client::Request;
use tests::support::local::instance::kill;
use tests::support::*;

/// One of the four programs, listening on loopback.
struct Daemon {
    process: Process,
    address: SocketAddr,
    _folder: tempfile::TempDir,
}

impl Daemon {
    /// Runs it by way of `wrapper`, with stdout and stderr on `output`.
    async fn start(name: &str, wrapper: &[&str], output: OwnedFd) -> Daemon {
        let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
        let (binary, arguments) = match name {
            "zeroscale" => (binaries::zeroscale(), format!("run --listen {port} --")),
            "autoscaler" => {
                (binaries::autoscaler(), format!("--admin-listen localhost:{port} --snapshots w --orders o"))
            }
            "activator" => (binaries::activator(), String::new()),
            _ => (binaries::queue_proxy(), String::new()),
        };
        let variables = format!(
            "ZEROSCALE_BIND=127.0.0.1 ZEROSCALE_STATS_LISTEN=127.0.0.1:0 ZEROSCALE_WEBSOCKET_LISTEN=127.0.0.1:0
             PROFILING_PORT=0 METRICS_PROMETHEUS_PORT=0 ZEROSCALE_HTTP_PORT={port} ZEROSCALE_HTTP2_PORT=0
             POD_NAME=a POD_IP=127.0.0.1 SYSTEM_NAMESPACE=n ZEROSCALE_PLATFORM=file:w ZEROSCALE_AUTOSCALER=127.0.0.1:9
             QUEUE_SERVING_PORT={port} QUEUE_SERVING_TLS_PORT=0 ZEROSCALE_ADMIN_PORT=0 ZEROSCALE_METRICS_PORT=0
             USER_PORT=9 CONTAINER_CONCURRENCY=0 REVISION_TIMEOUT_SECONDS=1 SERVING_NAMESPACE=n SERVING_REVISION=r
             SERVING_CONFIGURATION=c SERVING_POD=p SERVING_POD_IP=127.0.0.1 SERVING_LOGGING_CONFIG=
             SERVING_LOGGING_LEVEL= ZEROSCALE_DRAIN_SETTLE=10ms"
        );
        let mut command = Command::new("env");
        command.arg("--default-signal=HUP").args(variables.split_whitespace()).args(wrapper);
        command.arg(binary.unwrap()).args(arguments.split_whitespace());
        if name == "zeroscale" {
            command.args(python("serve(listen())"));
        }
        command.current_dir(folder.path()).env("XDG_RUNTIME_DIR", folder.path()).stdin(Stdio::null());
        let child = command.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
        let program = Daemon { process: child.into(), address: ([127, 0, 0, 1], port).into(), _folder: folder };
        wait_for(&format!("{name} responds"), async || program.status().await > 0).await.unwrap();
        program
    }

    async fn status(&self) -> u16 {
        Request::get("").send(self.address).await.unwrap_or_default().status
    }

    async fn exit_code_after(&self, signal: Signal) -> i32 {
        self.process.signal(signal);
        self.process.exit_code().await
    }
}

fn device(path: &str) -> OwnedFd {
    std::fs::File::create(path).unwrap().into()
}

#[tokio::test]
async fn every_program_serves_and_drains_on_hup_whatever_happens_to_its_log() {
    for name in ["zeroscale", "queue-proxy", "activator", "autoscaler"] {
        let (_unread, mut stalled) = std::io::pipe().unwrap();
        stalled.write_all(&vec![0; rustix::pipe::fcntl_getpipe_size(&stalled).unwrap()]).unwrap();
        let (_, closed) = std::io::pipe().unwrap();
        for (case, output) in [("stalled", stalled.into()), ("closed", closed.into()), ("full", device("/dev/full"))] {
            let program = Daemon::start(name, &[], output).await;
            assert_eq!(program.exit_code_after(Signal::HUP).await, 0, "{name}, {case}");
        }
    }
}

#[tokio::test]
async fn dropped_log_lines_are_counted() {
    let port = free_port();
    let _program = Daemon::start("activator", &[&format!("METRICS_PROMETHEUS_PORT={port}")], device("/dev/full")).await;
    let counted = async || {
        let page = Request::get("").path("/metrics").send(([127, 0, 0, 1], port).into()).await.unwrap().text;
        page.lines()
            .any(|line| line.strip_prefix("zeroscale_log_lines_dropped_total ").is_some_and(|count| count != "0"))
    };
    wait_for("dropped lines are counted", counted).await.unwrap();
}

#[tokio::test]
async fn hup_is_ignored_under_nohup() {
    let program = Daemon::start("zeroscale", &["nohup"], device("/dev/null")).await;
    program.process.signal(Signal::HUP);
    assert_eq!(program.status().await, 200);
    assert_eq!(program.exit_code_after(Signal::INT).await, 130);
}

#[tokio::test]
async fn hup_does_not_cut_a_drain_short() {
    let instance = run(
        "--shutdown-timeout 1h",
        "serve(listen(), lambda _: (200, print('working', flush=True) or wait_for('go')))",
    )
    .await;
    tokio::join!(body(&instance, "/"), async {
        until_logged(&instance, "working").await;
        instance.signal(Signal::TERM).unwrap();
        until_logged(&instance, "ending=").await;
        instance.signal(Signal::HUP).unwrap();
        std::fs::write(instance.file("go"), "").unwrap();
    });
    assert_eq!(instance.ended().await.unwrap().code, Some(0));
}

#[tokio::test]
async fn as_pid_1_zeroscale_reaps_children_that_it_did_not_start() {
    let unshare = ["unshare", "--map-root-user", "--pid", "--kill-child", "--mount-proc"];
    if !Command::new("env").args(unshare).arg("true").status().unwrap().success() {
        return tests::skip("cannot create a PID namespace");
    }
    let wrapper = [&unshare[..], &["sh", "-c", "sleep 600 & exec \"$@\"", "sh"]].concat();
    let program = Daemon::start("zeroscale", &wrapper, device("/dev/null")).await;
    let children = |pid: i32| -> Vec<i32> {
        let list = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
        list.split_whitespace().flat_map(str::parse).collect()
    };
    let init = children(program.process.pid())[0];
    let sleep = children(init)[0];
    kill(sleep, Signal::KILL).unwrap();
    wait_for("the zombie is reaped", async || !children(init).contains(&sleep)).await.unwrap();
    assert_eq!(program.status().await, 200);
}
