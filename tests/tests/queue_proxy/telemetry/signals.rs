//! Metrics, traces and the request log of the real binary.

use request_telemetry::{Component, Sending, Setup};
use runtime::config::env::Env;
use std::net::TcpListener;
use std::time::Duration;
use tests::replay::cases::env::BASE;
use tests::support::local::processes::voluntary_switches;
use tests::support::otlp::collector;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// A quiet time that is over soon.
const SETTLE: (&str, &str) = ("ZEROSCALE_DRAIN_SETTLE", "100ms");
const PROMETHEUS: &str = r#"{"requestMetrics":{"protocol":"prometheus","endpoint":":0"}}"#;

async fn ok(stream: &mut TcpStream, request: &str) {
    stream.write_all(request.as_bytes()).await.unwrap();
    assert_ok(stream).await;
}

/// The sum of the series of a metric that have all of the labels.
fn sum(page: &str, name: &str, labels: &[&str]) -> f64 {
    series(page, name, labels).into_iter().map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum()
}

#[tokio::test]
async fn requests_are_counted_on_the_user_metrics_port_under_bounded_labels() {
    let app = App::start().await.address;
    let changes = [("OBSERVABILITY_CONFIG", PROMETHEUS), ("CONTAINER_CONCURRENCY", "5")];
    let program = SidecarProcess::start(app, &changes);
    let user_metrics = program.port("user-metrics");
    let mut stream = TcpStream::connect(program.main).await.unwrap();
    for n in 0..40 {
        ok(&mut stream, &format!("POST /{n} HTTP/1.1\r\nhost: h{n}.example\r\ncontent-length: 5\r\n\r\nhello")).await;
    }
    let count = "http_server_request_duration_seconds_count";
    let page = metrics_with(user_metrics, "the series", |page| sum(page, count, &[]) >= 40.0).await;
    let fine = ["http_response_status_code=\"200\"", "http_request_method=\"POST\""];
    for (name, wanted) in [
        (count, 40.0),
        ("http_server_request_body_size_bytes_sum", 200.0),
        ("http_server_response_body_size_bytes_sum", 80.0),
        ("http_client_request_duration_seconds_count", 40.0),
        ("http_client_request_body_size_bytes_sum", 200.0),
    ] {
        assert!((sum(&page, name, &fine) - wanted).abs() < 1e-9, "{name}: {page}");
    }
    let invoked = sum(&page, "kn_serving_invocation_duration_seconds_count", &fine[..1]);
    assert!((invoked - 40.0).abs() < 1e-9, "{page}");
    let hosts = page.lines().filter(|line| line.starts_with(count)).count();
    assert_eq!(hosts, 21, "20 hosts and the rest: {page}");
    assert!((sum(&page, count, &["server_address=\"other\""]) - 20.0).abs() < 1e-9, "{page}");
    assert!(page.lines().any(|line| line.starts_with("target_info{") && line.contains("k8s_pod_name=\"pod-1\"")));
    metrics_with(user_metrics, "the series", |page| page.lines().any(|line| depth_of(line) == Some("0"))).await;
}

fn depth_of(line: &str) -> Option<&str> {
    line.starts_with("kn_serving_queue_depth{").then(|| line.rsplit_once(' ').unwrap().1)
}

#[tokio::test]
async fn the_user_metrics_port_serves_get_and_head_of_one_path() {
    let program = SidecarProcess::start(App::start().await.address, &[("OBSERVABILITY_CONFIG", PROMETHEUS)]);
    let user_metrics = program.port("user-metrics");
    let (head, body) = head_and_body(user_metrics, "HEAD", "/metrics", "").await;
    assert!(head.starts_with("http/1.1 200") && head.contains("content-length: ") && body.is_empty(), "{head}");
    assert!(head.contains("text/plain; version=0.0.4"), "{head}");
    let (head, _) = head_and_body(user_metrics, "POST", "/metrics", "").await;
    assert!(head.starts_with("http/1.1 405") && head.contains("allow: get, head"), "{head}");
    let (head, body) = head_and_body(user_metrics, "GET", "/", "").await;
    assert!(head.starts_with("http/1.1 404") && body == "404 page not found\n", "{head}");
}

#[tokio::test]
async fn a_user_metrics_port_that_is_taken_does_not_keep_requests_from_being_served() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let config = format!(r#"{{"requestMetrics":{{"protocol":"prometheus","endpoint":":{port}"}}}}"#);
    let program = SidecarProcess::start(App::start().await.address, &[("OBSERVABILITY_CONFIG", &config)]);
    ok(&mut TcpStream::connect(program.main).await.unwrap(), GET).await;
    let told = program.logged("user metrics port stays closed").await;
    assert!(told.contains("\"ERROR\"") && told.contains(&port.to_string()), "{told}");
}

const LOG: &str = concat!(
    r#"{"enableRequestLog":true,"requestLogTemplate":"#,
    r#""{{.Request.Method}} {{.Request.URL.Path}}|{{.Response.Code}}|{{.Response.Size}}|{{.TraceID}}|LOG"}"#
);

#[tokio::test]
async fn each_request_is_logged_with_its_outcome() {
    let seen = App::start().await;
    let app = seen.address;
    let program = SidecarProcess::start(app, &[("OBSERVABILITY_CONFIG", LOG)]);
    let mut stream = TcpStream::connect(program.main).await.unwrap();
    ok(&mut stream, "GET /a?x HTTP/1.1\r\nhost: a\r\ntraceparent: 00-abc-def-01\r\n\r\n").await;
    assert_eq!(program.logged_lines("|LOG", 1).await, ["GET /a|200|2|abc|LOG"]);
    let probe = "GET /p HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1\r\nk-network-probe: queue\r\n\r\n";
    assert!(read_until(&mut send(program.main, probe).await, "queue").await.contains("200"));
    let cut = "GET /cut HTTP/1.1\r\nhost: a\r\n\r\n";
    let (response, _) = read_to_end(&mut send(program.main, cut).await).await;
    assert!(!response.ends_with("0\r\n\r\n"), "{response}");
    assert_eq!(program.logged_lines("|LOG", 2).await[1..], ["GET /cut|500|0||LOG"]);
    let slow = "GET /hang HTTP/1.1\r\nhost: a\r\n\r\n";
    let before = seen.received();
    let leaver = send(program.main, slow).await;
    until("the app has the request", || seen.received() > before).await;
    drop(leaver);
    assert_eq!(program.logged_lines("|LOG", 3).await[2..], ["GET /hang|499|0||LOG"]);
    let mut tunnel = send(program.main, UPGRADE).await;
    let response = read_head(&mut tunnel).await;
    tunnel.shutdown().await.unwrap();
    let (_, ended) = read_to_end(&mut tunnel).await;
    assert!(response.starts_with("HTTP/1.1 101") && ended, "{response}");
    assert_eq!(program.logged_lines("|LOG", 4).await[3..], ["GET /echo|101|0||LOG"]);

    let changes = [("OBSERVABILITY_CONFIG", LOG), ("REVISION_RESPONSE_START_TIMEOUT_SECONDS", "1")];
    let impatient = SidecarProcess::start(app, &changes);
    assert!(read_until(&mut send(impatient.main, slow).await, "request timeout").await.contains("504"));
    assert_eq!(impatient.logged_lines("|LOG", 1).await, ["GET /hang|504|15||LOG"]);
}

#[tokio::test]
async fn an_unsupported_template_action_is_named_and_requests_are_served() {
    let config = r#"{"enableRequestLog":true,"requestLogTemplate":"{{template \"other\"}}|LOG"}"#;
    let program = SidecarProcess::start(App::start().await.address, &[("OBSERVABILITY_CONFIG", config)]);
    let told = program.logged("requestLogTemplate").await;
    assert!(told.contains("\"ERROR\"") && told.contains("template"), "{told}");
    ok(&mut TcpStream::connect(program.main).await.unwrap(), GET).await;
    assert!(!program.lines().iter().any(|line| line.ends_with("|LOG")));
}

fn contains(message: &[u8], part: &[u8]) -> bool {
    message.windows(part.len()).any(|window| window == part)
}

#[tokio::test]
async fn a_trace_goes_on_at_the_app_and_to_the_collector() {
    let seen = App::start().await;
    let app = seen.address;
    let (collector, mut got) = collector().await;
    let config = format!(
        r#"{{"tracing":{{"protocol":"http/protobuf","endpoint":"http://{collector}/v1/traces","samplingRate":1}},
            "requestMetrics":{{"protocol":"http/protobuf","endpoint":"http://{collector}/v1/metrics"}}}}"#
    );
    let program =
        SidecarProcess::start(app, &[("OBSERVABILITY_CONFIG", &config), ("CONTAINER_CONCURRENCY", "1"), SETTLE]);
    let parent = "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let request = format!("GET /t HTTP/1.1\r\nhost: a\r\n{parent}\r\ntracestate: a=1\r\nbaggage: k=v\r\n\r\n");
    ok(&mut TcpStream::connect(program.main).await.unwrap(), &request).await;
    let head = seen.take_heads().remove(0).to_ascii_lowercase();
    assert!(head.contains("tracestate: a=1") && head.contains("baggage: k=v"), "{head}");
    let ours = head.split_once("traceparent: 00-0af7651916cd43dd8448eb211c80319c-").unwrap().1;
    assert!(ours[16..].starts_with("-01") && !ours.starts_with("b7ad6b7169203331"), "{head}");
    program.assert_stops().await;
    let mut messages = Vec::new();
    for _ in 0..2 {
        messages.push(timeout(TIMEOUT, got.recv()).await.expect("spans and metrics").unwrap());
    }
    let (_, spans) = messages.iter().find(|(head, _)| head.starts_with("post /v1/traces ")).expect("spans");
    let span = u64::from_str_radix(&ours[..16], 16).unwrap().to_be_bytes();
    for name in [&b"kn.queueproxy.wait"[..], b"kn.queueproxy.proxy", b"HTTP GET", &[0x0a, 0xf7, 0x65, 0x19], &span] {
        assert!(contains(spans, name), "{name:?}");
    }
    let (_, metrics) = messages.iter().find(|(head, _)| head.starts_with("post /v1/metrics ")).expect("metrics");
    for name in [&b"http.server.request.duration"[..], b"kn.serving.invocation.duration", b"pod-1"] {
        assert!(contains(metrics, name), "{name:?}");
    }
}

#[tokio::test]
async fn a_hanging_collector_does_not_delay_shutdown() {
    let hanging = listen(|stream| async move {
        let _stream = stream;
        std::future::pending().await
    })
    .await;
    for protocol in ["http/protobuf", "grpc"] {
        let config = format!(
            r#"{{"tracing":{{"protocol":"{protocol}","endpoint":"http://{hanging}","samplingRate":1}},
                "requestMetrics":{{"protocol":"{protocol}","endpoint":"http://{hanging}","exportInterval":1000000}}}}"#
        );
        let changes = [("OBSERVABILITY_CONFIG", config.as_str()), ("OTEL_EXPORTER_OTLP_TIMEOUT", "3600000"), SETTLE];
        let program = SidecarProcess::start(App::start().await.address, &changes);
        ok(&mut TcpStream::connect(program.main).await.unwrap(), GET).await;
        program.assert_stops().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_final_export_gets_half_a_second() {
    let hanging = TcpListener::bind(ANY_PORT).unwrap();
    let collector = hanging.local_addr().unwrap();
    let config = format!(r#"{{"requestMetrics":{{"protocol":"http/protobuf","endpoint":"http://{collector}"}}}}"#);
    let variables = BASE.iter().copied().chain([("OBSERVABILITY_CONFIG", config.as_str())]);
    let mut env = Env::new(variables.map(|(name, value)| (name.into(), value.into())));
    let settings = queue_proxy::env::read(&mut env, |_| false);
    let setup =
        Setup { component: Component::Sidecar, who: settings.identity, compat: settings.config.compat, app: None };
    let telemetry = Sending::start(settings.observe, setup);
    let began = Instant::now();
    telemetry.end().await;
    assert_eq!(began.elapsed(), Duration::from_millis(500));
}

#[tokio::test]
async fn telemetry_causes_no_wakeups_while_idle() {
    let config = r#"{"requestMetrics":{"protocol":"prometheus","endpoint":":0"},"enableRequestLog":true,
        "tracing":{"protocol":"http/protobuf","endpoint":"http://127.0.0.1:1","samplingRate":0}}"#;
    let app = App::start().await.address;
    let programs = [&[][..], &[("OBSERVABILITY_CONFIG", config)]].map(|changes| SidecarProcess::start(app, changes));
    let mut kept = Vec::new();
    for program in programs.iter().cycle().take(200) {
        let mut stream = TcpStream::connect(program.main).await.unwrap();
        ok(&mut stream, GET).await;
        kept.push(stream);
    }
    // What follows the last request comes to rest.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let sleeps = || programs.each_ref().map(|program| voluntary_switches(program.pid()));
    let before = sleeps();
    tokio::time::sleep(Duration::from_secs(4)).await;
    let after = sleeps();
    let (without, with) = (after[0] - before[0], after[1] - before[1]);
    assert!(with <= without + 1, "{without} without, {with} with");
}
