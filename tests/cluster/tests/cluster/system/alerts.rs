//! Real failures, seen by a real Prometheus with the chart's alerts and the dashboard's queries.

use crate::support::*;

/// Seconds that stand for a minute of the rules.
const MINUTE: u64 = 4;
/// Prometheus runs on the first node and in no pod, so the default policy keeps it from the pods of other nodes.
const OPEN_METRICS: &str = "--set 'networkPolicy.monitoring[0].ipBlock.cidr=0.0.0.0/0'";

/// Shortens each duration in minutes, such as `for: 10m` and `[5m]`.
fn faster(text: &str) -> String {
    (1..=30).rev().fold(text.to_owned(), |text, minutes| {
        let seconds = minutes * MINUTE;
        ["[", " ", ":"]
            .iter()
            .fold(text, |text, before| text.replace(&format!("{before}{minutes}m"), &format!("{before}{seconds}s")))
    })
}

/// Each alert that has fired so far, with its service.
fn fired(prometheus: &Prometheus, ns: &Namespace) -> Vec<String> {
    let all = r#"count by (alertname, revision) (count_over_time(ALERTS{alertstate="firing"}[1h]))"#;
    let joined = prometheus.labels(&format!(r#"label_join({all}, "both", " ", "alertname", "revision")"#), "both");
    joined.iter().map(|it| it.replace(&format!("{}/", ns.0), "").trim().to_owned()).collect()
}

fn scale(program: &str, replicas: u32) {
    sh(&format!("kubectl -n {SYSTEM} scale deployment/zeroscale-{program} --replicas {replicas}"));
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn six_failures_fire_their_alerts_and_clients_mistakes_fire_none_on_own_node() {
    helm_upgrade(&format!("{OPEN_METRICS} --set ingress.enabled=true,activator.terminationGracePeriodSeconds=60"));
    until_quiet();
    let prometheus = Prometheus::of_system(&faster(&sh("cat deploy/monitoring/alerts.yaml")));
    let ns = Namespace::new("alerts");
    let one_pod = json!({"containerConcurrency": 1, "scaling": {"maxScale": 1}});
    let missing = json!({"image": "127.0.0.1:1/missing:1", "imagePullPolicy": "Always"});
    for app in
        [App::new("good"), App::new("errors"), App::new("full").scaled(one_pod), App::new("image").container(missing)]
    {
        ns.deploy(&app);
    }
    // The password is `secret`.
    ns.kubectl("create secret generic users --from-literal 'auth=me:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ='");
    let annotations =
        json!({"nginx.ingress.kubernetes.io/auth-type": "basic", "nginx.ingress.kubernetes.io/auth-secret": "users"});
    let path =
        json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "good", "port": {"number": 80}}}});
    let rules = json!({"ingressClassName": "zeroscale", "rules": [{"host": "good.test", "http": {"paths": [path]}}]});
    ns.apply(
        &merged(
            object("networking.k8s.io/v1", "Ingress", "good", rules),
            json!({"metadata": {"annotations": annotations}}),
        )
        .to_string(),
    );
    let ingress = format!("zeroscale-ingress.{SYSTEM}");
    let guarded = format!("-H host:good.test {ingress}");
    until("the guarded route", || ns.try_exec(&format!("curl -sf -u me:secret {guarded}"), b"").is_ok());
    let repeat = |request: &str| {
        let script = format!("while :; do curl -s -m 30 {request}; busybox sleep 0.5; done");
        ns.exec(&format!("busybox sh -c 'busybox setsid busybox sh -c \"{script}\" >/dev/null 2>&1 </dev/null &'"));
    };
    for request in ["good", &format!("-u me:wrong {guarded}"), &format!("-H host:stray.test {ingress}")] {
        repeat(request);
    }
    let has_data = |query: &str| prometheus.labels(query, "").first().is_some_and(String::is_empty);
    until("mistakes for longer than any alert waits", || {
        has_data(
            r#"count(sum by (reason) (zeroscale_activator_refusals_total{reason=~"no_route|unauthorized"}) > 130) == 2"#,
        )
    });
    assert_eq!(fired(&prometheus, &ns), [""; 0]);

    let metadata =
        json!({"url": format!("http://{}:81/", ns.address("good").ip()), "valueLocation": "port", "targetValue": 1});
    let worker =
        App::new("trigger").worker().scaled(json!({"triggers": [{"type": "metrics-api", "metadata": metadata}]}));
    ns.apply(&format!("{}\n{}", worker.workload, worker.scaled));
    for request in ["errors/break", "image", "full/500", "full/500", "full/500", "full/500"] {
        repeat(request);
    }
    let expected = [
        "ZeroscaleAtMaxScale full",
        "ZeroscaleServerErrors errors",
        "ZeroscaleStartsFailing image",
        "ZeroscaleTriggerFailing trigger",
    ];
    until("the services' alerts", || expected.iter().all(|alert| fired(&prometheus, &ns).iter().any(|it| it == alert)));
    let alerts = fired(&prometheus, &ns);
    println!("figure: alerts for four failing services: {alerts:?}");
    // A service that cannot start also lacks pods, and refuses its requests.
    assert!(alerts.iter().all(|alert| expected.contains(&&**alert) || alert.ends_with(" image")), "{alerts:?}");
    let status = sh(&format!("zeroscale status --kube -n {}", ns.0));
    println!("{status}");
    for part in ["errors   degraded", "requests got a 5xx response", "but max-scale is 1"] {
        assert_contains(&status, part);
    }
    let dashboard = parse(&sh("cat deploy/monitoring/dashboard.json"));
    for query in items(&dashboard["panels"]).iter().flat_map(|panel| items(&panel["targets"])) {
        let query = faster(text(&query["expr"])).replace("$__range", "10m");
        assert!(has_data(&query.replace("$service", ".*")), "{query}");
        assert!(prometheus.labels(&query.replace("$service", "none"), "").is_empty(), "{query}");
    }

    for (program, alert) in [("activator", "ZeroscaleNoActivators"), ("autoscaler", "ZeroscaleNoLeader")] {
        assert!(!fired(&prometheus, &ns).contains(&alert.to_owned()));
        scale(program, 0);
        until(alert, || fired(&prometheus, &ns).contains(&alert.to_owned()));
    }
    println!("figure: alerts in the end: {:?}", fired(&prometheus, &ns));
    ["autoscaler", "activator"].iter().for_each(|program| scale(program, 2));
    until_settled();
    drop(ns);
    helm_upgrade("");
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn an_alert_lasts_as_long_as_its_outage_whatever_is_restarted_on_own_node() {
    helm_upgrade(OPEN_METRICS);
    let prometheus = Prometheus::of_system(&faster(&sh("cat deploy/monitoring/alerts.yaml")));
    let ns = Namespace::new("lasting");
    sh("kubectl label nodes --all --overwrite pool=lasting");
    let in_pool = json!({"template": {"spec": {"nodeSelector": {"pool": "lasting"}}}});
    let pooled = App::new("pooled").workload(in_pool).scaled(json!({"timeouts": {"start": "30s"}}));
    let deleted = App::new("deleted");
    ns.deploy(&pooled);
    ns.deploy(&deleted);
    ns.curl("pooled");
    ns.until_reason("pooled", "Active", "Idle");
    ns.until_pods("pooled", 0);

    sh("kubectl label nodes --all pool-");
    ns.kubectl("delete deployment deleted");
    ns.try_exec("curl -s -m 2 pooled", b"").unwrap_err();
    assert_contains(&ns.until_reason("pooled", "Active", "LastStartFailed"), "unschedulable");
    assert_eq!(ns.status("deleted")["state"], "Refused");
    let critical = format!(r#"ALERTS{{severity="critical",revision=~"{}/.*"}}"#, ns.0);
    let firing = critical.replace('{', r#"{alertstate="firing","#);
    let both = ["ZeroscaleServiceRefused", "ZeroscaleStartsFailing"];
    until("both alerts", || prometheus.labels(&firing, "alertname") == both);

    let began = now();
    sh(&format!("kubectl -n {SYSTEM} rollout restart deployments"));
    sh(&format!("kubectl -n {SYSTEM} rollout status deployments"));
    until_settled();
    let always = format!("min_over_time((count({firing}) or vector(0))[{:.0}s:1s]) == 2", (now() - began).floor());
    assert_eq!(prometheus.labels(&always, ""), [""]);

    sh("kubectl label nodes --all pool=lasting");
    ns.apply(&deleted.workload.to_string());
    ns.curl("pooled");
    until("the alerts to end", || prometheus.labels(&critical, "alertname").is_empty());
    sh("kubectl label nodes --all pool-");
    drop(ns);
    helm_upgrade("");
}
