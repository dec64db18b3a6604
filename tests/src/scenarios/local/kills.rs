//! `kill -9` of everything that can be killed, under load; and a long request
//! whose pod is to go.

use crate::support::local::client::{Request, Response};
use crate::support::local::instance::kill;
use crate::support::local::{Instance, TestApp};
use crate::support::report::{Report, show};
use crate::support::*;
use anyhow::Context;
use rustix::process::Signal;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;

/// From the kill to the last process.
const GONE: Duration = Duration::from_secs(1);

/// The app is killed with requests in its hands, and others held behind it.
pub async fn app(in_hands: usize, held: usize) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let app = TestApp::new("--work 400")?;
    let flags = format!("--window 6s --max-scale 1 --container-concurrency {in_hands}");
    let instance = Instance::start(&flags, &app.command).await?;
    let mut clients = JoinSet::new();
    let mut ask = |id: String| {
        let address = instance.address;
        let path = if id.starts_with("in-hands") { format!("/work/{}", NEVER.as_millis()) } else { "/".to_owned() };
        // With a body: one without, whose repetition does no harm, would be asked again.
        let request = Request::get(id.clone()).path(path).body(10);
        clients.spawn(async move { (id, request.send(address).await.unwrap_or_default()) });
    };
    (0..in_hands).for_each(|n| ask(format!("in-hands-{n}")));
    wait_for("the app has its hands full", async || app.journal().of("begin").count() == in_hands).await?;
    (0..held).for_each(|n| ask(format!("held-{n}")));
    instance.until_status("the others are held", |status| status.held() == held).await?;
    kill(instance.apps().first().context("an app runs")?.pid, Signal::KILL)?;
    let responses = clients.join_all().await;
    let of = |prefix: &'static str| {
        responses.iter().filter(move |response| response.0.starts_with(prefix)).map(|response| &response.1)
    };
    let is_told = |response: &&Response| response.status == 502 && response.reason() == Some("reset_before_answer");
    report.count(
        "app killed: 502 with a reason for those in its hands",
        of("in-hands").filter(is_told).count(),
        in_hands,
    );
    report.count("app killed: 200 for those held", of("held").filter(|response| response.is_good()).count(), held);
    report.count("app killed: starts", app.journal().of("exec").count(), 2);
    let seen = app.journal();
    let twice = seen.of("begin").filter(|begin| seen.of("begin").filter(|other| other.id == begin.id).count() > 1);
    report.count("app killed: requests that it saw twice", twice.count(), 0);
    Ok(report)
}

/// `zeroscale` itself is killed under load.
pub async fn zeroscale() -> anyhow::Result<Report> {
    let mut report = Report::default();
    // A daemon, and nothing that hears TERM: only KILL gets rid of these.
    let app = TestApp::deaf("--work 20 --daemon")?;
    let flags = "--window 6s --stop-timeout 200ms --container-concurrency 1 --max-scale 3";
    let instance = Instance::start(flags, &app.command).await?;
    let load = Load::on(instance.address, 12);
    let daemons = || app.journal().of("daemon").count();
    wait_for("three pods are there", async || daemons() >= 3 && app.journal().of("open").count() >= 3).await?;
    let ports = ports_of(&instance, &app).await?;
    instance.signal(Signal::KILL)?;
    let ended = instance.ended().await?;
    report.holds("zeroscale killed: by the signal", ended.code.is_none(), format!("{:?}", ended.code));
    let gone = instance.until_nothing_is_left().await?;
    report.time("zeroscale killed: no process left after", gone, GONE);
    load.finish().await;
    report.count("zeroscale killed: ports that are not free", taken(&ports), 0);
    let next = Instance::listen(flags, &app.command, &instance.address.to_string()).await?;
    let response = Request::get("next").send(next.address).await?;
    report.holds("zeroscale killed: a new start at the same address serves", response.is_good(), response.status);
    Ok(report)
}

/// The reaper is killed under load; `zeroscale` lives on.
pub async fn reaper() -> anyhow::Result<Report> {
    let mut report = Report::default();
    let app = TestApp::deaf("--work 20 --daemon")?;
    let flags = "--window 6s --stop-timeout 300ms --container-concurrency 1 --max-scale 3";
    let instance = Instance::start(flags, &app.command).await?;
    let load = Load::on(instance.address, 12);
    let daemons = || app.journal().of("daemon").count();
    wait_for("three pods are there", async || daemons() >= 3 && app.journal().of("open").count() >= 3).await?;
    let reaper = instance.reaper().context("a reaper runs")?;
    let before: Vec<i32> = instance.apps().iter().map(|process| process.pid).collect();
    kill(reaper, Signal::KILL)?;
    let left = || instance.processes().into_iter().filter(|process| before.contains(&process.pid)).count();
    let gone = wait_for("what it guarded is gone", async || left() == 0).await?;
    report.time("reaper killed: no process of before left after", gone, GONE);
    let back = wait_for("another reaper is there", async || instance.reaper().is_some_and(|pid| pid != reaper)).await?;
    report.note("reaper killed: another one after", show(back));
    let response = Request::get("next").send(instance.address).await?;
    report.holds("reaper killed: the next request is served", response.is_good(), response.status);
    let responses = load.finish().await;
    let told = |response: &Response| response.status == 502 && response.reason().is_some();
    let lost = |response: &&Response| !(response.is_good() || told(response));
    report.count(
        "reaper killed: answers that are neither 200 nor 502 with a reason",
        responses.iter().filter(lost).count(),
        0,
    );
    instance.until_zero().await?;
    Ok(report)
}

/// An app whose responses end once the file `go` exists. Until then `/stream` sends pieces, and `/work` nothing.
const UNTIL_GO: &str = r"
import http.server, os, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        unsent = b'HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n'
        while not os.path.exists(os.environ['XDG_RUNTIME_DIR'] + '/go'):
            if self.path == '/stream':
                self.wfile.write(unsent + b'5\r\npiece\r\n')
                unsent = b''
            time.sleep(0.1)
        self.wfile.write(unsent + b'0\r\n\r\n')
http.server.ThreadingHTTPServer(('127.0.0.1', int(os.environ['PORT'])), Handler).serve_forever()";

/// Requests go on for `time` after their pods are to be scaled down: one that is silent
/// until its end, and one that streams.
pub async fn long_requests(time: Duration) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let (silent, streaming) = tokio::try_join!(long_request("work", time), long_request("stream", time))?;
    report.rows.extend(silent.rows.into_iter().chain(streaming.rows));
    Ok(report)
}

async fn long_request(kind: &str, time: Duration) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let command = ["python3", "-c", UNTIL_GO].map(OsString::from);
    // One request in a minute is no load by this metric: the pod is not wanted.
    let instance = Instance::start("--window 6s --metric rps --target 1 --max-scale 10", &command).await?;
    let ask = Request::get(kind).path(format!("/{kind}"));
    let address = instance.address;
    let request = tokio::spawn(async move { ask.send_without_timeout("app.localhost", address).await });
    instance.until_status("its pod is to go", |status| status.pods("terminating") == 1).await?;
    tokio::time::sleep(time).await;
    report.holds(format!("/{kind}: it goes on although its pod is to go"), !request.is_finished(), show(time));
    std::fs::write(instance.file("go"), "")?;
    let response = tokio::time::timeout(TIMEOUT, request).await???;
    report.holds(format!("/{kind}: it ends whole, with 200"), response.is_good(), response.status);
    report.note(format!("/{kind}: at zero after its end"), show(instance.until_zero().await?));
    Ok(report)
}

/// Clients that ask again and again, each on its own.
struct Load {
    stop: Arc<AtomicBool>,
    clients: JoinSet<Vec<Response>>,
}

impl Load {
    fn on(address: SocketAddr, clients: usize) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let mut set = JoinSet::new();
        for client in 0..clients {
            let stop = stop.clone();
            set.spawn(async move {
                let mut responses = Vec::new();
                while !stop.load(Ordering::Relaxed) {
                    match Request::get(format!("load-{client}")).send(address).await {
                        Ok(response) => responses.push(response),
                        // Nobody listens any more.
                        Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
                    }
                }
                responses
            });
        }
        Load { stop, clients: set }
    }

    async fn finish(self) -> Vec<Response> {
        self.stop.store(true, Ordering::Relaxed);
        self.clients.join_all().await.into_iter().flatten().collect()
    }
}

/// The ports that the instance, its sidecars and its apps listen on.
async fn ports_of(instance: &Instance, app: &TestApp) -> anyhow::Result<Vec<SocketAddr>> {
    let status = instance.status().await?;
    let pods = status.revisions.iter().flat_map(|revision| &revision.pods);
    let sidecars = pods.filter(|pod| pod.phase == "ready").filter_map(|pod| pod.address.parse().ok());
    let seen = app.journal();
    let apps = seen.of("open").filter_map(|open| Some((Ipv4Addr::LOCALHOST, open.id.parse().ok()?).into()));
    Ok(sidecars.chain(apps).chain([instance.address]).collect())
}

/// Those that cannot be listened on now.
fn taken(ports: &[SocketAddr]) -> usize {
    ports.iter().filter(|port| TcpListener::bind(port).is_err()).count()
}
