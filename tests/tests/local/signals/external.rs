//! The `external` and `external-push` triggers, against a scaler in Python.

use super::servers::Server;
use super::support::*;
use crate::support::{installed, until_logged};
use serde_json::{Value, json};
use tests::support::*;

/// Debian's modules are only visible to Debian's interpreter.
const PYTHON: &str = "/usr/bin/python3";

async fn scaler(arguments: &str) -> Option<Server> {
    installed(&[PYTHON, "-c", "import grpc"]).then_some(())?;
    let mut server = Server::new(&format!("{PYTHON} scaler.py {{port}} {arguments}"));
    server.write("scaler.py", include_str!("scaler.py"));
    set_jobs(&server, 0);
    server.start().await;
    Some(server)
}

fn set_jobs(server: &Server, jobs: u32) {
    let state = json!({"active": jobs > 0, "metrics": {"jobs": {"target": 10, "values": [jobs]}}});
    server.write("state.json", &state.to_string());
}

#[tokio::test]
#[ignore = "needs grpcio"]
async fn an_external_scaler_scales_from_zero_and_back() {
    let Some(server) = scaler("").await else { return };
    let metadata = format!("scalerAddress: '127.0.0.1:{}', queue: mail, tokenFromEnv: TOKEN", server.port);
    let file = format!("{FAST}\ntriggers: [{{type: external, metadata: {{{metadata}}}}}]");
    let instance = worker(&file, &[("TOKEN", "hunter2")]).await;
    set_jobs(&server, 30);
    until_pods(&instance, 3).await;
    set_jobs(&server, 0);
    instance.until_zero().await.unwrap();
    // The name, the namespace and two metadata entries, as protobuf.
    let parts = ["\n\x03app\x12\x07default", "\n\x05queue\x12\x04mail", "\n\x0ctokenFromEnv\x12\x07hunter2"];
    let sent = async || parts.iter().all(|part| server.read("request.bin").contains(part));
    wait_for("the scaler gets the metadata", sent).await.unwrap();

    set_jobs(&server, 10);
    until_pods(&instance, 1).await;
    server.write("state.json", r#"{"error": "hunter2 has expired"}"#);
    until_fallback(&instance, "PermissionDenied: *** has expired").await;
    assert!(!std::fs::read_to_string(instance.file("stderr")).unwrap().contains("hunter2"));
}

#[tokio::test]
#[ignore = "needs grpcio"]
async fn a_push_wakes_between_polls_also_after_the_scaler_restarts() {
    let Some(mut server) = scaler("").await else { return };
    let trigger = json!({"type": "external-push", "metadata": {"scalerAddress": format!("127.0.0.1:{}", server.port)}});
    let instance = worker(&json!({"pollingInterval": 3600, "triggers": [trigger]}).to_string(), &[]).await;
    wait_for("the first poll", async || server.file("request.bin").exists()).await.unwrap();
    until_pods(&instance, 0).await;
    server.stop();
    until_logged(&instance, "push stream").await;
    server.start().await;
    set_jobs(&server, 30);
    until_pods(&instance, 3).await;
}

#[tokio::test]
#[ignore = "needs grpcio"]
async fn metrics_are_combined_and_checked_over_mutual_tls() {
    let Some(server) = scaler("tls").await else { return };
    let cert = server.read("tls.crt");
    let secret = json!({"caCert": cert, "tlsClientCert": cert, "tlsClientKey": server.read("tls.key")});
    let metadata = json!({"scalerAddress": format!("localhost:{}", server.port)});
    let read = async |metrics: Value| {
        server.write("state.json", &json!({"metrics": metrics}).to_string());
        poll_once("external", metadata.clone(), secret.clone()).await
    };
    let several = json!({"many": {"target": 100, "values": [90]}, "urgent": {"target": 0.5, "values": [1, 1.5]}});
    assert_eq!(read(several).await, "2.5");
    assert_has(&poll_once("external", metadata.clone(), json!({"caCert": cert})).await, "GetMetricSpec failed");
    assert_has(&read(json!({})).await, "must return 1 to 16 metrics");
    assert_has(&read(json!({"jobs": {"target": 0, "values": [1]}})).await, "not positive");
    for (values, error) in [(json!([]), "no value"), (json!(["nan"]), "NaN"), (json!([-1.0]), "negative")] {
        assert_has(&read(json!({"jobs": {"target": 1, "values": values}})).await, error);
    }
}
