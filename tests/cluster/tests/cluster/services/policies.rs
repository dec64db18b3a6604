//! A workload's NetworkPolicies stay in force.

use crate::support::*;

fn policy(name: &str, pods: Value, rules: Value) -> String {
    let spec = json!({"podSelector": {"matchLabels": pods}, "policyTypes": ["Ingress"], "ingress": rules});
    object("networking.k8s.io/v1", "NetworkPolicy", name, spec).to_string()
}

fn front() -> Value {
    json!({"podSelector": {"matchLabels": {"role": "front"}}})
}

/// The rule that a refusal asks for.
fn advised_rule(ns: &Namespace, app: &str) -> Value {
    let message = ns.until_reason(app, "Ready", "PolicyBlocksActivators");
    parse(&message[message.find('{').unwrap()..=message.rfind('}').unwrap()])
}

#[test]
fn a_policy_is_refused_until_it_admits_the_activators_and_is_then_copied() {
    let ns = Namespace::new("copied");
    ns.apply(&policy("front", json!({"app": "web"}), json!([{"from": [front()]}])));
    let App { workload, service, scaled } = App::new("web");
    ns.apply_refused(&format!("{workload}\n{service}\n{scaled}"), "web", "PolicyBlocksActivators");
    let rule = advised_rule(&ns, "web");
    assert!(ns.get("services/web")["spec"]["selector"].is_object() && ns.status("web")["binding"].is_null());
    ns.apply(&policy("activators", json!({"app": "web"}), json!([rule])));
    ns.until_reason("web", "Ready", "Managed");
    let copies = || list(SYSTEM, "networkpolicies", &format!("zeroscale.dev/callers-of={}", ns.0));
    let copy = copies()[0]["spec"]["ingress"][0].take();
    assert_eq!(copy["ports"][0]["port"], ns.status("web")["binding"]["activatorPort"]);
    let own = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": ns.0}}});
    assert!(items(&copy["from"]).contains(&merged(front(), own)), "{copy}");

    // Triggers connect from the autoscalers, which every copy admits.
    let other = Namespace::new("trigger");
    let activator = format!("{}:{}", text(&replicas("activator")[0]["status"]["podIP"]), copy["ports"][0]["port"]);
    for (app, address, cause) in
        [("a", ns.address("web").to_string(), "another namespace"), ("b", activator, "Zeroscale's own")]
    {
        let metadata = json!({"url": format!("http://{address}/"), "valueLocation": "port", "targetValue": 1});
        let worker =
            App::new(app).scaled(json!({"service": null, "triggers": [{"type": "metrics-api", "metadata": metadata}]}));
        other.apply(&format!("{}\n{}", worker.workload, worker.scaled));
        assert_contains(&other.until_reason(app, "SignalsHealthy", "SignalFailed"), cause);
    }
    assert!(ns.pods("web").is_empty());
    ns.kubectl("delete deployment/web scaledservice/web");
    until("the copy to go", || copies().is_empty());
}

#[test]
fn callers_get_the_same_result_on_every_path_under_policies() {
    let (ns, other) = (Namespace::new("table"), Namespace::new("lookalike"));
    other.patch("pods/client", json!({"metadata": {"labels": {"role": "front"}}}));
    let pod =
        merged(object("v1", "Pod", "front", pod_spec(json!({}))), json!({"metadata": {"labels": {"role": "front"}}}));
    ns.create("pods", &pod).unwrap();
    until("the front pod", || is_ready(&ns.get("pods/front")));
    let callers = [(&ns, "front"), (&ns, "client"), (&other, "client")];
    let block = json!({"ipBlock": {"cidr": format!("{}/32", text(&ns.get("pods/client")["status"]["podIP"]))}});
    let namespace = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": other.0}}});
    let forms = [
        ("pod", json!({"from": [front()]}), [true, false, false]),
        ("namespace", json!({"from": [namespace]}), [false, false, true]),
        ("named", json!({"from": [front()], "ports": [{"port": "http"}]}), [true, false, false]),
        ("block", json!({"from": [block]}), [false, true, false]),
        ("deny", Value::Null, [false; 3]),
    ];
    ns.apply(&policy("default-deny", json!({}), json!([])));
    let app = |name| App::new(name).scaled(json!({"scaling": {"minScale": 1, "targetBurstCapacity": -1}}));
    for (name, rule, _) in &forms {
        ns.start_plain(app(name));
        if !rule.is_null() {
            ns.apply(&policy(name, json!({"app": name}), json!([rule])));
        }
    }
    // A denied connection fails at once, and an allowed one waits for its pod.
    let call = |app: &str, caller: usize| {
        let ((from, pod), address) = (callers[caller], ns.address(app));
        let command = format!("kubectl -n {} exec {pod} -- curl -sf --connect-timeout 2 -m 60 {address}", from.0);
        try_sh(&command, b"").ok().map(|response| parse(&response))
    };
    let check = |state: &str, via: &dyn Fn(&str) -> Value| {
        for (app, _, allowed) in &forms {
            let all = (0..3).filter(|caller| allowed[*caller]);
            until(&format!("{app}, {state}"), || {
                all.clone().all(|it| call(app, it).is_some_and(|it| it["via"] == via(app)))
            });
            assert!((0..3).all(|caller| allowed[caller] || call(app, caller).is_none()), "{app}, {state}");
        }
    };
    check("without Zeroscale", &|_| Value::Null);

    forms.iter().for_each(|(name, ..)| ns.apply(&app(name).scaled.to_string()));
    let rule = advised_rule(&ns, "deny");
    for (name, ..) in &forms[..4] {
        ns.apply(&policy(&format!("{name}-activators"), json!({"app": name}), json!([rule])));
    }
    let scale = |scaling: Value| {
        forms[..4]
            .iter()
            .for_each(|(app, ..)| ns.patch(&format!("scaledservices/{app}"), json!({"spec": {"scaling": scaling}})))
    };
    check("on the activator path", &|_| json!("activator"));

    scale(json!({"minScale": 0}));
    forms[..4].iter().for_each(|(app, ..)| _ = ns.until_pods(app, 0));
    for (app, _, allowed) in &forms[..4] {
        assert!((0..3).all(|caller| allowed[caller] || call(app, caller).is_none()), "{app} asleep");
    }
    assert!(forms[..4].iter().all(|(app, ..)| ns.get(&format!("deployments/{app}"))["spec"]["replicas"] == 0));
    for (app, _, allowed) in &forms[..4] {
        assert!((0..3).all(|caller| !allowed[caller] || call(app, caller).is_some()), "{app} asleep");
    }

    // The named port is the app's, so its callers could not reach a sidecar.
    scale(json!({"minScale": 1, "targetBurstCapacity": 0}));
    check("on the direct path", &|app| if app == "named" { json!("activator") } else { Value::Null });

    // Only the default deny is left for `pod`, and only the activators for `block`.
    scale(json!({"minScale": 0}));
    ns.until_pods("pod", 0);
    ns.kubectl("delete networkpolicies pod pod-activators block");
    ns.until_reason("pod", "Compatible", "PolicyBlocksActivators");
    until("no caller", || (0..3).all(|caller| call("block", caller).is_none()));
    ns.patch("scaledservices/block", json!({"spec": {"acknowledge": ["policy-bypassed"]}}));
    until("every caller", || (0..3).all(|caller| call("block", caller).is_some()));
    assert!((0..3).all(|caller| call("pod", caller).is_none()) && ns.pods("pod").is_empty());
}

#[test]
fn a_charts_policy_that_arrives_after_the_sidecar_cuts_nobody_off_under_policies() {
    let ns = Namespace::new("late");
    ns.deploy_two_pods();
    ns.switch_to("direct");
    let sidecar = format!("{}:8012", text(&ns.pods("web")[0]["status"]["podIP"]));
    ns.apply(&policy("chart", json!({"app": "web"}), json!([{"ports": [{"port": 8080}]}])));
    until("the sidecar's port to close", || ns.try_exec(&format!("curl -s -m 2 {sidecar}"), b"").is_err());
    ns.until_reason("web", "SidecarInjected", "PolicyBlocksSidecar");
    until("a response", || ns.try_exec("curl -sf -m 2 web", b"").is_ok());
    assert_none_lost("pods whose sidecars are bypassed", &ns.under_load(|| {}));
    ns.kubectl("rollout restart deployment/web");
    ns.kubectl("rollout status deployment/web --timeout 2m");
    assert!(!ns.until_pods("web", 2).iter().any(has_sidecar));
    ns.curl("web");
}

#[test]
fn an_activators_node_is_admitted_only_as_it_would_be_without_us_under_policies_on_several_nodes() {
    let ns = Namespace::new("node");
    let hosts = Vec::from_iter(replicas("activator").iter().map(|pod| node_of(pod).to_owned()));
    let free = ["n1", "n2", "n3"].into_iter().find(|node| hosts.iter().all(|host| host != node)).unwrap();
    let activators =
        json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/component": "activator"}}});
    let address = sh(&format!("kubectl get node {} -o jsonpath={{.status.addresses[0].address}}", hosts[0]));
    let block = json!({"ipBlock": {"cidr": format!("{address}/32")}});
    for (app, node, peer, acknowledged, is_served) in [
        ("denied", free, front(), json!([]), false),
        ("beside", &hosts[0], front(), json!([]), true),
        ("block", free, block, json!([]), true),
        ("chosen", free, front(), json!(["node-callers"]), true),
    ] {
        ns.apply(&policy(app, json!({"app": app}), json!([{"from": [peer, activators]}])));
        ns.apply(&App::new(app).on_node(node).scaled(json!({"acknowledge": acknowledged})).yaml());
        ns.until_reason(app, "Ready", "Managed");
        let activator = replicas("activator").into_iter().find(|pod| node_of(pod) == hosts[0]).unwrap();
        let url = format!("{}:{}", text(&activator["status"]["podIP"]), ns.status(app)["binding"]["activatorPort"]);
        for state in ["asleep", "awake"] {
            let response = sh(&format!("tests/cluster/node {} exec {} curl -si -m 120 {url}", own_node(), hosts[0]));
            assert_eq!(response.contains("address_denied"), !is_served, "{app}, {state}: {response}");
            assert_eq!(response.starts_with("HTTP/1.1 200"), is_served, "{app}, {state}: {response}");
        }
    }
}
