//! Connections that last: what ends them, and what does not.

use super::stateful::*;
use super::*;
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Longer than a busy machine keeps a process from running.
const PROGRESS: Duration = Duration::from_secs(2);
/// The activator's timeout is a second later than the sidecar's.
const OUTLASTING: Duration = Duration::from_secs(5);
/// More than the kernel's buffers take.
const LARGE: usize = 48 << 20;

/// `TE` makes the proxy rewrite the hop-by-hop headers.
const PATHS: [&str; 2] = ["connection: close\r\n", "connection: close\r\nte: trailers\r\n"];

#[tokio::test]
async fn only_a_request_without_progress_is_cut() {
    let file = File::with(yaml(&[&app("web", "", &format!("progress-timeout={PROGRESS:?}"))]));
    let instance = file.up("").await;
    let ticks = OUTLASTING.as_millis() as usize / 100;
    // These leave pooled connections.
    let warming: JoinSet<_> = (0..8).map(|_| post(instance.address, "web", "/work/300")).collect();
    warming.join_all().await;
    let upload = async {
        let head =
            format!("POST / HTTP/1.1\r\nhost: web.localhost\r\nconnection: close\r\ncontent-length: {ticks}\r\n\r\n");
        let mut client = send(instance.address, &head).await;
        for _ in 0..ticks {
            tokio::time::sleep(Duration::from_millis(100)).await;
            client.write_all(b"x").await.unwrap();
        }
        assert!(rest(client).await.starts_with(b"HTTP/1.1 200"));
    };
    let stream_that_stalls = async |headers| {
        let body = rest(begin(&instance, &format!("/stream/{ticks}"), headers).await).await;
        assert_eq!(body.iter().filter(|byte| **byte == b'.').count(), ticks);
        assert!(!body.ends_with(b"0\r\n\r\n"), "a response that was cut does not look complete");
    };
    let slow_reader = async |headers| {
        let client = begin(&instance, &format!("/bytes/{LARGE}"), headers).await;
        tokio::time::sleep(OUTLASTING).await;
        assert_eq!(rest(client).await.len(), LARGE);
    };
    let silent_socket = async {
        let mut tab = websocket(&instance).await;
        tokio::time::sleep(OUTLASTING).await;
        assert!(echoes(&mut tab, TEXT).await);
    };
    tokio::join!(
        upload,
        stream_that_stalls(PATHS[0]),
        stream_that_stalls(PATHS[1]),
        slow_reader(PATHS[0]),
        slow_reader(PATHS[1]),
        silent_socket,
    );
    assert_eq!(post(instance.address, "web", "/wait").await.reason(), Some("idle_timeout"));
}

#[tokio::test]
async fn a_request_timeout_ends_a_stream_and_a_socket_that_make_progress() {
    let file = File::with(yaml(&[&app("web", "", "")]));
    let instance = file.up("--timeout 2s").await;
    let tab = websocket(&instance).await;
    let stream = begin(&instance, "/stream/100000", PATHS[0]).await;
    assert!(!rest(stream).await.ends_with(b"0\r\n\r\n"));
    assert_eq!(rest(tab).await, GOING_AWAY);
}

#[tokio::test]
async fn the_access_log_has_the_whole_length_of_a_connection_however_it_ends() {
    for ending in ["the client leaves", "the pod stops", "zeroscale stops"] {
        let file = File::with(yaml(&[&app("web", "", "")]));
        let instance = file.up("--access-log --stop-timeout 1s").await;
        let logged = |path: &str| {
            let output = instance.output();
            let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            Vec::from_iter(lines.filter(|line| line["path"] == path))
        };
        let connections = [
            ("/socket", 101, websocket(&instance).await),
            ("/stream/100000", 200, begin(&instance, "/stream/100000", "accept: text/event-stream\r\n").await),
        ];
        let opened = Instant::now();
        post(instance.address, "web", "/work/300").await;
        wait_for("a later request is logged", async || !logged("/work/300").is_empty()).await.unwrap();
        assert!(connections.iter().all(|(path, ..)| logged(path).is_empty()), "{}", instance.output());
        let least = opened.elapsed().as_millis() as f64;
        let expected = connections.each_ref().map(|(path, status, _)| (*path, *status));
        match ending {
            "the client leaves" => drop(connections),
            "the pod stops" => drop(output(&instance, "sleep --force web").await),
            _ => instance.signal(Signal::TERM).unwrap(),
        }
        for (path, status) in expected {
            wait_for(&format!("{path} is logged when {ending}"), async || !logged(path).is_empty()).await.unwrap();
            let [line] = &logged(path)[..] else { panic!("{}", instance.output()) };
            assert!(line["status"] == status && line["duration_ms"].as_f64() >= Some(least), "{ending}: {line}");
            assert!(status != 101 || line["aborted"].is_null(), "{ending}: {line}");
        }
    }
}

#[tokio::test]
async fn sleep_says_what_it_waits_for_and_can_be_forced() {
    let file = File::with(yaml(&[&app("web", "", "")]));
    let instance = file.up("").await;
    let tab = websocket(&instance).await;
    let slow = tokio::spawn(post(instance.address, "web", "/wait"));
    wait_for("the request has begun", async || !noted(&instance, "waiting").is_empty()).await.unwrap();
    let mut patient = zeroscale(["sleep", "web"]).unwrap();
    patient.env("XDG_RUNTIME_DIR", instance.file("")).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut patient = patient.spawn().unwrap();
    let line = BufReader::new(patient.stderr.as_mut().unwrap()).lines().next().unwrap().unwrap();
    assert!(
        line.contains("waiting for 1 request and 1 WebSocket or event stream") && line.contains("--force"),
        "{line}"
    );

    assert_eq!(output(&instance, "sleep --force web").await, "web is asleep\n");
    assert_eq!(rest(tab).await, GOING_AWAY);
    assert!(!slow.await.unwrap().is_good() && patient.wait().unwrap().success());
}

#[tokio::test]
async fn a_restart_ends_an_event_source_once_the_running_requests_have_finished() {
    let file = File::with(yaml(&[&app("web", "", "max-scale=1")]));
    let instance = file.up("--stop-timeout 1s").await;
    let old = pid(&instance, "web").await;
    let mut events = begin(&instance, "/stream/100000", "accept: text/event-stream\r\n").await;
    let running = tokio::spawn(post(instance.address, "web", "/wait"));
    wait_for("the request has begun", async || !noted(&instance, "waiting").is_empty()).await.unwrap();
    tokio::join!(output(&instance, "restart web"), async {
        until_status_has(&instance, "1 terminating").await;
        let held = tokio::spawn(post(instance.address, "web", "/"));
        instance.until_status("one is held", |status| status.held() == 1).await.unwrap();
        events.read_exact(&mut [0; 120]).await.unwrap();
        create(&instance, "go");
        assert!(running.await.unwrap().text.ends_with(&format!("{old} ")) && held.await.unwrap().is_good());
    });
    rest(events).await;
}

#[tokio::test]
async fn a_restart_lets_an_event_stream_deliver_its_result_within_the_stop_timeout() {
    let file = File::with(yaml(&[&app("web", "", "max-scale=1")]));
    let instance = file.up("--stop-timeout 1h").await;
    let mut events = begin(&instance, "/stream/0", "accept: text/event-stream\r\n").await;
    let tab = websocket(&instance).await;
    tokio::join!(output(&instance, "restart web"), async {
        assert_eq!(rest(tab).await, GOING_AWAY);
        // The sidecar gets the time to cut the stream, which it must not use.
        tokio::time::sleep(Duration::from_millis(1500)).await;
        create(&instance, "go");
        assert!(read_until(&mut events, "0\r\n\r\n").await.contains('!'));
    });
}

#[tokio::test]
async fn another_service_does_not_wait_for_the_grace_of_an_event_stream() {
    let file = File::with(yaml(&[&app("web", "", ""), &app("other", "", "")]));
    let instance = file.up("--max-pods 1 --stop-timeout 1h --wait-limit 1h").await;
    let events = begin(&instance, "/stream/0", "accept: text/event-stream\r\n").await;
    tokio::join!(output(&instance, "sleep web"), pid(&instance, "other"), rest(events));
}

#[tokio::test]
async fn a_service_at_max_pods_gets_its_turn_although_the_other_is_never_idle() {
    let file = File::with(yaml(&[&app("web", "LOCK=gpu", ""), &app("other", "LOCK=gpu", "")]));
    let instance = file.up("--max-pods 1 --wait-limit 1h").await;
    pid(&instance, "web").await;
    let load = Load::on(instance.address, "web");
    pid(&instance, "other").await;
    load.finish().await;
    assert_eq!(noted(&instance, "clashes"), [""; 0]);
}
