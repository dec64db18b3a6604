//! IPv6, pods on other nodes, and the chart's NetworkPolicies.

use crate::support::*;

fn awake() -> App {
    App::new("web").scaled(json!({"scaling": {"window": "10m", "maxScale": 1}}))
}

/// The addresses in `clusterIPs` or `podIPs`, as hosts of a URL.
fn hosts(addresses: &Value) -> Vec<String> {
    let ips = items(addresses).iter().map(|address| text(address.get("ip").unwrap_or(address)));
    ips.map(|ip| if ip.contains(':') { format!("[{ip}]") } else { ip.to_owned() }).collect()
}

/// Wakes the app at its Service's last address, then reaches it at each address on both paths. Returns its pod.
fn wake_and_serve(ns: &Namespace, app: &App) -> Value {
    ns.deploy(app);
    let hosts = hosts(&ns.get("services/web")["spec"]["clusterIPs"]);
    assert_eq!(hosts.len(), items(&app.service["spec"]["ipFamilies"]).len());
    for host in &hosts {
        let connect = format!("busybox nc -w 1 {} 80", host.trim_matches(['[', ']']));
        until("kube-proxy", || ns.try_exec(&connect, b"").is_ok());
    }
    assert!(ns.pods("web").is_empty());
    for host in hosts.iter().rev() {
        assert_eq!(ns.curl(&format!("-g {host}"))["via"], "activator");
    }
    let pod = ns.until_pods("web", 1).remove(0);
    ns.patch("scaledservices/web", json!({"spec": {"scaling": {"targetBurstCapacity": 0}}}));
    for host in &hosts {
        until("the direct path", || {
            let response = ns.curl(&format!("-g {host}"));
            assert_eq!(response["pod"], name(&pod));
            response["via"].is_null()
        });
    }
    pod
}

fn dual_stack() -> App {
    awake().service(json!({"ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv4", "IPv6"]}))
}

#[test]
fn a_dual_stack_service_wakes_and_serves_on_own_node() {
    wake_and_serve(&Namespace::new("dual-stack"), &dual_stack());
}

#[test]
fn an_ipv6_only_service_wakes_and_serves_on_own_node() {
    wake_and_serve(&Namespace::new("ipv6"), &awake().service(json!({"ipFamilies": ["IPv6"]})));
}

#[test]
fn a_caller_and_its_pod_may_be_on_several_nodes() {
    let ns = Namespace::new("apart");
    let node = if node_of(&ns.get("pods/client")) == "n2" { "n1" } else { "n2" };
    assert_eq!(node_of(&wake_and_serve(&ns, &dual_stack().on_node(node))), node);
}

#[test]
fn only_monitoring_reaches_the_metrics_under_policies() {
    let tenant = Namespace::new("tenant");
    let reaches = |host: &str, port: u16| {
        tenant.try_exec(&format!("busybox nc -w 2 {} {port}", host.trim_matches(['[', ']'])), b"").is_ok()
    };
    let mut all = Vec::new();
    for (component, control_port) in [("autoscaler", 8081), ("activator", 8082)] {
        for host in replicas(component).iter().flat_map(|pod| hosts(&pod["status"]["podIPs"])) {
            until("the control port, which is open to every pod", || reaches(&host, control_port));
            assert!(!reaches(&host, 9090), "{component} at {host}");
            all.push(host);
        }
    }
    assert_eq!(all.len(), 8);

    // The chart's default names this namespace.
    let monitoring = json!({"metadata": {"name": "monitoring", "labels": {"zeroscale.dev/test": "true"}}});
    request("POST", "/api/v1/namespaces", &monitoring.to_string()).unwrap();
    let monitoring = Namespace("monitoring".into());
    let client = object("v1", "Pod", "client", pod_spec(json!({})));
    until("the service account", || monitoring.create("pods", &client).is_ok());
    for host in all {
        until("the metrics", || monitoring.try_exec(&format!("curl -gsf -m 2 {host}:9090/metrics"), b"").is_ok());
    }
}
