//! Invalid telemetry settings, and the environment of Knative 1.15 to 1.18.

use super::support::{CONFIG, PROMETHEUS, STRICT, app, until_series};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc::unbounded_channel;

const BACKEND: &str = "SERVING_REQUEST_METRICS_BACKEND";
const NO_CONFIG: (&str, &str) = (CONFIG, "");

#[tokio::test]
async fn a_telemetry_setting_that_knative_starts_with_is_a_warning_that_names_it() {
    let app = app().await;
    let app_port = app.port().to_string();
    for variables in [
        &[(CONFIG, r#"{"requestMetrics":{"protocol":"grpc","endpoint":"a b"}}"#), STRICT][..],
        &[("METRICS_PROMETHEUS_PORT", &app_port), PROMETHEUS],
        &[("AGGREGATE_PROMETHEUS_METRICS_PORT", "9088")],
        &[(BACKEND, "opencensus"), NO_CONFIG],
        &[("TRACING_CONFIG_BACKEND", "zipkin"), (BACKEND, ""), NO_CONFIG],
    ] {
        let program = SidecarProcess::start(app, variables);
        assert!(get(program.main, "/", "").await.starts_with("HTTP/1.1 200"), "{variables:?}");
        assert!(program.logged(variables[0].0).await.contains("WARNING"), "{variables:?}");
    }
}

#[test]
fn an_invalid_telemetry_setting_is_fatal_as_in_knative() {
    for variables in [
        &[(CONFIG, "{")][..],
        &[(CONFIG, "{"), STRICT],
        &[(CONFIG, r#"{"tracing":{"protocol":"zipkin"}}"#)],
        &[(CONFIG, r#"{"requestMetrics":{"protocol":"prometheus","endpoint":"nonsense"}}"#)],
        &[("METRICS_PROMETHEUS_PORT", "http"), PROMETHEUS],
        &[("METRICS_PROMETHEUS_TLS_KEY", "/tls.key"), PROMETHEUS],
    ] {
        let (status, lines) = SidecarProcess::run(variables, &[]);
        assert!(status == 1 && lines.concat().contains(variables[0].0), "{variables:?}: {lines:?}");
    }
}

#[tokio::test]
async fn an_old_controller_gets_metrics_and_the_request_log() {
    let variables = [
        NO_CONFIG,
        (BACKEND, "prometheus"),
        ("METRICS_PROMETHEUS_PORT", "0"),
        ("SERVING_ENABLE_REQUEST_LOG", "true"),
        ("SERVING_ENABLE_PROBE_REQUEST_LOG", "true"),
        ("SERVING_REQUEST_LOG_TEMPLATE", "served {{.Request.URL.Path}}"),
    ];
    let program = SidecarProcess::start(app().await, &variables);
    for (path, headers) in [("/request", ""), ("/probe", "user-agent: kube-probe/1\r\nk-network-probe: queue\r\n")] {
        get(program.main, path, headers).await;
        program.logged(&format!("served {path}")).await;
    }
    until_series(&program, "http_server_request_duration_seconds_count", &[], 1).await;
}

#[tokio::test]
async fn under_an_old_controller_the_timeout_ends_at_the_first_byte() {
    let check = async |mode, config: &str| {
        let (sender, mut upstreams) = unbounded_channel();
        let app = listen(move |mut stream| {
            let sender = sender.clone();
            async move {
                if read_head(&mut stream).await.starts_with("GET") {
                    let _ = sender.send(stream);
                }
            }
        });
        let variables =
            [(CONFIG, config), (BACKEND, "none"), ("REVISION_TIMEOUT_SECONDS", "3"), ("ZEROSCALE_COMPAT", mode)];
        let program = SidecarProcess::start(app.await, &variables);
        let mut client = send(program.main, GET).await;
        let mut upstream = upstreams.recv().await.unwrap();
        upstream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\nfirst\r\n").await.unwrap();
        assert!(read_until(&mut client, "first").await.contains("first"));
        // Once a later request has timed out, the stream is older than the timeout too.
        assert!(get(program.main, "/silent", "").await.starts_with("HTTP/1.1 504"));
        let _ = upstream.write_all(b"4\r\nlast\r\n0\r\n\r\n").await;
        read_until(&mut client, "last").await.contains("last")
    };
    assert_eq!(tokio::join!(check("better", ""), check("strict", ""), check("better", "{}")), (true, true, false));
}
