//! wrk and oha keep their connections while a service scales out. Every added pod must take load.

use super::*;
use std::time::Duration;

const PODS: usize = 4;
/// Each sends 40 requests at a time, which is twice what the pods take.
const CLIENTS: [&str; 3] =
    ["wrk -t1 -c40 -d50s --timeout 60s", "oha --no-tui -w -z 50s -c 40", "oha --no-tui -w -z 50s -c 1 -p 40 --http2"];

/// After any server's GOAWAY, oha reconnects only once each of its workers has failed to send a request.
const ONE_GOAWAY: &str = "Error distribution:\n  [40] operation was canceled";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Start {
    AlwaysActivator,
    Zero,
    Direct,
}

/// The requests that the pods have received, and the time. The app counts them, so that wrk can run without a break.
fn received(pods: &[Value]) -> (f64, f64) {
    let urls = Vec::from_iter(pods.iter().map(|pod| format!("http://{}:8080/", text(&pod["status"]["podIP"]))));
    let responses = sh(&format!(r"curl -fsS -w '\n' {}", urls.join(" ")));
    (responses.lines().map(|line| parse(line)["received"].as_f64().unwrap()).sum(), now())
}

/// The requests per second, once all pods are ready.
fn throughput(client: &str, start: Start, through_ingress: bool) -> f64 {
    let ns = Namespace::without_client("kept", json!({"zeroscale.dev/inject": "enabled"}));
    let scaling = json!({
        "minScale": i32::from(start == Start::Direct),
        "maxScale": PODS,
        "targetBurstCapacity": if start == Start::AlwaysActivator { -1 } else { 3 },
    });
    ns.apply(&App::new("web").scaled(json!({"containerConcurrency": 5, "scaling": scaling})).yaml());
    ns.until_reason("web", "Ready", "Managed");
    let service = ns.address("web");
    until("kube-proxy", || std::net::TcpStream::connect_timeout(&service, Duration::from_secs(1)).is_ok());
    let mut address = service.to_string();
    if through_ingress {
        ns.create("httproutes", &http_route("web", json!({}))).unwrap();
        // A later route without backends shows that the first is served, and wakes nothing.
        let probe = json!({"rules": [{"matches": [{"path": {"value": "/probe"}}]}]});
        ns.create("httproutes", &http_route("probe", probe)).unwrap();
        address = ns.gateway(&[http_listener()]);
        let curl = format!("curl -si -m 2 --fail-early -H connection:close '{address}/probe?[1-16]'");
        until("the route", || try_sh(&curl, b"").is_ok_and(|heads| heads.matches("HTTP/1.1 500").count() == 16));
    }
    if start == Start::Direct {
        until("the direct path", || parse(&sh(&format!("curl -fsS {service}")))["via"].is_null());
    } else {
        until("zero", || ns.status("web")["state"] == "Asleep" && ns.pods("web").is_empty());
    }
    std::thread::scope(|scope| {
        let load = scope.spawn(|| sh(&format!("{client} http://{address}/500")));
        let pods = ns.until_pods("web", PODS);
        // The connections get 8 s to move, and then the count runs for 15 s.
        let [(before, began), (after, ended)] = [8, 15].map(|seconds| {
            std::thread::sleep(Duration::from_secs(seconds));
            received(&pods)
        });
        let mut report = load.join().unwrap();
        if client.ends_with("--http2") && start == Start::Direct && !through_ingress {
            report = report.trim_end().trim_end_matches(ONE_GOAWAY).to_owned();
        }
        for failure in ["Socket errors", "Non-2xx", "Error distribution", "\n  [4", "\n  [5"] {
            assert!(!report.contains(failure), "{client}, {start:?}: {report}");
        }
        (after - before - PODS as f64) / (ended - began)
    })
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn kept_connections_get_what_the_activator_serves_on_own_node() {
    enable();
    for through_ingress in [false, true] {
        let rates = [Start::AlwaysActivator, Start::Zero, Start::Direct].map(|start| {
            std::thread::scope(|scope| {
                let runs = CLIENTS.map(|client| scope.spawn(move || throughput(client, start, through_ingress)));
                runs.map(|run| run.join().unwrap())
            })
        });
        for (index, client) in CLIENTS.into_iter().enumerate() {
            let [always, zero, direct] = rates.map(|rates| rates[index]);
            println!(
                "figure: {client}, ingress {through_ingress}: {always:.1} requests/s with the activator always in the \
                 path, {zero:.1} from zero, {direct:.1} from the direct path"
            );
            assert!(always > 0.0 && zero.min(direct) >= 0.9 * always);
        }
    }
}
