//! The `prometheus` trigger, against a real Prometheus that scrapes the test.

use super::servers::{Endpoint, Response, Server, ok};
use super::support::{
    FAST, assert_has, merged, poll_once, poller, reading, until_fallback, until_pods, until_why, worker,
};
use crate::support::installed;
use rustix::process::Signal;
use serde_json::{Value, json};

async fn prometheus(exporter: &Endpoint, web_config: &str) -> Option<Server> {
    installed(&["prometheus", "--version"]).then_some(())?;
    let flags = "--config.file=config.yml --web.config.file=web.yml --storage.tsdb.path=data";
    let mut server = Server::new(&format!("prometheus {flags} --web.listen-address=127.0.0.1:{{port}}"));
    let job = json!({"job_name": "test", "scrape_interval": "1s", "static_configs": [{"targets": [exporter.address]}]});
    server.write("config.yml", &json!({"scrape_configs": [job]}).to_string());
    server.write("web.yml", web_config);
    server.start().await;
    Some(server)
}

fn triggers(address: &str, timeout: &str) -> String {
    let metadata = format!("serverAddress: 'http://{address}', query: sum(jobs), threshold: 10, timeout: {timeout}");
    format!("{FAST}\ntriggers: [{{type: prometheus, metadata: {{{metadata}}}}}]")
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn prometheus_scales_from_zero_and_back_and_its_failures_are_never_zero() {
    let exporter = Endpoint::start(ok("jobs 0\n")).await;
    let Some(mut server) = prometheus(&exporter, "").await else { return };
    let address = format!("127.0.0.1:{}", server.port);
    let metadata = json!({"serverAddress": format!("http://{address}"), "query": "jobs", "threshold": 1});
    reading(poller("prometheus", metadata, json!({})), Result::is_ok).await.unwrap();

    let instance = worker(&triggers(&address, "1s"), &[]).await;
    until_pods(&instance, 0).await;
    exporter.set(ok("jobs 25\n"));
    until_pods(&instance, 3).await;
    exporter.set(ok("jobs 0\n"));
    instance.until_zero().await.unwrap();

    let recover = async || {
        exporter.set(ok("jobs 5\n"));
        until_pods(&instance, 1).await;
    };
    for (body, error) in [("jobs NaN\n", "returned NaN"), ("", "returned no series")] {
        recover().await;
        exporter.set(ok(body));
        until_fallback(&instance, error).await;
    }
    recover().await;
    server.signal(Signal::STOP);
    until_fallback(&instance, "timed out after 1s").await;
    server.signal(Signal::CONT);
    recover().await;
    server.stop();
    until_fallback(&instance, "Connection refused").await;
}

#[tokio::test]
async fn an_endless_or_empty_body_is_a_failure() {
    let five = r#"{"status":"success","data":{"resultType":"vector","result":[{"value":[1,"5"]}]}}"#;
    let server = Endpoint::start(ok(five)).await;
    let instance = worker(&triggers(&server.address, "60s"), &[]).await;
    until_pods(&instance, 1).await;
    server.set(Response::Endless);
    until_fallback(&instance, "larger than 4 MiB").await;
    server.set(ok(""));
    until_why(&instance, "not a Prometheus query result").await;
    until_pods(&instance, 2).await;
}

#[tokio::test]
#[ignore = "needs Prometheus"]
async fn each_kind_of_result_is_read_over_tls() {
    let exporter = Endpoint::start(ok("")).await;
    let web = "tls_server_config: {cert_file: tls.crt, key_file: tls.key}";
    let Some(server) = prometheus(&exporter, web).await else { return };
    let address = format!("https://localhost:{}/", server.port);
    let base = json!({"serverAddress": address, "query": "vector(7)", "threshold": 1});
    let trusted = json!({"ca": server.read("tls.crt")});
    reading(poller("prometheus", base.clone(), trusted.clone()), Result::is_ok).await.unwrap();

    let read = async |more: Value| poll_once("prometheus", merged(&base, more), trusted.clone()).await;
    for (query, value) in [("vector(2.5)", "2.5"), ("1 + 2", "3"), ("vector(-4)", "0")] {
        assert_eq!(read(json!({"query": query})).await, value, "{query}");
    }
    for query in ["missing", "vector(0) / 0"] {
        assert_has(&read(json!({"query": query})).await, "ignoreNullValues");
        assert_eq!(read(json!({"query": query, "ignoreNullValues": true})).await, "0");
    }
    assert_has(&read(json!({"query": "vector(1) / 0"})).await, "the value is inf");
    assert_eq!(read(json!({"query": "vector(1) / 0", "ignoreNullValues": true})).await, "0");
    for (query, error) in [
        ("vector(1) or label_replace(vector(2), 'a', 'b', '', '')", "2 series"),
        ("vector(1)[1m:1s]", "instant vector"),
        ("sum(", "parse error"),
    ] {
        assert_has(&read(json!({"query": query, "ignoreNullValues": true})).await, error);
    }
    assert_has(&poll_once("prometheus", base.clone(), json!({})).await, "certificate");
    assert_eq!(poll_once("prometheus", merged(&base, json!({"unsafeSsl": true})), json!({})).await, "7");
}
