//! Regular expressions, rewrites with their groups, and read and send timeouts.

use crate::support::{File, Ingress, Response, encode, upstream};
use std::time::Duration;
use tests::support::wire::h1;
use tests::support::*;
use tokio::io::AsyncWriteExt;

#[tokio::test]
async fn an_exact_path_wins_and_then_the_longest_prefix_or_pattern() {
    let rule = |condition, target| format!("{{matches: [{{{condition}}}], {target} backends: [{{upstream: a}}]}}");
    let rules = [
        rule("pathPrefix: /", "rewrite: {path: /root},"),
        rule("pathRegex: '/api(/|$)(.*)'", "rewrite: {target: /$2},"),
        rule("pathRegex: '/api/v([0-9]+)/users/([^/]+)'", "rewrite: {target: '/users?v=$1&id=$2'},"),
        rule("pathPrefix: /api/a/very/long/prefix", ""),
        rule("path: /api/x", ""),
        rule("pathRegex: '/files(.*)'", "rewrite: {target: '/public/$1?'},"),
        rule("pathRegex: '/old/(.*)'", "rewrite: {target: 'https://$host/new/$1'},"),
    ];
    let ingress =
        Ingress::start(&File::with(&[&format!("{{name: n, rules: [{}]}}", rules.join(", "))]).await, &[]).await;
    for (path, expected) in [
        ("/api", "/"),
        ("/api/a%20b/c?q=1", "/a%20b/c?q=1"),
        ("/apis", "/root"),
        ("/API/b", "/root"),
        ("/api/x", "/api/x"),
        ("/api/a/very/long/prefix/y", "/api/a/very/long/prefix/y"),
        ("/api/v2/users/a&admin=1?q", "/users?v=2&id=a%26admin%3D1&q"),
        ("/files1?secret", "/public/1"),
        ("/files../etc", "400"),
        ("/files%2e%2e%2fetc", "400"),
        ("/old/a?q", "302https://h/new/a?q"),
        ("/old/a?é", "302https://h/new/a?é"),
    ] {
        for response in ingress.send_each_way(&format!("GET h{path}"), &[]).await {
            let outcome = match response.status {
                200 => response.seen("target"),
                status => format!("{status}{}", response.header("location")),
            };
            assert_eq!(outcome, expected, "{path}");
        }
    }
}

#[tokio::test]
async fn the_read_and_send_timeouts_each_end_only_their_own_wait() {
    let route = |host, timeouts, to| {
        format!("{{name: {host}, hosts: {host}, rules: [{{timeouts: {timeouts}, backends: [{{{to}}}]}}]}}")
    };
    let mut file = File::with(&[
        &route("a", "{read: 200ms, send: 1h}", "upstream: a"),
        &route("r", "{read: 200ms}", "revision: default/r"),
        &route("slow-a", "{read: 5s, send: 1h}", "upstream: a"),
        &route("slow-r", "{read: 5s}", "revision: default/r"),
        &route("deaf", "{read: 1h, send: 200ms}", "upstream: deaf"),
    ])
    .await;
    let deaf = listen(|stream| async move {
        std::future::pending::<()>().await;
        drop(stream)
    })
    .await;
    file.upstreams.push(upstream("deaf", &[deaf]));
    let ingress = Ingress::start(&file, &[]).await;
    for host in ["a", "r"] {
        for response in ingress.send_each_way(&format!("GET {host}/hang"), &[]).await {
            assert_eq!(response.source(), "504 idle_timeout");
        }
    }
    let upload_slowly = async |url: &str| {
        let mut client = h1::Conn::open(ingress.http).await.unwrap();
        let head = encode(&format!("POST {url}"), &[("transfer-encoding", "chunked")]);
        client.send((head + "1\r\nx\r\n").as_bytes()).await.unwrap();
        // The pause is the input: a slow client is not the upstream's fault.
        tokio::time::sleep(Duration::from_secs(7)).await;
        client.send(b"0\r\n\r\n").await.unwrap();
        Response::from(client.response().await.unwrap()).source()
    };
    let sources = futures::future::join_all(["slow-a/", "slow-r/", "a/hang", "r/hang"].map(upload_slowly)).await;
    assert_eq!(sources, ["a", "r", "504 idle_timeout", "504 idle_timeout"]);
    let (mut client, mut writer) = h1::Conn::open(ingress.http).await.unwrap().with_writer().unwrap();
    let request = encode("POST deaf/", &[("content-length", "64000000")]) + &"x".repeat(64_000_000);
    tokio::spawn(async move { writer.write_all(request.as_bytes()).await });
    assert_eq!(Response::from(client.response().await.unwrap()).source(), "504 idle_timeout");
}
