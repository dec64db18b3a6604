//! From zero to several pods and back.

use crate::support::*;

/// Repeats `load` from zero until three pods are ready, then waits for zero. Returns the requests served.
///
/// `load` gets a factor for its length, which doubles with each round. On a busy cluster the pause between two rounds
/// outlasts the stable window, so one round must be long enough to start all pods.
fn cycle(ns: &Namespace, load: impl Fn(u64) -> u64) -> u64 {
    assert_eq!(ns.pods("web"), [] as [Value; 0]);
    let mut served = 0;
    let mut factor = 1;
    until("scale-out", || {
        served += load(factor);
        factor *= 2;
        ns.status("web")["readyReplicas"] == 3
    });
    assert!(ns.pods("web").iter().all(has_sidecar));
    ns.until_pods("web", 0);
    assert!(served > 0);
    served
}

fn wrk(ns: &Namespace, factor: u64) -> u64 {
    let output = ns.exec(&format!("wrk -t1 -c40 -d{}s --timeout 60s http://web:80/100", 8 * factor));
    assert!(!output.contains("Socket errors") && !output.contains("Non-2xx"), "{output}");
    output.lines().find_map(|line| line.split_once(" requests in")).unwrap().0.trim().parse().unwrap()
}

#[test]
fn a_running_deployment_goes_to_zero_and_back_under_wrk() {
    let ns = Namespace::new("wrk");
    let app = App::new("web").workload(json!({"replicas": 1}));
    ns.apply(&format!("{}\n{}", app.workload, app.service));
    ns.until_pods("web", 1);
    ns.deploy(&app);
    ns.until_pods("web", 0);
    let served: Vec<u64> = (0..count(1, 10)).map(|_| cycle(&ns, |factor| wrk(&ns, factor))).collect();
    println!("figure: HTTP/1.1 requests per cycle, none lost: {served:?}");
    assert_eq!(ns.status("web")["lastDecision"]["desiredReplicas"], 0);
    assert_contains(
        text(&ns.get("scaledservices/web")["metadata"]["annotations"]["zeroscale.dev/profile"]),
        "request=",
    );
    assert_contains(&ns.kubectl("events --for scaledservice/web"), "Desired replicas: 3");
    assert_contains(&ns.kubectl("get zs"), "activator");
}

#[test]
fn a_stateful_set_scales_too() {
    let ns = Namespace::new("stateful");
    ns.deploy(&App::new("web").stateful());
    println!("figure: StatefulSet requests, none lost: {}", cycle(&ns, |factor| wrk(&ns, factor)));
    // The same pod name, with a new UID and address.
    assert_eq!(ns.curl("web")["pod"], "web-0");
}

#[test]
fn an_app_that_ignores_term_keeps_its_probes_grace_period_and_is_named_while_it_blocks_a_stateful_set() {
    let ns = Namespace::new("stubborn");
    let probe = json!({"exec": {"command": ["busybox", "true"]}, "initialDelaySeconds": 1000});
    let mut app = App::new("web")
        .container(json!({"command": ["busybox", "sleep", "1000"], "livenessProbe": probe}))
        .workload(json!({"template": {"spec": {"terminationGracePeriodSeconds": 0}}}))
        .scaled(json!({"scaleTargetRef": {"kind": "StatefulSet"}, "scaling": {"minScale": 1}}));
    app.workload["kind"] = "StatefulSet".into();
    ns.apply(&app.yaml());
    until("the pod", || ns.pods("web").iter().any(|pod| pod["status"]["phase"] == "Running"));
    let spec = ns.get("pods/web-0")["spec"].take();
    assert_eq!(spec["terminationGracePeriodSeconds"], 20);
    assert_eq!(spec["containers"][1]["livenessProbe"]["terminationGracePeriodSeconds"], 1);
    request("DELETE", &path(&ns.0, "pods/web-0"), "").unwrap();
    until("the old pod's name", || condition(&ns.get("scaledservices/web"), "Active").to_string().contains("web-0"));
}

fn etcd() -> App {
    let urls = "--listen-client-urls=http://0.0.0.0:8080 --advertise-client-urls=http://web:80";
    let command = format!("etcd --data-dir=/tmp/data --unsafe-no-fsync {urls}");
    App::new("web")
        .container(json!({"command": command.split(' ').collect::<Vec<_>>()}))
        .service(json!({"ports": [{"port": 80, "targetPort": 8080, "appProtocol": "kubernetes.io/h2c"}]}))
}

#[test]
fn etcd_scales_by_its_grpc_calls() {
    let ns = Namespace::new("grpc");
    let app = etcd().scaled(json!({"scaling": {"metric": "rps", "target": 1}}));
    ns.deploy(&app);
    let served = cycle(&ns, |factor| {
        // etcdctl logs each retry, so the output shows a call that failed at first.
        let put = "etcdctl --endpoints web:80 --dial-timeout 60s --command-timeout 60s put key value 2>&1";
        let calls = 20 * factor;
        let output = ns.exec(&format!("busybox sh -c 'for i in $(busybox seq {calls}); do {put}; done'"));
        assert_eq!(output, "OK\n".repeat(calls as usize));
        calls
    });
    println!("figure: gRPC calls, none lost: {served}");
}

#[test]
fn websockets_count_as_load() {
    let ns = Namespace::new("websocket");
    let app = App::new("web").container(json!({"command": ["websocketd", "--port=8080", "busybox", "cat"]}));
    ns.deploy(&app.scaled(json!({"containerConcurrency": 4})));
    cycle(&ns, |factor| {
        assert_none_lost("websockets", &parse(&ns.exec(&format!("fixture websocket ws://web/ 10 {}", 8 * factor))));
        10
    });
}

#[test]
fn on_the_direct_path_sidecars_report_and_the_busy_pod_stays() {
    let ns = Namespace::new("direct");
    ns.deploy(&App::new("web").scaled(json!({"scaling": {"minScale": 2, "targetBurstCapacity": 0}})));
    ns.until_pods("web", 2);
    let older = ns.pods("web");
    ns.patch("scaledservices/web", json!({"spec": {"scaling": {"minScale": 3}}}));
    // Left to itself, a ReplicaSet removes its newest pod first.
    let busy = ns.until_pods("web", 3).into_iter().find(|pod| older.iter().all(|old| name(old) != name(pod))).unwrap();
    until("the direct path", || ns.curl("web")["via"].is_null());
    ns.exec(&format!("busybox sh -c 'curl {}:8012/140000 >/dev/null 2>&1 &'", text(&busy["status"]["podIP"])));
    let load =
        || parse(&sh(&format!("zeroscale status --kube -n {} --json", ns.0)))[0]["revisions"][0]["stable"].as_f64();
    until("the sidecar's stats", || load() > Some(0.5));
    ns.patch("scaledservices/web", json!({"spec": {"scaling": {"minScale": 0}}}));
    assert_eq!(name(&ns.until_pods("web", 1)[0]), name(&busy));
}

/// Watches a key of etcd through its Service for ten minutes, on one path.
fn watch_for_ten_minutes(path: &str, burst_capacity: i32) {
    /// A `WatchRequest` for the key `k`, as a gRPC message.
    const WATCH: &[u8] = b"\0\0\0\0\x05\x0a\x03\x0a\x01k";
    const PUTS: usize = 21;
    let ns = Namespace::new(&format!("stream-{path}"));
    let app = etcd().scaled(json!({"scaling": {"minScale": 1, "maxScale": 1, "targetBurstCapacity": burst_capacity}}));
    ns.deploy(&app);
    assert!(ns.until_pods("web", 1).iter().all(has_sidecar));
    until(path, || ns.status("web")["path"] == path);
    // Unlike etcdctl, nghttp does not hide a cut by reconnecting.
    let url = "http://web:80/etcdserverpb.Watch/Watch";
    let watch = format!("busybox timeout 640 nghttp -v -H content-type:application/grpc -H te:trailers -d - {url}");
    let put = "etcdctl --endpoints web:80 put k a-value >/dev/null";
    let script = format!("(for i in $(busybox seq {PUTS}); do busybox sleep 29; {put}; done) & {watch}; true");
    let output = ns.try_exec(&format!("busybox sh -c '{script}'"), WATCH).unwrap();
    assert!(output.matches("a-value").count() == PUTS && !output.contains("grpc-status"), "{output}");
    assert_eq!(ns.status("web")["path"], path);
    println!("figure: events on one gRPC stream in ten minutes, {path} path: {PUTS}");
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_grpc_stream_outlives_knatives_timeout_on_both_paths() {
    std::thread::scope(|scope| {
        scope.spawn(|| watch_for_ten_minutes("activator", -1));
        scope.spawn(|| watch_for_ten_minutes("direct", 0));
    });
}
