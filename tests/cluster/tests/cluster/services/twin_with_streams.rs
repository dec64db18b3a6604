//! A pod and its plain twin stop while a client stays connected. The seed chooses their settings.
//!
//! Our app never has less time after SIGTERM than the twin's.

use crate::support::*;
use fastrand::Rng;

const EVENTS: [Event; 3] = [Event::Release, Event::Eviction, Event::ScaleIn];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Release,
    Eviction,
    ScaleIn,
}

struct Stop {
    seconds_after_term: f64,
    /// Until the next pod serves, or after a scale-in until the old one is gone.
    seconds_in_all: f64,
}

fn generated_app(random: &mut Rng, event: Event) -> (App, String) {
    let recreates = event == Event::Release || random.bool();
    // With the default grace period, a pod that no other waits for would wait five minutes for a request.
    let grace = if recreates && random.bool() { 30 } else { random.u32(5..25) };
    let acknowledged = if random.bool() { vec!["shared-claim"] } else { vec![] };
    let strategy = if recreates { "Recreate" } else { "RollingUpdate" };
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    let pod = json!({"terminationGracePeriodSeconds": grace, "volumes": volumes});
    let app = App::new("web")
        .container(json!({"args": ["stopping"], "volumeMounts": [{"name": "data", "mountPath": "/data"}]}))
        .workload(json!({"strategy": {"type": strategy}, "template": {"spec": pod}}))
        .scaled(json!({"acknowledge": acknowledged, "scaling": {"minScale": 1}}));
    (app, format!("{strategy}, {grace} s, {acknowledged:?}"))
}

fn until_served(ns: &Namespace) {
    until("a response", || ns.try_exec("curl -fsS --max-time 5 web", b"").is_ok());
}

fn stop(app: &App, client: Client, event: Event, is_ours: bool) -> Stop {
    let ns = Namespace::new("streams");
    ns.add_claim();
    if is_ours {
        ns.deploy(app);
    } else {
        ns.start_plain(app.clone());
    }
    let pod = ns.until_pods("web", 1).remove(0);
    assert_eq!(has_sidecar(&pod), is_ours);
    let pod = name(&pod);
    let note = || std::fs::read_to_string(format!("{}/{}-0/{pod}", own_node(), ns.0));
    until_served(&ns);
    ns.connect(client);
    until("the client to connect", || note().is_ok());

    let began = now();
    match event {
        Event::Release => drop(ns.kubectl("rollout restart deployment/web")),
        Event::Eviction => {
            let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
            ns.create(&format!("pods/{pod}/eviction"), &eviction).unwrap();
        }
        Event::ScaleIn if is_ours => ns.patch("scaledservices/web", json!({"spec": {"pausedReplicas": 0}})),
        Event::ScaleIn => ns.patch("deployments/web", json!({"spec": {"replicas": 0}})),
    }
    until("the pod to be gone", || ns.pods("web").iter().all(|other| name(other) != pod));
    if event != Event::ScaleIn {
        until_served(&ns);
    }
    Stop { seconds_after_term: note().unwrap().parse::<f64>().unwrap() / 1000.0, seconds_in_all: now() - began }
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn our_app_has_no_less_time_after_sigterm_than_its_twin_on_own_node() {
    let cases = Client::ALL.len() * EVENTS.len();
    let first: usize = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    in_parallel(0..cases, |case| {
        let client = Client::ALL[case % Client::ALL.len()];
        let event = EVENTS[case / Client::ALL.len()];
        let (app, settings) = &generated_app(&mut Rng::with_seed((first * cases + case) as u64), event);
        let [ours, plain] = std::thread::scope(|scope| {
            let twins = [true, false].map(|is_ours| scope.spawn(move || stop(app, client, event, is_ours)));
            twins.map(|twin| twin.join().unwrap())
        });
        let delay = ours.seconds_in_all - plain.seconds_in_all;
        println!(
            "figure: {event:?}, {settings}, {client:?}: {:.1} s after SIGTERM, the twin {:.1} s; {delay:.0} s later",
            ours.seconds_after_term, plain.seconds_after_term
        );
        assert!(ours.seconds_after_term >= plain.seconds_after_term);
        if is_full() && event == Event::Release {
            assert!(delay <= 30.0);
        }
    });
}
