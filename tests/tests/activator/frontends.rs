//! What a cluster asks of the activator: a port per revision, frequent
//! snapshots, and retries of every kind of request.

use activator::Cluster;
use policy::revision::RevisionId;
use policy::world::{Frontend, Frontends, PodPhase, Snapshot};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::bench::{Bench, bench};
use tests::support::rig::{self, GET, OK, read_head, send, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;

fn unused_address() -> SocketAddr {
    std::net::TcpListener::bind("127.0.14.1:0").unwrap().local_addr().unwrap()
}

/// Responds only to what a client sent, never to a probe.
async fn app() -> SocketAddr {
    rig::app(|mut stream| async move {
        while read_head(&mut stream).await.starts_with("GET / ") {
            stream.write_all(OK).await.unwrap();
        }
    })
    .await
}

const UPGRADE: &str = "connection: upgrade\r\nupgrade: echo\r\n\r\n";

/// Accepts an upgrade, and then returns every byte.
async fn echo_app() -> SocketAddr {
    rig::app(|mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(format!("HTTP/1.1 101 Switching\r\n{UPGRADE}").as_bytes()).await;
        let (mut from, mut to) = stream.split();
        let _ = tokio::io::copy(&mut from, &mut to).await;
    })
    .await
}

async fn in_cluster() -> Bench {
    bench(0, |config| config.cluster = Some(Cluster::new("cluster.local", "10.0.0.1"))).await
}

#[tokio::test]
async fn a_recreated_revision_does_not_get_the_deleted_ones_requests() {
    let (bench, app, frontends) = (in_cluster().await, app().await, watch::Sender::default());
    bench.activator.listen_per_revision(frontends.subscribe(), unused_address().ip());
    let create = |uid: &str| {
        let address = unused_address();
        let without_sidecar = ["pod".into()].into();
        let frontend = Frontend {
            uid: uid.into(),
            port: address.port(),
            wait_limit: Duration::from_secs(300),
            protocol: None,
            without_sidecar,
        };
        frontends.send_replace(Arc::new(Frontends::from([(RevisionId::new("default", "rev"), Arc::new(frontend))])));
        address
    };
    let old = create("first");
    bench.ready(&[]).await;
    let mut held = send(old, GET).await;
    until("the request is held", || bench.held() == 1).await;

    let new = create("second");
    bench.ready(&[("pod", app)]).await;
    assert!(read_head(&mut send(new, GET).await).await.starts_with("HTTP/1.1 200"));
    assert!(read_head(&mut held).await.contains("revision_removed"));
    until("the port closes", || std::net::TcpStream::connect(old).is_err()).await;
}

#[tokio::test]
async fn two_thousand_revisions_follow_fifty_snapshots_a_second() {
    let (bench, app) = (bench(0, |_| {}).await, app().await);
    bench.ready(&[("pod", app)]).await;
    let mut snapshot = Snapshot::clone(&bench.world.borrow());
    let awake = snapshot.revisions.values().next().unwrap().clone();
    let mut asleep = awake.clone();
    Arc::make_mut(&mut asleep).pods[0].phase = PodPhase::Starting;
    let id = |index: usize| RevisionId::new("many", format!("rev-{index:04}"));
    snapshot.revisions.extend((0..2000).map(|index| (id(index), asleep.clone())));
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    for index in 0..100 {
        ticks.tick().await;
        snapshot.revisions.insert(id(index), awake.clone());
        if index == 50 {
            // Membership changes while the count stays.
            snapshot.revisions.remove(&id(1999));
            snapshot.revisions.insert(id(2000), asleep.clone());
        }
        snapshot.version += 1;
        bench.world.send_replace(Arc::new(snapshot.clone()));
        assert!(read_head(&mut send(bench.address, GET).await).await.starts_with("HTTP/1.1 200"));
    }
    until("the last snapshot", || bench.holding.borrow().version == snapshot.version).await;
    let served: Vec<_> = bench.activator.load().into_iter().map(|load| (load.revision, load.pods)).collect();
    let published: Vec<_> = snapshot.revisions.into_iter().map(|(id, view)| (id, view.ready_pods().count())).collect();
    assert_eq!(served, published);
}

#[tokio::test]
async fn an_upgrade_survives_a_refused_connection_and_a_handback() {
    let app = echo_app().await;
    let good = rig::sidecar(rig::sidecar_config(app, 0)).await;
    let without_app = rig::sidecar(rig::sidecar_config(unused_address(), 0)).await;
    for first in [unused_address(), without_app.address] {
        let bench = bench(1, |_| {}).await;
        bench.ready(&[("first", first)]).await;
        let mut client = send(bench.address, &format!("GET / HTTP/1.1\r\nhost: a\r\n{UPGRADE}")).await;
        until("the retry is held", || bench.held() == 1).await;
        bench.ready(&[("good", good.address)]).await;
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
        client.write_u8(7).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 7);
    }
}

#[tokio::test]
async fn under_knative_only_a_tunnel_whose_app_stays_mute_hits_the_response_start_timeout() {
    let app = echo_app().await;
    let (pod, mut bench) = (rig::sidecar(rig::sidecar_config(app, 0)).await, bench(0, |_| {}).await);
    bench.spec.timeouts.response_start = Some(Duration::from_secs(1));
    bench.ready(&[("pod", pod.address)]).await;
    let open = async || {
        let mut client = send(bench.address, &format!("GET / HTTP/1.1\r\nhost: a\r\n{UPGRADE}")).await;
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
        client
    };
    let echo = async |client: &mut tokio::net::TcpStream| {
        client.write_u8(7).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 7);
    };
    let mut by_default = open().await;
    bench.activator.time_out_mute_tunnels();
    let mut started = open().await;
    echo(&mut started).await;

    let mut mute = open().await;
    assert!(tokio::time::timeout(rig::PATIENCE, mute.read_u8()).await.unwrap().is_err());
    echo(&mut by_default).await;
    echo(&mut started).await;
}
