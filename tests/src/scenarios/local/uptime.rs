//! Months of use in minutes: pods start and stop, clients leave, and services are edited, removed and put back. Nothing
//! that a program holds may grow in the second half.

use super::idle::versions;
use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp, processes, status};
use crate::support::report::Report;
use crate::support::*;
use anyhow::Context;
use fastrand::Rng;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

/// These are always there, so none of their requests may fail.
const SERVICES: usize = 30;
/// These come and go.
const GUESTS: usize = 5;
const STEP: Duration = Duration::from_millis(100);
const STEPS_PER_EDIT: u64 = 30;
const STEPS_PER_SAMPLE: u64 = 20;

/// The size of one run.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub time: Duration,
    pub seed: u64,
}

/// The largest sample in each half, by the program and by what is counted.
#[derive(Default)]
struct Peaks(BTreeMap<(&'static str, Held), [u64; 2]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Held {
    AnonymousKib,
    Descriptors,
    Threads,
    Series,
    StateKib,
}

impl Held {
    /// What a peak may gain by chance, besides a tenth. A journal is up to twice its content.
    fn slack(self, first: u64) -> u64 {
        match self {
            Held::AnonymousKib => 1024,
            Held::Descriptors | Held::Series => 50,
            Held::Threads => 8,
            Held::StateKib => first / 2 + 64,
        }
    }
}

impl Peaks {
    fn sample(&mut self, half: usize, program: &'static str, pid: i32, page: &str, state: &Path) {
        let entries = |folder| std::fs::read_dir(format!("/proc/{pid}/{folder}")).map_or(0, Iterator::count) as u64;
        for (held, amount) in [
            (Held::AnonymousKib, processes::anonymous_bytes(pid).unwrap_or(0) >> 10),
            (Held::Descriptors, entries("fd")),
            (Held::Threads, entries("task")),
            (Held::Series, page.lines().filter(|line| line.starts_with("zeroscale_")).count() as u64),
            (Held::StateKib, versions(state).iter().map(|(_, bytes, _)| bytes).sum::<u64>() >> 10),
        ] {
            let peak = &mut self.0.entry((program, held)).or_default()[half];
            *peak = amount.max(*peak);
        }
    }
}

/// The autoscaler and an activator on the file platform. Its pods come and go as they are ordered, and share one sidecar.
struct Platform {
    files: PlatformFiles,
    _app: Process,
    sidecar: SidecarProcess,
    autoscaler: AutoscalerProcess,
    activator: ActivatorProcess,
}

impl Platform {
    fn start() -> anyhow::Result<Platform> {
        let files = PlatformFiles::with("", &[]);
        let autoscaler = AutoscalerProcess::start(&files, &["--state", &files.path("state/file")], &[]);
        let stats = format!("grpc://{}", autoscaler.port("stats"));
        let activator = ActivatorProcess::start(&files, &[("ZEROSCALE_AUTOSCALER", &stats)]);
        let (address, _app) = testapp::spawn(None, Duration::ZERO)?;
        Ok(Platform { files, _app, sidecar: SidecarProcess::start(address, &[]), autoscaler, activator })
    }

    /// Only the services that stay have a revision here, one for each version.
    fn publish(&self, versions: &[Option<u64>], step: u64) {
        let orders = snapshot_file::orders::read_orders(&self.files.orders).unwrap_or_default();
        let mut text = "revisions:\n".to_owned();
        for (number, version) in versions.iter().flatten().take(SERVICES).enumerate() {
            let name = format!("s{number}-{version}");
            let is_wanted = orders.iter().any(|order| *order.revision.name == name && order.wanted > 0);
            let pod = format!("{{name: {name}-{}, address: '{}'}}", step / 100, self.sidecar.main);
            let pods = if is_wanted { pod.as_str() } else { "" };
            let scale = "{window: 6s, grace: 1s}";
            text +=
                &format!("- {{name: default/{name}, hosts: [s{number}.localhost], scale: {scale}, pods: [{pods}]}}\n");
        }
        write_atomically(&self.files.snapshots, &(text + "...\n"));
    }
}

/// Runs it.
///
/// # Errors
/// When a program does not start or respond.
pub async fn run(Size { time, seed }: Size) -> anyhow::Result<Report> {
    let mut random = Rng::with_seed(seed);
    let app = TestApp::new("")?;
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("services.yaml");
    // By service; `None` while it is removed.
    let mut described = vec![Some(0); SERVICES + GUESTS];
    write_atomically(&file, &describe(&app, &described));
    let instance = Instance::up("", &file).await?;
    let platform = Platform::start()?;
    let admin = platform.autoscaler.port("admin");

    let mut peaks = Peaks::default();
    let mut requests = JoinSet::new();
    let mut leavers = JoinSet::new();
    let mut steps = interval(STEP);
    steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let began = Instant::now();
    for step in (1..).take_while(|_| began.elapsed() < time) {
        steps.tick().await;
        let host = format!("s{}.localhost", random.usize(..SERVICES));
        let address = instance.address;
        requests.spawn(async move {
            Request::get(step).body(100).send_to(&host, address).await.is_ok_and(|it| it.is_good())
        });
        let host = format!("s{}.localhost", random.usize(..described.len()));
        let to = if step % 10 == 0 { platform.activator.http } else { address };
        leavers.spawn(leave(Ipv4Addr::new(127, random.u8(1..), random.u8(..), 1), to, host));
        if step % 10 == 5 {
            let host = format!("s{}.localhost", random.usize(..SERVICES));
            let address = platform.activator.http;
            leavers.spawn(async move { Request::get(step).send_to(&host, address).await.map(drop) });
        }
        while leavers.try_join_next().is_some() {}
        if step % STEPS_PER_EDIT == 0 {
            let number = random.usize(..described.len());
            described[number] = (number < SERVICES || described[number].is_none()).then_some(step);
            write_atomically(&file, &describe(&app, &described));
        }
        if step % 5 == 0 {
            platform.publish(&described, step);
        }
        if step % STEPS_PER_SAMPLE == 0 {
            let half = usize::from(began.elapsed() > time / 2);
            let page = status::get(&instance.admin_socket(), "/metrics").await?;
            peaks.sample(half, "up", instance.pid(), &page, &instance.file("state"));
            peaks.sample(half, "reaper", instance.reaper().context("no reaper")?, "", Path::new(""));
            let state = platform.files.folder.path().join("state");
            peaks.sample(half, "autoscaler", platform.autoscaler.pid(), &get(admin, "/metrics", "").await, &state);
            let page = get(platform.activator.metrics, "/metrics", "").await;
            peaks.sample(half, "activator", platform.activator.pid(), &page, Path::new(""));
        }
    }

    let mut report = Report::default();
    let outcomes = requests.join_all().await;
    report.note("requests under up", outcomes.len());
    report.count("of them, failed", outcomes.iter().filter(|is_good| !**is_good).count(), 0);
    report.note("pods started under up", instance.output().matches("pod ready pod=").count());
    let log = platform.autoscaler.lines();
    report.count("invalid snapshots on files", log.iter().filter(|line| line.contains("invalid snapshot")).count(), 0);
    let wakes = platform.activator.lines().iter().filter(|line| line.contains("woke up")).count();
    report.holds("services have woken on files", wakes > 0, wakes);
    for ((program, held), [first, second]) in peaks.0.into_iter().filter(|(_, peaks)| *peaks != [0, 0]) {
        let limit = first + first / 10 + held.slack(first);
        report.at_most(format!("{program}: {held:?} in the second half, after {first}"), second, limit);
    }
    Ok(report)
}

fn describe(app: &TestApp, versions: &[Option<u64>]) -> String {
    let command = Vec::from_iter(app.command.iter().map(|word| word.to_string_lossy()));
    let entry = |version| json!({"command": command, "sleep-after": "1s", "environment": {"VERSION": version}});
    let present = versions.iter().enumerate().filter_map(|(number, version)| Some((number, (*version)?)));
    json!({"apps": Value::from_iter(present.map(|(number, version)| (format!("s{number}"), entry(version))))})
        .to_string()
}

/// A client that gives up before its response.
async fn leave(from: Ipv4Addr, to: SocketAddr, host: String) -> std::io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((from, 0).into())?;
    let mut stream = socket.connect(to).await?;
    stream.write_all(format!("GET /work/300 HTTP/1.1\r\nhost: {host}\r\n\r\n").as_bytes()).await?;
    tokio::time::sleep(STEP).await;
    Ok(())
}
