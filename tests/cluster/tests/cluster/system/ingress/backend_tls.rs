//! Real servers with self-signed certificates as backends.

use super::networking::{HOST, ingress};
use super::*;

const NGINX: &str = "daemon off; pid /tmp/pid; events {} http { access_log off; \
    client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp; \
    server { listen 8080 ssl; ssl_certificate /tls/tls.crt; ssl_certificate_key /tls/tls.key; return 200 over-$scheme; } }";

/// Starts the app, and an Ingress for `path` of the ingress's own host name.
fn deploy(ns: &Namespace, name: &str, script: &str, protocol: &str, path: &str) {
    let container = json!({
        "command": ["busybox", "sh", "-c", script],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
        // Behind any proxy, a server that stops at once drops the requests that are on their way.
        "lifecycle": {"preStop": {"exec": {"command": ["busybox", "sleep", "5"]}}},
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}, {"name": "tls", "mountPath": "/tls"}],
    });
    let volumes = json!([{"name": "tmp", "emptyDir": {}}, {"name": "tls", "secret": {"secretName": "tls"}}]);
    ns.start_plain(App::new(name).container(container).workload(json!({"template": {"spec": {"volumes": volumes}}})));
    let mut object = ingress(name, Some(HOST), name, json!({"tls": [{"secretName": "tls"}]}));
    object["metadata"]["annotations"] = json!({"nginx.ingress.kubernetes.io/backend-protocol": protocol});
    object["spec"]["rules"][0]["http"]["paths"][0]["path"] = json!(path);
    ns.create("ingresses", &object).unwrap();
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn nginx_and_etcd_serve_over_tls_through_a_rollout() {
    enable();
    let ns = Namespace::new("backend-tls");
    ns.apply(&certificate("tls", "backend"));
    deploy(&ns, "nginx", &format!("echo '{NGINX}' >/tmp/conf && exec nginx -e stderr -c /tmp/conf"), "HTTPS", "/");
    let urls = "--listen-client-urls=https://0.0.0.0:8080 --advertise-client-urls=https://etcd:80";
    let etcd = format!("exec etcd --data-dir=/tmp/data --unsafe-no-fsync --auto-tls {urls}");
    deploy(&ns, "etcd", &etcd, "GRPCS", "/etcdserverpb.KV");

    let any_certificate = "--insecure-transport=false --insecure-skip-tls-verify";
    // etcdctl logs each retry, so its output shows a call that failed at first.
    let put = format!("etcdctl --endpoints https://{HOST}:443 {any_certificate} --command-timeout 60s put k v 2>&1");
    ns.until_status(&format!("{HOST}/"), 308);
    ns.until_prints(&format!("https://{HOST}/"), "over-https");
    until("etcd through the ingress", || ns.try_exec(&put, b"").is_ok());

    let old_pods = [ns.pods("nginx"), ns.pods("etcd")].concat();
    let has_old_pod = || list(&ns.0, "pods", "").iter().any(|pod| old_pods.iter().any(|old| name(old) == name(pod)));
    ns.kubectl("rollout restart deployment nginx etcd");
    let mut rounds = 0;
    until("the rollout", || {
        let is_over = !has_old_pod();
        assert_contains(&ns.exec(&format!("hey -n 100 -c 4 -m POST -d hello https://{HOST}/")), "[200]\t100 responses");
        assert_eq!(ns.exec(&put).trim(), "OK");
        rounds += 1;
        is_over
    });
    println!("figure: TLS backends through a rollout: {} POSTs and {rounds} gRPC calls, none lost", rounds * 100);
}
