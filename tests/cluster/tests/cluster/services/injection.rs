//! Pods with and without the sidecar.

use crate::support::*;

#[test]
fn without_a_sidecar_the_activators_limit_and_count() {
    let ns = Namespace::new("bare");
    for (app, limit) in [("one", 1), ("three", 3)] {
        let spec = json!({"sidecar": false, "containerConcurrency": limit, "scaling": {"maxScale": 2, "targetBurstCapacity": 0}});
        let service = json!({"ports": [{"port": 80, "targetPort": 8080, "appProtocol": "http"}]});
        ns.deploy(&App::new(app).service(service).scaled(spec));
        let report = parse(&ns.exec(&format!("fixture burst http://{app}/100 60")));
        assert_none_lost("a burst without a sidecar", &report);
        assert_eq!(report["concurrency"], limit);
        assert_eq!(ns.pods(app).iter().map(has_sidecar).collect::<Vec<_>>(), [false, false]);
        for version in ["--http1.1", "--http2-prior-knowledge"] {
            let response = ns.curl(&format!("{version} -H Host:shop.example {app}"));
            assert_eq!((text(&response["host"]), text(&response["via"])), ("shop.example", "activator"));
        }
    }
    ns.until_pods("one", 0);
}

#[test]
fn the_command_and_the_webhook_inject_alike() {
    let online = Namespace::new("online");
    let offline = Namespace::with("offline", json!({}));
    let app = App::new("web")
        .container(json!({"readinessProbe": {"httpGet": {"port": "http"}, "periodSeconds": 1}}))
        .workload(json!({"template": {"spec": {"automountServiceAccountToken": false}}}))
        .scaled(json!({"scaling": {"minScale": 1}}));
    online.deploy(&app);
    offline.deploy(&app);
    offline.until_reason("web", "SidecarInjected", "Missing");
    offline.apply(&try_sh("zeroscale inject -", app.yaml().as_bytes()).unwrap());
    offline.until_reason("web", "SidecarInjected", "Injected");
    let [expected, actual] =
        [&online, &offline].map(|ns| merged(ns.until_pods("web", 1).remove(0), json!({"spec": {"nodeName": null}})));
    let without_secrets = |pod: &Value| {
        let variables = items(&pod["spec"]["containers"][0]["env"]).iter();
        let secrets = variables.filter(|variable| text(&variable["name"]).ends_with("_SECRET"));
        secrets.fold(pod["spec"].to_string(), |spec, it| spec.replace(text(&it["value"]), text(&it["name"])))
    };
    assert_eq!(without_secrets(&actual), without_secrets(&expected));
    assert_eq!(offline.curl("web")["pod"], name(&actual));

    online.patch("scaledservices/web", json!({"spec": {"containerConcurrency": 5}}));
    online.until_reason("web", "SidecarInjected", "Outdated");
}

#[test]
fn a_probe_that_only_the_kubelet_can_run_is_waited_for() {
    let ns = Namespace::new("exec-probe");
    let probe =
        json!({"exec": {"command": ["busybox", "test", "-e", "/tmp/ready"]}, "periodSeconds": 1, "timeoutSeconds": 10});
    let spec = json!({"scaling": {"minScale": 1}, "timeouts": {"wait": "2s"}});
    ns.deploy(&App::new("web").container(json!({"readinessProbe": probe})).scaled(spec));
    until("the app", || ns.pods("web").iter().any(|pod| pod["status"]["phase"] == "Running"));
    assert_contains(&ns.exec("curl -si web"), "wait_timeout");
    ns.kubectl("exec deploy/web -- busybox touch /tmp/ready");
    let pods = ns.until_pods("web", 1);
    assert_eq!(ns.curl("web")["pod"], name(&pods[0]));
}
