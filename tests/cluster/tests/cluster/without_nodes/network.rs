//! The kubelet's address, NetworkPolicies, and callers that speak TLS.

use super::*;

/// The status of a probe or hook as the kubelet would send it, from this address.
fn call(pod: &Value, source: &str, get: &Value, headers: &[Value]) -> String {
    let headers: String =
        headers.iter().map(|it| format!(" -H '{}: {}'", text(&it["name"]), text(&it["value"]))).collect();
    let url = format!("http://{}:{}{}", address(pod), get["port"], text(&get["path"]));
    sh(&format!("curl -s -m 60 --interface {source} -A kube-probe/1 -w ' %{{http_code}}'{headers} {url}"))
}

#[test]
fn a_link_local_kubelet_may_probe_and_drain_with_its_secrets_and_nothing_else() {
    install();
    let [link_local, public] = ["169.254.4.6", "192.0.2.1"];
    sh(&format!("ip address add {link_local} dev lo && ip address add {public} dev lo"));
    let ns = namespace("kubelet");
    adopt(&ns, &with_pods(1));
    let pod = &ns.until_pods("web", 1)[0];
    let probe = &pod["spec"]["containers"][0]["startupProbe"]["httpGet"];
    let hook = &pod["spec"]["containers"][1]["lifecycle"]["preStop"]["httpGet"];
    let [marker, secret] = items(&probe["httpHeaders"]) else { panic!("{probe}") };
    let hook_headers = items(&hook["httpHeaders"]);

    assert_eq!(call(pod, link_local, probe, items(&probe["httpHeaders"])), "queue 200");
    for (source, headers) in [(link_local, vec![marker.clone()]), (public, vec![marker.clone(), secret.clone()])] {
        assert_contains(&call(pod, source, probe, &headers), "concurrency");
    }
    let forged = [("K-Proxy-Request", "activator"), ("X-Forwarded-For", "203.0.113.1")];
    let forged = forged.map(|(name, value)| json!({"name": name, "value": value}));
    let response = call(pod, link_local, probe, &[&forged[..], std::slice::from_ref(secret)].concat());
    let seen = parse(response.strip_suffix(" 200").unwrap());
    assert_eq!((&seen["via"], &seen["forwardedFor"]), (&Value::Null, &json!(link_local)));

    for (source, headers) in [(link_local, &[][..]), (link_local, std::slice::from_ref(secret)), (public, hook_headers)]
    {
        assert!(call(pod, source, hook, headers).ends_with(" 403"), "{source}: {headers:?}");
    }
    assert_eq!(call(pod, link_local, hook, hook_headers), " 200");
}

/// The port ranges of the rules for the current activators that `admits` picks.
fn entries(admits: impl Fn(&Value) -> bool) -> Vec<std::ops::RangeInclusive<u64>> {
    let mut policies = list(SYSTEM, "networkpolicies", "");
    policies.retain(|it| name(it) == "zeroscale-activator" || name(it).starts_with("zeroscale-callers-"));
    let rules = policies.iter().flat_map(|policy| items(&policy["spec"]["ingress"])).filter(|rule| admits(rule));
    let range =
        |port: &Value| port["port"].as_u64().unwrap()..=port.get("endPort").unwrap_or(&port["port"]).as_u64().unwrap();
    rules.flat_map(|rule| items(&rule["ports"])).map(range).collect()
}

#[test]
fn fifty_services_fit_the_24_port_entries_of_eks_and_restricted_ones_stay_closed() {
    install();
    let [open, restricted] = ["open", "restricted"].map(namespace);
    let restrict = |ns: &Namespace, pods: Value| {
        let from = json!([{"podSelector": {}}, {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/component": "activator"}}}]);
        let spec = json!({"podSelector": pods, "ingress": [{"from": from}]});
        ns.apply(&object("networking.k8s.io/v1", "NetworkPolicy", "own", spec).to_string());
    };
    let is_open = |port: u64| entries(|rule| rule["from"].is_null()).iter().any(|range| range.contains(&port));
    restrict(&restricted, json!({}));
    let names: Vec<_> = (0..25).map(|index| format!("web{index}")).collect();
    let manifests: String = names.iter().map(|name| App::new(name).yaml()).collect();
    let before = entries(|rule| rule["from"].is_null());
    let ports = [&open, &restricted].map(|ns| {
        ns.apply(&manifests);
        until("all services", || list(&ns.0, "scaledservices", "").iter().all(is_ready));
        Vec::from_iter(names.iter().map(|name| ns.status(name)["binding"]["activatorPort"].as_u64().unwrap()))
    });
    let all = entries(|_| true);
    assert!(all.len() <= 24, "{all:?}");
    assert!(ports.iter().flatten().all(|port| all.iter().any(|range| range.contains(port))), "{all:?}");
    assert!(ports[0].iter().all(|port| is_open(*port)));
    assert!(!ports[1].iter().any(|port| is_open(*port) || before.iter().any(|range| range.contains(port))));

    restrict(&open, json!({"matchLabels": {"app": "web0"}}));
    until("the port of a service that is restricted later to close", || !is_open(ports[0][0]));
    assert!(ports[0][1..].iter().all(|port| is_open(*port)));
}

/// The activator's address for the service `web`.
fn entrance(ns: &Namespace) -> String {
    format!("{}:{}", address(&replicas("activator")[0]), ns.status("web")["binding"]["activatorPort"])
}

#[test]
fn a_policy_that_closes_only_the_sidecars_port_keeps_the_sidecar_out_in_any_order() {
    install();
    let policy = |name: &str, rule: Value| {
        let spec = json!({"podSelector": {}, "ingress": [rule]});
        object("networking.k8s.io/v1", "NetworkPolicy", name, spec).to_string()
    };
    let orders = ["lps", "lsp", "pls", "psl", "slp", "spl"];
    in_parallel(0..orders.len(), |index| {
        let ns = Namespace::without_client(orders[index], json!({}));
        for step in orders[index].chars() {
            match step {
                'l' => _ = sh(&format!("kubectl label namespace {} zeroscale.dev/inject=enabled", ns.0)),
                'p' => ns.apply(&policy("chart", json!({"ports": [{"port": 8080}]}))),
                _ => adopt(&ns, &with_pods(1)),
            }
        }
        let message = ns.until_reason("web", "SidecarInjected", "PolicyBlocksSidecar");
        ns.until_pods("web", 1);
        let new_pod_has_sidecar = || {
            ns.kubectl("delete pods --all");
            has_sidecar(&ns.until_pods("web", 1)[0])
        };
        assert!(!new_pod_has_sidecar(), "{}", orders[index]);
        sh(&format!("curl -sf -m 60 {}", entrance(&ns)));
        assert_eq!(condition(&ns.get("scaledservices/web"), "Compatible")["reason"], "NoWarnings");

        ns.apply(&policy("sidecar", parse(&message[message.find('{').unwrap()..])));
        ns.until_reason("web", "SidecarInjected", "Missing");
        assert!(new_pod_has_sidecar(), "{}", orders[index]);
    });
}

#[test]
fn tls_handshakes_draw_a_warning_and_no_refusal() {
    install();
    let ns = namespace("handshakes");
    adopt(&ns, &App::new("web"));
    ns.until_reason("web", "Compatible", "NoWarnings");
    try_sh(&format!("curl -sk -m 60 https://{}", entrance(&ns)), b"").unwrap_err();
    ns.until_reason("web", "Compatible", "TLSHandshakes");
    assert!(is_ready(&ns.get("scaledservices/web")) && ns.pods("web").is_empty());
    sh(&format!("curl -sf -m 60 {}", entrance(&ns)));
}
