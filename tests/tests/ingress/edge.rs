//! Header trust, the PROXY protocol, connection timeouts and the access log.

use crate::support::{ALL_TO_A, File, Ingress, Response, curl, encode, output, revision, upstream};
use serde_json::json;
use tests::support::wire::{frames, h1};
use tests::support::*;
use tokio::net::TcpSocket;

const TO_REVISION: &str = "{name: r, hosts: r, rules: [{backends: [{revision: default/r}]}]}";

#[tokio::test]
async fn no_internal_or_forwarding_header_of_a_client_reaches_the_app() {
    let ingress = Ingress::start(&File::with(&[ALL_TO_A, TO_REVISION]).await, &[]).await;
    let names = "x-forwarded-for x-forwarded-host x-forwarded-proto x-forwarded-port x-forwarded-prefix x_forwarded_for \
                 forwarded x-real-ip x-request-id k-original-host k-proxy-request k-network-probe k-kubelet-probe \
                 knative-serving-revision x-zeroscale-offer x-zeroscale-lease";
    for (name, host) in names.split(' ').flat_map(|name| [(name, "a"), (name, "r")]) {
        for response in ingress.send_each_way(&format!("GET {host}/"), &[(name, "forged")]).await {
            assert!(response.source() == host && !response.body.contains("forged"), "{name}: {response:?}");
            let forwarded = ["host", "proto", "port"].map(|part| response.seen(&format!("x-forwarded-{part}")));
            assert_eq!(forwarded, [host, "http", &ingress.http.port().to_string()]);
            assert!(response.seen("x-forwarded-for").starts_with("127."));
            assert_eq!(response.seen("x-request-id").len(), 32);
        }
    }
    assert_eq!(ingress.send("GET a/", &[("user-agent", "kube-probe/1.34")]).await.source(), "a");
}

#[tokio::test]
async fn a_trusted_proxy_may_name_the_client_but_not_speak_internally() {
    let ingress = Ingress::start(&File::with(&[ALL_TO_A]).await, &[("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.0/8")]).await;
    let headers = [
        ("x-forwarded-for", "192.0.2.1"),
        ("x-forwarded-proto", "https"),
        ("x-request-id", "id"),
        ("k-original-host", "x"),
    ];
    for response in ingress.send_each_way("GET h/", &headers).await {
        assert_eq!(["x-forwarded-proto", "x-request-id", "host"].map(|key| response.seen(key)), ["https", "id", "h"]);
        assert!(response.seen("x-forwarded-for").starts_with("192.0.2.1, 127."));
    }
}

#[tokio::test]
async fn a_loop_ends_with_508_whatever_the_route_does_to_the_headers() {
    let ingress = Ingress::start(&File::with(&[ALL_TO_A]).await, &[]).await;
    assert_eq!(ingress.send("GET a/", &[]).await.seen("cdn-loop"), "");
    for response in ingress.send_each_way("GET a/", &[("x-forwarded-for", "192.0.2.1"), ("cdn-loop", "other")]).await {
        assert_eq!(response.seen("cdn-loop"), "other|zeroscale");
    }
    let all = "x-forwarded-for, x-forwarded-host, x-forwarded-proto, x-forwarded-port, cdn-loop";
    for changes in ["{}".to_owned(), format!("{{remove: [{all}]}}"), "{set: {cdn-loop: other}}".to_owned()] {
        let route = format!("{{name: back, rules: [{{requestHeaders: {changes}, backends: [{{upstream: back}}]}}]}}");
        let file = File { upstreams: vec![upstream("back", &[ingress.http])], ..File::with(&[&route]).await };
        ingress.apply(&file).await;
        for response in ingress.send_each_way("GET a/", &[("cdn-loop", "zeroscale")]).await {
            assert_eq!(response.status, 508, "{changes}: {response:?}");
            assert_eq!(response.header("x-zeroscale-reason"), "", "an upstream cannot give a reason in our name");
        }
    }
}

#[tokio::test]
async fn a_browsers_split_cookies_reach_an_http1_app_as_one_header() {
    let ingress = Ingress::start(&File::with(&[ALL_TO_A, TO_REVISION]).await, &[]).await;
    for request in ["GET a/", "GET r/"] {
        let [.., http2] = ingress.send_each_way(request, &[("cookie", "a=1"), ("cookie", "b=2")]).await;
        assert_eq!(http2.seen("cookie"), "a=1; b=2", "{request}");
    }
}

#[tokio::test]
async fn the_proxy_protocol_is_required_of_listed_peers_and_refused_from_others() {
    let ingress =
        Ingress::start(&File::with(&[ALL_TO_A]).await, &[("ZEROSCALE_PROXY_PROTOCOL_FROM", "127.0.0.7")]).await;
    let client_seen = async |from: &str, header: &[u8], piece: usize| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(format!("{from}:0").parse().unwrap()).unwrap();
        let mut connection = h1::Conn::over(socket.connect(ingress.http).await.unwrap());
        for piece in [header, GET.as_bytes()].concat().chunks(piece) {
            connection.send(piece).await.ok()?;
        }
        let response = connection.response().await.ok().filter(|response| response.status == 200)?;
        Some(Response::from(response).seen("x-forwarded-for"))
    };
    let v1 = &b"PROXY TCP6 2001:db8::1 ::1 1 80\r\n"[..];
    for piece in [1, 7, 4096] {
        for (header, client) in [
            (v1, Some("2001:db8::1")),
            (
                b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x10\xc0\0\x02\x01\x7f\0\0\x01\0\x01\0\x50\x04\0\x01\0",
                Some("192.0.2.1"),
            ),
            (b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0", Some("127.0.0.7")),
            (b"\r\n\r\n\0\r\nQUIT\n\x20\x11\0\0", Some("127.0.0.7")),
            (b"PROXY UNKNOWN\r\n", Some("127.0.0.7")),
            (b"PROXY TCP4 nonsense 1 1 1\r\n", None),
            (b"", None),
        ] {
            assert_eq!(client_seen("127.0.0.7", header, piece).await.as_deref(), client, "{header:?} by {piece}");
        }
        assert_eq!(client_seen("127.0.0.8", v1, piece).await, None);
    }
    let url = format!("http://{}/", ingress.http);
    assert!(output(curl(&["--haproxy-protocol", "--interface", "127.0.0.7", &url])).await.is_some());
}

#[tokio::test]
async fn the_wake_limit_counts_the_client_behind_a_trusted_proxy() {
    let revisions = (0..20).map(|number| revision(&format!("s{number}"), &format!("hosts: [s{number}]"), &[]));
    let variables = [
        ("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.0/8"),
        ("ZEROSCALE_WAKES_PER_CALLER", "1"),
        ("ZEROSCALE_WAIT_LIMIT", "1ms"),
    ];
    let ingress = Ingress::start(&File { revisions: revisions.collect(), ..File::default() }, &variables).await;
    let wake = async |service: u32, clients: String| {
        ingress.send(&format!("GET s{service}/"), &[("x-forwarded-for", &clients)]).await.source()
    };
    for number in 0..10 {
        assert_eq!(wake(number, format!("192.0.2.{number}")).await, "503 wait_timeout");
    }
    // These are sent together, because the limit counts per second.
    let forging = (0..10).map(|number| wake(10 + number, format!("192.0.2.{number}, 198.51.100.1")));
    let forging = futures::future::join_all(forging).await;
    assert!(forging.contains(&"429 wake_limited".to_owned()), "{forging:?}");
}

#[tokio::test]
async fn only_a_local_client_sees_why_a_start_failed() {
    let failing = revision("r", "fallback: true, trouble: {reason: start_failed, text: the-secret}", &[]);
    let file = File { revisions: vec![failing], ..File::default() };
    let ingress = Ingress::start(
        &file,
        &[("ZEROSCALE_PROXY_PROTOCOL_FROM", "127.0.0.7"), ("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.8")],
    )
    .await;
    let shows_cause = async |from: &str, request: &str| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(format!("{from}:0").parse().unwrap()).unwrap();
        let mut connection = h1::Conn::over(socket.connect(ingress.http).await.unwrap());
        connection.send(format!("{request}\r\n\r\n").as_bytes()).await.unwrap();
        let response = Response::from(connection.response().await.unwrap());
        assert_eq!(response.source(), "503 start_failed");
        response.body.contains("the-secret")
    };
    let local = "GET / HTTP/1.1\r\nhost: localhost:8080";
    assert!(
        shows_cause("127.0.0.1", local).await && shows_cause("127.0.0.1", &local.replace("localhost", "[::1]")).await
    );
    for header in ["x-forwarded-for", "x-forwarded-proto", "x-forwarded-port", "forwarded", "x-real-ip", "via"] {
        for path in ["", "\r\nte: trailers"] {
            assert!(!shows_cause("127.0.0.1", &format!("{local}\r\n{header}: 1{path}")).await, "{header}");
        }
    }
    assert!(!shows_cause("127.0.0.1", &local.replace("1.1", "1.0")).await, "nginx's default");
    assert!(!shows_cause("127.0.0.1", &local.replace("localhost", "shop.example")).await);
    assert!(!shows_cause("127.0.0.7", &format!("PROXY TCP4 127.0.0.1 127.0.0.1 1 80\r\n{local}")).await);
    assert!(!shows_cause("127.0.0.8", local).await, "a trusted proxy");
}

#[tokio::test]
async fn an_unfinished_head_times_out() {
    let ingress = Ingress::start(&File::default(), &[("ZEROSCALE_INGRESS_HEADER_TIMEOUT", "300ms")]).await;
    // The rounds share one guard, which they would trip with the default timeout of 10 s.
    let rounds = async {
        for sent in ["G", "GET / HTTP/1.1\r\nho"].repeat(4) {
            assert_eq!(read_to_end(&mut send(ingress.http, sent).await).await, (String::new(), true));
        }
    };
    tokio::time::timeout(TIMEOUT, rounds).await.expect("the setting applies");
}

#[tokio::test]
async fn idle_connections_close_and_busy_ones_do_not() {
    let (app, mut file) =
        (App::gated().await, File::with(&["{name: s, hosts: s, rules: [{backends: [{upstream: s}]}]}"]).await);
    file.upstreams.push(upstream("s", &[app.address]));
    let ingress = Ingress::start(&file, &[("ZEROSCALE_INGRESS_IDLE_TIMEOUT", "3s")]).await;
    let mut busy = send(ingress.http, &encode("GET s/", &[])).await;
    let (mut http1, mut http2) = (send(ingress.http, GET).await, frames::open(ingress.http, &[]).await.unwrap());
    assert!(read_to_end(&mut http1).await.1 && read_to_end(&mut http2).await.1);
    app.release();
    let (response, closed) = read_to_end(&mut busy).await;
    assert!(response.ends_with("ok") && closed, "{response}");
}

#[tokio::test]
async fn every_request_is_one_json_line_whatever_it_contains() {
    let ingress = Ingress::start(&File::with(&[TO_REVISION]).await, &[("ZEROSCALE_ACCESS_LOG", "true")]).await;
    let agent = r#"x","status":1,"\"#;
    let responses = ingress.send_each_way("GET r/page?token=secret", &[("user-agent", agent)]).await;
    let entries = ingress.logged("/page", 4).await;
    for response in responses {
        let entry = entries.iter().find(|entry| entry["request_id"] == response.seen("x-request-id")).unwrap();
        let fields = ["path", "user_agent", "route", "backend", "status", "bytes", "aborted"].map(|key| &entry[key]);
        assert_eq!(json!(fields), json!(["/page", agent, "r", "r", 200, response.body.len(), null]));
        assert!(entry["duration_ms"].is_f64() && entry["upstream"].is_string(), "{entry}");
        assert_eq!(entry["time"].as_str().unwrap().len(), "2000-01-01T00:00:00.000Z".len());
    }

    h1::fetch(ingress.http, b"GET /lost HTTP/1.1\r\nhost: x\r\nuser-agent: \xff\t.\r\n\r\n").await.unwrap();
    let lost = &ingress.logged("/lost", 1).await[0];
    assert_eq!(json!([lost["status"], lost["reason"], lost["user_agent"]]), json!([404, "no_route", "\u{fffd}\t."]));
    drop(send(ingress.http, &encode("GET r/hang", &[])).await);
    assert_eq!(ingress.logged("/hang", 1).await[0]["status"], 499);
}
