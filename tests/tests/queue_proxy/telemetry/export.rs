//! OTLP: TLS, retries, connection reuse and partial success.

use super::support::{CONFIG, Certificate, Reply, Server, app, until_series};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;
use std::time::Duration;
use tests::support::*;

const HTTP: &str = "http/protobuf";
const GRPC: &str = "grpc";
const NO_TIMEOUT: (&str, &str) = ("OTEL_EXPORTER_OTLP_TIMEOUT", "0");
const ROOTS: &str = "OTEL_EXPORTER_OTLP_CERTIFICATE";

fn success(protocol: &str, message: &[u8]) -> Reply {
    match protocol {
        GRPC => Reply::grpc(message, &[("grpc-status", "0")]),
        _ => Reply { body: message.to_vec(), ..Reply::http(200, &[]) },
    }
}

/// A sidecar that exports metrics every 50 ms. Timestamps make each message unique.
async fn exporter(protocol: &str, scheme: &str, collector: &Server, variables: &[(&str, &str)]) -> SidecarProcess {
    let endpoint = format!("{scheme}{}", collector.address);
    let config =
        json!({ "requestMetrics": { "protocol": protocol, "endpoint": endpoint, "exportInterval": 50_000_000 } });
    SidecarProcess::start(app().await, &[&[(CONFIG, config.to_string().as_str())], variables].concat())
}

fn as_ca(params: &mut rcgen::CertificateParams) {
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
}

#[tokio::test]
async fn exports_use_mutual_tls_on_one_connection() {
    let (leaf, ca) = (Certificate::new("127.0.0.1", |_| {}), Certificate::new("127.0.0.1", as_ca));
    let client = Certificate::new("client", |_| {});
    for protocol in [HTTP, GRPC] {
        for (scheme, roots, server) in [("", ROOTS, &leaf), ("", ROOTS, &ca), ("https://", "SSL_CERT_FILE", &leaf)] {
            let mut collector = Server::start(vec![success(protocol, b"")], Some(server.acceptor(Some(&client)))).await;
            let variables = [
                (roots, server.path()),
                ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", client.path()),
                ("OTEL_EXPORTER_OTLP_METRICS_CLIENT_KEY", client.path()),
                NO_TIMEOUT,
            ];
            let _program = exporter(protocol, scheme, &collector, &variables).await;
            let (first, second) = (collector.next().await, collector.next().await);
            assert_eq!(first.peer, second.peer);
            assert_ne!(first.body, second.body);
            match protocol {
                GRPC => assert_eq!(first.head.uri.scheme_str(), Some("https")),
                _ => assert_eq!(first.head.uri, "/v1/metrics"),
            }
        }
    }
}

#[tokio::test]
async fn nothing_is_sent_to_a_collector_that_cannot_be_verified() {
    let (good, misnamed) = (Certificate::new("127.0.0.1", as_ca), Certificate::new("other", as_ca));
    let expired = Certificate::new("127.0.0.1", |params| {
        as_ca(params);
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    });
    for (server, roots, error) in [
        (Some(&good), "", "invalid peer certificate"),
        (Some(&good), misnamed.path(), "invalid peer certificate"),
        (Some(&good), "/missing.pem", "/missing.pem"),
        (Some(&misnamed), misnamed.path(), "not valid for name"),
        (Some(&expired), expired.path(), "expired"),
        (None, good.path(), "plain text needs http://"),
    ] {
        let collector = Server::start(vec![success(HTTP, b"")], server.map(|server| server.acceptor(None))).await;
        let variables = [(ROOTS, roots), ("OTEL_EXPORTER_OTLP_TIMEOUT", "2000")];
        let program =
            exporter(HTTP, "", &collector, &[&variables[..], &[("SERVING_LOGGING_LEVEL", "debug")]].concat()).await;
        program.logged(error).await;
        assert!(collector.received.is_empty(), "{error}");
    }
}

#[tokio::test]
async fn a_retry_waits_as_long_as_the_collector_asks() {
    // google.rpc.Status with a RetryInfo of two seconds.
    let details =
        BASE64_STANDARD.encode(b"\x1a\x30\x0a\x28type.googleapis.com/google.rpc.RetryInfo\x12\x04\x0a\x02\x08\x02");
    let exhausted = Reply::grpc(b"", &[("grpc-status", "8"), ("grpc-status-details-bin", &details)]);
    let busy = Reply::http(429, &[("retry-after", "2")]);
    for (protocol, reply, timeout) in [(GRPC, exhausted, "0"), (HTTP, busy.clone(), "0"), (HTTP, busy, "2000")] {
        let mut collector = Server::start(vec![reply, success(protocol, b"")], None).await;
        let _program = exporter(protocol, "http://", &collector, &[("OTEL_EXPORTER_OTLP_TIMEOUT", timeout)]).await;
        let (first, second) = (collector.next().await, collector.next().await);
        assert!(second.at - first.at >= Duration::from_secs(2), "{protocol}");
        // A message that has no time left is dropped, and the next one waits instead.
        assert_eq!(first.body == second.body, timeout == "0", "{protocol}");
    }
}

#[tokio::test]
async fn resource_exhausted_without_retry_info_is_not_retried() {
    let mut collector = Server::start(vec![Reply::grpc(b"", &[("grpc-status", "8")])], None).await;
    let _program = exporter(GRPC, "http://", &collector, &[]).await;
    assert_ne!(collector.next().await.body, collector.next().await.body);
}

#[tokio::test]
async fn a_closed_connection_is_replaced_without_a_failure() {
    let mut collector = Server::start(vec![Reply::http(200, &[("connection", "close")])], None).await;
    let program = exporter(HTTP, "http://", &collector, &[("SERVING_LOGGING_LEVEL", "debug"), NO_TIMEOUT]).await;
    for _ in 0..3 {
        collector.next().await;
    }
    let lines = program.lines();
    assert!(!lines.iter().any(|line| line.contains("retrying") || line.contains("WARNING")), "{lines:#?}");
}

#[tokio::test]
async fn rejected_spans_are_counted_and_logged() {
    let check = async |protocol| {
        // partial_success { rejected_spans: 2, error_message: "too old" }
        let collector = Server::start(vec![success(protocol, b"\x0a\x0b\x08\x02\x12\x07too old")], None).await;
        let config = json!({
            "requestMetrics": { "protocol": "prometheus", "endpoint": ":0" },
            "tracing": { "protocol": protocol, "endpoint": format!("http://{}", collector.address), "samplingRate": 1 },
        });
        let program = SidecarProcess::start(app().await, &[(CONFIG, &config.to_string()), NO_TIMEOUT]);
        get(program.main, "/", "").await;
        until_series(&program, "zeroscale_telemetry_dropped_total", &["spans"], 2).await;
        program.logged("too old").await;
        assert_eq!(collector.received.len(), 1);
    };
    tokio::join!(check(HTTP), check(GRPC));
}
