//! What Prometheus scrapes.

use super::support::{PROMETHEUS, Reply, STRICT, Server, app, until_series};
use tests::support::*;
use tokio::net::TcpStream;

const INVOCATIONS: &str = "kn_serving_invocation_duration_seconds_count";
const REQUESTS: &str = "http_server_request_duration_seconds_count";
const HTTP_OK: &str = r#"http_response_status_code="200""#;

#[tokio::test]
async fn the_request_counter_starts_at_zero() {
    let program = SidecarProcess::start(app().await, &[PROMETHEUS]);
    until_series(&program, INVOCATIONS, &[HTTP_OK], 0).await;
    get(program.main, "/", "").await;
    assert_eq!(until_series(&program, INVOCATIONS, &[HTTP_OK], 1).await.matches(INVOCATIONS).count(), 1);
}

async fn grpc_call(program: &SidecarProcess) {
    let (mut client, connection) =
        h2::client::handshake(TcpStream::connect(program.main).await.unwrap()).await.unwrap();
    tokio::spawn(connection);
    let request =
        http::Request::post("http://a/a.B/C").header("content-type", "application/grpc").header("te", "trailers");
    let mut body = client.send_request(request.body(()).unwrap(), true).unwrap().0.await.unwrap().into_body();
    while let Some(Ok(_)) = body.data().await {}
    body.trailers().await.unwrap();
}

#[tokio::test]
async fn the_grpc_status_is_a_label_except_in_strict_mode() {
    let mut replies = vec![Reply::http(200, &[("content-type", "application/grpc"), ("grpc-status", "16")])];
    replies.extend(["0", "13", "999"].map(|code| Reply::grpc(b"", &[("grpc-status", code)])));
    let app = Server::start(replies, None).await.address;
    let program = SidecarProcess::start(app, &[PROMETHEUS]);
    for code in [16, 0, 13, 2] {
        grpc_call(&program).await;
        for name in [INVOCATIONS, REQUESTS] {
            until_series(&program, name, &[HTTP_OK, &format!("rpc_grpc_status_code=\"{code}\"")], 1).await;
        }
    }
    let strict = SidecarProcess::start(app, &[PROMETHEUS, STRICT]);
    grpc_call(&strict).await;
    assert!(!until_series(&strict, REQUESTS, &[HTTP_OK], 1).await.contains("rpc_"));
}

#[tokio::test]
async fn resource_attributes_become_valid_unique_labels() {
    let attributes = ("OTEL_RESOURCE_ATTRIBUTES", "service_name=x,3scale.id=y,__name__=z");
    let program = SidecarProcess::start(app().await, &[PROMETHEUS, attributes]);
    let labels = [r#",service_name="svc1;x""#, r#",key_3scale_id="y""#, r#",key___name__="z""#];
    assert_eq!(until_series(&program, "target_info", &labels, 1).await.matches(",service_name=").count(), 1);
}
