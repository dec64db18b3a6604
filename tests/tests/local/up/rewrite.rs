//! The `Host` that an app gets for its listed names.

use super::*;
use crate::support::{free_port, python};

/// Its probe passes only with the host `inner:1`. It responds with the hosts that it is told.
const ECHO: &str = "
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = f\"{self.headers['Host']} {self.headers['X-Forwarded-Host']}\".encode()
        self.send_response(403 if self.path == '/ready' and self.headers['Host'] != 'inner:1' else 200)
        self.send_header('content-length', len(body)); self.end_headers(); self.wfile.write(body)
http.server.HTTPServer(('127.0.0.1', PORT), Handler).serve_forever()";

#[tokio::test]
async fn the_host_is_rewritten_for_the_listed_names_and_for_no_other_way_in() {
    let port = free_port();
    let keys = json!({
        "hosts": "ai.example, *.ai.example", "port": port, "rewrite": {"host": "inner:1"}, "readiness-path": "/ready",
    });
    let annotations = json!({"zeroscale.dev/hosts": "kn.localhost", "zeroscale.dev/rewrite": r#"{"host": "inner"}"#});
    let apps = json!({"apps": {"ai": entry(&python(ECHO), keys)}});
    let file = File::with(yaml(&[&apps, &annotated(service("kn", &python(ECHO)), annotations)]));
    let instance = file.up("").await;
    let own_port = SocketAddr::new(instance.address.ip(), port);
    for (host, address, expected) in [
        ("ai.example", instance.address, "inner:1"),
        ("eu.ai.example", instance.address, "inner:1"),
        ("kn.localhost", instance.address, "inner"),
        ("ai.localhost", instance.address, "ai.localhost"),
        ("rebound.example", own_port, "rebound.example"),
    ] {
        let response = Request::get("").send_to(host, address).await.unwrap();
        assert!(response.text.ends_with(&format!("\r\n\r\n{expected} {host}")), "{host}: {}", response.text);
    }
}

#[test]
fn a_rewrite_that_cannot_be_carried_out_is_refused() {
    for (keys, expected) in [
        ("rewrite: {host: localhost}", "rewrite: applies only to the names in hosts"),
        ("hosts: '*', rewrite: {host: localhost}", "rewrite: cannot be combined with the host `*`"),
        ("hosts: a.example, rewrite: localhost", "rewrite: must be a mapping"),
        ("hosts: a.example, rewrite: {}", "rewrite.host: "),
        ("hosts: a.example, rewrite: {host: a, path: /b}", "rewrite.path: unknown field"),
        ("hosts: a.example, rewrite: {host: 'http://a'}", "rewrite.host: \"http://a\" is not a host"),
        ("hosts: a.example, rewrite: {host: 'u@a:1'}", "is not a host"),
        ("hosts: a.example, rewrite: {host: 'a:b'}", "is not a host"),
        ("hosts: a.example, rewrite: {host: \"a\\r\\nb: c\"}", "is not a host"),
    ] {
        let file = File::with(format!("apps:\n  web: {{command: sleep 1, {keys}}}\n"));
        let output = zeroscale(["check", "--state-dir", "/nonexistent"]).unwrap().arg(&file.path).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(1) && error.contains(expected), "{keys}: {error}");
    }
}
