//! An upgrade from an earlier release, which `tests/cluster/run --upgrade-from` builds, and the rollback to it.

use crate::support::*;

pub(super) fn install_release() {
    let release = std::env::var("ZEROSCALE_TEST_RELEASE").expect("this test needs --upgrade-from");
    until_settled();
    until_quiet();
    helm_uninstall();
    sh("kubectl delete crd scaledservices.zeroscale.dev --timeout 100s");
    sh(&format!(
        "helm install zeroscale '{release}/deploy/helm/zeroscale' -n {SYSTEM} --set image.tag=released --wait"
    ));
    until_settled();
}

fn runs_release(pod: &Value) -> bool {
    pod["spec"].to_string().contains(":released")
}

/// Two pods on that path.
fn awake(path: &str) -> Namespace {
    let ns = Namespace::new(path);
    ns.deploy_two_pods();
    assert!(ns.pods("web").iter().all(runs_release));
    ns.switch_to(path);
    ns
}

fn pod_names(ns: &Namespace) -> Vec<String> {
    ns.until_pods("web", 2).iter().map(|pod| name(pod).to_owned()).collect()
}

/// The entries of `X-Forwarded-For` that the app gets when a proxy calls, with an activator's address left unnamed.
fn forwarded_for(ns: &Namespace) -> Vec<String> {
    let seen = ns.curl("web -H x-forwarded-for:203.0.113.7");
    let caller = ns.get("pods/client")["status"]["podIP"].take();
    let name = |entry: &str| if entry == "203.0.113.7" || caller == entry { entry } else { "an activator" }.to_owned();
    text(&seen["forwardedFor"]).split(", ").map(name).collect()
}

/// A service behind the activators, whose app ends no stream.
fn streaming() -> Namespace {
    let ns = Namespace::new("streaming");
    let container = json!({"args": ["stopping"], "volumeMounts": [{"name": "tmp", "mountPath": "/data"}]});
    let scaled = json!({"scaling": {"minScale": 1, "targetBurstCapacity": -1}, "timeouts": {"stop": "1s"}});
    ns.deploy(&App::new("web").container(container).scaled(scaled));
    ns
}

/// Sticky sessions at two pods.
struct Sessions {
    ns: Namespace,
    /// The pod of each session.
    pods: Vec<Value>,
}

impl Sessions {
    fn open() -> Sessions {
        let ns = Namespace::new("sticky");
        let scaled = json!({"affinity": {"sticky": true}, "scaling": {"minScale": 2, "maxScale": 2}});
        ns.deploy(&App::new("web").scaled(scaled));
        let mut pods = Vec::new();
        until("sessions at both pods", || {
            ns.exec("busybox sh -c 'busybox rm -f /tmp/*.cookies'");
            pods = Sessions::call(&ns);
            pods.iter().any(|pod| *pod != pods[0])
        });
        Sessions { ns, pods }
    }

    /// Sends a request in each session, and returns the pods that have responded.
    fn call(ns: &Namespace) -> Vec<Value> {
        let curl = "curl -sS --fail-with-body --max-time 120 -d x -b /tmp/$n.cookies -c /tmp/$n.cookies web";
        let responses = ns.exec(&format!("busybox sh -ec 'for n in 1 2 3 4 5 6 7 8; do {curl}; echo; done'"));
        responses.lines().map(|response| parse(response)["pod"].take()).collect()
    }

    fn keep_their_pods_during(&self, event: impl FnOnce() + Send) {
        std::thread::scope(|scope| {
            let event = scope.spawn(event);
            while !event.is_finished() {
                assert_eq!(Sessions::call(&self.ns), self.pods);
                std::thread::sleep(std::time::Duration::from_secs(1));
            }
        });
        assert_eq!(Sessions::call(&self.ns), self.pods);
    }
}

/// Runs a Helm command while streams keep the old activators alive, so that both versions serve side by side.
fn helm_with_streams_open(command: &str, streaming: &Namespace, sleeping: &Namespace) {
    for client in [Client::WebSocket, Client::Events, Client::Grpc] {
        streaming.connect(client);
        until("the stream to begin", || streaming.has_response(client));
    }
    let began = std::time::Instant::now();
    sh(&format!("helm {command} -n {SYSTEM} --wait"));
    assert_eq!(sleeping.pods("web"), [] as [Value; 0]);
    // This request outlasts the 15 s for which a draining activator accepts new ones.
    assert_eq!(sleeping.curl("web/20000")["via"], "activator");
    // A drain ends the streams after a minute.
    if began.elapsed().as_secs() < 60 {
        assert!(streaming.is_connected(Client::Events), "helm {command} cut an event stream");
        assert!(streaming.is_connected(Client::Grpc), "helm {command} cut a gRPC stream");
    }
    streaming.disconnect_all();
    until_settled();
}

#[test]
fn an_upgrade_from_release_and_its_rollback_lose_nothing_and_keep_what_was_stored() {
    install_release();
    let proxied = awake("activator");
    let direct = awake("direct");
    let sleeping = Namespace::new("sleeping");
    sleeping.deploy(&App::new("web"));
    sleeping.deploy(&App::new("other"));
    let streaming = streaming();
    let sessions = Sessions::open();
    let pods = [&proxied, &direct].map(pod_names);
    let headers = [&proxied, &direct].map(forwarded_for);

    let upgrade =
        || helm_with_streams_open("upgrade zeroscale deploy/helm/zeroscale --reset-values", &streaming, &sleeping);
    let upgrade = || sessions.keep_their_pods_during(upgrade);
    let mut direct_report = Value::Null;
    let proxied_report = proxied.under_load(|| direct_report = direct.under_load(upgrade));
    assert!(!list(SYSTEM, "pods", "").iter().any(runs_release));
    assert_none_lost("upgrade from the release, activator path", &proxied_report);
    assert_none_lost("upgrade from the release, direct path", &direct_report);
    assert_eq!([&proxied, &direct].map(pod_names), pods, "the upgrade replaced an app's pods");
    assert_eq!([&proxied, &direct].map(forwarded_for), headers, "with the release's sidecars");

    sleeping.until_pods("web", 0);
    assert_eq!(sleeping.curl("web")["via"], "activator");
    sleeping.until_pods("web", 0);
    // This version has never served it, so all that it knows of the Service is what the release stored.
    sleeping.kubectl("delete scaledservice other --timeout 100s");
    assert_eq!(sleeping.get("services/other")["spec"]["selector"], json!({"app": "other"}));

    for (ns, path) in [(&proxied, "activator"), (&direct, "direct")] {
        ns.switch_to(path);
        let report = ns.under_load(|| {
            ns.kubectl("rollout restart deploy/web");
            ns.kubectl("rollout status deploy/web --timeout 150s");
            ns.until_pods("web", 2);
        });
        assert_none_lost(&format!("replacing the release's sidecars, {path} path"), &report);
        assert!(ns.pods("web").iter().all(|pod| has_sidecar(pod) && !runs_release(pod)));
    }

    direct.switch_to("direct");
    assert_eq!([&proxied, &direct].map(forwarded_for), headers, "with this version's sidecars");

    // The release now gets this version's sidecars, and the statuses that this version has written.
    let roll_back = || helm_with_streams_open("rollback zeroscale", &streaming, &sleeping);
    let roll_back = || sessions.keep_their_pods_during(roll_back);
    let proxied_report = proxied.under_load(|| direct_report = direct.under_load(roll_back));
    assert!(list(SYSTEM, "pods", "").iter().all(runs_release));
    assert_none_lost("rollback to the release, activator path", &proxied_report);
    assert_none_lost("rollback to the release, direct path", &direct_report);
    assert_eq!(sleeping.curl("web")["via"], "activator");
    helm_upgrade("");
}
