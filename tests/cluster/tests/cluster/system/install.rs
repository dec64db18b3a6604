//! The installation's own life.

use crate::support::*;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

#[test]
fn the_webhook_certificate_rotates_without_a_gap() {
    until_settled();
    let ns = Namespace::new("rotation");
    ns.deploy(&App::new("web"));
    let decode = |encoded: &str| String::from_utf8(STANDARD.decode(encoded).unwrap()).unwrap();
    let stored = || parse(&decode(text(&get(SYSTEM, "secrets/zeroscale-webhook")["data"]["certificates.json"])));
    let bundle = || {
        decode(&sh(
            "kubectl get mutatingwebhookconfiguration zeroscale-webhook -o jsonpath={.webhooks[0].clientConfig.caBundle}",
        ))
    };
    let age_by_days = |days: i64| {
        let mut all = stored();
        for certificate in all.as_array_mut().unwrap() {
            certificate["issued"] = (certificate["issued"].as_i64().unwrap() - days * 86_400).into();
        }
        let patch = json!({"stringData": {"certificates.json": all.to_string()}});
        request("PATCH", &path(SYSTEM, "secrets/zeroscale-webhook"), &patch.to_string()).unwrap();
    };
    let pod = json!({"metadata": {"name": "probe", "labels": {"app": "web"}}, "spec": pod_spec(json!({}))});
    let assert_injects = || assert!(has_sidecar(&parse(&ns.create("pods?dryRun=All", &pod).unwrap())));
    let old = bundle();
    age_by_days(31);
    until("a new certificate in the bundle", || {
        assert_injects();
        bundle() != old
    });
    age_by_days(1);
    let new = stored()[0]["certificate"].take();
    let host = format!("zeroscale-webhook.{SYSTEM}.svc");
    for replica in replicas("autoscaler") {
        let curl = format!(
            "curl -s --cacert /dev/stdin --connect-to ::{}:8443 https://{host}",
            text(&replica["status"]["podIP"])
        );
        until("the new certificate to be served", || {
            assert_injects();
            ns.try_exec(&curl, text(&new).as_bytes()).is_ok()
        });
    }
    assert_injects();
}

#[test]
fn the_documented_uninstall_leaves_every_workload_running() {
    until_settled();
    let ns = Namespace::new("uninstall");
    ns.deploy(&App::new("asleep"));
    ns.deploy(&App::new("gitops").service(json!({"selector": null})));
    ns.deploy(&App::new("web").scaled(json!({"scaling": {"minScale": 1, "maxScale": 1}})));
    ns.until_pods("web", 1);
    let commands = task_example("kubernetes/uninstall").script;
    let report = ns.under_load(|| _ = sh(&format!("set -e\n{commands}")));
    let responses = ["asleep", "gitops", "web"].map(|app| ns.try_exec(&format!("curl -sSf {app}"), b""));
    sh("kubectl apply -f deploy/kustomize/namespace.yaml");
    helm_upgrade("");
    assert_none_lost("uninstall", &report);
    assert_eq!(sh("kubectl get namespaces -l zeroscale.dev/inject -o name"), "");
    assert!(responses.iter().all(Result::is_ok), "{responses:?}");
}
