//! Clients keep their connections to an adopted Service and to its plain twin, while pods go. The seed chooses the
//! settings.
//!
//! On both paths, our app sees the same client as the twin's, and ours loses no more requests.

use crate::support::*;
use fastrand::Rng;
use std::sync::Mutex;
use std::time::Duration;

const EVENTS: [Event; 4] = [Event::Release, Event::CrashLoop, Event::LastPodIsEvicted, Event::DrainWithGrace];
const PATHS: [&str; 2] = ["direct", "activator"];
/// Either twin loses a few requests by chance: those in flight when an app exits, and those of a second or so in which
/// kube-proxy still lists a crashed pod.
const LOST_BY_CHANCE: u64 = 12;
const IMPOSED_GRACE_SECONDS: u32 = 30;
/// What the short grace for streams must leave of that.
const TIME_TO_SAVE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    /// The app has a short hook of its own.
    Release,
    CrashLoop,
    /// The app's own hook outlasts the next pod's start.
    LastPodIsEvicted,
    /// A stream is open, and the pod gets less than its grace period.
    DrainWithGrace,
}

#[derive(Clone)]
struct Case {
    event: Event,
    app: App,
    pods: usize,
    stream: Client,
}

struct Outcome {
    /// The forwarding headers that the app has got from a proxy.
    behind_proxy: [Value; 2],
    /// The report of the kept connections.
    load: Value,
    time_after_term: Option<Duration>,
}

fn generate(random: &mut Rng, event: Event, path: &str) -> Case {
    let pods = if matches!(event, Event::Release | Event::CrashLoop) { random.usize(2..=3) } else { 1 };
    let hook = |seconds: u32| json!({"preStop": {"sleep": {"seconds": seconds}}});
    let http2 = json!({"name": "HTTP2", "value": "1"});
    let mut container = json!({"env": [http2], "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1}});
    let mut pod = json!({});
    match event {
        Event::Release => container["lifecycle"] = hook(random.u32(4..=7)),
        Event::CrashLoop => {}
        Event::LastPodIsEvicted => {
            container["lifecycle"] = hook(40);
            container["env"] =
                json!([http2, {"name": "START_MILLIS", "value": random.u32(12_000..16_000).to_string()}]);
            pod = json!({"terminationGracePeriodSeconds": 60});
        }
        Event::DrainWithGrace => {
            container = json!({"args": ["stopping"], "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
            pod = json!({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]});
        }
    }
    let scaling = json!({"minScale": pods, "targetBurstCapacity": if path == "direct" { 0 } else { -1 }});
    let app = App::new("web")
        .container(container)
        .workload(json!({"template": {"spec": pod}}))
        .scaled(json!({"containerConcurrency": null, "scaling": scaling, "acknowledge": ["shared-claim"]}));
    let stream = random.choice([Client::WebSocket, Client::Events, Client::Grpc]).unwrap();
    Case { event, app, pods, stream }
}

/// Returns the namespace and its pods. Without a path it is the plain twin's.
fn start(case: &Case, path: Option<&str>) -> (Namespace, Vec<Value>) {
    let ns = Namespace::for_load("clients");
    if case.event == Event::DrainWithGrace {
        ns.add_claim();
    }
    // On a busy host, a pod without a CPU request stalls for seconds, whichever twin it is. Both twins' pods request the
    // same, since the sidecar adds 10m.
    let cpu = if path.is_some() { "30m" } else { "40m" };
    let mut app = case.app.clone();
    app.workload["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": cpu}});
    if let Some(path) = path {
        ns.deploy(&app);
        until(path, || ns.status("web")["path"] == path);
    } else {
        let app = app.workload(json!({"replicas": case.pods}));
        ns.apply(&format!("{}\n{}", app.service, app.workload));
    }
    let pods = ns.until_pods("web", case.pods);
    assert!(pods.iter().all(|pod| has_sidecar(pod) == path.is_some()));
    until("a response", || ns.try_exec("curl -fsS --max-time 5 web", b"").is_ok());
    (ns, pods)
}

fn time_after_term(ns: &Namespace, pod: &str, stream: Client) -> Duration {
    ns.connect(stream);
    until("the stream to begin", || ns.has_response(stream));
    ns.kubectl(&format!("delete pod {pod} --grace-period {IMPOSED_GRACE_SECONDS} --timeout 150s"));
    let note = std::fs::read_to_string(format!("{}/{}-0/{pod}", own_node(), ns.0)).unwrap();
    Duration::from_millis(note.parse().unwrap_or(0))
}

fn disturb(ns: &Namespace, case: &Case, pod: &Value) {
    // Each client has its connection after a second.
    ns.curl("web/2000");
    match case.event {
        Event::Release => {
            ns.kubectl("rollout restart deployment/web");
            ns.kubectl("rollout status deployment/web --timeout 150s");
            ns.until_pods("web", case.pods);
        }
        Event::CrashLoop => {
            let _ = ns.try_exec(&format!("curl -s {}:8080/crash", text(&pod["status"]["podIP"])), b"");
            let restarts = || {
                let status = ns.get(&format!("pods/{}", name(pod)))["status"].take();
                items(&status["containerStatuses"]).iter().filter_map(|it| it["restartCount"].as_u64()).max()
            };
            until("the second restart", || restarts() >= Some(2));
        }
        Event::LastPodIsEvicted => drop(ns.kubectl(&format!("delete pod {} --timeout 150s", name(pod)))),
        Event::DrainWithGrace => unreachable!("it has no load"),
    }
}

fn run(case: &Case, path: Option<&str>) -> Outcome {
    let (ns, pods) = start(case, path);
    if case.event == Event::DrainWithGrace {
        let time_after_term = Some(time_after_term(&ns, name(&pods[0]), case.stream));
        return Outcome { behind_proxy: Default::default(), load: Value::Null, time_after_term };
    }
    let is_proxied = path == Some("activator");
    until("kube-proxy", || (0..3).all(|_| ns.curl("web")["via"].is_string() == is_proxied));
    let mut seen = ns.curl("web -H x-forwarded-for:203.0.113.7 -H x-forwarded-proto:https");
    let behind_proxy = ["forwardedFor", "forwardedProto"].map(|header| seen[header].take());
    let load = ns.during("kept http://web/10", || disturb(&ns, case, &pods[0]));
    Outcome { behind_proxy, load, time_after_term: None }
}

/// Prints the figures, and returns in what ours does worse.
fn compare(ours: &Outcome, plain: &Outcome, case: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if let Some((ours, plain)) = ours.time_after_term.zip(plain.time_after_term) {
        println!("figure: {case}: {ours:.1?} after SIGTERM, the twin {plain:.1?}");
        faults.extend((ours < TIME_TO_SAVE).then(|| format!("{case}: {ours:?} after SIGTERM")));
        return faults;
    }
    assert_eq!(plain.behind_proxy, ["203.0.113.7", "https"]);
    if ours.behind_proxy != plain.behind_proxy {
        faults.push(format!("{case}: the app gets {:?}", ours.behind_proxy));
    }
    for version in ["http1", "http2"] {
        let [our_report, plain_report] = [ours, plain].map(|outcome| &outcome.load[version]);
        let lost = |report: &Value| report["failures"].as_object().unwrap().values().filter_map(Value::as_u64).sum();
        let [our_loss, plain_loss]: [u64; 2] = [our_report, plain_report].map(lost);
        let served = our_report["ok"].as_u64().unwrap();
        println!("figure: {case}, {version}: lost {our_loss} of {}, the twin {plain_loss}", served + our_loss);
        assert!(served > 0);
        if our_loss > plain_loss + LOST_BY_CHANCE {
            faults.push(format!("{case}, {version}: {our_report}, but the twin {plain_report}"));
        }
    }
    faults
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn ours_shows_the_app_the_same_client_and_loses_no_more_than_its_twin_on_own_node() {
    let cases = EVENTS.len() * PATHS.len();
    let first: usize = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let faults = Mutex::new(Vec::new());
    in_parallel(0..cases, |index| {
        let (event, path) = (EVENTS[index % EVENTS.len()], PATHS[index / EVENTS.len()]);
        let case = &generate(&mut Rng::with_seed((first * cases + index) as u64), event, path);
        let [ours, plain] = std::thread::scope(|scope| {
            [Some(path), None].map(|path| scope.spawn(move || run(case, path))).map(|twin| twin.join().unwrap())
        });
        let found = compare(&ours, &plain, &format!("{event:?}, {} pods, {path} path", case.pods));
        faults.lock().unwrap().extend(found);
    });
    let faults = faults.into_inner().unwrap();
    assert!(faults.is_empty(), "{faults:#?}");
}
