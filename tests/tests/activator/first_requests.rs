//! First requests are reported once: in batches for revisions with pods, immediately for one at zero.

use activator::{Activator, Config, Links, Sockets};
use plumbing::message::trust::Trust;
use plumbing::net::fds::Budget;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::worker::{Worker, Workers};
use plumbing::telemetry::stats;
use policy::revision::RevisionId;
use policy::world::{Holding, Network, Path, Pod, PodPhase, RevisionView, Routes, Snapshot};
use std::collections::HashMap;
use std::sync::Arc;
use tests::support::bench::{EPOCH, spec};
use tests::support::cpu;
use tests::support::rig::{PATIENCE, app, read_head, read_until, send, sidecar, sidecar_config};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

/// With pods; one more has none.
const AWAKE: usize = 500;

#[tokio::test]
async fn they_are_told_together_each_once_and_at_zero_at_once() {
    let _cpu = cpu::reserve();
    let echo = app(|mut stream| async move {
        while read_head(&mut stream).await.starts_with("GET") {
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await.unwrap();
        }
    })
    .await;
    let pod = sidecar(sidecar_config(echo, 0)).await;
    let view = |pods| {
        let spec = Arc::new(spec(0));
        let (trouble, without_room, network) = (None, 0, Network::default());
        let (path, path_since) = (Path::Activator, EPOCH);
        Arc::new(RevisionView { spec, pods, path, path_since, trouble, without_room, network })
    };
    let ready = Pod { name: "p".into(), address: pod.address, phase: PodPhase::Ready, since: EPOCH, start_took: None };
    let id = |name: &str| RevisionId::new("default", name);
    let names = (0..AWAKE).map(|number| format!("awake-{number}")).chain(["asleep".to_owned()]);
    let (mut hosts, mut revisions) = (HashMap::new(), HashMap::new());
    for name in names {
        hosts.insert(format!("{name}.example").into(), id(&name));
        let pods = if name == "asleep" { vec![] } else { vec![ready.clone()] };
        revisions.insert(id(&name), view(pods));
    }
    let (hosts, revisions) = (hosts.into_iter().collect(), revisions.into_iter().collect());
    let routes = Routes { hosts, fallback: None };
    let (_world, seen) = watch::channel(Arc::new(Snapshot { version: 1, revisions, routes }));
    let (holding, mut held) = watch::channel(Arc::new(Holding::default()));
    let (sink, mut stats) = stats::link();
    let shutdown = Shutdown::new();
    let activator = Activator::new(Config::new("activator", Trust::nobody()), sink, holding);
    let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let sockets = Sockets { serving: vec![listener.into()] };
    tokio::spawn(activator::run(activator, sockets, Links { world: seen, workers }, shutdown));
    timeout(PATIENCE, held.wait_for(|held| held.version == 1)).await.unwrap().unwrap();

    let mut client = TcpStream::connect(address).await.unwrap();
    for number in 0..AWAKE {
        let request = format!("GET / HTTP/1.1\r\nHost: awake-{number}.example\r\n\r\n");
        client.write_all(request.as_bytes()).await.unwrap();
        let answer = read_until(&mut client, "\r\n\r\nok").await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }
    let _held = send(address, "GET / HTTP/1.1\r\nHost: asleep.example\r\n\r\n").await;

    let (mut counts, mut pokes) = (HashMap::<String, f64>::new(), 0);
    while !counts.contains_key("asleep") {
        let batch = timeout(PATIENCE, stats.next()).await.expect("it is told").unwrap();
        pokes += usize::from(batch.poke);
        for (revision, stat) in batch.stats {
            *counts.entry(revision.name.to_string()).or_default() += stat.request_count;
        }
    }
    // Whatever was to be told has been told before the one at zero.
    assert_eq!(counts.len(), AWAKE + 1);
    assert!(counts.values().all(|count| *count == 1.0), "{counts:?}");
    assert!(pokes < AWAKE, "{pokes} messages");
}
