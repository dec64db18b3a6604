//! Matches, splits, filters, redirects, timeouts and plain upstreams.

use crate::support::{File, Ingress, echo, encode, revision, upstream, version_app};
use std::collections::BTreeMap;
use tests::support::*;
use tokio::io::AsyncWriteExt;

#[tokio::test]
async fn the_most_specific_match_wins_on_every_path() {
    let file = File::with(&[
        "{name: wide, hosts: '*.example', rules: [{backends: [{revision: default/r}]}]}",
        "{name: shop, hosts: [Shop.Example], rules: [{matches: [{pathPrefix: /api}], backends: [{upstream: a}]}, \
         {backends: [{upstream: b}], matches: [{path: /api/one}, {pathPrefix: /api, method: post}, \
         {pathPrefix: /api, headers: {X-Beta: on}}, {pathPrefix: /api, query: {v: 2}}]}]}",
    ])
    .await;
    let ingress = Ingress::start(&file, &[]).await;
    for (request, headers, source) in [
        ("GET shop.example/api", &[][..], "a"),
        ("GET SHOP.example.:8080/api/one/", &[], "a"),
        ("GET shop.example/api/one?x", &[], "b"),
        ("POST shop.example/api/x", &[], "b"),
        ("GET shop.example/api", &[("x-beta", "on")], "b"),
        ("GET shop.example/api?v=1", &[("x-beta", "ON")], "a"),
        ("GET shop.example/api?a&v=2", &[], "b"),
        ("GET shop.example/x/%2e%2e/%61pi/one", &[], "b"),
        ("GET shop.example/apis", &[], "r"),
        ("GET deep.er.example/api", &[], "r"),
        ("GET example/", &[], "404 no_route"),
        ("GET r.default.svc.cluster.local/", &[], "404 no_route"),
    ] {
        for response in ingress.send_each_way(request, headers).await {
            assert_eq!(response.source(), source, "{request}: {response:?}");
        }
    }
}

#[tokio::test]
async fn a_split_is_exact_and_a_missing_backend_fails_only_its_share() {
    let route = "{name: split, hosts: h, rules: [{backends: [{revision: default/r, weight: 70%}, {upstream: a, weight: 20}, \
                 {upstream: b, weight: 0}, {upstream: nosuch, weight: 10}]}]}";
    let file = File::with(&[route]).await;
    let (ingress, mut counts) = (Ingress::start(&file, &[]).await, BTreeMap::new());
    for _ in 0..5 {
        for response in ingress.send_each_way("GET h/", &[]).await {
            *counts.entry(response.source()).or_insert(0) += 1;
        }
        // A change to another route must not restart the rotation.
        ingress.apply(&file).await;
    }
    assert_eq!(counts, [("r".into(), 14), ("a".into(), 4), ("500 no_route".into(), 2)].into());
    ingress.process.logged("routes[split]: there is no upstream nosuch").await;
}

#[tokio::test]
async fn filters_give_the_same_result_on_every_path() {
    for backend in ["upstream: a", "revision: default/r"] {
        let route = format!(
            "{{name: f, rules: [{{matches: [{{pathPrefix: /old/}}], rewrite: {{host: inner.example, pathPrefix: /longer/new}}, \
             requestHeaders: {{set: {{x-set: new}}, add: {{x-add: 2}}, remove: [X-Gone]}}, \
             responseHeaders: {{add: {{x-app: é}}, remove: [server]}}, \
             backends: [{{{backend}, requestHeaders: {{add: {{x-add: 3}}}}}}]}}]}}"
        );
        let ingress = Ingress::start(&File::with(&[&route]).await, &[]).await;
        let headers = [("x-set", "1"), ("x-gone", "a:b"), ("x-add", "1"), ("x-empty", ""), ("x-set", "2")];
        for response in ingress.send_each_way("GET h/old/x?q=/../1", &headers).await {
            let seen = ["target", "host", "x-forwarded-host", "x-set", "x-add", "x-gone", "k-original-host"];
            assert_eq!(
                seen.map(|key| response.seen(key)),
                ["/longer/new/x?q=/../1", "inner.example", "h", "new", "1|2|3", "", ""]
            );
            assert_eq!(["x-app", "server"].map(|name| response.header(name)), ["1|é", ""]);
        }
        assert_eq!(ingress.send("GET h/old", &[("connection", "x-set")]).await.seen("x-set"), "new");
        assert_eq!(ingress.send("GET h/old/../../secret", &[]).await.status, 404);
    }
}

#[tokio::test]
async fn a_redirect_keeps_what_it_does_not_set() {
    let file = File::with(&[
        "{name: secure, hosts: s, rules: [{redirect: {scheme: https, status: 308}}]}",
        "{name: moved, hosts: m, rules: [{matches: [{pathPrefix: /a}], redirect: {host: n, pathPrefix: /}}]}",
    ])
    .await;
    let ingress = Ingress::start(&file, &[]).await;
    let moved = format!("http://n:{}/b?c", ingress.http.port());
    for (request, source, location) in
        [("POST s:80//é?y", "308 redirect", "https://s//é?y"), ("GET m/a/b?c", "302 redirect", &moved)]
    {
        for response in ingress.send_each_way(request, &[]).await {
            assert_eq!((&*response.source(), response.header("location")), (source, location));
        }
    }
}

#[tokio::test]
async fn timeouts_end_a_slow_attempt_and_a_wait_in_the_queue() {
    let mut file = File::with(&[
        "{name: attempt, hosts: a, rules: [{timeouts: {request: 0s, backend: 100ms}, backends: [{upstream: a}]}]}",
        "{name: whole, hosts: r, rules: [{timeouts: {request: 100ms}, backends: [{revision: default/r}]}]}",
        "{name: queued, hosts: z, rules: [{timeouts: {request: 100ms}, backends: [{revision: default/zero}], \
         responseHeaders: {set: {cache-control: max-age=600}}}]}",
        "{name: none, rules: [{timeouts: {request: 0}, backends: [{upstream: a}]}]}",
    ])
    .await;
    file.revisions.push(revision("zero", "", &[]));
    let ingress = Ingress::start(&file, &[]).await;
    for request in ["GET a/hang", "GET r/hang", "GET z/"] {
        assert_eq!(ingress.send("GET other/", &[]).await.source(), "a");
        for response in ingress.send_each_way(request, &[]).await {
            assert_eq!((&*response.source(), response.header("cache-control")), ("504 total_timeout", ""), "{request}");
        }
    }
}

async fn in_front_of(upstreams: Vec<String>) -> Ingress {
    let routes = (0..upstreams.len())
        .map(|n| format!("{{name: u{n}, hosts: u{n}, rules: [{{backends: [{{upstream: u{n}}}]}}]}}"));
    Ingress::start(&File { routes: routes.collect(), upstreams, ..File::default() }, &[]).await
}

#[tokio::test]
async fn a_dead_endpoint_loses_no_request_while_another_lives() {
    let bound = tokio::net::TcpSocket::new_v4().unwrap();
    bound.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let dead = bound.local_addr().unwrap();
    let ingress =
        in_front_of(vec![upstream("u0", &[dead, echo("a").await]), upstream("u1", &[dead]), upstream("u2", &[])]).await;
    for _ in 0..20 {
        assert_eq!(ingress.send("POST u0/", &[]).await.source(), "a");
    }
    assert_eq!(ingress.send("GET u1/", &[]).await.source(), "502 connect_failed");
    assert_eq!(ingress.send("GET u2/", &[]).await.source(), "503 connect_failed");
}

#[tokio::test]
async fn an_upstream_gets_its_own_protocol_whatever_the_client_speaks() {
    let app = version_app().await;
    let ingress =
        in_front_of(vec![upstream("u0", &[app]), format!("{{name: u1, protocol: h2c, endpoints: ['{app}']}}")]).await;
    for (request, version) in [("GET u0/", "HTTP/1.1"), ("GET u1/", "HTTP/2.0")] {
        assert_eq!(ingress.send_each_way(request, &[]).await.map(|response| response.body), [version; 4]);
    }
}

#[tokio::test]
async fn an_upgrade_becomes_a_tunnel_to_a_plain_upstream() {
    let ingress = in_front_of(vec![upstream("u0", &[App::start().await.address])]).await;
    let mut client =
        send(ingress.http, &encode("GET u0/echo", &[("connection", "upgrade"), ("upgrade", "echo")])).await;
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
    client.write_all(b"ping").await.unwrap();
    assert_eq!(read_until(&mut client, "ping").await, "ping");
}
