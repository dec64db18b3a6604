//! Changes to the file under traffic.

use crate::support::{ALL_TO_A, File, Ingress, encode};
use std::cell::Cell;
use tests::support::wire::h1;

/// Posts to host `h` on one connection until `changes` ends; every request must succeed.
async fn under_traffic(ingress: &Ingress, changes: impl Future<Output = ()>) {
    let sent = Cell::new(0);
    let traffic = async {
        let mut connection = h1::Conn::open(ingress.http).await.unwrap();
        loop {
            connection.send(encode("POST h/", &[]).as_bytes()).await.unwrap();
            assert_eq!(connection.response().await.unwrap().summary(), "200 ");
            sent.set(sent.get() + 1);
        }
    };
    tokio::select! {
        () = changes => assert!(sent.get() > 0),
        _ = traffic => {}
    }
}

#[tokio::test]
async fn a_hundred_changes_of_backend_lose_nothing() {
    let base = File::with(&[ALL_TO_A]).await;
    let ingress = Ingress::start(&base, &[]).await;
    under_traffic(&ingress, async {
        for (index, name) in ["a", "b"].into_iter().enumerate().cycle().take(100) {
            // The old upstream is deleted by the same change.
            let routes = vec![format!("{{name: all, rules: [{{backends: [{{upstream: {name}}}]}}]}}")];
            ingress.apply(&File { routes, upstreams: vec![base.upstreams[index].clone()], ..base.clone() }).await;
            assert_eq!(ingress.send("GET h/", &[]).await.source(), name);
        }
    })
    .await;
}

#[tokio::test]
async fn a_bad_route_names_its_field_and_keeps_its_last_version() {
    let mut file = File::with(&[ALL_TO_A]).await;
    let ingress = Ingress::start(&file, &[]).await;
    under_traffic(&ingress, async {
        for (hosts, rule, field) in [
            ("'h:80'", "", "hosts: "),
            ("h", "match: []", "rules[0].match: unknown field"),
            ("h", "matches: 7", "rules[0].matches: "),
            ("h", "matches: [{path: x}]", "rules[0].path: "),
            ("h", "matches: [{headers: {v: 1.10}}]", "rules[0].matches[0].headers.v: "),
            ("h", r#"requestHeaders: {set: {a: "b\r\nc: d"}}"#, "rules[0].requestHeaders.set.a: "),
            ("h", "responseHeaders: {remove: [Content-Length]}", "rules[0].response headers: "),
            ("h", "rewrite: {path: '/ HTTP/1.1'}", "rules[0].rewrite path: "),
            ("h", "timeouts: {request: soon}", "rules[0].timeouts.request: "),
            ("h", "redirect: {}", "rules[0].backends: "),
        ] {
            file.routes =
                vec![format!("{{name: all, hosts: {hosts}, rules: [{{backends: [{{upstream: b}}], {rule}}}]}}")];
            ingress.apply(&file).await;
            ingress.process.logged(&format!("routes[all]: {field}")).await;
            assert_eq!(ingress.send("GET h/", &[]).await.source(), "a");
        }
        file.routes.push("{name: twin, rules: [{backends: [{upstream: b}]}]}".into());
        ingress.apply(&file).await;
        ingress.process.logged("routes[twin]: route all has the same match").await;
        assert_eq!(ingress.send("GET h/", &[]).await.source(), "a");
    })
    .await;
}

#[tokio::test]
async fn listeners_come_and_go_and_keep_their_routes_apart() {
    let without = File::with(&["{name: private, ports: [SECOND], rules: [{backends: [{upstream: a}]}]}"]).await;
    let ingress = Ingress::start(&without, &[]).await;
    let status =
        async || h1::fetch(ingress.second, encode("GET h/", &[]).as_bytes()).await.ok().map(|response| response.status);
    for _ in 0..2 {
        ingress.apply(&File { listeners: vec!["{port: 'SECOND'}".into()], ..without.clone() }).await;
        ingress.until(async || status().await == Some(200)).await;
        assert_eq!(ingress.send("GET h/", &[]).await.status, 404);
        ingress.apply(&without).await;
        ingress.until(async || status().await.is_none()).await;
    }
}
