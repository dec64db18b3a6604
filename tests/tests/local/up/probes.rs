//! Startup, exec and gRPC probes.

use super::*;
use crate::support::{installed, python, until_logged};

/// It opens its port at once. Each of `/started` and `/ready` fails its first probes, and `/` says how many are left.
const WARMING: &str = "
left = {'/started': 3, '/ready': 3}
def respond(path):
    if left.get(path):
        left[path] -= 1
        return 503, ''
    return 200, f\"{left['/started']} {left['/ready']}\"
serve(listen(), respond)";

#[tokio::test]
async fn a_request_is_held_until_the_startup_and_the_readiness_probe_have_passed() {
    let http = |path| json!({"httpGet": {"path": path, "port": 8080}});
    let exec = |path| json!({"exec": {"command": ["sh", "-c", format!("curl -sf --noproxy '*' $HOST:$(PORT){path}")]}});
    let cases = [
        ("a", json!({"startupProbe": http("/started")}), "0 3"),
        ("b", json!({"startupProbe": http("/started"), "readinessProbe": http("/ready")}), "0 0"),
        ("c", json!({"startupProbe": exec("/started"), "readinessProbe": http("/ready")}), "0 0"),
        ("d", json!({"readinessProbe": exec("/ready")}), "3 0"),
        ("e", json!({"startupProbe": {"tcpSocket": {}}, "readinessProbe": exec("/ready")}), "3 0"),
    ];
    let env = json!({"env": [{"name": "HOST", "value": "127.0.0.1"}]});
    let app = |name| with_container(service(name, &python(WARMING)), env.clone());
    let services = cases.each_ref().map(|(name, probes, _)| with_container(app(name), probes.clone()));
    let file = File::with(yaml(&services.each_ref()));
    let instance = file.up("").await;
    for (name, probes, left) in cases {
        assert_eq!(text(instance.address, name).await, left, "{probes}");
    }
}

#[tokio::test]
async fn an_exec_probe_is_repeated_and_its_failure_is_explained() {
    let file = File::with("");
    let (app, mark) = (TestApp::new("").unwrap(), file.folder.path().join("healthy"));
    let probe = json!({"exec": {"command": ["test", "-e", "healthy"]}, "periodSeconds": 1, "failureThreshold": 1});
    let web = with_container(service("web", &app.command), json!({"readinessProbe": probe}));
    file.save(yaml(&[&annotated(web, json!({"serving.knative.dev/progress-deadline": "3s"}))]));
    let instance = file.up("").await;
    let refusal = error(&instance, "wake web").await;
    assert!(refusal.contains("the probe `test -e healthy` within 3s: it exited with code 1"), "{refusal}");

    std::fs::write(&mark, "").unwrap();
    instance.until_status("it is ready", |status| status.pods("ready") == 1).await.unwrap();
    std::fs::remove_file(&mark).unwrap();
    until_logged(&instance, "pod no longer ready").await;
}

#[tokio::test]
#[ignore = "needs grpcio"]
async fn a_grpc_probe_waits_for_serving() {
    if !installed(&["/usr/bin/python3", "-c", "import grpc"]) {
        return;
    }
    let script = "
import concurrent.futures, grpc, os
asked = []
def check(request, _):
    asked.append(request)
    print('check', len(asked), request[2:].decode(), flush=True)
    return bytes([8, 1 if len(asked) > 3 else 2])
methods = {'Check': grpc.unary_unary_rpc_method_handler(check)}
handler = grpc.method_handlers_generic_handler('grpc.health.v1.Health', methods)
server = grpc.server(concurrent.futures.ThreadPoolExecutor(), [handler])
server.add_insecure_port('127.0.0.1:' + os.environ['PORT'])
server.start()
server.wait_for_termination()";
    let web = service("web", &["/usr/bin/python3", "-c", script].map(OsString::from));
    let probes =
        json!({"startupProbe": {"grpc": {"service": "first"}}, "readinessProbe": {"grpc": {"service": "then"}}});
    let file = File::with(yaml(&[&with_container(web, probes)]));
    let instance = file.up("").await;
    output(&instance, "wake web").await;
    until_logged(&instance, "check 4 first").await;
    until_logged(&instance, "check 6 then").await;
}

/// It responds with 400 to any `Host` but `KNOWN`, and notes each that it gets.
const KNOWS_ONE_HOST: &str = "
import http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        host = self.headers['Host'].split(':')[0]
        with open(os.environ['K_SERVICE'], 'a') as hosts:
            print(host, file=hosts)
        self.send_response(200 if self.headers.get_all('Host')[1:] == [] and host == os.environ['KNOWN'] else 400)
        self.end_headers()
http.server.HTTPServer(('127.0.0.1', PORT), Handler).serve_forever()";

#[tokio::test]
async fn a_readiness_probe_keeps_to_the_first_of_the_services_names_that_the_app_accepts() {
    let cases = [
        ("a", "*.wild.example, a.example", &["a.example"][..]),
        ("b", "b.example", &["b.example", "b.localhost"]),
        ("c", "", &["c.localhost"]),
        ("d", "", &["d.localhost", "127.0.0.1"]),
    ];
    let app = |hosts: &str, tried: &[&str]| {
        let keys =
            json!({"hosts": hosts, "readiness-path": "/", "environment": {"KNOWN": tried.last()}, "min-scale": 1});
        entry(&python(KNOWS_ONE_HOST), keys)
    };
    let (_file, instance) =
        up_with(cases.iter().map(|(name, hosts, tried)| (*name, app(hosts, tried))).collect()).await;
    for (name, _, tried) in cases {
        // The later probes are the sidecar's.
        let seen =
            poll(TIMEOUT, async || stateful::noted(&instance, name), |seen| seen.len() > tried.len()).await.unwrap();
        assert_eq!(seen[..=tried.len()], [tried, &tried[tried.len() - 1..]].concat());
    }
}

#[tokio::test]
async fn each_start_timeout_names_its_setting() {
    let slow = |keys: Value| {
        let mut app = entry(&python("serve(listen(), lambda _: (503, ''))"), keys);
        app["start-timeout"] = json!("1s");
        app
    };
    let apps = json!({
        "closed": {"command": "sleep 1000", "start-timeout": "1s"},
        "unready": slow(json!({"readiness-path": "/"})),
        "waiting": {"command": "sleep 1000", "needs": [{"name": "db", "ready": true}]},
        "db": {"command": "sleep 1000", "worker": true, "readiness-command": "false", "start-timeout": "1s"},
    });
    let (_file, instance) = up_with(apps).await;
    for name in ["closed", "unready", "waiting"] {
        let refusal = error(&instance, &format!("wake {name}")).await;
        assert!(refusal.contains("raise start-timeout"), "{refusal}");
    }
}
