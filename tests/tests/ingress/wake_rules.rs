//! Static responses, the waiting page and affinity.

use crate::support::{File, Ingress, echo, encode, pod, revision};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;
use tests::support::wire::dual::{self, Reply};
use tests::support::*;

const PAGE: &str = "waitingPage: {title: '<img src=/injected>'}";

fn service(settings: &str, pods: &[SocketAddr]) -> File {
    File { revisions: vec![revision("r", &format!("hosts: [h, shop.example], {settings}"), pods)], ..File::default() }
}

async fn has_metric(ingress: &Ingress, name: &str, value: u32) -> bool {
    ingress.metric(name).await == f64::from(value)
}

#[tokio::test]
async fn static_responses_do_not_wake_the_service() {
    let rules = "staticResponses: [{path: /robots.txt, body: 'Disallow: /'}, {path: /healthz, status: 204}]";
    let ingress = Ingress::start(&service(rules, &[]), &[]).await;
    for (request, source, body) in
        [("GET h/robots.txt?x", "200 static_answer", "Disallow: /"), ("HEAD h/healthz", "204 static_answer", "")]
    {
        for response in ingress.send_each_way(request, &[]).await {
            assert_eq!((&*response.source(), &*response.body), (source, body));
        }
    }
    assert!(has_metric(&ingress, "zeroscale_activator_wakes_total", 0).await);
    let _held = send(ingress.http, &encode("POST h/healthz", &[])).await;
    ingress.until(async || has_metric(&ingress, "zeroscale_activator_wakes_total", 1).await).await;
}

#[tokio::test]
async fn a_browser_gets_the_waiting_page_while_other_clients_are_held() {
    let ingress = Ingress::start(&service(PAGE, &[]), &[]).await;
    let html = ("accept", "text/html,*/*");
    let page = ingress.send("GET h/<script>alert('x')</script>", &[html]).await;
    assert_eq!((&*page.source(), page.header("cache-control")), ("503 waiting_page", "no-store"));
    assert!(page.body.contains("&lt;img src=/injected&gt;") && page.body.contains("r is starting."), "{page:?}");
    assert!(!page.body.contains("alert(") && !page.body.contains("<img"), "{page:?}");
    assert!(has_metric(&ingress, "zeroscale_activator_wakes_total", 1).await);

    let mut held = Vec::new();
    for (request, headers) in [
        ("GET h/", &[][..]),
        ("POST h/", &[html]),
        ("GET h/", &[html, ("sec-fetch-mode", "cors")]),
        ("GET h/export", &[html, ("referer", "http://h/orders")]),
        ("GET h/export", &[html, ("sec-fetch-site", "same-origin"), ("sec-fetch-user", "?1")]),
    ] {
        held.push(send(ingress.http, &encode(request, headers)).await);
    }
    // A link from another site, and the page's own reload.
    for referrer in ["http://h.example/", "http://other/", "http://h/?a"] {
        let headers = [html, ("referer", referrer), ("sec-fetch-site", "same-origin")];
        assert_eq!(ingress.send("GET h/?a", &headers).await.source(), "503 waiting_page", "{referrer}");
    }
    ingress.apply(&service(PAGE, &[pod(echo("r").await, 0).await])).await;
    for mut client in held {
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test]
async fn after_a_failed_start_the_waiting_page_promises_nothing() {
    let settings = "waitingPage: {title: Starting, message: A few seconds}, trouble: {reason: start_failed, text: no}";
    let ingress = Ingress::start(&service(settings, &[]), &[]).await;
    let page = ingress.send("GET h/", &[("accept", "text/html")]).await.body;
    assert!(page.contains("failed to start") && !page.contains("Starting") && !page.contains("few seconds"), "{page}");
}

/// Opens an address with a fragment, of a service without pods. `None` if the test must be skipped.
async fn waiting_in_chromium(flags: &[&str]) -> Option<(Ingress, tempfile::TempDir, Process)> {
    if Command::new("chromium").arg("--version").output().is_err() {
        tests::skip("chromium is not installed");
        return None;
    }
    let ingress = Ingress::start(&service(PAGE, &[]), &[("ZEROSCALE_ACCESS_LOG", "true")]).await;
    let profile = tempfile::tempdir().unwrap();
    let mut command = Command::new("chromium");
    command
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--remote-debugging-port=0"])
        .args(["--no-proxy-server", "--disable-background-networking"])
        .args(flags)
        .arg(format!("--host-resolver-rules=MAP shop.example {}, MAP * ~NOTFOUND", ingress.http.ip()))
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(format!("http://shop.example:{}/cart/<img src=/injected>#top", ingress.http.port()));
    Some((ingress, profile, Process::spawn_group(&mut command)))
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn in_chromium_the_waiting_page_leads_to_the_app_without_javascript() {
    let opened = waiting_in_chromium(&["--blink-settings=scriptEnabled=false"]).await;
    let Some((ingress, _profile, _browser)) = opened else { return };
    assert!(ingress.logged("/cart", 2).await.iter().all(|entry| entry["reason"] == "waiting_page"));
    let app =
        dual::app(|_| async { Reply::ok("<noscript><img src=/shown></noscript>").with("content-type", "text/html") });
    ingress.apply(&service(PAGE, &[pod(app.await, 0).await])).await;
    assert_eq!(ingress.logged("/shown", 1).await[0]["status"], 200);
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn in_chromium_the_waiting_page_leads_to_the_app() {
    let Some((ingress, _profile, _browser)) = waiting_in_chromium(&[]).await else { return };
    assert!(ingress.logged("/cart", 2).await.iter().all(|entry| entry["reason"] == "waiting_page"));
    let app = dual::app(|_| async {
        Reply::ok("<script>fetch('/shown/' + location.hash.slice(1))</script>").with("content-type", "text/html")
    });
    ingress.apply(&service(PAGE, &[pod(app.await, 0).await])).await;
    assert_eq!(ingress.logged("/shown/top", 1).await[0]["status"], 200);
    assert_eq!(ingress.logged("/injected", 0).await.len(), 0);
}

#[tokio::test]
async fn affinity_keeps_a_key_at_its_pod_until_that_is_full() {
    for (setting, header, prefix) in [("header: X-User", "x-user", ""), ("cookie: id", "cookie", "sid=0; id=")] {
        let pods = [pod(echo("a").await, 0).await, pod(echo("b").await, 0).await];
        let settings = format!("containerConcurrency: 1, affinity: {{{setting}}}");
        let ingress = Ingress::start(&service(&settings, &pods), &[]).await;
        let app_of = async |user: u32| ingress.send("GET h/", &[(header, &format!("{prefix}{user}"))]).await.source();
        // Both pods must have passed their probes.
        for app in ["a", "b"] {
            ingress.until(async || app_of(fastrand::u32(..)).await == app).await;
        }
        for user in 0..10 {
            let responses = ingress.send_each_way("GET h/", &[(header, &format!("{prefix}{user}"))]).await;
            assert_eq!(BTreeSet::from(responses.map(|response| response.source())).len(), 1);
        }
        let preferred = app_of(0).await;
        let _busy = send(ingress.http, &encode("GET h/hang", &[(header, &format!("{prefix}0"))])).await;
        ingress.until(async || has_metric(&ingress, "kn_revision_request_active", 1).await).await;
        assert_eq!(app_of(0).await, if preferred == "a" { "b" } else { "a" });
    }
}
