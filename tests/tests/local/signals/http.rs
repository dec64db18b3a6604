//! The `metrics-api` and `cron` triggers, and what the HTTP triggers do with credentials.

use super::servers::{Endpoint, Response, ok};
use super::support::*;
use crate::support::{body, run};
use serde_json::json;

#[tokio::test]
async fn a_hanging_trigger_delays_no_other() {
    let (hanging, healthy) = (Endpoint::start(Response::Never).await, Endpoint::start(ok(r#"{"jobs": 0}"#)).await);
    let trigger = |server: &Endpoint| {
        let url = format!("http://{}", server.address);
        json!({"type": "metrics-api", "metadata": {"url": url, "valueLocation": "jobs", "targetValue": 2, "timeout": "60s"}})
    };
    let file = json!({"pollingInterval": 1, "triggers": [trigger(&hanging), trigger(&healthy)]});
    let instance = worker(&file.to_string(), &[]).await;
    healthy.set(ok(r#"{"jobs": 5}"#));
    until_pods(&instance, 3).await;
    assert_eq!(hanging.requests().len(), 1);
}

#[tokio::test]
async fn an_open_cron_window_starts_an_http_service_before_its_first_request() {
    // It starts every minute, and a start wins over an end at the same time, so the window is open.
    let window = "timezone: UTC, start: '* * * * *', end: 0 0 29 2 *, desiredReplicas: 2";
    let (_file, flag) = triggers_file(&format!("- {{type: cron, metadata: {{{window}}}}}"));
    let instance = run(&format!("--name app {flag}"), "serve(listen(), lambda path: (200, 'hello'))").await;
    until_pods(&instance, 2).await;
    assert_eq!(body(&instance, "/").await, "hello");
}

#[tokio::test]
async fn each_kind_of_authentication_is_sent() {
    let server = Endpoint::start(ok(r#"{"n": 1}"#)).await;
    let base = json!({"url": format!("http://{}/a?b=c", server.address), "valueLocation": "n", "targetValue": 1});
    for (metadata, secret, sent) in [
        (json!({"authMode": "bearer"}), json!({"token": "t\n"}), "authorization: Bearer t\r"),
        (json!({}), json!({"username": "u", "password": "p@"}), "authorization: Basic dTpwQA==\r"),
        (json!({"url": format!("http://u:p%40@{}", server.address)}), json!({}), "authorization: Basic dTpwQA==\r"),
        (json!({"authModes": "custom"}), json!({"customAuthHeader": "X-A", "customAuthValue": "v"}), "x-a: v\r"),
        (json!({"authMode": "apiKey"}), json!({"apiKey": "k"}), "x-api-key: k\r"),
        (json!({"authMode": "apiKey", "method": "query"}), json!({"apiKey": "k&"}), "GET /a?b=c&api_key=k%26 "),
        (json!({"customHeaders": "X-A=é, X-B=2=="}), json!({}), "x-b: 2==\r"),
    ] {
        assert_eq!(poll_once("metrics-api", merged(&base, metadata), secret).await, "1");
        assert_has(server.requests().last().unwrap(), sent);
    }
}

#[tokio::test]
async fn credentials_reach_neither_an_error_nor_another_origin() {
    let echo = r#"{"status": "error", "error": "token hunter2-a, user hunter2-b, key hunter2-c, header hunter2-d"}"#;
    let server = Endpoint::start(Response::Whole("401 Unauthorized".to_owned(), echo.to_owned())).await;
    let metadata = json!({
        "serverAddress": format!("http://me:hunter2-b@{}/prefix?key=hunter2-c", server.address),
        "query": "up", "threshold": 1, "customHeaders": "X-A=hunter2-d",
    });
    let read = async || poll_once("prometheus", metadata.clone(), json!({"apiKey": "hunter2-a"})).await;
    assert_has(&read().await, "HTTP 401 Unauthorized: token ***, user ***, key ***, header ***");
    assert_has(&server.requests()[0], "GET /prefix/api/v1/query?key=hunter2-c&query=up ");

    let other = Endpoint::start(ok("")).await;
    for location in [format!("http://{}/", other.address), "/loop".to_owned()] {
        server.set(Response::Whole(format!("302 Found\r\nlocation: {location}"), String::new()));
        assert_has(&read().await, "are not followed");
    }
    assert_has(&server.requests().concat(), "GET /loop ");
    assert_eq!(other.requests(), [""; 0]);
}

#[tokio::test]
async fn a_cluster_poller_does_not_connect_to_loopback() {
    let server = Endpoint::start(ok(r#"{"n": 1}"#)).await;
    for address in [server.address.clone(), server.address.replace("127.0.0.1", "localhost")] {
        for (kind, metadata) in [
            ("metrics-api", json!({"url": format!("http://{address}"), "valueLocation": "n", "targetValue": 1})),
            ("redis", json!({"address": address, "listName": "a"})),
            ("external", json!({"scalerAddress": address})),
        ] {
            let poller = triggers::Poller { local_addresses: false, ..poller(kind, metadata, json!({})) };
            assert_has(&reading(poller, |_| true).await.unwrap_err(), "not allowed in a cluster");
        }
    }
    assert_eq!(server.requests(), [""; 0]);
}
