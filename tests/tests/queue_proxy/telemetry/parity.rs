//! A log line and spans show the request as it came, whatever the proxy rewrites.

use super::support::{CONFIG, Reply, Server};
use serde_json::{Value, json};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const PARENT: &str = "b7ad6b7169203331";
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

/// Sends a request with a hop-by-hop header, then twice without. Returns the `traceparent`s that the app got.
async fn send_three(config: &Value) -> (SidecarProcess, Vec<String>) {
    let mut app = Server::start(vec![Reply::http(201, &[])], None).await;
    let sidecar = SidecarProcess::start(app.address, &[(CONFIG, &config.to_string()), ("CONTAINER_CONCURRENCY", "1")]);
    let mut client = TcpStream::connect(sidecar.main).await.unwrap();
    let mut parents = Vec::new();
    for more in ["te: trailers\r\n", "", ""] {
        let request = format!(
            "GET /a?b='c' HTTP/1.1\r\nhost: pod:80\r\nk-original-host: shop\r\nuser-agent: \"x\" <y>\r\nx-tag: 1\r\nX-TAG: 2\r\n\
             x-forwarded-for: 192.0.2.7\r\ntraceparent: 00-{TRACE}-{PARENT}-01\r\ntracestate: a=b\r\n{more}\r\n"
        );
        client.write_all(request.as_bytes()).await.unwrap();
        assert!(read_head(&mut client).await.contains(" 201 "));
        let headers = app.next().await.head.headers;
        parents.extend(headers.get_all("traceparent").iter().map(|value| value.to_str().unwrap().to_owned()));
    }
    (sidecar, parents)
}

async fn lines_with(sidecar: &SidecarProcess, text: &str, count: usize) -> Vec<String> {
    let lines = || sidecar.lines().into_iter().filter(|line| line.contains(text)).collect::<Vec<_>>();
    until(text, || lines().len() == count).await;
    lines()
}

#[tokio::test]
async fn log_lines_are_equal_even_for_headers_that_the_proxy_rewrites() {
    let default = request_telemetry::request_log::DEFAULT_TEMPLATE.replace("{{.Response.Latency}}", "");
    for (header, shown) in [("X-Tag", "[1 2]"), ("X-Forwarded-For", "[192.0.2.7]"), ("K-Original-Host", "[shop]")] {
        let template =
            default.clone() + &r#"{{.Request.Host}} {{.Request.Header.Values "NAME"}}"#.replace("NAME", header);
        let (sidecar, _) = send_three(&json!({"enableRequestLog": true, "requestLogTemplate": template})).await;
        let lines = lines_with(&sidecar, TRACE, 3).await;
        assert!(lines.iter().all(|line| *line == lines[0] && line.ends_with(&format!("pod:80 {shown}"))), "{lines:#?}");
    }
}

#[tokio::test]
async fn spans_are_equal_and_the_app_is_the_child_of_one() {
    let (sidecar, parents) = send_three(&json!({"tracing": {"protocol": "stdout"}})).await;
    let spans: Vec<Value> = lines_with(&sidecar, TRACE, 12).await.iter().map(|line| line.parse().unwrap()).collect();
    assert_eq!(parents.len(), 3);
    for (request, parent) in spans.chunks(4).zip(parents) {
        for (span, general) in request.iter().zip(&spans) {
            for field in ["/Name", "/SpanKind", "/Attributes", "/Status", "/SpanContext/TraceState"] {
                assert_eq!(span.pointer(field).expect(field), general.pointer(field).unwrap());
            }
        }
        assert!(request.iter().any(|span| span["SpanContext"]["SpanID"] == parent[36..52]), "{parent}");
    }
}
