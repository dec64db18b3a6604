//! What `status` and the metrics show of a service whose requests fail.

use super::*;
use crate::support::python;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

async fn metrics(instance: &Instance) -> String {
    admin_page(instance, "/metrics").await
}

pub(super) async fn admin_page(instance: &Instance, path: &str) -> String {
    let mut sockets = std::fs::read_dir(instance.file("zeroscale")).unwrap().map(|entry| entry.unwrap().path());
    let socket = sockets.find(|path| path.extension().is_some_and(|it| it == "sock")).unwrap();
    let mut stream = tokio::net::UnixStream::connect(socket).await.unwrap();
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).await.unwrap();
    page
}

/// Waits for the sample of `zeroscale_service_NAME`, whose labels begin with the service's revision.
async fn until_sample(instance: &Instance, name: &str, service: &str, rest: &str) {
    let sample = format!("\nzeroscale_service_{name}{{revision=\"default/{service}-00001\"{rest}\n");
    poll(TIMEOUT, async || metrics(instance).await, |page| page.contains(&sample)).await.expect(&sample);
}

#[tokio::test]
async fn errors_and_clients_that_leave_are_counted_for_their_service_until_it_is_removed() {
    let web = python("serve(listen(), lambda path: (int(path[1:4]), ''))");
    let hung = python("server = listen(); time.sleep(1000)");
    let (file, instance) = up_with(json!({
        "web": entry(&web, json!({})),
        "hung": entry(&hung, json!({"container-concurrency": 1, "max-scale": 1})),
        "broken": {"command": "false"},
        "unused": entry(&web, json!({})),
    }))
    .await;
    // A rate misses the first value of a series.
    for (name, rest) in [
        ("responses_total", r#",class="1xx"} 0"#),
        ("responses_total", r#",class="2xx"} 0"#),
        ("abandoned_total", "} 0"),
        ("wakes_total", "} 0"),
        ("failed_starts_total", "} 0"),
        ("cold_start_seconds_bucket", r#",le="+Inf"} 0"#),
    ] {
        until_sample(&instance, name, "web", rest).await;
    }
    for status in [200, 404, 500, 500, 500, 502] {
        assert_eq!(post(instance.address, "web", &format!("/{status}")).await.status, status);
    }
    assert_eq!(post(instance.address, "broken", "/").await.status, 503);
    // One request is at the pod, and the others wait for it.
    let mut clients = JoinSet::new();
    for _ in 0..5 {
        let address = instance.address;
        clients.spawn(async move { post(address, "hung", "/").await });
    }
    until_status_has(&instance, "4 held").await;
    wait_for("the maximum", async || output(&instance, "status").await.contains("pods, but max-scale is 1"))
        .await
        .unwrap();
    drop(clients);

    for (name, service, rest) in [
        ("responses_total", "web", r#",class="2xx"} 1"#),
        ("responses_total", "web", r#",class="4xx"} 1"#),
        ("responses_total", "web", r#",class="5xx"} 4"#),
        ("abandoned_total", "web", "} 0"),
        ("wakes_total", "web", "} 1"),
        ("cold_start_seconds_bucket", "web", r#",le="600"} 1"#),
        ("abandoned_total", "hung", "} 5"),
        ("responses_total", "hung", r#",class="5xx"} 0"#),
        ("refusals_total", "broken", r#",reason="start_failed"} 1"#),
        ("start_failing", "broken", "} 1"),
        ("start_failing", "web", "} 0"),
    ] {
        until_sample(&instance, name, service, rest).await;
    }
    let page = metrics(&instance).await;
    for (service, wakes) in [("hung", 1), ("unused", 0)] {
        assert!(page.contains(&format!("autoscaler_wakes_total{{revision=\"default/{service}-00001\"}} {wakes}\n")));
    }
    let table = output(&instance, "status").await;
    for part in [
        "web      degraded",
        "web: 66 % of its last 6 requests got a 5xx",
        "hung: 100 % of its last 5 requests were abandoned",
    ] {
        assert!(table.contains(part), "{table}");
    }
    let polled = async || {
        post(instance.address, "web", "/200/healthz?token=secret").await;
        output(&instance, "status web").await
    };
    poll(TIMEOUT, polled, |details| details.contains("ago: POST /200/healthz from 127.0.0.1\n")).await.unwrap();

    file.save(json!({"apps": {"unused": entry(&web, json!({}))}}).to_string());
    let is_gone = |page: &String| !page.contains("zeroscale_service_responses_total{revision=\"default/web");
    let page = poll(TIMEOUT, async || metrics(&instance).await, is_gone).await.unwrap();
    assert!(page.contains("zeroscale_service_wakes_total{revision=\"default/unused-00001\"} 0"));
}

#[tokio::test]
async fn an_ejected_pod_is_named() {
    let first_fails = "server = listen()
try:
    os.mkdir('first'); status = 500
except OSError:
    status = 200
serve(server, lambda path: (status, ''))";
    let (_file, instance) = up_with(json!({"web": entry(&python(first_fails), json!({"min-scale": 3}))})).await;
    until_status_has(&instance, "3 ready").await;
    let under_load = async || {
        for _ in 0..10 {
            post(instance.address, "web", "/").await;
        }
        output(&instance, "status").await
    };
    poll(TIMEOUT, under_load, |table| table.contains("fails, and is ejected")).await.unwrap();
    until_sample(&instance, "ejected_pods", "web", "} 1").await;
}
