//! The activators as the cluster's ingress.

mod annotations;
mod backend_tls;
mod gateway;
mod kept_connections;
mod loops;
mod many_routes;
mod networking;
mod split;
mod tasks;

use crate::support::*;
use std::sync::Once;

const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";

/// The ingress has to become ready without the Gateway API, and to pick it up without a restart.
fn enable() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        helm_upgrade("--set ingress.enabled=true");
        if request("GET", &format!("/apis/{GATEWAY_API}"), "").is_err() {
            let kinds = ["gatewayclasses", "gateways", "httproutes", "grpcroutes", "referencegrants"];
            let files = kinds.map(|kind| format!(r#"-f "$ZEROSCALE_TEST_GATEWAY_API"/*_{kind}.yaml"#)).join(" ");
            sh(&format!("kubectl create {files} && kubectl label {files} zeroscale.dev/test=true"));
            sh(&format!("kubectl wait --for condition=Established {files}"));
            // Adds the GatewayClass and replaces no pod.
            helm_upgrade("--set ingress.enabled=true");
        }
    });
    until_settled();
}

fn http_route(name: &str, spec: Value) -> Value {
    let base = json!({"parentRefs": [{"name": "edge"}], "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]});
    object(GATEWAY_API, "HTTPRoute", name, merged(base, spec))
}

fn http_listener() -> Value {
    json!({"name": "http", "port": 80, "protocol": "HTTP"})
}

fn https_listener(port: u16, secret: &str) -> Value {
    json!({"name": secret, "port": port, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": secret}]}})
}

fn tls_secret(name: &str, chain: &str, key: &str) -> String {
    let fields = json!({"type": "kubernetes.io/tls", "stringData": {"tls.crt": chain, "tls.key": key}, "spec": null});
    merged(object("v1", "Secret", name, Value::Null), fields).to_string()
}

/// A Secret with a new certificate for that subject.
fn certificate(name: &str, subject: &str) -> String {
    let pem = sh(&format!(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN={subject}"
    ));
    let (key, chain) = pem.split_at(pem.find("-----BEGIN CERTIFICATE").unwrap());
    tls_secret(name, chain, key)
}

impl Namespace {
    /// Starts `web` without its ScaledService.
    fn deploy_plain(&self) -> App {
        self.start_plain(App::new("web"))
    }

    /// Creates the Gateway `edge` and returns its address.
    fn gateway(&self, listeners: &[Value]) -> String {
        let spec = json!({"gatewayClassName": "zeroscale", "listeners": listeners});
        self.create("gateways", &object(GATEWAY_API, "Gateway", "edge", spec)).unwrap();
        until("the Gateway", || condition(&self.get("gateways/edge"), "Programmed")["status"] == "True");
        text(&self.get("gateways/edge")["status"]["addresses"][0]["value"]).to_owned()
    }

    /// Waits until curl prints `part` for 16 connections in a row, which then have reached both activators.
    #[track_caller]
    fn until_prints(&self, arguments: &str, part: &str) {
        let curl = format!(
            "curl -skv --stderr - --fail-early --no-sessionid --connect-timeout 2 --http1.1 -H 'Connection: close' {arguments}'?[1-16]'"
        );
        until(&format!("`{part}` from {arguments}"), || {
            self.try_exec(&curl, b"").is_ok_and(|output| output.matches(part).count() >= 16)
        });
    }

    #[track_caller]
    fn until_status(&self, arguments: &str, status: u16) {
        self.until_prints(arguments, &format!("< HTTP/1.1 {status}"));
    }

    /// Waits for a condition of the route's last parent.
    #[track_caller]
    fn until_route(&self, route: &str, kind: &str, reason: &str) {
        until(&format!("{route}: {kind} because {reason}"), || {
            let route = self.get(&format!("httproutes/{route}"));
            let found = condition(&json!({"status": items(&route["status"]["parents"]).last()}), kind);
            found["reason"] == reason && found["observedGeneration"] == route["metadata"]["generation"]
        });
    }
}
