//! Following a snapshot file, and writing the order file.

use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Network, Order, Path as Way, PodState, Snapshot};
use snapshot_file::follow::{Snapshots, follow};
use snapshot_file::orders::{read_orders, write_orders};
use snapshot_file::{LOOK_EVERY, Source};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The guard against hanging.
const PATIENCE: Duration = Duration::from_secs(60);

const ONE: &str = "revisions:
- name: default/shop-00001
  service: shop
  hosts: [Shop.Example]
  containerConcurrency: 2
  scale: {window: 6s, max: 5}
  pods:
  - {name: a, address: '127.0.0.1:1'}
  - {name: b, address: '127.0.0.1:2', phase: starting}
...
";

fn epoch() -> Moment {
    Moment::from_unix_millis(7)
}

fn order(name: &str, wanted: u32) -> Order {
    Order {
        revision: RevisionId::new("default", name),
        wanted,
        for_needs: 0,
        path: Way::Activator,
        reason: "a \"reason\"",
        go_first: Vec::new(),
        doze: false,
        is_used: false,
        profile: Default::default(),
        silent_pod: None,
    }
}

struct Bench {
    folder: tempfile::TempDir,
    snapshots: Snapshots,
    _stop: tokio_util::sync::DropGuard,
}

impl Bench {
    fn start(content: Option<&str>) -> Bench {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("world.yaml");
        if let Some(content) = content {
            std::fs::write(&path, content).unwrap();
        }
        let stop = CancellationToken::new();
        let (snapshots, _) = follow(Source { path, now: epoch }, stop.clone().cancelled_owned());
        Bench { folder, snapshots, _stop: stop.drop_guard() }
    }

    fn write(&self, content: &str) {
        std::fs::write(self.folder.path().join("world.yaml"), content).unwrap();
    }

    async fn version(&mut self, version: u64) -> Arc<Snapshot> {
        let found = timeout(PATIENCE, self.snapshots.latest.wait_for(|world| world.version >= version)).await;
        found.expect("a snapshot").expect("it runs").clone()
    }

    async fn fault(&mut self, bad: u64) -> String {
        let found = timeout(PATIENCE, self.snapshots.health.wait_for(|health| health.bad >= bad)).await;
        let health = found.expect("a fault is told").expect("it runs").clone();
        assert_eq!(health.bad, bad);
        health.fault.expect("why").to_string()
    }
}

#[tokio::test]
async fn a_file_is_loaded_and_followed() {
    let mut bench = Bench::start(Some(ONE));
    let snapshot = bench.version(1).await;
    let id = RevisionId::new("default", "shop-00001");
    assert_eq!(snapshot.routes.hosts.get("shop.example"), Some(&id));
    let view = &snapshot.revisions[&id];
    assert_eq!((view.spec.container_concurrency, view.spec.scale.total, view.spec.bounds.max_scale), (2, 2.0, 5));
    assert_eq!(view.pods.iter().map(|pod| pod.state).collect::<Vec<_>>(), [PodState::Ready, PodState::Starting]);
    bench.write(&ONE.replace(", phase: starting", ""));
    let snapshot = bench.version(2).await;
    assert_eq!(snapshot.revisions[&id].ready_pods().count(), 2);
    assert!(Arc::ptr_eq(&snapshot.revisions[&id].spec, &view.spec), "what stays is the same");
}

#[tokio::test]
async fn cluster_network_fields_are_loaded() {
    let id = RevisionId::new("default", "shop-00001");
    let mut bench = Bench::start(Some(ONE));
    assert_eq!(bench.version(1).await.revisions[&id].network, Network::default());
    let more =
        "  service: shop\n  privateService: '10.0.9.1:80'\n  activators: [10.0.0.2, 10.0.0.10]\n  trustProbe: false\n";
    bench.write(&ONE.replace("  service: shop\n", more));
    let network = bench.version(2).await.revisions[&id].network.clone();
    assert_eq!(network.private_service, Some(([10, 0, 9, 1], 80).into()));
    assert_eq!(network.activators.iter().map(|text| &**text).collect::<Vec<_>>(), ["10.0.0.10", "10.0.0.2"]);
    assert!(!network.trust_probe);
}

#[tokio::test]
async fn an_invalid_file_keeps_the_last_snapshot_and_is_reported_once_per_change() {
    let mut bench = Bench::start(Some(ONE));
    bench.version(1).await;
    let half = &ONE[..ONE.find("  - {name: b").unwrap()];
    let cases = [
        ("", "empty"),
        (half, "half of a file"),
        ("revisions:\n- name: [default\n...\n", "line 2"),
        ("revisions:\n- name: default/x\n  colour: red\n...\n", "unknown field `colour`"),
        ("revisions:\n- name: x\n...\n", "namespace/name"),
        ("revisions:\n- name: a/x\n  scale: {min: 3, max: 2, window: 1s}\n...\n", "a/x: scale.window"),
        (
            "revisions:\n- name: a/x\n  pods:\n  - {name: p, address: 'nowhere:1'}\n...\n",
            "line 4: revisions[0].pods[0]",
        ),
        (
            "revisions:\n- name: a/x\n  activators: [10.0.0.1, 10.0.0.1]\n...\n",
            "a/x: activators: 10.0.0.1 is listed twice",
        ),
        ("revisions:\n- name: a/x\n  activators: [somewhere]\n...\n", "line 3"),
        ("revisions:\n- name: a/x\n  privateService: 10.0.0.1:0\n...\n", "a/x: privateService"),
        ("revisions:\n- name: a/x\n  trustProbe: maybe\n...\n", "line 3"),
    ];
    for (n, (content, why)) in cases.iter().enumerate() {
        bench.write(content);
        let fault = bench.fault(n as u64 + 1).await;
        assert!(fault.contains(why), "{content:?}: {fault}");
        assert_eq!(bench.snapshots.latest.borrow().version, 1, "{content:?}");
    }
    // An unchanged invalid file is not reported again.
    tokio::time::sleep(LOOK_EVERY * 4).await;
    assert_eq!(bench.snapshots.health.borrow().bad, cases.len() as u64);
    bench.write(&ONE.replace("max: 5", "max: 6"));
    bench.version(2).await;
    timeout(PATIENCE, bench.snapshots.health.wait_for(|health| health.fault.is_none())).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_file_written_in_pieces_is_loaded_once_complete() {
    use std::io::Write as _;
    let mut bench = Bench::start(Some("revisions: []\n...\n"));
    bench.version(1).await;
    let mut file = std::fs::File::create(bench.folder.path().join("world.yaml")).unwrap();
    for piece in ONE.as_bytes().chunks(40) {
        file.write_all(piece).unwrap();
        tokio::time::sleep(Duration::from_millis(20)).await;
        let seen = bench.snapshots.latest.borrow().clone();
        assert!(seen.version == 1 || seen.revisions.values().all(|view| view.pods.len() == 2));
    }
    let snapshot = bench.version(2).await;
    assert_eq!((snapshot.version, bench.snapshots.health.borrow().bad), (2, 0));
}

#[tokio::test]
async fn a_file_that_is_not_there_yet_is_waited_for() {
    let mut bench = Bench::start(None);
    assert!(bench.fault(1).await.contains("No such file"));
    bench.write(ONE);
    assert_eq!(bench.version(1).await.revisions.len(), 1);
}

#[tokio::test]
async fn the_order_file_is_complete_and_is_recreated() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("orders.yaml");
    let stop = CancellationToken::new();
    let (give, ended) = write_orders(path.clone(), watch::channel(Arc::default()).1, stop.clone());
    let read = async |wanted: &[u32]| {
        let holds = async {
            loop {
                let got: Vec<u32> = read_orders(&path).unwrap_or_default().iter().map(|order| order.wanted).collect();
                if got == wanted {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        timeout(PATIENCE, holds).await.expect("the orders are there");
    };
    give.send(order("a", 1)).await.unwrap();
    give.send(order("b", 2)).await.unwrap();
    read(&[1, 2]).await;
    give.send(order("a", 3)).await.unwrap();
    read(&[3, 2]).await;
    assert_eq!(read_orders(&path).unwrap()[0].reason, "a \"reason\"");
    std::fs::remove_file(&path).unwrap();
    give.send(order("a", 3)).await.unwrap();
    read(&[3, 2]).await;
    stop.cancel();
    ended.await.unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "nothing is left beside it");
}

/// Each of these changes produces an event only in one particular directory.
#[tokio::test]
async fn a_file_behind_links_is_followed_wherever_it_goes() {
    use std::os::unix::fs::symlink;
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let write = |to: &Path, max: u32| std::fs::write(to, ONE.replace("max: 5", &format!("max: {max}"))).unwrap();
    for name in ["v1", "v2", "v3", "world"] {
        std::fs::create_dir(at(name)).unwrap();
    }
    // A ConfigMap mount updates by replacing the intermediate symlink.
    symlink("../v1", at("world/..data")).unwrap();
    symlink("..data/world.yaml", at("world/world.yaml")).unwrap();
    write(&at("v1/world.yaml"), 5);
    let stop = CancellationToken::new();
    let (mut snapshots, _) =
        follow(Source { path: at("world/world.yaml"), now: epoch }, stop.clone().cancelled_owned());
    let mut max = async |wanted: i32| {
        let is =
            |snapshot: &Arc<Snapshot>| snapshot.revisions.values().any(|view| view.spec.bounds.max_scale == wanted);
        timeout(PATIENCE, snapshots.latest.wait_for(is)).await.unwrap().unwrap();
    };
    max(5).await;
    write(&at("v2/world.yaml"), 6);
    symlink("../v2", at("world/next")).unwrap();
    std::fs::rename(at("world/next"), at("world/..data")).unwrap();
    max(6).await;
    // A change in the symlink's new target directory.
    write(&at("v2/world.yaml"), 7);
    max(7).await;
    // The directory itself is replaced.
    std::fs::rename(at("world"), at("old")).unwrap();
    std::fs::create_dir(at("world")).unwrap();
    write(&at("world/world.yaml"), 8);
    max(8).await;
    write(&at("world/world.yaml"), 9);
    max(9).await;
    stop.cancel();
}

#[tokio::test]
async fn orders_of_deleted_revisions_are_removed_once_a_snapshot_is_known() {
    let mut bench = Bench::start(None);
    let path = bench.folder.path().join("orders.yaml");
    let after_ordering = async |world, name: &str| {
        let (give, ended) = write_orders(path.clone(), world, CancellationToken::new());
        give.send(order(name, 1)).await.unwrap();
        drop(give);
        ended.await.unwrap();
        read_orders(&path).unwrap().iter().map(|order| order.revision.name.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(after_ordering(bench.snapshots.latest.clone(), "old").await, ["old"]);
    assert_eq!(after_ordering(bench.snapshots.latest.clone(), "shop-00001").await, ["old", "shop-00001"]);
    bench.write(ONE);
    bench.version(1).await;
    assert_eq!(after_ordering(bench.snapshots.latest.clone(), "late").await, ["shop-00001"]);
}

#[tokio::test]
async fn only_behind_an_ingress_a_revision_has_no_request_timeout_by_default() {
    let ingress = ONE.replace("...", "ingress: {}\n...");
    let limited = ingress.replace("  pods:", "  timeouts: {total: 9s}\n  pods:");
    for (content, total) in [(ONE, 300), (&ingress, model::revision::NO_LIMIT.as_secs()), (&limited, 9)] {
        let snapshot = Bench::start(Some(content)).version(1).await;
        assert_eq!(snapshot.revisions.values().next().unwrap().spec.timeouts.total.as_secs(), total, "{content}");
    }
}
