//! The autoscaler, with our activator and sidecar, and with only the permissions that Knative's used.

mod controller;

use super::installation::{Installation, Release};
use super::recording::Recording;
use crate::support::*;
use controller::Controller;

#[test]
fn the_objects_at_rest_are_the_recorded_ones() {
    let knative = Installation::new(Release::Current, 1);
    let ns = Namespace::with("recorded", json!({}));
    let controller = Controller::start(&knative, &ns);
    knative.configure("scale-to-zero-grace-period", "2s");

    let hpa = Recording::load("hpa.1-created");
    hpa.deploy(&ns);
    let mut invalid = hpa.object("PodAutoscaler");
    invalid["metadata"] = json!({"name": "invalid"});
    invalid["spec"]["containerConcurrency"] = "many".into();
    ns.create("podautoscalers", &invalid).unwrap();

    std::thread::scope(|scope| {
        scope.spawn(|| plain(&ns));
        scope.spawn(|| serve(&knative, &ns, &controller));
        scope.spawn(|| hard(&ns));
        scope.spawn(|| h2c(&ns));
    });
    assert_eq!(hpa.difference(&ns), None);
    knative.until_logged("spec.containerConcurrency");
    assert_eq!(ns.get("podautoscalers/invalid")["status"], Value::Null);

    let bucket = "autoscaler-bucket-00-of-01";
    let slice = knative.system.get(&format!("endpointslices/{bucket}"));
    assert_eq!(slice["endpoints"][0]["addresses"][0], knative.autoscalers()[0]["status"]["podIP"]);
    assert_eq!(knative.system.get(&format!("services/{bucket}"))["spec"]["ports"][0]["port"], 8080);

    let status = knative.status(&ns);
    let services: Vec<&str> = status.iter().map(|revision| text(&revision["service"])).collect();
    assert_eq!(services, ["h2c", "hard", "plain", "serve"]);
    assert_contains(&knative.cli(&ns, "why hard"), "hard-00001");
    let update = dashboard(&format!("zeroscale ui --kube --system-namespace {} -n {}", knative.system.0, ns.0));
    assert!(items(&update["data"]).iter().any(|row| text(&row["id"]).ends_with("/hard")), "{update}");

    // One pod with a limit of 1 and a burst of 211 need 212 / capacity activators.
    let activators = || ns.get("serverlessservices/hard-00001")["spec"]["numActivators"].take();
    knative.configure("activator-capacity", "50");
    until("the new capacity", || activators() == 5);
    knative.configure("activator-capacity", "plenty");
    knative.until_logged("activator-capacity");
    let annotations = json!({"autoscaling.knative.dev/target-burst-capacity": "411"});
    ns.patch("podautoscalers/hard-00001", json!({"metadata": {"annotations": annotations}}));
    until("the last good capacity", || activators() == 9);
}

fn plain(ns: &Namespace) {
    Recording::load("plain.1-ready").deploy(ns).until_at_rest(ns);
    Recording::load("plain.2-zero").until_at_rest(ns);
    ns.curl(&host(ns, "plain"));
    Recording::load("plain.3-woken").until_at_rest(ns);
    with_connections(ns, "plain", 60, || Recording::load("plain.4-load").until_at_rest(ns));
    Recording::load("plain.2-zero").until_at_rest(ns);
    assert_contains(text(&ns.get("metrics/plain-00001")["status"]["annotations"]["zeroscale.dev/profile"]), "start=");
}

fn serve(knative: &Installation, ns: &Namespace, controller: &Controller) {
    Recording::load("serve.1-serve").deploy(ns).until_at_rest(ns);
    // The autoscaler's status can be ahead of the controller.
    until("the Service to lead to the pod", || {
        let sks = ns.get("serverlessservices/serve-00001");
        sks["status"]["observedGeneration"] == sks["metadata"]["generation"]
    });
    controller.paused("serve-00001", || {
        // The Service still leads to the pod, so the pod must outlast its grace period.
        knative.until_logged(&format!("the probe of serve-00001.{}.svc:80 reached no activator", ns.0));
        assert_eq!(ns.get("serverlessservices/serve-00001")["spec"]["mode"], "Proxy");
        assert_eq!(condition(&ns.get("podautoscalers/serve-00001"), "Active")["reason"], "NoTraffic");
        assert_eq!(ns.get("deployments/serve-00001-deployment")["spec"]["replicas"], 1);
    });
    Recording::load("serve.2-zero").until_at_rest(ns);

    // The recording was made before the pod was ready.
    let select_nodes = |selector: Value| {
        let template = json!({"spec": {"nodeSelector": selector}});
        ns.patch("deployments/serve-00001-deployment", json!({"spec": {"template": template}}));
    };
    select_nodes(json!({"zeroscale.dev/no-such-node": "true"}));
    std::thread::scope(|scope| {
        scope.spawn(|| ns.curl(&host(ns, "serve")));
        Recording::load("serve.3-woken").until_at_rest(ns);
        select_nodes(Value::Null);
    });
}

fn hard(ns: &Namespace) {
    Recording::load("hard.1-ready").deploy(ns).until_at_rest(ns);
    with_connections(ns, "hard", 12, || Recording::load("hard.2-load").until_at_rest(ns));
    Recording::load("hard.3-after").until_at_rest(ns);
}

/// Its probe goes to another port than that of HTTP/1.
fn h2c(ns: &Namespace) {
    Recording::load("h2c.1-ready").deploy(ns).until_at_rest(ns);
    until("h2c at zero", || ns.get("deployments/h2c-00001-deployment")["spec"]["replicas"] == 0);
}

/// The activator takes the revision from the full name of its Service.
fn host(ns: &Namespace, service: &str) -> String {
    format!("{service}-00001.{}.svc.cluster.local", ns.0)
}

/// Keeps connections busy with requests of 200 ms, from before `check` until it is done.
fn with_connections(ns: &Namespace, service: &str, connections: usize, check: impl FnOnce() + Send) {
    let load = || ns.exec(&format!("hey -z 3s -c {connections} http://{}/200", host(ns, service)));
    assert_contains(&load(), "[200]");
    std::thread::scope(|scope| {
        let check = scope.spawn(check);
        while !check.is_finished() {
            load();
        }
    });
}

/// With one pod behind the activator, only the activator's stats show that the revision is busy.
#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn replicas_hand_over_buckets_without_scaling_a_busy_revision() {
    let knative = Installation::new(Release::Older, 2);
    let ns = Namespace::with("buckets", json!({}));
    let _controller = Controller::start(&knative, &ns);
    knative.configure("scale-to-zero-grace-period", "1s");
    // A stall of the test machine must not add a pod.
    knative.configure("max-scale", "1");
    Recording::load("plain.1-ready").deploy(&ns).until_at_rest(&ns);
    let host = host(&ns, "plain");
    until("kube-proxy", || ns.try_exec(&format!("curl -sf --max-time 5 {host}/0"), b"").is_ok());

    let until_busy = || {
        until(
            "the load at the bucket's holder",
            || matches!(&knative.status(&ns)[..], [only] if only["stable"].as_f64() > Some(0.5)),
        );
    };
    let writes = || ns.get("deployments/plain-00001-deployment")["metadata"]["generation"].take();
    let report = ns.under_load_at(&host, || {
        until_busy();
        let before = writes();
        // The activator is connected to one replica, so one of these turns needs forwarding.
        let replicas = knative.autoscalers();
        for holders in [[0, 1], [1, 0]] {
            for (bucket, replica) in holders.into_iter().enumerate() {
                knative.hand_over(&format!("autoscaler-bucket-0{bucket}-of-02"), &replicas[replica]);
            }
            until_busy();
        }
        let forwarded = |pod| knative.metric(pod, "zeroscale_autoscaler_forwarded_stats_total");
        assert!(replicas.iter().any(|pod| forwarded(pod) > Some(0.0)));

        // Leases last for an hour here, so the new pods get them only if the old ones release them.
        knative.system.kubectl("delete pods -l app=autoscaler");
        until_busy();
        assert_eq!(writes(), before, "the Deployment was scaled");
    });
    assert_none_lost("Knative's buckets change hands", &report);
    until("zero, without access to the scale subresource", || {
        ns.get("deployments/plain-00001-deployment")["spec"]["replicas"] == 0
    });
}
