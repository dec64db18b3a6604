//! The activator's traces, metrics and request log.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use tests::support::otlp::{Got, Span, collector};
use tests::support::*;
use tokio::net::TcpListener;
use tokio::sync::mpsc::UnboundedReceiver;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const CALLER: &str = "b7ad6b7169203331";
/// The phases of a wake-up, in their order.
const PHASES: [&str; 6] = ["signal", "order", "start", "ready", "connect", "first_byte"];
/// So that series tell the service from the revision.
const REVISION: &str = "  service: shop\n  containerConcurrency: 1\n";

/// An activator that knows one revision, `default/rev`.
struct Stage {
    process: ActivatorProcess,
    http: SocketAddr,
    files: PlatformFiles,
}

impl Stage {
    /// With these variables, and the revision at zero.
    async fn start(more: &[(&str, &str)]) -> Stage {
        let files = PlatformFiles::with(REVISION, &[]);
        let process = ActivatorProcess::start(&files, &[&[("ZEROSCALE_DRAIN_SETTLE", "0s")], more].concat());
        let stage = Stage { http: process.http, process, files };
        metrics_with(stage.process.metrics, "the revision is known", |page| page.contains("kn_revision_name=\"rev\""))
            .await;
        stage
    }

    fn pods(&self, pods: &[PodEntry]) {
        self.files.publish(REVISION, pods);
    }

    /// Waits until so many requests are held.
    async fn held(&self, count: usize) {
        let ends = format!(" {count}");
        let holds = |line: &str| line.starts_with("kn_revision_request_queued{") && line.ends_with(&ends);
        metrics_with(self.process.metrics, "held", |page| page.lines().any(holds)).await;
    }
}

/// A request to the revision.
fn request(path: &str, more: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: rev.default.svc.cluster.local\r\n{more}\r\n")
}

fn traced(trace: &str, flags: &str) -> String {
    request("/t?q", &format!("traceparent: 00-{trace}-{CALLER}-{flags}\r\ntracestate: a=1\r\n"))
}

/// A pod with our sidecar, and its app.
async fn pod() -> (SocketAddr, App) {
    let app = App::start().await;
    (TestSidecar::start(app.address, 1).await.address, app)
}

/// The span in the `traceparent` that an app saw.
fn span_seen(head: &str, trace: &str) -> String {
    head.split_once(&format!("traceparent: 00-{trace}-")).unwrap_or_else(|| panic!("{head}")).1[..16].to_owned()
}

fn tracing(collector: SocketAddr, rate: f64) -> String {
    format!(
        r#"{{"tracing":{{"protocol":"http/protobuf","endpoint":"http://{collector}/v1/traces","samplingRate":{rate}}}}}"#
    )
}

fn spans(got: &mut UnboundedReceiver<Got>) -> Vec<Span> {
    let mut all = Vec::new();
    while let Ok((_, message)) = got.try_recv() {
        let resource = otlp::resource(&message);
        assert_eq!(
            (resource["service.name"].as_str(), resource["k8s.pod.name"].as_str()),
            ("activator", "activator-1")
        );
        all.extend(otlp::spans(&message));
    }
    all
}

fn one<'a>(all: &'a [Span], trace: &str, name: &str) -> &'a Span {
    let found: Vec<&Span> =
        all.iter().filter(|span| span.trace == trace && span.name == name && span.kind != 2).collect();
    assert_eq!(found.len(), 1, "{name}: {all:#?}");
    found[0]
}

fn root<'a>(all: &'a [Span], trace: &str) -> &'a Span {
    all.iter().find(|span| span.trace == trace && span.kind == 2).unwrap_or_else(|| panic!("{all:#?}"))
}

#[tokio::test]
async fn a_cold_start_is_a_trace_with_its_phases_and_a_warm_request_one_without() {
    let (collector, mut got) = collector().await;
    let stage = Stage::start(&[("OBSERVABILITY_CONFIG", &tracing(collector, 1.0))]).await;
    let (pod, app) = pod().await;
    // Two wait for one wake-up.
    let second = TRACE.replace("0af7", "1bf7");
    let mut waiting = Vec::new();
    for (count, trace) in [TRACE, &second].into_iter().enumerate() {
        waiting.push(send(stage.http, &traced(trace, "01")).await);
        stage.held(count + 1).await;
    }
    // The pod answers, so it is used although it is not said to be ready.
    tokio::time::sleep(Duration::from_millis(100)).await;
    stage.pods(&[("pod-1", pod, "starting")]);
    for mut stream in waiting {
        let response = read_until(&mut stream, "\r\n\r\nok").await;
        assert!(response.starts_with("HTTP/1.1 200") && response.contains("x-zeroscale-cold-start"), "{response}");
    }
    let warm = TRACE.replace("0af7", "2bf7");
    assert_ok(&mut send(stage.http, &traced(&warm, "00")).await).await;
    stage.process.assert_stops().await;

    let heads = app.take_heads();
    let all = spans(&mut got);
    for trace in [TRACE, &second, &warm] {
        let root = root(&all, trace);
        assert_eq!((root.name.as_str(), root.parent.as_str(), &root.failed), ("GET", CALLER, &None));
        for (name, value) in [
            ("kn.revision.name", "rev"),
            ("kn.service.name", "shop"),
            ("k8s.namespace.name", "default"),
            ("http.response.status_code", "200"),
            ("http.response.body.size", "2"),
            ("url.path", "/t"),
            ("server.address", "rev.default.svc.cluster.local"),
        ] {
            assert_eq!(root.attributes.get(name).map(String::as_str), Some(value), "{name}: {root:#?}");
        }
        let (wait, proxy) = (one(&all, trace, "throttler_try"), one(&all, trace, "activator_proxy"));
        assert_eq!((&wait.parent, &proxy.parent, &wait.failed), (&root.id, &root.id, &None));
        let try_at_pod = one(&all, trace, "GET");
        assert_eq!((&try_at_pod.parent, try_at_pod.kind), (&proxy.id, 3));
        assert_eq!(try_at_pod.attributes["server.port"], pod.port().to_string());
        assert_eq!(try_at_pod.attributes["url.full"], format!("http://{pod}/t?q"));
        let head = heads.iter().find(|head| head.contains(trace)).unwrap_or_else(|| panic!("{trace}: {heads:#?}"));
        assert_eq!(span_seen(head, trace), try_at_pod.id, "the pod goes on under it: {head}");
        assert!(head.contains("tracestate: a=1"), "{head}");
    }
    let wakes: Vec<&Span> = all.iter().filter(|span| span.name == "wake").collect();
    assert_eq!(wakes.len(), 1, "{all:#?}");
    let wake = wakes[0];
    assert_eq!(wake.parent, root(&all, &wake.trace).id);
    let mut last = wake.start;
    for name in PHASES {
        let phase = one(&all, &wake.trace, name);
        assert_eq!((&phase.parent, phase.start), (&wake.id, last), "{name}: {phase:#?}");
        assert!(phase.end >= phase.start);
        last = phase.end;
    }
    assert_eq!(last, wake.end);
    let order = one(&all, &wake.trace, "order");
    assert!(order.end - order.start > 50_000_000, "nothing was ordered for a while: {order:#?}");
}

#[tokio::test]
async fn each_attempt_and_a_failed_wait_is_a_span() {
    let (collector, mut got) = collector().await;
    let changes = [("OBSERVABILITY_CONFIG", tracing(collector, 1.0)), ("ZEROSCALE_WAIT_LIMIT", "300ms".to_owned())];
    let changes: Vec<_> = changes.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let stage = Stage::start(&changes).await;
    let refused = exchange(stage.http, &traced(TRACE, "01").replace("\r\n\r\n", "\r\nconnection: close\r\n\r\n")).await;
    assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");
    stage.process.assert_stops().await;
    let all = spans(&mut got);
    let (root, wait) = (root(&all, TRACE), one(&all, TRACE, "throttler_try"));
    assert_eq!(
        (wait.parent.as_str(), root.attributes["http.response.status_code"].as_str()),
        (root.id.as_str(), "503")
    );
    assert_eq!(wait.failed.as_deref(), Some("no instance became ready within the wait limit"));
    assert!(root.failed.is_some() && all.len() == 2, "{all:#?}");

    // A pod whose one slot somebody else has, who came past the activator.
    let changes = tracing(collector, 1.0);
    let stage = Stage::start(&[("OBSERVABILITY_CONFIG", &changes)]).await;
    let (app, TestSidecar { address: pod, .. }) = TestSidecar::gated(1).await;
    let mut other = send(pod, GET).await;
    until("it is in", || app.in_flight() == 1).await;
    stage.pods(&[("pod-1", pod, "ready")]);
    let mut ours = send(stage.http, &traced(TRACE, "01")).await;
    metrics_with(stage.process.metrics, "it came back", |page| {
        page.contains("zeroscale_activator_handbacks_total{why=\"full\"} 1")
    })
    .await;
    app.release();
    assert!(read_until(&mut other, "\r\n\r\n").await.starts_with("HTTP/1.1 200"));
    until("ours is in", || app.received() == 2).await;
    app.release();
    assert!(read_until(&mut ours, "\r\n\r\n").await.starts_with("HTTP/1.1 200"));
    stage.process.assert_stops().await;
    let all = spans(&mut got);
    let of =
        |name: &str, kind: u64| all.iter().filter(|span| span.name == name && span.kind == kind).collect::<Vec<_>>();
    let (tries, proxies, waits) = (of("GET", 3), of("activator_proxy", 1), of("throttler_try", 1));
    assert!(tries.len() >= 2 && proxies.len() == tries.len() && waits.len() == tries.len(), "{all:#?}");
    let (last, failed) = tries.split_last().unwrap();
    assert!(failed.iter().all(|span| span.failed.as_deref() == Some("handed back: full")), "{all:#?}");
    assert_eq!((&last.failed, last.attributes["http.response.status_code"].as_str()), (&None, "200"));
}

#[tokio::test]
async fn trace_headers_pass_untouched_when_traces_are_off_and_go_on_unrecorded_when_asked() {
    let (pod, app) = pod().await;
    let parent = format!("traceparent: 00-{TRACE}-{CALLER}-01");
    let off = Stage::start(&[]).await;
    off.pods(&[("pod-1", pod, "ready")]);
    assert_ok(&mut send(off.http, &traced(TRACE, "01")).await).await;
    assert!(app.take_heads().remove(0).contains(&parent));
    assert_ok(&mut send(off.http, &request("/", "")).await).await;
    assert!(!app.take_heads().remove(0).contains("traceparent"), "none is invented");
    off.process.assert_stops().await;

    let on = Stage::start(&[("ZEROSCALE_TRACE_CONTEXT", "continue")]).await;
    on.pods(&[("pod-1", pod, "ready")]);
    assert_ok(&mut send(on.http, &traced(TRACE, "01")).await).await;
    let head = app.take_heads().remove(0);
    let span = span_seen(&head, TRACE);
    assert!(span != CALLER && head.contains(&format!("{span}-00")), "{head}");
    assert_ok(&mut send(on.http, &request("/", "")).await).await;
    assert!(app.take_heads().remove(0).contains("traceparent: 00-"), "one begins");
    on.process.assert_stops().await;
}

const LOG: &str = concat!(
    r#"{"enableRequestLog":true,"enableProbeRequestLog":true,"requestLogTemplate":"{{.Request.Method}} "#,
    r#"{{.Request.URL.Path}} {{.Request.Host}}|{{.Response.Code}}|{{.Response.Size}}|{{.Revision.Name}} "#,
    r#"{{.Revision.Namespace}} {{.Revision.Service}}|{{.Revision.PodName}} {{.Revision.PodIP}}|{{.TraceID}}|"#,
    r#"{{index .Request.Header \"K-Original-Host\" 0}} {{.Request.Header.Get \"K-Proxy-Request\"}}|LOG"}"#
);

#[tokio::test]
async fn each_request_to_a_revision_has_its_line_with_the_pod_and_the_trace() {
    let (pod, _) = pod().await;
    let stage = Stage::start(&[("OBSERVABILITY_CONFIG", LOG), ("ZEROSCALE_TRUSTED_PEERS", "127.0.0.1")]).await;
    // Neither is a revision's.
    let unknown = "GET /u HTTP/1.1\r\nhost: other.default.svc.cluster.local\r\nconnection: close\r\n\r\n";
    // The route of the platform would take it.
    let probe = "GET /p HTTP/1.1\r\nhost: a\r\nk-network-probe: activator\r\nconnection: close\r\n\r\n";
    assert!(exchange(stage.http, probe).await.starts_with("HTTP/1.1 200"));
    stage.pods(&[("pod-1", pod, "ready")]);
    assert_ok(&mut send(stage.http, &traced(TRACE, "01")).await).await;
    let host = "rev.default.svc.cluster.local";
    let expected = format!("GET /t {host}|200|2|rev default shop|pod-1 127.0.0.1|{TRACE}|{host} activator|LOG");
    assert_eq!(stage.process.logged_lines("|LOG", 1).await, [expected]);
    assert_ok(&mut send(stage.http, &unknown.replace("connection: close", "x: y")).await).await;
    assert!(
        stage.process.logged_lines("|LOG", 2).await[1].starts_with("GET /u other.default"),
        "the fallback is a revision's too"
    );
    // No pod gets this request. No series shows the pods, so a second revision shows that the snapshot is applied.
    let snapshot = snapshot_text(REVISION, &[]).replace("...", "- name: default/witness\n...");
    write_atomically(&stage.files.snapshots, &snapshot);
    metrics_with(stage.process.metrics, "no pod", |page| page.contains("kn_revision_name=\"witness\"")).await;
    let leaver = send(stage.http, &request("/gone", "")).await;
    stage.held(1).await;
    drop(leaver);
    let gone = format!("GET /gone {host}|499|0|rev default shop| ||{host} activator|LOG");
    assert_eq!(stage.process.logged_lines("|LOG", 3).await[2], gone);
    stage.process.assert_stops().await;
}

#[tokio::test]
async fn in_strict_mode_the_request_log_is_knatives_and_omits_unknown_revisions() {
    let (pod, _) = pod().await;
    let strict = [("OBSERVABILITY_CONFIG", LOG), ("ZEROSCALE_COMPAT", "strict")];
    let stage = Stage::start(&strict).await;
    stage.pods(&[("pod-1", pod, "ready")]);
    let unknown = "GET /u HTTP/1.1\r\nhost: other.default.svc.cluster.local\r\nconnection: close\r\n\r\n";
    assert!(exchange(stage.http, unknown).await.starts_with("HTTP/1.1 404"));
    assert_ok(&mut send(stage.http, &traced(TRACE, "01")).await).await;
    let host = "rev.default.svc.cluster.local";
    let expected = format!("GET /t {host}|200|2|rev default shop| ||{host} activator|LOG");
    assert_eq!(stage.process.logged_lines("|LOG", 1).await, [expected], "flaw and all");
    stage.process.assert_stops().await;
}

#[tokio::test]
async fn the_default_log_line_is_knatives_json() {
    let (pod, _) = pod().await;
    let stage = Stage::start(&[("OBSERVABILITY_CONFIG", r#"{"enableRequestLog":true}"#)]).await;
    stage.pods(&[("pod-1", pod, "ready")]);
    assert_ok(&mut send(stage.http, &traced(TRACE, "01")).await).await;
    stage.process.assert_stops().await;
    let lines = stage.process.lines();
    let line = lines.iter().find(|line| line.starts_with("{\"httpRequest\"")).unwrap_or_else(|| panic!("{lines:#?}"));
    let line: serde_json::Value = serde_json::from_str(line).unwrap();
    let http = &line["httpRequest"];
    assert_eq!(
        (&http["requestUrl"], &http["status"], &http["responseSize"]),
        (&"/t?q".into(), &200.into(), &"2".into())
    );
    assert_eq!((&http["serverIp"], &line["traceId"]), (&"127.0.0.1".into(), &TRACE.into()));
}

fn metrics(collector: SocketAddr) -> String {
    format!(r#"{{"metrics":{{"protocol":"http/protobuf","endpoint":"http://{collector}/v1/metrics"}}}}"#)
}

const SERVED: &str = "http_server_request_duration_seconds_count";
const CALLED: &str = "http_client_request_duration_seconds_count";
const OF_REV: [&str; 3] = ["kn_revision_name=\"rev\"", "kn_service_name=\"shop\"", "k8s_namespace_name=\"default\""];

#[tokio::test]
async fn series_are_per_revision_bounded_and_removed_with_it() {
    let (pod, _) = pod().await;
    let (collector, mut got) = collector().await;
    let stage = Stage::start(&[("OBSERVABILITY_CONFIG", &metrics(collector))]).await;
    stage.pods(&[("pod-1", pod, "ready")]);
    for n in 0..25 {
        let named = "knative-serving-revision: rev\r\nknative-serving-namespace: default";
        assert_ok(&mut send(stage.http, &format!("GET /{n} HTTP/1.1\r\nhost: h{n}.example\r\n{named}\r\n\r\n")).await)
            .await;
    }
    let page = metrics_with(stage.process.metrics, "25 hosts", |page| series(page, SERVED, &OF_REV).len() == 21).await;
    assert_eq!(series(&page, SERVED, &["server_address=\"other\"", "http_response_status_code=\"200\""]).len(), 1);
    let client = series(&page, CALLED, &OF_REV);
    assert!(client.len() == 1 && client[0].ends_with(" 25") && !client[0].contains("server_address"), "{client:?}");
    for name in ["http_server_request_body_size_bytes_sum", "http_server_response_body_size_bytes_sum"] {
        assert_eq!(series(&page, name, &OF_REV).len(), 21, "{name}");
    }
    assert_eq!(series(&page, "kn_revision_request_concurrency", &OF_REV).len(), 1, "{page}");
    assert_eq!(series(&page, "target_info", &["service_name=\"activator\""]).len(), 1, "{page}");
    let families: Vec<&str> = page.lines().filter(|line| line.starts_with("# TYPE")).collect();
    let mut once = families.clone();
    once.sort_unstable();
    once.dedup();
    assert_eq!(once.len(), families.len(), "each family stands once: {families:#?}");
    assert_eq!(page.matches("# HELP").count(), families.len(), "each family has help text: {page}");

    // Gone, and another of the same name counts from nothing.
    write_atomically(&stage.files.snapshots, "revisions: []\n...\n");
    let gone = |page: &str| !page.contains("kn_revision_name=\"rev\"");
    let page = metrics_with(stage.process.metrics, "it is gone", gone).await;
    assert_eq!(series(&page, SERVED, &[]).len(), 0, "{page}");
    assert!(exchange(stage.http, &request("/", "connection: close\r\n")).await.starts_with("HTTP/1.1 404"));
    let page = metrics_with(stage.process.metrics, "one of no revision", |page| {
        !series(page, SERVED, &["_code=\"404\""]).is_empty()
    })
    .await;
    assert!(gone(&page), "{page}");
    stage.pods(&[("pod-1", pod, "ready")]);
    metrics_with(stage.process.metrics, "it is back", |page| page.contains("kn_revision_name=\"rev\"")).await;
    assert_ok(&mut send(stage.http, &request("/", "")).await).await;
    let again = |page: &str| series(page, SERVED, &OF_REV).first().is_some_and(|line| line.ends_with(" 1"));
    metrics_with(stage.process.metrics, "it counts anew", again).await;
    stage.process.assert_stops().await;

    let mut exported = Vec::new();
    while let Ok((head, message)) = got.try_recv() {
        assert!(head.starts_with("post /v1/metrics "), "{head}");
        exported = otlp::series(&message);
    }
    for (name, kind, labelled) in [
        ("http.server.request.duration", "histogram", true),
        ("http.server.request.body.size", "histogram", true),
        ("http.server.response.body.size", "histogram", true),
        ("http.client.request.duration", "histogram", true),
        ("http.client.request.body.size", "histogram", true),
        ("kn.revision.request.concurrency", "gauge", true),
        ("kn.revision.request.queued", "sum", true),
        ("kn.revision.request.active", "sum", true),
        ("kn.activator.stats.conn.reachable", "gauge", false),
        ("kn.activator.stats.conn.errors", "sum", false),
    ] {
        let fits = |(other, as_kind, labels): &&(String, &str, otlp::Attributes)| {
            other == name
                && *as_kind == kind
                && (!labelled || labels.get("kn.revision.name").is_some_and(|rev| rev == "rev"))
        };
        assert!(exported.iter().any(|series| fits(&series)), "{name}: {exported:#?}");
    }
}

#[tokio::test]
async fn in_strict_mode_series_are_per_pod_and_wakes_have_no_span() {
    let (pod, _) = pod().await;
    let (collector, mut got) = collector().await;
    let config = format!(
        r#"{{"metrics":{{"protocol":"prometheus","endpoint":":0"}},"tracing":{{"protocol":"http/protobuf",
            "endpoint":"http://{collector}/v1/traces","samplingRate":1}}}}"#
    );
    let stage = Stage::start(&[("OBSERVABILITY_CONFIG", &config), ("ZEROSCALE_COMPAT", "strict")]).await;
    let mut stream = send(stage.http, &traced(TRACE, "00")).await;
    stage.held(1).await;
    stage.pods(&[("pod-1", pod, "ready")]);
    assert_ok(&mut stream).await;
    let labels = ["server_address=\"127.0.0.1\"", &format!("server_port=\"{}\"", pod.port()), OF_REV[0]];
    metrics_with(stage.process.metrics, "the pod's address", |page| series(page, CALLED, &labels).len() == 1).await;
    stage.process.assert_stops().await;
    let all = spans(&mut got);
    let names: Vec<&str> = all.iter().map(|span| span.name.as_str()).collect();
    assert_eq!(names, ["throttler_try", "activator_proxy", "GET /t", "GET"], "{all:#?}");
}

#[tokio::test]
async fn a_hanging_collector_does_not_delay_shutdown_and_a_failed_start_names_invalid_settings() {
    let hanging = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = tracing(hanging.local_addr().unwrap(), 1.0);
    let export_timeout = NEVER.as_millis().to_string();
    let stage =
        Stage::start(&[("OBSERVABILITY_CONFIG", &config), ("OTEL_EXPORTER_OTLP_TIMEOUT", &export_timeout)]).await;
    let leaver = send(stage.http, &request("/", "")).await;
    stage.held(1).await;
    drop(leaver);
    stage.held(0).await;
    stage.process.assert_stops().await;
    let config = r#"{"metrics":{"protocol":"pigeon"},"tracing":{"protocol":"smoke"},"requestLogTemplate":7}"#;
    let process =
        Process::spawn(Command::new(binaries::activator().unwrap()).env_clear().env("OBSERVABILITY_CONFIG", config));
    let (code, text) = (process.exit_code().await, process.lines().join("\n"));
    assert_eq!(code, 1, "{text}");
    for name in ["metrics.protocol", "tracing.protocol", "requestLogTemplate"] {
        assert!(text.contains(&format!("OBSERVABILITY_CONFIG: {name}")), "{name}: {text}");
    }
}
