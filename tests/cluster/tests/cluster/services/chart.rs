//! What `deploy/` ships beside the programs.

use crate::support::*;

#[test]
fn the_chart_passes_lint_and_rejects_bad_values() {
    sh("helm lint --strict deploy/helm/zeroscale");
    sh("helm lint --strict deploy/helm/zeroscale --set ingress.enabled=true");
    sh("helm lint --strict deploy/helm/zeroscale --set keda.enabled=true,keda.tls.secretName=tls \
        --set keda.tls.verifyClients=true,triggers.credentials.allNamespaces=true");
    for (setting, named) in [
        ("activator.replicas=0", "replicas"),
        ("activator.replica=3", "replica"),
        ("keda.enabled=true,keda.tls.verifyClients=true", "secretName"),
    ] {
        assert_contains(
            &try_sh(&format!("helm template deploy/helm/zeroscale --set {setting}"), b"").unwrap_err(),
            named,
        );
    }
}

#[test]
fn the_plain_manifests_are_the_chart_rendered() {
    let render = format!("helm template zeroscale deploy/helm/zeroscale -n {SYSTEM}");
    let file = "deploy/kustomize/zeroscale.yaml";
    assert_eq!(try_sh(&format!("{render} | diff - {file}"), b""), Ok(String::new()), "run: {render} >{file}");
    sh("kubectl apply -k deploy/kustomize --dry-run=server");
}

#[test]
fn alerts_and_dashboard_query_only_exported_metrics() {
    let ns = Namespace::new("metrics");
    ns.deploy(&App::new("web"));
    ns.curl("web");
    let exported = metrics(&replicas("activator")[0]) + &metrics(&leader().unwrap());
    let queried = sh("grep -ohE '(zeroscale|kn)_[a-z_]+' deploy/monitoring/* | sort -u");
    assert!(queried.lines().count() > 10);
    for name in queried.lines() {
        assert!(exported.lines().any(|line| line.split(['{', ' ']).next() == Some(name)), "{name} is not exported");
    }
    sh("promtool check rules deploy/monitoring/alerts.yaml");
    let dashboard = parse(&sh("cat deploy/monitoring/dashboard.json"));
    let queries = items(&dashboard["panels"]).iter().flat_map(|panel| items(&panel["targets"])).enumerate();
    let rules: Value =
        queries.map(|(index, query)| json!({"record": format!("q{index}"), "expr": query["expr"]})).collect();
    let rules = json!({"groups": [{"name": "dashboard", "rules": rules}]}).to_string();
    try_sh("promtool check rules /dev/stdin", rules.as_bytes()).unwrap();
}
