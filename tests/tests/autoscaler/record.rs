//! Recording the autoscaler across scrapes, pushed stats, snapshot changes and a restart.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Instant;
use tests::scenarios::scraped::pods::{Pods, well};
use tests::support::websocket::{BINARY, Socket};
use tests::support::*;

/// 5 requests at an activator, of `default/rev`.
const STAT: &[u8] = b"\x0a\x1e\x0a\x07default\x12\x03rev\x1a\x0e\x0a\x03act\x11\0\0\0\0\0\0\x14\x40";

fn explain(arguments: &[&str]) -> (Option<i32>, String) {
    let Output { status, stdout, stderr } =
        Command::new(binaries::zeroscale().unwrap()).arg("explain").args(arguments).output().unwrap();
    (status.code(), String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned())
}

fn text(folder: &Path) -> String {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    entries.map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect()
}

#[tokio::test]
async fn a_recording_of_the_program_is_decided_alike_before_and_after_a_restart() {
    let files = PlatformFiles::default();
    let (state, schedules) = (files.path("state.json"), files.path("schedules.json"));
    // Together they cover every day of the year.
    let floors = [("1 1", "31 12"), ("1 7", "30 6")].map(|(from, to)| {
        let (from, to) = (format!("0 0 {from} *"), format!("0 0 {to} *"));
        serde_json::json!({"revision": "default/rev", "from": from, "to": to, "zone": "Europe/Berlin", "pods": 9})
    });
    std::fs::write(&schedules, serde_json::json!({"schedules": floors}).to_string()).unwrap();
    let pods = Pods::start();
    pods.carry(3.0);
    let both = [("well-0", (well(0), 8012).into(), "ready"), ("well-1", (well(1), 8012).into(), "ready")];
    let (short, target) = ("  containerConcurrency: 10\n", "  scale: {window: 6s, target: 2}\n");
    files.publish(short, &both[..1]);
    let flags = ["--state", &state, "--schedules", &schedules];
    for round in 0..2 {
        let autoscaler = AutoscalerProcess::start(&files, &flags, &[("ZEROSCALE_SCRAPE_PORT", &pods.port.to_string())]);
        let (admin, websockets) = (autoscaler.port("admin"), autoscaler.port("websockets"));
        let folder = files.folder.path().join(format!("recording-{round}"));
        let (admin, out) = (admin.to_string(), folder.to_str().unwrap());
        let arguments = ["record", "--admin", &admin, "--out", out];
        let recorder = Process::spawn(Command::new(binaries::zeroscale().unwrap()).args(arguments).env_clear());
        let mut socket = Socket::open(websockets, "/").await.unwrap();
        wait_for("pods are asked", async || text(&folder).contains("service-scraper")).await.unwrap();
        socket.writer.send(BINARY, STAT).await.unwrap();
        wait_for("the activator is heard", async || text(&folder).contains("\"pod\":\"act\"")).await.unwrap();
        let more = if round == 0 { [short, target].concat() } else { short.to_owned() };
        files.publish(&more, &both);
        wait_for("the snapshot is followed", async || text(&folder).contains("\"got\":{\"view\"")).await.unwrap();
        wait_for("some decisions are made", async || text(&folder).matches("\"got\":\"due\"").count() > 3)
            .await
            .unwrap();

        drop(socket);
        let began = Instant::now();
        autoscaler.assert_stops().await;
        let (code, said) = (recorder.exit_code().await, recorder.lines());
        assert_eq!(code, 0, "{said:#?}");
        assert!(said.iter().any(|line| line.contains("no gaps")), "{said:#?}");
        println!("both ended after {:?}", began.elapsed());
        let (code, shown) = explain(&[out]);
        assert_eq!(code, Some(0), "{round}: {shown}");
        assert!(shown.contains("none differs") && shown.contains("override"), "{round}: {shown}");
        // Above the floor of the schedule, which stands in each of them.
        let (code, shown) = explain(&[out, "--set", "min-scale=12"]);
        assert_eq!(code, Some(1), "{round}: {shown}");
    }
}
