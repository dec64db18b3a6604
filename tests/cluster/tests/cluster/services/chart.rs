//! What `deploy/` ships beside the programs.

use crate::support::*;

#[test]
fn the_chart_passes_lint_and_rejects_bad_values() {
    sh("helm lint --strict deploy/helm/zeroscale");
    sh("helm lint --strict deploy/helm/zeroscale --set ingress.enabled=true,doze.agent.enabled=true");
    sh("helm lint --strict deploy/helm/zeroscale --set keda.enabled=true,keda.tls.secretName=tls \
        --set keda.tls.verifyClients=true,triggers.credentials.allNamespaces=true");
    for (setting, named) in [
        ("activator.replicas=0", "replicas"),
        ("activator.replica=3", "replica"),
        ("leaderElection.leaseDuration=15", "leaseDuration"),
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
    let metadata = json!({"timezone": "UTC", "start": "0 0 1 1 *", "end": "1 0 1 1 *", "desiredReplicas": "1"});
    let timed = App::new("timed").scaled(json!({"triggers": [{"type": "cron", "metadata": metadata}]}));
    ns.deploy(&timed.container(json!({"command": ["busybox", "false"]})));
    ns.exec("curl -s --max-time 100 timed");
    ns.until_reason("timed", "Active", "StartFailed");
    ns.apply(&App::new("refused").scaled.to_string());
    until("the refusal's metric", || metrics(&leader().unwrap()).contains(&format!("{}/refused", ns.0)));
    let exported = String::from_iter(replicas("activator").iter().chain(&leader()).map(metrics));
    let queried = sh("grep -ohE '(zeroscale|kn)_[a-z_]+' deploy/monitoring/* | sort -u");
    assert!(queried.lines().count() > 10);
    for name in queried.lines() {
        assert!(exported.lines().any(|line| line.split(['{', ' ']).next() == Some(name)), "{name} is not exported");
    }
    let status = sh(&format!("zeroscale status --kube -n {} web", ns.0));
    for row in ["last request", "lately       0.0 % 5xx", "latency      p50"] {
        assert_contains(&status, row);
    }
    sh("promtool check rules deploy/monitoring/alerts.yaml");
    let dashboard = parse(&sh("cat deploy/monitoring/dashboard.json"));
    let queries = items(&dashboard["panels"]).iter().flat_map(|panel| items(&panel["targets"])).enumerate();
    let rules: Value =
        queries.map(|(index, query)| json!({"record": format!("q{index}"), "expr": query["expr"]})).collect();
    let rules = json!({"groups": [{"name": "dashboard", "rules": rules}]}).to_string().replace("$__range", "1h");
    try_sh("promtool check rules /dev/stdin", rules.as_bytes()).unwrap();
}

#[test]
fn platform_teams_values_reach_the_objects() {
    let digest = format!("sha256:{}", "0".repeat(64));
    let values = json!({
        "enabled": true,
        "commonLabels": {"team": "platform", "cost": 7, "app.kubernetes.io/name": "other"},
        "crds": {"install": false},
        "image": {"digest": {"queue-proxy": digest}},
        "sidecar": {"securityContext": {"runAsUser": 1000}},
        "leaderElection": {"leaseDuration": "61s"},
        "activator": {
            "podLabels": {"tier": "edge"},
            "podAnnotations": {"prometheus.io/scrape": false},
            "terminationGracePeriodSeconds": 1200,
            "affinity": {"nodeAffinity": {}},
            "nodeSelector": {"pool": "edge"},
            "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"}],
        },
    });
    let render = |values: &Value, then: &str| {
        let command = format!("helm template zeroscale deploy/helm/zeroscale -n {SYSTEM} -f - {then}");
        try_sh(&command, values.to_string().as_bytes()).unwrap()
    };
    let as_json = "| kubectl label --local -f - rendered=true -o json";
    let all: Vec<Value> = serde_json::Deserializer::from_str(&render(&values, as_json)).into_iter().flatten().collect();
    for object in &all {
        let labels = &object["metadata"]["labels"];
        let found =
            ["team", "cost", "app.kubernetes.io/name", "app.kubernetes.io/instance"].map(|key| text(&labels[key]));
        assert_eq!(found, ["platform", "7", "zeroscale", "zeroscale"], "{object}");
        assert_ne!(object["kind"], "CustomResourceDefinition");
    }
    let template = |program| {
        let found = all.iter().find(|it| it["kind"] == "Deployment" && name(it) == format!("zeroscale-{program}"));
        found.unwrap()["spec"]["template"].clone()
    };
    let (activator, autoscaler) = (template("activator"), template("autoscaler").to_string());
    for (path, expected) in [
        ("/metadata/labels/tier", json!("edge")),
        ("/metadata/annotations/prometheus.io~1scrape", json!("false")),
        ("/spec/terminationGracePeriodSeconds", json!(1200)),
        ("/spec/priorityClassName", json!("zeroscale")),
        ("/spec/nodeSelector", json!({"kubernetes.io/os": "linux", "pool": "edge"})),
        ("/spec/affinity", json!({"nodeAffinity": {}})),
        (
            "/spec/topologySpreadConstraints/0/labelSelector/matchLabels/app.kubernetes.io~1component",
            json!("activator"),
        ),
    ] {
        assert_eq!(activator.pointer(path), Some(&expected), "{path}");
    }
    let avoided = template("autoscaler")["spec"]["affinity"]["podAntiAffinity"].to_string();
    assert_contains(&avoided, r#""app.kubernetes.io/component":"activator""#);
    assert!(autoscaler.contains(&format!("@{digest}")) && autoscaler.contains("runAsUser"), "{autoscaler}");
    assert_contains(&autoscaler, r#""ZEROSCALE_LEADER_LEASE_DURATION","value":"61s""#);

    let monitoring = json!({"podMonitor": {"enabled": true}, "prometheusRule": {"enabled": true}});
    assert_contains(&render(&monitoring, ""), "kind: PodMonitor");
    let rules = "-s templates/monitoring.yaml | sed -n '/^  groups:/,$p' | promtool check rules /dev/stdin";
    assert_contains(&render(&monitoring, rules), "SUCCESS");
    assert!(!render(&json!({"enabled": false}), "").contains("kind:"));
    // As after `helm upgrade --reuse-values` from a release without these values.
    let newer = [
        "enabled",
        "commonLabels",
        "crds",
        "deletionCost",
        "doze",
        "admissionPolicy",
        "priorityClass",
        "podMonitor",
        "prometheusRule",
        "webhook",
        "leaderElection",
    ];
    let without: Value = newer.into_iter().map(|key| (key, Value::Null)).collect();
    assert_eq!(render(&without, ""), render(&json!({}), ""));
}
