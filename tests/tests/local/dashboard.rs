//! `zeroscale ui`: its page in Chromium, its guards, and standalone components as its sources.

use serde_json::{Value, json};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tests::support::host::Host;
use tests::support::local::instance::run_to_end;
use tests::support::*;

/// A viewer keeps its place for 5 s after its last request, by a clock that counts milliseconds.
const LEASE: Duration = Duration::from_millis(4990);

/// Runs one of the Playwright scripts in `crates/tools/dashboard/web/test/`.
fn in_chromium(script: &str) {
    let missing = ["chromium", "npm"].into_iter().find(|name| Command::new(name).arg("--version").output().is_err());
    if let Some(name) = missing {
        return tests::skip(&format!("{name} is not installed"));
    }
    let programs = [binaries::zeroscale().unwrap(), binaries::testapp().unwrap()];
    let run = concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/tools/dashboard/web/run");
    // The output is not captured, so the measured times appear in CI's log.
    assert!(Command::new(run).args(["test", script]).args(programs).status().unwrap().success());
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_page_follows_services_under_load() {
    in_chromium("live");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_page_shows_a_workers_trigger_and_links_to_services() {
    in_chromium("worker");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_page_names_what_a_wake_up_waits_for() {
    in_chromium("needs");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_page_explains_a_stuck_start_and_clips_no_address() {
    in_chromium("starts");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_page_is_usable_with_1000_services_and_stalled_viewers() {
    in_chromium("scale");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_page_status_and_why_agree_on_each_state_of_a_broken_service() {
    in_chromium("broken");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_an_instance_is_lost_until_it_returns() {
    in_chromium("outage");
}

#[test]
#[ignore = "needs Chromium"]
fn in_chromium_the_list_keeps_its_view_in_its_address() {
    in_chromium("address");
}

/// A command that serves the dashboard, with a private folder for admin sockets and programs.
struct Ui {
    process: Process,
    address: SocketAddr,
    token: String,
    folder: TempDir,
}

impl Ui {
    async fn start(arguments: &[&str]) -> Ui {
        let folder = tempfile::tempdir().unwrap();
        let opener = folder.path().join("xdg-open");
        std::fs::write(&opener, "#!/bin/sh\necho \"$1\" > \"$XDG_RUNTIME_DIR/opened\"\n").unwrap();
        std::fs::set_permissions(&opener, std::fs::Permissions::from_mode(0o700)).unwrap();
        let path = folder.path().to_str().unwrap();
        let variables = [("XDG_RUNTIME_DIR", path), ("PATH", path)];
        let process =
            Process::spawn(Command::new(binaries::zeroscale().unwrap()).args(arguments).env_clear().envs(variables));
        process.logged("zeroscale: dashboard at http://127.0.0.1:").await;
        let line = process.lines().into_iter().find_map(|line| Some(line.split_once("http://")?.1.to_owned())).unwrap();
        let (address, token) = line.trim().split_once("/?token=").unwrap();
        Ui { process, address: address.parse().unwrap(), token: token.to_owned(), folder }
    }

    async fn updates(&self, query: &str) -> String {
        request(self.address, &format!("GET /api/updates?token={}&{query}", self.token), "localhost").await
    }

    /// Waits for an update that `holds`.
    async fn update_with(&self, what: &str, query: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let mut update = json!({"version": 0});
        let waited = wait_for(what, async || {
            let response = self.updates(&format!("{query}&after={}", update["version"])).await;
            update = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
            holds(&update)
        });
        waited.await.unwrap_or_else(|error| panic!("{error}: {update}"));
        update
    }
}

async fn request(address: SocketAddr, line: &str, host: &str) -> String {
    let request = format!("{line} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
    exchange(address, &request).await
}

#[track_caller]
fn assert_rejected(response: &str, status: u16, reason: &str) {
    assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    assert!(response.contains(&format!("x-zeroscale-reason: {reason}\r\n")), "{response}");
    let page = format!("{}/../docs/reasons/{reason}.md", env!("CARGO_MANIFEST_DIR"));
    assert!(std::fs::exists(&page).unwrap(), "{page} is missing");
}

#[tokio::test]
async fn every_route_needs_the_token_and_a_loopback_host() {
    let ui = Ui::start(&["ui"]).await;
    let token = &ui.token;
    assert_ne!(*token, Ui::start(&["ui"]).await.token);
    for path in ["/", "/app.js", "/app.css", "/licenses.txt", "/api/updates"] {
        for query in ["", "?token=", &format!("?token={}", &token[1..]), &format!("?token={token}0")] {
            assert_rejected(&request(ui.address, &format!("GET {path}{query}"), "localhost").await, 403, "bad_token");
        }
        let line = format!("GET {path}?token={token}");
        for host in ["", "shop.example", "localhost.shop.example", "shop.example@localhost", "localhost\r\nhost: a"] {
            assert_rejected(&request(ui.address, &line, host).await, 403, "forbidden_host");
        }
        for host in [&ui.address.to_string(), "LOCALHOST:9000", "[::1]:9000"] {
            let response = request(ui.address, &line, host).await;
            assert!(response.starts_with("HTTP/1.1 200 "), "{response}");
            assert!(response.contains("content-security-policy: default-src 'none';"), "{response}");
            assert!(response.contains("referrer-policy: no-referrer\r\n"), "{response}");
        }
    }
    assert_rejected(&request(ui.address, &format!("POST /?token={token}"), "localhost").await, 405, "malformed");
    assert_rejected(&request(ui.address, &format!("GET /a?token={token}"), "localhost").await, 404, "no_route");
    ui.process.assert_stops().await;
}

#[tokio::test]
async fn viewers_beyond_the_limit_are_rejected_until_others_leave() {
    let ui = Ui::start(&["ui"]).await;
    let began = Instant::now();
    for viewer in 0..32 {
        assert!(ui.updates(&format!("viewer={viewer}")).await.starts_with("HTTP/1.1 200 "));
    }
    let late = ui.updates("viewer=late").await;
    if began.elapsed() < LEASE {
        assert_rejected(&late, 503, "viewers_full");
    }
    wait_for("a place", async || ui.updates("viewer=late").await.starts_with("HTTP/1.1 200 ")).await.unwrap();
    assert!(began.elapsed() >= LEASE, "{:?}", began.elapsed());
}

#[tokio::test]
async fn it_listens_only_on_loopback() {
    let ended = run_to_end(&["ui", "--listen", ":0"]).await.unwrap();
    assert!(ended.code == Some(64) && ended.stderr.contains("not a loopback address"), "{ended:?}");
}

#[tokio::test]
async fn the_demo_opens_its_dashboard_and_goes_on_after_the_load() {
    let ui = Ui::start(&["demo", "--ui", "--open", "--load", "1s"]).await;
    let opened = async || std::fs::read_to_string(ui.folder.path().join("opened")).unwrap_or_default();
    let argument = poll(TIMEOUT, opened, |line| line.ends_with('\n')).await.unwrap();
    let page = std::path::Path::new(argument.trim_end());
    assert!(std::fs::read_to_string(page).unwrap().contains(&format!("url=http://{}/?token={}", ui.address, ui.token)));
    assert!(!argument.contains(&ui.token) && page.metadata().unwrap().permissions().mode() & 0o077 == 0);
    let update = ui.update_with("a pod", "", |update| update["data"][0]["ready"].as_u64() > Some(0)).await;
    ui.process.logged("completed, 0 lost; pods 0 -> ").await;
    let service = format!("service={}", update["data"][0]["id"].as_str().unwrap());
    ui.update_with("a second round", &service, |update| update["data"]["cold_start_count"] == 2).await;
    ui.process.assert_stops().await;
}

/// The same responses and the same kept connections as in a cluster, without the port forward.
#[tokio::test]
async fn an_autoscaler_and_two_activators_add_up_and_each_loss_shows() {
    binaries::queue_proxy().and_then(|_| binaries::testapp()).unwrap();
    let files = PlatformFiles::default();
    let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
    let (stats, admin) = (autoscaler.port("stats"), autoscaler.port("admin"));
    let _host = Host::start(&files, "  service: web\n  scale: {max: 1}\n", Duration::ZERO, &[]);
    let first = ActivatorProcess::reporting(&files, "activator-1", stats).await;
    let second = ActivatorProcess::reporting(&files, "activator-2", stats).await;
    let sources = [admin, first.metrics, second.metrics];
    let sources = sources.map(|address| format!("--admin={address}"));
    let ui = Ui::start(&["ui", &sources[0], &sources[1], &sources[2]]).await;
    let service = async |what, holds: fn(&Value) -> bool| {
        ui.update_with(what, "service=default/web", |update| holds(&update["data"])).await
    };
    service("zero", |web| web["state"] == "asleep" && web["held"] == 0).await;

    let doors = [first.http, second.http];
    assert!(request(doors[0], "GET /", "web").await.starts_with("HTTP/1.1 200 "));
    let slow = "GET /work/3600000 HTTP/1.1\r\nhost: web\r\n\r\n";
    let _requests = [send(doors[0], slow).await, send(doors[1], slow).await];
    let both = service("both requests", |web| {
        web["ready"] == 1 && web["in_flight"] == 2.0 && web["rate"].as_f64() > Some(0.0)
    })
    .await;
    assert_eq!(both["data"]["in_flight_is_average"], false);
    assert!(both["data"]["cold_starts"][0]["phase_seconds"]["start"].is_f64(), "{both}");

    drop((first, second));
    let lost = service("no activator", |web| web["held"].is_null() && web["rejections"].is_null()).await;
    let failed = lost["sources"].as_array().unwrap().iter().filter(|source| source["error"].is_string());
    assert_eq!(failed.map(|source| &source["kind"]).collect::<Vec<_>>(), ["activator"; 2]);
    drop(autoscaler);
    service("no autoscaler", |web| web["state"] == "unknown" && web["ready"].is_null()).await;
}
