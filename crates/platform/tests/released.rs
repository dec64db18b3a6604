//! Both platforms, as a program written against a release uses them.

use platform::file::{self, Source, read_orders};
use platform::process::{self, Config, Extras, Links, Options, Readiness, ReaperCommand, Seat, SeatRequest, Service};
use policy::moment::Moment;
use policy::revision::{RevisionId, RevisionSpec};
use policy::world::{Order, Path, PodPhase, Routes, Snapshot};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The guard against hanging.
const TIMEOUT: Duration = Duration::from_secs(60);

const FILE: &str = "revisions:
- name: default/web
  hosts: [web.example]
  containerConcurrency: 2
  pods:
  - {name: a, address: '127.0.0.1:1'}
  - {name: b, address: '127.0.0.1:2', phase: starting}
...
";

fn id(name: &str) -> RevisionId {
    RevisionId::new("default", name)
}

fn order(name: &str, wanted: u32) -> Order {
    Order { revision: id(name), wanted, path: Path::Activator, reason: "a test", go_first: Vec::new() }
}

fn phases(snapshot: &Snapshot, name: &str) -> Option<Vec<PodPhase>> {
    Some(snapshot.revisions.get(&id(name))?.pods.iter().map(|pod| pod.phase).collect())
}

async fn until_phases(world: &mut watch::Receiver<Arc<Snapshot>>, name: &str, expected: &[PodPhase]) -> Arc<Snapshot> {
    let seen = world.wait_for(|snapshot| phases(snapshot, name).as_deref() == Some(expected));
    timeout(TIMEOUT, seen).await.expect("the pods reach their phases").unwrap().clone()
}

fn source(folder: &TempDir, text: &str) -> Source {
    let path = folder.path().join("world.yaml");
    std::fs::write(&path, text).unwrap();
    Source { path, now: || Moment::MIN }
}

#[tokio::test]
async fn a_snapshot_file_is_followed_until_the_shutdown() {
    let folder = TempDir::new().unwrap();
    let shutdown = CancellationToken::new();
    let mut snapshots = file::snapshots(source(&folder, FILE), shutdown.clone());
    let first = until_phases(&mut snapshots.world, "web", &[PodPhase::Ready, PodPhase::Starting]).await;
    let spec = &first.revisions[&id("web")].spec;
    assert_eq!(spec.container_concurrency, 2);
    assert_eq!(first.routes.hosts["web.example"], id("web"));

    source(&folder, &FILE.replace("starting", "terminating"));
    let second = until_phases(&mut snapshots.world, "web", &[PodPhase::Ready, PodPhase::Terminating]).await;
    assert!(Arc::ptr_eq(spec, &second.revisions[&id("web")].spec), "an unchanged spec keeps its pointer");

    source(&folder, "colour: red\n...\n");
    timeout(TIMEOUT, snapshots.health.wait_for(|health| health.fault.is_some())).await.unwrap().unwrap();
    shutdown.cancel();
    timeout(TIMEOUT, snapshots.ended).await.unwrap().unwrap();
}

#[tokio::test]
async fn routes_follow_the_snapshot_that_has_their_revisions() {
    let folder = TempDir::new().unwrap();
    let (snapshots, mut routes) = file::snapshots_and_routes(source(&folder, FILE), std::future::pending());
    timeout(TIMEOUT, routes.wait_for(|routes| routes.version > 0)).await.unwrap().unwrap();
    assert!(snapshots.world.borrow().revisions.contains_key(&id("web")));
}

#[tokio::test]
async fn orders_are_written_and_pruned() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("orders.yaml");
    let written = || Vec::from_iter(read_orders(&path).unwrap().into_iter().map(|it| (it.revision, it.wanted)));

    let (orders, ended) = file::orders(path.clone(), CancellationToken::new());
    orders.send(order("deleted", 1)).await.unwrap();
    drop(orders);
    ended.await.unwrap();
    assert_eq!(written(), [(id("deleted"), 1)]);

    let mut snapshots = file::snapshots(source(&folder, FILE), CancellationToken::new());
    timeout(TIMEOUT, snapshots.world.wait_for(|snapshot| snapshot.version > 0)).await.unwrap().unwrap();
    let (orders, ended) = file::pruned_orders(path.clone(), snapshots.world, CancellationToken::new());
    orders.send(order("web", 2)).await.unwrap();
    drop(orders);
    ended.await.unwrap();
    assert_eq!(written(), [(id("web"), 2)]);
}

fn service(name: &str, command: &[&str]) -> Service {
    let spec = RevisionSpec::from(&model::service::ServiceSpec::named(name));
    Service::new(id(name), Arc::new(spec), command.iter().map(Into::into).collect())
}

fn config(service: Service) -> Config {
    let program = env!("CARGO_BIN_EXE_platform-reaper").into();
    Config::new(vec![service], Routes::default(), ReaperCommand { program, args: Vec::new(), soft_nofile: None })
}

/// No proxy holds a pod, because the sender of `holding` is gone.
fn links(seats: mpsc::Sender<SeatRequest>) -> Links {
    Links { seats, holding: watch::channel(Arc::default()).1, now: || Moment::MIN }
}

#[tokio::test]
async fn an_order_starts_a_process_behind_a_seat_and_another_stops_it() {
    let server = ["python3", "-m", "http.server", "--bind", "127.0.0.1", "{port}"];
    let web = Service { readiness: Readiness::Http("/".to_owned()), ..service("web", &server) };
    let spec = web.spec.clone();
    let (seats, mut requests) = mpsc::channel(1);
    let shutdown = CancellationToken::new();
    let mut platform = process::start(config(web), links(seats), shutdown.clone()).unwrap();

    platform.orders.send(order("web", 1)).await.unwrap();
    let request = timeout(TIMEOUT, requests.recv()).await.unwrap().unwrap();
    assert_eq!((&request.revision, &request.spec), (&id("web"), &spec));
    let (closed, ended) = oneshot::channel();
    let closing = CancellationToken::new();
    let seat = Seat { address: request.app, shutdown: closing.clone(), ended };
    request.reply.send(Ok(seat)).unwrap();
    let snapshot = until_phases(&mut platform.world, "web", &[PodPhase::Ready]).await;
    let pod = &snapshot.revisions[&id("web")].pods[0];
    assert_eq!((&pod.name, pod.address), (&request.pod, request.app));

    platform.orders.send(order("web", 0)).await.unwrap();
    timeout(TIMEOUT, closing.cancelled()).await.unwrap();
    closed.send(()).unwrap();
    until_phases(&mut platform.world, "web", &[]).await;
    shutdown.cancel();
    timeout(TIMEOUT, platform.ended).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_control_changes_the_running_platform() {
    let worker =
        |name| Service { initial: 1, stop_timeout: Duration::from_secs(7), ..service(name, &["sleep", "1000"]) };
    let mut extras = Extras::default();
    extras.worker = true;
    let mut options = Options::default();
    options.extras.insert(id("first"), extras.clone());
    let shutdown = CancellationToken::new();
    let started =
        process::start_controlled(config(worker("first")), options, links(mpsc::channel(1).0), shutdown.clone());
    let (mut platform, control) = started.unwrap();
    until_phases(&mut platform.world, "first", &[PodPhase::Ready]).await;
    let (kept, kept_extras) = control.service(&id("first")).unwrap();
    assert_eq!((kept.stop_timeout, kept_extras.worker), (Duration::from_secs(7), true));

    control.update(vec![(worker("second"), extras)], Vec::new()).await.unwrap();
    assert!(phases(&platform.world.borrow(), "second").is_some(), "the snapshots show an update once it returns");
    control.pause(&id("first"), true).await.unwrap();
    until_phases(&mut platform.world, "first", &[]).await;
    assert!(control.restart(&id("unknown")).await.is_err());
    shutdown.cancel();
    timeout(TIMEOUT, platform.ended).await.unwrap().unwrap();
}
