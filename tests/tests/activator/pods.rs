//! Probing pods and dividing them among activators while both change.

use activator::Cluster;
use model::compat::Compat;
use model::revision::RevisionId;
use model::service::{Path, Pod, PodState, ServiceView, Snapshot};
use policy::discovery::mesh::MeshMode;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::*;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const QUICK: Duration = Duration::from_millis(5);

/// The n-th activator of a cluster.
async fn start(number: usize, limit: u32, change: impl FnOnce(&mut Cluster), compat: Compat) -> TestActivator {
    let mut cluster = Cluster::new("cluster.local", format!("10.1.0.{number}"));
    change(&mut cluster);
    TestActivator::with(limit, |config| {
        config.cluster = Some(cluster);
        config.compat = compat;
    })
    .await
}

async fn fleet(count: usize, limit: u32, compat: Compat) -> Vec<TestActivator> {
    let mut fleet = Vec::new();
    for number in 0..count {
        let mut one = start(number, limit, |_| {}, compat).await;
        one.network.activators = addresses(0..count);
        fleet.push(one);
    }
    fleet
}

fn addresses(numbers: impl IntoIterator<Item = usize>) -> BTreeSet<Arc<str>> {
    numbers.into_iter().map(|number| format!("10.1.0.{number}").into()).collect()
}

async fn show(activator: &TestActivator, pods: &[(SocketAddr, PodState)]) {
    let names: Vec<String> = pods.iter().map(|(address, _)| format!("pod-{address}")).collect();
    let pods: Vec<_> = names.iter().zip(pods).map(|(name, pod)| (name.as_str(), pod.0, pod.1)).collect();
    activator.publish(&pods, Path::Activator, None).await;
}

fn ready<'a>(pods: impl IntoIterator<Item = &'a App>) -> Vec<(SocketAddr, PodState)> {
    pods.into_iter().map(|pod| (pod.address, PodState::Ready)).collect()
}

async fn stock(count: usize, work: Duration) -> Vec<App> {
    let mut pods = Vec::new();
    for _ in 0..count {
        pods.push(App::knative_pod(closed_address(), work).await);
    }
    // In the order of the activators.
    pods.sort_by_key(|pod| pod.address.to_string());
    pods
}

fn get(path: &str) -> String {
    format!("GET /{path} HTTP/1.1\r\nhost: rev.default.svc.cluster.local\r\n\r\n")
}

/// So many requests at once through one activator; each is to be served.
async fn ask(activator: &TestActivator, path: &str, count: usize) {
    let mut clients = JoinSet::new();
    for _ in 0..count {
        let (address, request) = (activator.address, get(path));
        clients.spawn(async move {
            assert_ok(&mut send(address, &request).await).await;
        });
    }
    clients.join_all().await;
}

/// Until all have been asked, shares are of those that have.
async fn all_asked(pods: &[App], by: usize) {
    until("all are asked", || pods.iter().all(|pod| pod.probes() >= by)).await;
    sleep(QUICK * 10).await;
}

/// Waits until each activator has so many pods to choose from.
async fn has_pods(fleet: &[TestActivator], counts: &[usize]) {
    let has = |activator: &TestActivator| activator.load().iter().map(|load| load.pods).sum::<usize>();
    until("the pods are shared out", || fleet.iter().map(has).eq(counts.iter().copied())).await;
}

/// The activators that used each pod.
fn users(pods: &[App]) -> Vec<String> {
    pods.iter().map(|pod| pod.by_path(Counter::received).into_keys().collect::<Vec<_>>().join("+")).collect()
}

#[tokio::test(start_paused = true)]
async fn activators_divide_knative_pods_without_overlap() {
    pace_clock();
    for compat in [Compat::Better, Compat::Strict] {
        let (fleet, pods) = (fleet(2, 1, compat).await, stock(5, QUICK).await);
        for activator in &fleet {
            show(activator, &ready(&pods)).await;
        }
        all_asked(&pods, 2).await;
        has_pods(&fleet, &[3, 2]).await;
        ask(&fleet[0], "a", 40).await;
        ask(&fleet[1], "b", 40).await;
        assert_eq!(users(&pods), ["a", "a", "b", "b", "a"]);
        for (activator, most) in fleet.iter().zip([3, 2]) {
            assert_eq!((activator.held(), activator.in_flight()), (0, 0));
            assert!(
                pods.iter()
                    .map(|pod| pod.by_path(Counter::max_in_flight).values().max().copied())
                    .all(|most| most == Some(1)),
                "{most}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn with_fewer_knative_pods_than_activators_each_uses_one_up_to_its_limit() {
    pace_clock();
    let (fleet, pods) = (fleet(3, 2, Compat::Better).await, stock(2, QUICK * 4).await);
    for activator in &fleet {
        show(activator, &ready(&pods)).await;
    }
    all_asked(&pods, 3).await;
    has_pods(&fleet, &[1, 1, 1]).await;
    for (activator, name) in fleet.iter().zip(["a", "b", "c"]) {
        ask(activator, name, 12).await;
    }
    assert_eq!(users(&pods), ["a+c", "b"]);
    assert!(pods.iter().all(|pod| pod.by_path(Counter::max_in_flight).values().all(|most| *most == 2)));
}

#[tokio::test]
async fn pods_with_our_sidecar_are_shared_except_in_strict_mode() {
    for compat in [Compat::Better, Compat::Strict] {
        let (fleet, mut apps, mut pods) = (fleet(2, 1, compat).await, Vec::new(), Vec::new());
        for _ in 0..2 {
            let (app, pod) = TestSidecar::gated(1).await;
            pods.push(pod);
            apps.push(app);
        }
        for activator in &fleet {
            show(activator, &pods.iter().map(|pod| (pod.address, PodState::Ready)).collect::<Vec<_>>()).await;
        }
        has_pods(&fleet, if compat == Compat::Better { &[2, 2] } else { &[1, 1] }).await;
        let inside = || apps.iter().map(|app| app.in_flight()).sum::<usize>();
        for activator in &fleet {
            let mut clients: Vec<TcpStream> = Vec::new();
            for _ in 0..2 {
                clients.push(send(activator.address, &get("x")).await);
            }
            match compat {
                Compat::Better => until("both pods have one", || inside() == 2).await,
                Compat::Strict => {
                    until("one pod has one, one waits", || inside() == 1 && activator.held() == 1).await;
                    // The other pod is not asked, however long it waits.
                    sleep(Duration::from_millis(300)).await;
                    assert_eq!((inside(), activator.held()), (1, 1));
                }
            }
            for (n, client) in clients.iter_mut().enumerate() {
                if n == 0 || compat == Compat::Strict {
                    until("one is at a pod", || inside() > 0).await;
                }
                apps.iter().filter(|app| app.in_flight() > 0).for_each(|app| app.release());
                assert_ok(client).await;
            }
            until("all slots are free", || activator.in_flight() == 0).await;
        }
        assert!(apps.iter().all(|app| app.max_in_flight() == 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_passes_its_probe_gets_requests_before_the_platform_reports_it_ready() {
    pace_clock();
    let pod = App::knative_pod(ANY_PORT, QUICK).await;
    pod.set_ready(false);
    let activator = start(0, 1, |_| {}, Compat::Better).await;
    show(&activator, &[(pod.address, PodState::Starting)]).await;
    let client = tokio::spawn({
        let address = activator.address;
        async move { read_until(&mut send(address, &get("x")).await, "\r\n\r\nok").await }
    });
    let shown = Instant::now();
    until("it waits, and the pod is asked", || activator.held() == 1 && pod.probes() > 40).await;
    assert!(shown.elapsed() < Duration::from_secs(4), "no slower than ten times in the reference's period");
    assert!(pod.by_path(Counter::received).is_empty(), "no request before a probe has passed");
    let began = Instant::now();
    pod.set_ready(true);
    assert!(client.await.unwrap().starts_with("HTTP/1.1 200"));
    println!("served {:?} after it was ready", began.elapsed());
    let probes = pod.probes();
    sleep(Duration::from_millis(300)).await;
    assert_eq!(pod.probes(), probes, "it is not asked again");

    // Where the sidecar cannot know, the platform has the last word.
    let pod = App::knative_pod(ANY_PORT, QUICK).await;
    let mut activator = start(0, 1, |_| {}, Compat::Better).await;
    activator.network.trust_probe = false;
    show(&activator, &[(pod.address, PodState::Starting)]).await;
    let _client = send(activator.address, &get("x")).await;
    until("it is asked", || pod.probes() > 5).await;
    assert_eq!((activator.held(), pod.by_path(Counter::received).len()), (1, 0));
    show(&activator, &[(pod.address, PodState::Ready)]).await;
    until("it has the request", || pod.by_path(Counter::received).len() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_hanging_probe_delays_other_pods_only_in_strict_mode() {
    const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);
    const EVERY: Duration = Duration::from_millis(200);
    pace_clock();
    // It takes connections, and says nothing.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = listener.local_addr().unwrap();
    let mut took = Vec::new();
    for compat in [Compat::Better, Compat::Strict] {
        let (pod, late) =
            (App::knative_pod(ANY_PORT, Duration::ZERO).await, App::knative_pod(ANY_PORT, Duration::ZERO).await);
        late.set_ready(false);
        let activator = start(0, 0, |_| {}, compat).await;
        let began = Instant::now();
        show(&activator, &[(silent, PodState::Ready), (pod.address, PodState::Ready)]).await;
        ask(&activator, "x", 1).await;
        took.push(began.elapsed());
        // In the reference's period, and no round begins before the last has ended.
        show(&activator, &[(late.address, PodState::Ready)]).await;
        let began = Instant::now();
        until("it is asked again", || late.probes() > 3).await;
        let most = began.elapsed().as_millis() / EVERY.as_millis() + 2;
        assert!(compat == Compat::Better || late.probes() as u128 <= most, "{} of {most}", late.probes());
        late.set_ready(true);
        ask(&activator, "y", 1).await;
    }
    println!("beside a silent pod served after {took:?}");
    assert!(took[0] < RESPONSE_TIMEOUT && took[1] >= RESPONSE_TIMEOUT, "{took:?}");
}

#[tokio::test]
async fn a_new_pod_at_the_same_address_is_probed_again() {
    let pod = App::knative_pod(ANY_PORT, QUICK).await;
    let activator = start(0, 1, |_| {}, Compat::Better).await;
    activator.ready(&[("old", pod.address)]).await;
    ask(&activator, "x", 1).await;
    pod.set_ready(false);
    activator.ready(&[("new", pod.address)]).await;
    let _client = send(activator.address, &get("y")).await;
    let probes = pod.probes();
    until("it is asked", || pod.probes() > probes + 2).await;
    assert_eq!(activator.held(), 1);
    pod.set_ready(true);
    until("it has the request", || pod.by_path(Counter::received).contains_key("y")).await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_pod_is_ejected_and_its_share_moves_until_it_returns() {
    pace_clock();
    let (fleet, pods) = (fleet(2, 1, Compat::Better).await, stock(2, QUICK).await);
    for activator in &fleet {
        show(activator, &ready(&pods)).await;
    }
    all_asked(&pods, 2).await;
    has_pods(&fleet, &[1, 1]).await;
    ask(&fleet[0], "a", 4).await;
    assert_eq!(users(&pods), ["a", ""]);
    let address = pods[0].address;
    pods[0].stop().await;
    ask(&fleet[0], "a", 20).await;
    assert_eq!(pods[1].by_path(Counter::received)["a"], 20);
    // Somebody listens there again.
    until_closed(address).await;
    let back = App::knative_pod(address, QUICK).await;
    until("it is asked", || back.probes() > 0).await;
    // Its response is taken in.
    sleep(QUICK * 40).await;
    ask(&fleet[0], "a", 20).await;
    assert_eq!((back.by_path(Counter::received)["a"], pods[1].by_path(Counter::received)["a"]), (20, 20));
}

#[tokio::test(start_paused = true)]
async fn pods_behind_a_mesh_are_reached_through_the_private_service() {
    pace_clock();
    for (compat, mesh) in
        [(Compat::Better, MeshMode::Auto), (Compat::Strict, MeshMode::Auto), (Compat::Better, MeshMode::Enabled)]
    {
        // For all three pods; each could take two, and half of that is ours.
        let service = App::knative_pod(ANY_PORT, QUICK * 4).await;
        let mut activator = start(0, 2, |cluster| cluster.probing.mesh = mesh, compat).await;
        activator.network.activators = addresses(0..2);
        activator.network.private_service = Some(service.address);
        let dead = [closed_address(), closed_address(), closed_address()].map(|address| (address, PodState::Ready));
        show(&activator, &dead).await;
        ask(&activator, "x", 30).await;
        assert_eq!(service.by_path(Counter::max_in_flight)["x"], 3, "{compat:?}, {mesh:?}");
        // One more pod behind it, and no other activator.
        activator.network.activators = addresses([0]);
        show(&activator, &[&dead[..], &[(closed_address(), PodState::Ready)]].concat()).await;
        ask(&activator, "y", 60).await;
        assert_eq!(service.by_path(Counter::max_in_flight)["y"], 8, "{compat:?}, {mesh:?}");
        // Nothing is behind it.
        show(&activator, &[]).await;
        let _client = send(activator.address, &get("z")).await;
        until("it is held", || activator.held() == 1).await;
        assert!(!service.by_path(Counter::received).contains_key("z"));
    }
}

#[tokio::test(start_paused = true)]
async fn reachable_pods_replace_the_private_service() {
    pace_clock();
    let (service, address) = (App::knative_pod(ANY_PORT, QUICK).await, closed_address());
    let mut activator = start(0, 1, |_| {}, Compat::Better).await;
    activator.network.private_service = Some(service.address);
    show(&activator, &[(address, PodState::Ready)]).await;
    ask(&activator, "x", 3).await;
    assert_eq!(service.by_path(Counter::received)["x"], 3);
    let pod = App::knative_pod(address, QUICK).await;
    // It is tried each five seconds.
    until("it is tried", || pod.probes() > 0).await;
    until("it is used", || activator.load()[0].pods == 1).await;
    sleep(QUICK * 10).await;
    ask(&activator, "y", 3).await;
    assert_eq!(
        (pod.by_path(Counter::received).get("y"), service.by_path(Counter::received).get("y")),
        (Some(&3), None)
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_mesh_ready_pods_need_no_probe_and_ours_are_shared() {
    pace_clock();
    let (mut activators, mut apps, mut pods) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..2 {
        let mut activator = start(number, 1, |cluster| cluster.probing.mesh = MeshMode::Disabled, Compat::Better).await;
        activator.network.activators = addresses(0..2);
        activators.push(activator);
        let (app, pod) = TestSidecar::gated(1).await;
        pods.push(pod);
        apps.push(app);
    }
    for activator in &activators {
        show(activator, &pods.iter().map(|pod| (pod.address, PodState::Ready)).collect::<Vec<_>>()).await;
    }
    let mut clients = Vec::new();
    for _ in 0..2 {
        clients.push(send(activators[1].address, &get("x")).await);
    }
    until("both have one", || apps.iter().all(|app| app.in_flight() == 1)).await;
    apps.iter().for_each(|app| app.release());
    for client in &mut clients {
        assert_ok(client).await;
    }
}

/// Seven revisions with a hundred pods each that take connections and say
/// nothing; and one whose pod is there.
#[tokio::test(start_paused = true)]
async fn probes_are_bounded_and_hanging_pods_do_not_starve_others() {
    const OUT_MAX: usize = 256;
    pace_clock();
    let connections = Counter::default();
    let counter = connections.clone();
    let server = TcpServer::start(([0, 0, 0, 0], 0).into(), move |mut stream| {
        let open = counter.enter();
        async move {
            let _open = open;
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
        }
    });
    let port = server.await.address.port();
    let activator = start(0, 1, |_| {}, Compat::Better).await;
    let view = |pods: Vec<Pod>| Arc::new(fixtures::view(activator.spec.clone(), pods));
    let pod = |address: SocketAddr| fixtures::pod(&format!("pod-{address}"), address);
    let silent = |revision: u8| (1..=100).map(|n| pod(([127, 77, revision, n], port).into())).collect();
    let mut revisions: BTreeMap<RevisionId, Arc<ServiceView>> =
        (0..7).map(|n| (RevisionId::new("default", format!("silent-{n}")), view(silent(n)))).collect();
    activator.apply(Snapshot { revisions: revisions.clone(), ..Snapshot::default() }).await;
    until("all that may be are out", || connections.in_flight() > OUT_MAX * 3 / 4).await;
    for _ in 0..5 {
        sleep(Duration::from_millis(130)).await;
        let there = App::knative_pod(ANY_PORT, Duration::ZERO).await;
        revisions.insert(RevisionId::new("default", "rev"), view(vec![pod(there.address)]));
        activator.apply(Snapshot { revisions: revisions.clone(), ..Snapshot::default() }).await;
        let began = Instant::now();
        ask(&activator, "x", 1).await;
        println!("served after {:?}, {} probes in flight", began.elapsed(), connections.in_flight());
    }
    let most = connections.max_in_flight();
    // A connection that is given up may be seen a moment longer.
    assert!(most <= OUT_MAX + OUT_MAX / 4, "{most} were out");
}

/// The list of activators changes, pods come and go, one dies and comes back;
/// every request is served, and no pod has more from an activator than its
/// limit.
#[tokio::test]
async fn changes_of_the_activators_and_of_the_pods_under_load_lose_nothing() {
    const LIMIT: u32 = 2;
    for compat in [Compat::Better, Compat::Strict] {
        let (mut fleet, pods) = (fleet(3, LIMIT, compat).await, stock(5, QUICK).await);
        for activator in &fleet {
            show(activator, &ready(&pods)).await;
        }
        let (over, served) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let mut clients = JoinSet::new();
        for n in 0..24 {
            let (address, request) = (fleet[n % 3].address, get(["a", "b", "c"][n % 3]));
            let (over, served) = (over.clone(), served.clone());
            clients.spawn(async move {
                while !over.load(Ordering::SeqCst) {
                    assert_ok(&mut send(address, &request).await).await;
                    served.fetch_add(1, Ordering::SeqCst);
                }
            });
        }
        for round in 0..30_usize {
            let among: &[usize] = [&[0, 1, 2][..], &[0], &[1, 2], &[0, 2], &[]][round % 5];
            let shown =
                ready(pods.iter().enumerate().filter(|(n, _)| round % 3 == 0 || n % 3 != round % 3).map(|(_, p)| p));
            for activator in &mut fleet {
                activator.network.activators = addresses(among.iter().copied());
                show(activator, &shown).await;
            }
            let before = served.load(Ordering::SeqCst);
            until("requests are served", || served.load(Ordering::SeqCst) > before + 15).await;
        }
        over.store(true, Ordering::SeqCst);
        clients.join_all().await;
        for pod in &pods {
            assert!(
                pod.by_path(Counter::max_in_flight).values().all(|most| *most <= LIMIT as usize),
                "{compat:?}: {:?}",
                pod.by_path(Counter::max_in_flight)
            );
        }
        for activator in &fleet {
            until("nothing is left", || (activator.held(), activator.in_flight()) == (0, 0)).await;
        }
        println!("{compat:?}: {} requests", served.load(Ordering::SeqCst));
    }
}
