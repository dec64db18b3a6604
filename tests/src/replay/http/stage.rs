//! One row: an activator, its pods, and a client that speaks raw bytes.

use super::super::cases::latin;
use super::pod::Pod;
use super::row::{Row, Seen};
use crate::support::*;
use activator::config::{Cluster, Config};
use activator::stats::websocket::Reach;
use http_proxy::message::trust::Trust;
use model::compat::Compat;
use model::revision::{RevisionId, Timeouts};
use model::service::{Routes, ServiceSpec, Snapshot};
use policy::discovery::mesh::MeshMode;
use request_telemetry::{Component, Identity, Observer, Setup};
use runtime::net::fds::Budget;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// What NUL in a request stands for.
const PAUSE: Duration = Duration::from_millis(150);
/// How long an upgraded connection is watched, and how often a byte is sent.
const WATCHED: Duration = Duration::from_millis(2500);
const BYTE_EVERY: Duration = Duration::from_millis(100);
/// When a pod of a row comes that is without at first, in the default mode.
const POD_LATER: Duration = Duration::from_millis(1500);

/// Plays a row.
///
/// # Errors
/// When something beside the activator does not work.
pub(super) async fn play(row: &Row, mode: Compat) -> Result<Seen, String> {
    let stage = Stage::set(row, mode).await.map_err(words)?;
    let shutdown = stage.activator.shutdown.clone();
    let played = timeout(TIMEOUT, stage.play(row, mode)).await;
    shutdown.stop();
    played.map_err(|_| format!("nothing came of it within {TIMEOUT:?}"))?.map_err(words)
}

fn words(error: std::io::Error) -> String {
    error.to_string()
}

struct Stage {
    activator: TestActivator,
    pod: Pod,
    /// Where it listens, or would.
    pod_address: SocketAddr,
    /// Set while it does not.
    unborn: Option<TcpListener>,
    _reach: watch::Sender<Reach>,
}

impl Stage {
    async fn set(row: &Row, mode: Compat) -> std::io::Result<Stage> {
        let number = row.number();
        let (pod, pod_listener) = (Pod::of(row), TcpListener::bind("127.0.0.1:0").await?);
        let pod_address = pod_listener.local_addr()?;
        let unborn = match number {
            // Nothing listens at that address any more.
            48 => {
                drop(pod_listener);
                None
            }
            39 | 41..=43 => Some(pod_listener),
            _ => {
                pod.serve(pod_listener);
                None
            }
        };
        let activator = TestActivator::empty(Budget::unlimited(), |config| configure(config, row, mode)).await;
        let (reach, reached) = watch::channel(if number == 31 { Reach::NeverYet } else { Reach::Up });
        activator.reaches(reached);
        if matches!(number, 32..=34) {
            activator.terminate();
        }
        activator.apply(snapshot(unborn.is_none().then_some(pod_address), &REVISIONS)).await;
        Ok(Stage { activator, pod, pod_address, unborn, _reach: reach })
    }

    async fn play(mut self, row: &Row, mode: Compat) -> std::io::Result<Seen> {
        if row.kind == "upgrade_timer" {
            return self.upgraded(row, mode).await;
        }
        if matches!(row.number(), 59 | 60) {
            self.earlier().await?;
        }
        let began = Instant::now();
        let mut client = TcpStream::connect(self.activator.address).await?;
        let unborn = self.unborn.take();
        let later = self.later(row.number(), mode, unborn);
        let exchange = async {
            for (number, part) in row.request.split('\0').enumerate() {
                if number > 0 {
                    sleep(PAUSE).await;
                }
                client.write_all(part.as_bytes()).await?;
            }
            let mut end = began + row.reads_for().unwrap_or(NEVER);
            let mut awaited = "";
            if let Some(window) = row.reads_for()
                && row.is_untimed
            {
                until("the pod has the request", || !self.pod.received(self.pod_address).is_empty()).await;
                end = Instant::now() + window;
                awaited = row.last_bytes(mode);
            }
            read(&mut client, began, end, awaited).await
        };
        let (exchange, ()) = tokio::join!(exchange, later);
        let (response, first_byte, ended) = exchange?;
        // What the pod saw, it saw before it answered; but for bodies that are still on their way.
        let elapsed = began.elapsed();
        let pod_received = self.pod.received(self.pod_address);
        Ok(Seen { mode, is_untimed: row.is_untimed, response, first_byte, elapsed, ended, pod_received })
    }

    /// A request over the connection that the next one uses too.
    async fn earlier(&self) -> std::io::Result<()> {
        let mut client = TcpStream::connect(self.activator.address).await?;
        let request = "GET /a/b?q=1 HTTP/1.1\r\nHost: app.example.com\r\nConnection: close\r\n\
                       Knative-Serving-Revision: rev\r\nKnative-Serving-Namespace: ns\r\n\r\n";
        client.write_all(request.as_bytes()).await?;
        let _ = read(&mut client, Instant::now(), Instant::now() + NEVER, "").await?;
        Ok(())
    }

    /// What happens while the request waits.
    async fn later(&self, number: u32, mode: Compat, unborn: Option<TcpListener>) {
        if !matches!((number, mode), (41, _) | (42 | 43 | 48, Compat::Better))
            || poll(TIMEOUT, async || self.activator.held(), |held| *held > 0).await.is_err()
        {
            return;
        }
        if number == 41 {
            self.activator.apply(snapshot(None, &REVISIONS[1..])).await;
        } else if let Some(listener) = unborn {
            // Longer than the timeout, which must not count this wait.
            sleep(POD_LATER).await;
            self.pod.serve(listener);
            self.activator.apply(snapshot(Some(self.pod_address), &REVISIONS)).await;
        } else if let Ok(listener) = TcpListener::bind(self.pod_address).await {
            self.pod.serve(listener);
        }
    }

    /// Bytes both ways, until the connection ends or the watch does.
    async fn upgraded(&self, row: &Row, mode: Compat) -> std::io::Result<Seen> {
        let revision = match row.number() {
            61 => "short",
            62 => "idleshort",
            _ => "rev",
        };
        let mut client = TcpStream::connect(self.activator.address).await?;
        let request = format!(
            "GET /ws HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Knative-Serving-Revision: {revision}\r\nKnative-Serving-Namespace: ns\r\n\r\n"
        );
        client.write_all(request.as_bytes()).await?;
        let began = Instant::now();
        let (mut seen, mut first_byte) = (Vec::new(), None);
        let (mut reading, mut writing) = client.split();
        let bytes = async {
            loop {
                sleep(BYTE_EVERY).await;
                if writing.write_all(b".").await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        let echoes = async {
            while reading.read_buf(&mut seen).await.is_ok_and(|read| read > 0) {
                first_byte.get_or_insert_with(|| began.elapsed());
            }
        };
        let ended = tokio::select! {
            () = echoes => true,
            () = bytes => true,
            () = sleep(WATCHED) => false,
        };
        let (response, elapsed) = (latin::text(&seen), began.elapsed());
        let pod_received = self.pod.received(self.pod_address);
        Ok(Seen { mode, is_untimed: row.is_untimed, response, first_byte, elapsed, ended, pod_received })
    }
}

/// Reads until the connection ends, or until it is time and the input ends with `awaited`. Returns what came, when
/// its first byte did, and whether the connection ended.
async fn read(
    client: &mut TcpStream,
    began: Instant,
    until: Instant,
    awaited: &str,
) -> std::io::Result<(String, Option<Duration>, bool)> {
    let (mut seen, mut first_byte) = (Vec::new(), None);
    let ended = loop {
        let end = if seen.ends_with(awaited.as_bytes()) { until } else { began + NEVER };
        match timeout_at(end, client.read_buf(&mut seen)).await {
            Err(_) => break false,
            Ok(Ok(0) | Err(_)) => break true,
            Ok(Ok(_)) => _ = first_byte.get_or_insert_with(|| began.elapsed()),
        }
    };
    Ok((latin::text(&seen), first_byte, ended))
}

fn configure(config: &mut Config, row: &Row, mode: Compat) {
    config.trust = Trust::everybody();
    config.compat = mode;
    let mut cluster = Cluster::new("cluster.local", "127.0.0.1");
    cluster.probing.passthrough = row.passthrough_lb;
    // The recording has the pods' readiness from a stub.
    cluster.probing.mesh = if mode == Compat::Strict { MeshMode::Disabled } else { MeshMode::Auto };
    config.cluster = Some(cluster);
    if row.tracing != "none" {
        let observe = request_telemetry::Config {
            tracing: request_telemetry::config::Tracing::Unrecorded,
            ..request_telemetry::Config::default()
        };
        let who = Identity::default();
        let setup = Setup { component: Component::Activator, who, compat: mode, app: None };
        config.observer = Observer::start(observe, setup).0;
    }
    if row.number() == 39 {
        config.held_per_revision_max = 0;
    }
}

/// Names, and their limits in seconds: total, to the first byte, idle.
const REVISIONS: [(&str, u64, Option<u64>, Option<u64>); 4] = [
    ("rev", 300, None, None),
    ("short", 1, None, None),
    ("startshort", 10, Some(1), None),
    ("idleshort", 10, None, Some(1)),
];

fn snapshot(pod: Option<SocketAddr>, revisions: &[(&str, u64, Option<u64>, Option<u64>)]) -> Snapshot {
    let seconds = Duration::from_secs;
    let view = |&(name, total, first, idle): &(&str, u64, Option<u64>, Option<u64>)| {
        let timeouts = Timeouts {
            total: seconds(total),
            response_start: first.map(seconds),
            idle: idle.map(seconds),
            upgrade: Some(seconds(total)),
        };
        let pod = pod.map(|address| fixtures::pod(&format!("{name}-pod"), address));
        (RevisionId::new("ns", name), fixtures::view(ServiceSpec { timeouts, ..fixtures::spec(0) }, pod))
    };
    Snapshot { routes: Routes::default(), ..fixtures::snapshot(revisions.iter().map(view)) }
}
