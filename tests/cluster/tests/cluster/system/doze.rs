//! Dozing pods, with the agent and a swap file.

#[path = "../../../../src/support/swap.rs"]
#[allow(unreachable_pub, reason = "another crate exports it")]
mod swap;

use crate::support::*;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use swap::Swap;

const AGENTS: &str = "zeroscale-doze";
const RECORD: &str = "zeroscale.dev/doze";

fn add_swap(mebibytes: u32) -> Option<Swap> {
    Swap::add(&format!("{ROOT}/tests/hold-swap"), mebibytes)
}

fn enable(values: &str) {
    let _ = request("POST", "/api/v1/namespaces", &json!({"metadata": {"name": AGENTS}}).to_string());
    helm_upgrade(&format!(
        "--set doze.agent.enabled=true,doze.agent.namespace={AGENTS},doze.agent.overrideNoSwap=true{values}"
    ));
}

fn dozing_app(name: &str, cpu: &str) -> App {
    let resources = json!({"requests": {"cpu": cpu, "memory": "512Mi"}, "limits": {"memory": "1Gi"}});
    let app = App::new(name).container(json!({"resources": resources})).workload(json!({"replicas": 1}));
    app.scaled(json!({"scaling": {"doze": {"for": "1h", "warm": ["/0"]}}}))
}

/// The app's requests as they are in force.
fn requests(pod: &Value) -> &Value {
    let app = items(&pod["status"]["containerStatuses"]).iter().find(|status| status["name"] == "app");
    app.map_or(&Value::Null, |app| &app["resources"]["requests"])
}

fn record(pod: &Value) -> Value {
    pod["metadata"]["annotations"][RECORD].as_str().map_or(Value::Null, parse)
}

fn is_shrunk(pod: &Value) -> bool {
    requests(pod)["cpu"] == "10m"
}

fn is_restored(pod: &Value) -> bool {
    record(pod).is_null() && !is_shrunk(pod) && requests(pod)["memory"] == "512Mi"
}

/// Waits until the app has one pod, of which this holds.
#[track_caller]
fn until_pod(ns: &Namespace, app: &str, what: &str, holds: fn(&Value) -> bool) -> Value {
    let mut pods = Vec::new();
    until(&format!("{app}: {what}"), || {
        pods = ns.pods(app);
        matches!(&pods[..], [pod] if holds(pod))
    });
    pods.remove(0)
}

/// Millicores, or MiB.
fn amount(quantity: &Value) -> f64 {
    let text = quantity.as_str().unwrap_or("0");
    let mut units = [("m", 1.0), ("Ki", 1.0 / 1024.0), ("Mi", 1.0), ("Gi", 1024.0), ("", 1000.0)].into_iter();
    units.find_map(|(suffix, factor)| Some(text.strip_suffix(suffix)?.parse::<f64>().ok()? * factor)).unwrap()
}

fn allocatable(node: &str, resource: &str) -> f64 {
    amount(&parse(&request("GET", &format!("/api/v1/nodes/{node}"), "").unwrap())["status"]["allocatable"][resource])
}

/// Starts a pod that requests all but `left` of what is free on the node.
fn fill(ns: &Namespace, node: &str, (resource, unit): (&str, &str), left: f64) {
    let pods = parse(&request("GET", &format!("/api/v1/pods?fieldSelector=spec.nodeName={node}"), "").unwrap());
    let containers = items(&pods["items"]).iter().flat_map(|pod| items(&pod["spec"]["containers"]));
    let used: f64 = containers.map(|it| amount(&it["resources"]["requests"][resource])).sum();
    let request = format!("{:.0}{unit}", allocatable(node, resource) - used - left);
    let spec = merged(
        pod_spec(json!({"resources": {"requests": {resource: request}}})),
        json!({"nodeSelector": {"kubernetes.io/hostname": node}}),
    );
    ns.create("pods", &object("v1", "Pod", "filler", spec)).unwrap();
    until("the filler", || is_ready(&ns.get("pods/filler")));
}

#[test]
fn own_node_a_dozing_pod_gives_its_requests_back_and_regains_them() {
    let Some(_swap) = add_swap(512) else { return };
    enable("");
    until_quiet();
    let ns = Namespace::new("doze");
    let fixed = json!({"cpu": "20m", "memory": "64Mi"});
    let single = dozing_app("single", "20m").workload(json!({"strategy": {"type": "Recreate"}}));
    ns.apply(&single.container(json!({"resources": {"requests": fixed}})).yaml());
    // Only the lack of room may order a second pod, however slowly the first one responds.
    let unlimited = json!({"containerConcurrency": null, "scaling": {"target": 10_000}});
    ns.deploy(&dozing_app("web", "500m").scaled(unlimited));
    let first = until_pod(&ns, "web", "lower requests", is_shrunk);
    assert!(amount(&requests(&first)["memory"]) < 64.0 && record(&first)["problems"].is_null(), "{}", record(&first));
    until("the status", || ns.status("web")["doze"]["givenBack"]["cpu"] == "490m");
    assert_contains(&ns.until_reason("web", "Active", "Dozing"), "MiB after");
    until("the other's reason", || ns.status("single")["doze"]["problems"]["requests-kept"].is_string());
    assert_eq!(*requests(&ns.pods("single")[0]), fixed);

    let resize = |pod: &str, resources: Value| {
        let patch = json!({"spec": {"containers": [{"name": "app", "resources": resources}]}});
        let user = format!("-H impersonate-user:system:serviceaccount:{SYSTEM}:zeroscale-autoscaler");
        let flags =
            format!("-s --fail-with-body -X PATCH -H content-type:application/strategic-merge-patch+json {user}");
        let url = format!("$ZEROSCALE_TEST_API{}/resize?dryRun=All", path(&ns.0, &format!("pods/{pod}")));
        try_sh(&format!("curl {flags} -d @- {url}"), patch.to_string().as_bytes())
    };
    assert_contains(&resize(name(&first), json!({"limits": {"memory": "2Gi"}})).unwrap_err(), "only a dozing pod");
    assert_eq!(ns.curl("web")["pod"], name(&first));
    until_pod(&ns, "web", "its requests", is_restored);
    assert_contains(&resize(name(&first), json!({"requests": {"cpu": "1m"}})).unwrap_err(), "only a dozing pod");

    until_pod(&ns, "web", "a second doze", is_shrunk);
    fill(&ns, node_of(&first), ("cpu", "m"), 100.0);
    let is_only_node = sh("kubectl get nodes -o name").lines().count() == 1;
    let report = ns.under_load(|| {
        ns.until_event("web", "Scaled", "2 (no room)");
        if is_only_node {
            ns.kubectl("delete pod filler");
        }
        let last = until_pod(&ns, "web", "a pod with its requests", is_restored);
        assert!(is_only_node || node_of(&last) != node_of(&first));
    });
    assert_none_lost("a wake-up on a full node", &report);

    let last = until_pod(&ns, "web", "a third doze", is_shrunk);
    ns.kubectl("delete scaledservice web");
    let released = ns.get(&format!("pods/{}", name(&last)));
    assert!(record(&released).is_null() && container_status(&released, "app")["restartCount"] == 0);
    until_pod(&ns, "web", "its requests after the release", is_restored);
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn own_node_cycles_lose_nothing_while_agents_and_leaders_are_killed() {
    const SERVICES: usize = 10;
    const CYCLES: usize = 20;
    let Some(_swap) = add_swap(6000) else { return };
    enable("");
    let ns = Namespace::new("cycles");
    let apps = Vec::from_iter((0..SERVICES).map(|number| format!("web{number}")));
    apps.iter().for_each(|app| ns.apply(&dozing_app(app, "50m").yaml()));
    let pods = Vec::from_iter(apps.iter().map(|app| until_pod(&ns, app, "the first doze", is_shrunk)));
    // Returns the seconds until the requests were restored, and from the next doze until they were lowered.
    let cycle = |app: &str, is_cut_short: bool| {
        let woken = now();
        // A single request during a change of leader can leave the window before any leader has acted on it.
        until(&format!("{app}: its requests"), || {
            assert_eq!(post_once(ns.address(app)).error, None);
            ns.pods(app).iter().all(|pod| !is_shrunk(pod))
        });
        let restored = now() - woken;
        until(&format!("{app}: the end of its doze"), || {
            assert_eq!(post_once(ns.address(app)).error, None);
            ns.pods(app).iter().all(is_restored)
        });
        until_pod(&ns, app, "a doze", |pod| !record(pod).is_null());
        let began = now();
        if !is_cut_short {
            until_pod(&ns, app, "lower requests", is_shrunk);
        }
        [restored, now() - began]
    };
    let calm = std::thread::scope(|scope| {
        let twice = |app| {
            // The services wake a second apart.
            std::thread::sleep(Duration::from_secs(1));
            scope.spawn(move || [cycle(app, false), cycle(app, false)])
        };
        let threads = Vec::from_iter(apps.iter().map(String::as_str).map(twice));
        Vec::from_iter(threads.into_iter().flat_map(|thread| thread.join().unwrap()))
    });
    for (index, what) in ["restored after a wake-up", "given back after the start of a doze"].iter().enumerate() {
        let mut seconds = Vec::from_iter(calm.iter().map(|times| times[index]));
        seconds.sort_by(f64::total_cmp);
        println!("figure: requests {what}: median {:.1} s, most {:.1} s", seconds[SERVICES], seconds[2 * SERVICES - 1]);
    }

    let (done, mut kills, mut random) = (AtomicUsize::new(0), [0, 0], fastrand::Rng::with_seed(1));
    std::thread::scope(|scope| {
        let run =
            |app| (0..CYCLES).for_each(|round| _ = (cycle(app, round % 4 == 1), done.fetch_add(1, Ordering::Relaxed)));
        let threads = Vec::from_iter(apps.iter().map(|app| scope.spawn(move || run(app))));
        while !threads.iter().all(|thread| thread.is_finished()) {
            std::thread::sleep(Duration::from_millis(random.u64(3000..20_000)));
            let (kind, mut agents) = (random.usize(0..2), list(AGENTS, "pods", ""));
            random.shuffle(&mut agents);
            let (namespace, container, pod) =
                [(AGENTS, "agent", agents.pop()), (SYSTEM, "autoscaler", leader())][kind].clone();
            let Some(pod) = pod.filter(is_ready) else { continue };
            kill(&pod, container);
            // A new pod has no back-off.
            let _ = request("DELETE", &path(namespace, &format!("pods/{}", name(&pod))), "");
            kills[kind] += 1;
        }
    });
    until_settled();
    for (app, first) in apps.iter().zip(&pods) {
        assert_eq!(post_once(ns.address(app)).error, None);
        let last = until_pod(&ns, app, "its requests", is_restored);
        assert_eq!(name(&last), name(first));
        assert!(items(&last["status"]["containerStatuses"]).iter().all(|status| status["restartCount"] == 0));
    }
    println!("figure: {} cycles, {} agents and {} leaders killed", done.into_inner(), kills[0], kills[1]);
}

/// `ZEROSCALE_TEST_DOZE_IMAGE` names the archive of another app, `localhost/zeroscale-test/doze:1`, on port 8080.
#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn own_node_the_cap_decides_how_many_dozing_services_fit() {
    const NODE_MIB: f64 = 3072.0;
    const SERVICES: usize = 24;
    let Some(_swap) = add_swap(9000) else { return };
    let mut container = json!({"resources": {"requests": {"memory": "512Mi"}}});
    if let Ok(archive) = std::env::var("ZEROSCALE_TEST_DOZE_IMAGE") {
        node(&format!("load {archive}"));
        container["image"] = "localhost/zeroscale-test/doze:1".into();
    }
    let counts = [(25.0, 4), (400.0, SERVICES)].map(|(percentage, services)| {
        // A filler leaves a small node, so the cap is scaled to it.
        let share = percentage * NODE_MIB / allocatable("n1", "memory");
        enable(&format!(" --set-json doze.nodeMemoryPercentage={share}"));
        until_quiet();
        let ns = Namespace::new("density");
        fill(&ns, "n1", ("memory", "Mi"), NODE_MIB);
        let is_lowered = |pod: &Value| (1.0..512.0).contains(&amount(&requests(pod)["memory"]));
        // One at a time, because an app that is short of CPU is still compiling when it dozes.
        for name in (0..services).map(|number| format!("web{number}")) {
            let app = dozing_app(&name, "").container(container.clone()).on_node("n1");
            ns.apply(&app.scaled(json!({"scaling": {"doze": {"warm": ["/"]}}})).yaml());
            let (applied, mut fits) = (Instant::now(), true);
            until(&format!("{name}: a doze, or no room"), || {
                let pods = ns.pods(&name);
                fits = applied.elapsed() < Duration::from_secs(15)
                    || pods.iter().all(|pod| pod["spec"]["nodeName"].is_string());
                !fits || pods.iter().any(is_lowered)
            });
            if !fits {
                break;
            }
        }
        let mut pods = list(&ns.0, "pods", "app");
        pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null() && record(pod)["evicted"] != true);
        pods.retain(is_lowered);
        let given_back: f64 = pods.iter().map(|pod| 512.0 - amount(&requests(pod)["memory"])).sum();
        let (dozing, running, memory) = (
            pods.len(),
            (NODE_MIB / 528.0).floor(),
            Vec::from_iter(pods.iter().map(|pod| record(pod)["memory"].to_string())).join(" "),
        );
        println!(
            "figure: cap {percentage} %: {dozing} dozing against {running} running, {given_back} MiB back; {memory}"
        );
        assert!(given_back <= NODE_MIB * percentage / 100.0);
        dozing
    });
    assert!(counts[0] < counts[1]);
}
