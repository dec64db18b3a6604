//! Replicas that fall silent, and nodes that are cut off.

use crate::support::*;
use std::time::Duration;

/// The goal, from the loss of a node to the last request that fails for it. The leader's Lease takes up to 17 s of it.
const FAILS_FOR_MAX: f64 = 19.0;

/// Restores what it has cut, also when a test fails.
struct Cut(String);

impl Cut {
    fn new(what: &str) -> Cut {
        node(&format!("{what} down"));
        Cut(what.to_owned())
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        node(&format!("{} up", self.0));
    }
}

fn awake(name: &str) -> App {
    App::new(name).scaled(json!({"scaling": {"minScale": 1, "maxScale": 1}}))
}

/// Returns the time.
fn until_node(name: &str, status: &str) -> f64 {
    let get = || parse(&request("GET", &format!("/api/v1/nodes/{name}"), "").unwrap());
    let began = now();
    while condition(&get(), "Ready")["status"] != status {
        assert!(now() - began < 150.0, "node {name} is not {status}");
        std::thread::sleep(Duration::from_millis(200));
    }
    now()
}

/// Wakes a service with a concurrency limit of 1 that depends on this activator.
fn limited_behind(ns: &Namespace, activator: &Value) -> String {
    let mut names = (0..30).map(|index| format!("limited{index}"));
    let found = names.find(|app| {
        ns.deploy(&App::new(app).on_node("n1").scaled(json!({"containerConcurrency": 1, "scaling": {"maxScale": 1}})));
        ready_endpoints(&ns.0, app) == [name(activator)]
    });
    found.inspect(|app| assert_eq!(post_once(ns.address(app)).error, None)).unwrap()
}

#[test]
fn a_hung_activator_leaves_the_slices_and_returns_on_own_node() {
    until_settled();
    let ns = Namespace::new("hung");
    ns.deploy(&App::new("web"));
    let [hung, other] = <[Value; 2]>::try_from(replicas("activator")).unwrap();
    while_paused(&hung, "activator", || {
        let began = now();
        until("one activator", || ready_endpoints(&ns.0, "web") == [name(&other)]);
        println!("figure: a hung activator left the slices after {:.1} s", now() - began);
        let mark = condition(&get(SYSTEM, &format!("pods/{}", name(&hung))), "zeroscale.dev/InService");
        assert_eq!(mark["reason"], "Silent", "{mark}");
    });
    until("both activators", || ready_endpoints(&ns.0, "web").len() == 2);
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn the_node_of_an_activator_and_the_leader_is_lost_on_several_nodes() {
    place_replicas();
    let ns = Namespace::new("dark");
    ns.start_plain(App::plain().on_node("n1"));
    ns.deploy(&awake("web").on_node("n1"));
    let sleeping = ["first", "second", "third", "fourth"];
    sleeping.iter().for_each(|app| ns.deploy(&App::new(app)));
    let limited = limited_behind(&ns, replicas("activator").iter().find(|pod| node_of(pod) == "n2").unwrap());
    let (services, mut lost) = (["plain", "web", &limited], 0.0);
    let addresses = services.map(|app| ns.address(app));
    let outcomes = with_load(
        || addresses.to_vec(),
        || {
            std::thread::sleep(Duration::from_secs(3) + Duration::from_millis(fastrand::u64(..1000)));
            let asleep = sleeping.map(|app| ns.address(app));
            let cut = Cut::new("link n2");
            lost = now();
            std::thread::sleep(Duration::from_secs_f64(FAILS_FOR_MAX));
            for wake in asleep.map(|to| std::thread::spawn(move || post_once(to))).map(|it| it.join().unwrap()) {
                println!("figure: wake-up at {:.1} s took {:.1} s", wake.sent - lost, wake.ended - wake.sent);
                assert_eq!(wake.error, None);
                assert!(!is_full() || wake.ended < lost + FAILS_FOR_MAX + 22.0, "{wake:?}");
            }
            until_node("n2", "Unknown");
            drop(cut);
            until_node("n2", "True");
            until_settled();
            until("both activators", || ready_endpoints(&ns.0, "web").len() == 2);
        },
    );
    let last = [0, 1, 2].map(|index| last_failure(services[index], &outcomes, addresses[index], lost));
    assert!(last[0].is_none() && last[1..].iter().all(Option::is_some), "{last:?}");
    assert!(!is_full() || last[1..].iter().all(|last| *last <= Some(FAILS_FOR_MAX)), "{last:?}");
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn the_node_of_an_only_pod_is_lost_on_several_nodes() {
    place_replicas();
    let ns = Namespace::new("only");
    sh("kubectl cordon n1 n2");
    ns.start_plain(App::plain());
    let mut stateful = awake("stateful").scaled(json!({"scaleTargetRef": {"kind": "StatefulSet"}}));
    stateful.workload["kind"] = "StatefulSet".into();
    // The pod of an app that runs once is not replaced while it may still run.
    let replaceable = |name| awake(name).scaled(json!({"scaling": {"maxScale": 2}}));
    let direct = replaceable("direct").scaled(json!({"scaling": {"targetBurstCapacity": 0}}));
    [replaceable("web"), direct, stateful].iter().for_each(|app| ns.deploy(app));
    ["web", "direct", "stateful"].iter().for_each(|app| _ = ns.until_pods(app, 1));
    sh("kubectl uncordon n1 n2");
    let (services, mut not_ready) = (["web", "direct", "plain"], 0.0);
    let (addresses, mut cut) = (services.map(|app| ns.address(app)), None);
    let outcomes = with_load(
        || addresses.to_vec(),
        || {
            std::thread::sleep(Duration::from_secs(2));
            cut = Some(Cut::new("link n3"));
            not_ready = until_node("n3", "Unknown");
            assert_contains(&ns.until_reason("stateful", "Active", "NodeUnreachable"), "node n3 of pod stateful-0");
            let why = || ns.why("stateful");
            until("why", || why().contains("out-of-service"));
            assert!(!why().contains("1 starting"), "{}", why());
            ns.until_event("web", "PodReplaced", "n3");
            std::thread::sleep(Duration::from_secs_f64((not_ready + 15.0 - now()).max(0.0)));
            drop(cut.take());
        },
    );
    for (service, address) in services.into_iter().zip(addresses) {
        let last = last_failure(service, &outcomes, address, not_ready);
        let served = outcomes.iter().filter(|it| it.to == address && it.error.is_none() && it.ended > not_ready);
        let again = served.map(|it| it.ended - not_ready).fold(f64::MAX, f64::min);
        println!("figure: {service} served again {:.1} s after NotReady", again.min(999.0));
        if service != "plain" {
            assert!(again < f64::MAX, "{service} never served again");
            assert!(!is_full() || (again <= 10.0 && last <= Some(10.0)), "{service}");
        }
    }
    until_node("n3", "True");
    ns.until_reason("stateful", "Active", "Serving");
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_lost_pod_ends_the_direct_path_before_kubernetes_reports_its_node_on_several_nodes() {
    place_replicas();
    let ns = Namespace::new("silent");
    let selector = json!({"matchLabels": {"app": "web"}});
    let spread = json!([{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector,
    }]);
    let app = App::new("web").workload(json!({"template": {"spec": {"topologySpreadConstraints": spread}}}));
    ns.deploy(&app.scaled(json!({"scaling": {"minScale": 3, "targetBurstCapacity": 0}})));
    let pods = ns.until_pods("web", 3);
    let lost = name(pods.iter().find(|pod| node_of(pod) == "n3").unwrap());
    until("the direct path", || ns.status("web")["path"] == "direct");
    until("stats of the pod", || {
        ns.kubectl(&format!("logs {lost} -c queue-proxy")).matches("stats are pushed").count() >= 2
    });

    let cut = Cut::new("link n3");
    let began = now();
    until("the activator path", || ns.status("web")["path"] == "activator");
    println!("figure: a lost pod ended the direct path after {:.1} s", now() - began);
    assert_contains(&ns.until_reason("web", "Active", "StatsMissing"), lost);
    drop(cut);
    until("the direct path again", || ns.status("web")["path"] == "direct");
    until_settled();
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_node_that_loses_only_the_api_server_loses_nothing_on_several_nodes() {
    place_replicas();
    let ns = Namespace::new("cut");
    ns.start_plain(App::plain().on_node("n1"));
    [awake("web").on_node("n1"), awake("there").on_node("n2"), App::new("asleep")]
        .iter()
        .for_each(|app| ns.deploy(app));
    ["web", "there"].iter().for_each(|app| _ = ns.until_pods(app, 1));
    let (services, began) = (["plain", "web", "there"], now());
    let addresses = services.map(|app| ns.address(app));
    let outcomes = with_load(
        || addresses.to_vec(),
        || {
            let cut = Cut::new("api n2");
            until("one activator", || ready_endpoints(&ns.0, "asleep").len() == 1);
            println!("figure: the activator without the API server left the slices after {:.1} s", now() - began);
            assert_contains(&ns.until_reason("there", "Active", "NodeUnreachable"), "still reports");
            assert_eq!(post_once(ns.address("asleep")).error, None);
            drop(cut);
            ns.until_reason("there", "Active", "Serving");
            until_settled();
        },
    );
    assert_eq!([0, 1, 2].map(|index| last_failure(services[index], &outcomes, addresses[index], began)), [None; 3]);
}
