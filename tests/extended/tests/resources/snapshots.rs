//! A burst while the platform announces pods piece by piece, half of them not
//! ready, some taken out and put in again.

use model::service::{Path, PodState};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use tokio::time::sleep;

const CLIENTS: usize = 300;
const LIMIT: u32 = 2;
const READY: usize = 10;
const MORE: usize = 150;
/// How long the app takes.
const WORK: Duration = Duration::from_millis(100);
/// The announcements take so long in all.
const OVER: Duration = Duration::from_secs(1);

/// Which apps have served, and how many requests are inside.
#[derive(Default)]
struct Seen {
    serving: std::sync::Mutex<BTreeSet<usize>>,
    most: AtomicUsize,
    all: AtomicUsize,
}

async fn pod(n: usize, seen: &Arc<Seen>) -> TestSidecar {
    let (seen, inside) = (seen.clone(), Arc::new(AtomicUsize::new(0)));
    let app = listen(move |mut stream| {
        let (seen, inside) = (seen.clone(), inside.clone());
        async move {
            while !read_head(&mut stream).await.is_empty() {
                seen.serving.lock().unwrap().insert(n);
                seen.all.fetch_add(1, Ordering::SeqCst);
                seen.most.fetch_max(inside.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                sleep(WORK).await;
                inside.fetch_sub(1, Ordering::SeqCst);
                if stream.write_all(OK).await.is_err() {
                    return;
                }
            }
        }
    })
    .await;
    TestSidecar::start(app, LIMIT).await
}

#[tokio::test]
async fn a_burst_is_served_by_all_pods_as_they_come_and_go() {
    let seen = Arc::new(Seen::default());
    let activator = TestActivator::start(LIMIT).await;
    let mut pods: Vec<TestSidecar> = Vec::new();
    for n in 0..READY {
        pods.push(pod(n, &seen).await);
    }
    let names: Vec<String> = (0..READY + MORE).map(|n| format!("pod-{n:03}")).collect();
    // Pods that are not ready have an address at which nobody listens.
    let nobody: SocketAddr = closed_address();
    let first: Vec<_> = (0..READY).map(|n| (names[n].as_str(), pods[n].address)).collect();
    activator.ready(&first).await;

    // Requests keep waiting until every new pod has served one.
    let done = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let (address, done) = (activator.address, done.clone());
        clients.spawn(async move {
            let mut sent = 0;
            while !done.load(Ordering::SeqCst) {
                let request = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n";
                assert_ok(&mut send(address, request).await).await;
                sent += 1;
            }
            sent
        });
    }

    let mut draws = 7u64;
    let mut draw = |below: usize| {
        draws = draws.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (draws >> 33) as usize % below
    };
    let mut new = BTreeSet::new();
    let mut announced = READY;
    let mut away: Option<usize> = None;
    while announced < READY + MORE {
        announced = (announced + 1 + draw(30)).min(READY + MORE);
        // One that works is taken out, and is back in the next snapshot.
        away = if away.is_none() { Some(draw(READY)) } else { None };
        // Of the new ones every tenth becomes ready; the others never do.
        for n in (READY..announced).filter(|n| n % 10 == 0) {
            if pods.len() <= READY + (n - READY) / 10 {
                pods.push(pod(n, &seen).await);
                new.insert(n);
            }
        }
        let shown: Vec<_> = (0..announced)
            .filter(|n| away != Some(*n))
            .map(|n| match n {
                n if n < READY => (names[n].as_str(), pods[n].address, PodState::Ready),
                n if n % 10 == 0 => {
                    let at = READY + (n - READY) / 10;
                    (names[n].as_str(), pods[at].address, PodState::Ready)
                }
                n => (names[n].as_str(), nobody, PodState::Starting),
            })
            .collect();
        activator.publish(&shown, Path::Activator, None).await;
        sleep(OVER / 10).await;
    }
    assert_eq!(new.len(), MORE / 10);
    until("every new pod serves", || new.is_subset(&seen.serving.lock().unwrap())).await;
    done.store(true, Ordering::SeqCst);
    let sent: usize = clients.join_all().await.into_iter().sum();

    assert_eq!(seen.all.load(Ordering::SeqCst), sent, "each is served once");
    assert!(seen.most.load(Ordering::SeqCst) <= LIMIT as usize, "no app has more than it takes");
    until("nothing is left", || (activator.held(), activator.in_flight()) == (0, 0)).await;
}
