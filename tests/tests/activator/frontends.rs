//! What a cluster asks of the activator: a port per revision, frequent
//! snapshots, and retries of every kind of request.

use activator::Cluster;
use model::revision::RevisionId;
use model::service::{OwnPort, PodState, Snapshot};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn unused_address() -> SocketAddr {
    std::net::TcpListener::bind("127.0.14.1:0").unwrap().local_addr().unwrap()
}

#[tokio::test]
async fn a_recreated_revision_does_not_get_the_deleted_ones_requests() {
    let app = App::start().await.address;
    let mut activator = TestActivator::with(0, |config| {
        config.cluster = Some(Cluster::new("cluster.local", "10.0.0.1"));
        config.own_ports = Some(unused_address().ip());
    })
    .await;
    activator.has_sidecar = Some(false);
    let old = unused_address();
    activator.port = Some(OwnPort { uid: "first".into(), number: old.port() });
    activator.ready(&[]).await;
    let mut held = send(old, GET).await;
    until("the request is held", || activator.held() == 1).await;

    let new = unused_address();
    activator.port = Some(OwnPort { uid: "second".into(), number: new.port() });
    activator.ready(&[("pod", app)]).await;
    assert!(read_head(&mut send(new, GET).await).await.starts_with("HTTP/1.1 200"));
    assert!(read_head(&mut held).await.contains("revision_removed"));
    until_closed(old).await;
}

#[tokio::test]
async fn two_thousand_revisions_follow_fifty_snapshots_a_second() {
    let (activator, app) = (TestActivator::start(0).await, App::start().await.address);
    activator.ready(&[("pod", app)]).await;
    let mut snapshot = Snapshot::clone(&activator.snapshots.borrow());
    let awake = snapshot.revisions.values().next().unwrap().clone();
    let mut asleep = awake.clone();
    Arc::make_mut(&mut asleep).pods[0].state = PodState::Starting;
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
        activator.snapshots.send_replace(Arc::new(snapshot.clone()));
        assert!(read_head(&mut send(activator.address, GET).await).await.starts_with("HTTP/1.1 200"));
    }
    until("the last snapshot", || activator.holding.borrow().version == snapshot.version).await;
    let served: Vec<_> = activator.load().into_iter().map(|load| (load.revision, load.pods)).collect();
    let published: Vec<_> = snapshot.revisions.into_iter().map(|(id, view)| (id, view.ready_pods().count())).collect();
    assert_eq!(served, published);
}

#[tokio::test]
async fn an_upgrade_survives_a_refused_connection_and_a_handback() {
    let app = App::start().await.address;
    let good = TestSidecar::start(app, 0).await;
    let without_app = TestSidecar::start(unused_address(), 0).await;
    for first in [unused_address(), without_app.address] {
        let activator = TestActivator::start(1).await;
        activator.ready(&[("first", first)]).await;
        let mut client = send(activator.address, UPGRADE).await;
        until("the retry is held", || activator.held() == 1).await;
        activator.ready(&[("good", good.address)]).await;
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
        client.write_u8(7).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 7);
    }
}

#[tokio::test(start_paused = true)]
async fn under_knative_only_a_tunnel_whose_app_stays_mute_hits_the_response_start_timeout() {
    pace_clock();
    let app = App::start().await.address;
    let pod = TestSidecar::start(app, 0).await;
    let start = async |time_out_mute_tunnels| {
        let mut activator = TestActivator::with(0, |config| config.time_out_mute_tunnels = time_out_mute_tunnels).await;
        activator.spec.timeouts.response_start = Some(Duration::from_secs(1));
        activator.ready(&[("pod", pod.address)]).await;
        activator
    };
    let open = async |activator: &TestActivator| {
        let mut client = send(activator.address, UPGRADE).await;
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
        client
    };
    let echo = async |client: &mut tokio::net::TcpStream| {
        client.write_u8(7).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 7);
    };
    let plain = start(false).await;
    let under_knative = start(true).await;
    let mut by_default = open(&plain).await;
    let mut started = open(&under_knative).await;
    echo(&mut started).await;

    let mut mute = open(&under_knative).await;
    assert!(tokio::time::timeout(TIMEOUT, mute.read_u8()).await.unwrap().is_err());
    echo(&mut by_default).await;
    echo(&mut started).await;
}
