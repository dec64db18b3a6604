//! The client's address and scheme, as guards and apps see them.

use crate::guards::guarded;
use crate::support::{ALL_TO_A, File, Ingress, Response, encode};
use std::sync::{Arc, Mutex};
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::h1;

const BEHIND_PROXY: [(&str, &str); 1] = [("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.0/8")];
const REDIRECT: &str = "{name: moved, hosts: moved, rules: [{redirect: {path: /new}}]}";

#[tokio::test]
async fn ranges_that_cover_everybody_trust_nobody() {
    let file = File::with(&[ALL_TO_A, &guarded("inner", "{allow: 10.0.0.0/8}", "upstream: a")]).await;
    for ranges in ["0.0.0.0/0", "0.0.0.0/0,::/0", "128.0.0.0/1,0.0.0.0/1", "::ffff:0:0/96", "::/0"] {
        let variables = [("ZEROSCALE_TRUSTED_PROXIES", ranges), ("ZEROSCALE_TRUSTED_PEERS", ranges)];
        let ingress = Ingress::start(&file, &variables).await;
        let forged = [("x-forwarded-for", "10.0.0.1"), ("x-forwarded-proto", "https"), ("k-original-host", "inner")];
        assert!(ingress.send_each_way("GET inner/", &forged).await.iter().all(|it| it.status == 403), "{ranges}");
        for response in ingress.send_each_way("GET h/", &forged).await {
            assert!(!response.body.contains("10.0.0.1") && !response.body.contains("https"), "{ranges}: {response:?}");
            assert_eq!(response.seen("host"), "h");
        }
        ingress.process.logged("covers every address").await;
    }
}

#[tokio::test]
async fn the_relatives_of_x_real_ip_are_ours_or_absent() {
    let file = File::with(&[ALL_TO_A]).await;
    let direct = Ingress::start(&file, &[]).await;
    let proxied = Ingress::start(&file, &BEHIND_PROXY).await;
    for (name, behind_proxy) in [
        ("x-real-ip", "192.0.2.1"),
        ("true-client-ip", "192.0.2.1"),
        ("x-client-ip", "192.0.2.1"),
        ("cf-connecting-ip", "192.0.2.1"),
        ("x-original-forwarded-for", "192.0.2.1"),
        ("x-scheme", "http"),
        ("x-forwarded-scheme", "http"),
        ("x_real_ip", ""),
        ("true_client_ip", ""),
        ("proxy", ""),
    ] {
        let headers = [(name, "forged"), ("x-forwarded-for", "192.0.2.1")];
        for response in direct.send_each_way("GET h/", &headers).await {
            assert!(
                !response.body.contains("forged") && response.seen("x-real-ip").starts_with("127."),
                "{response:?}"
            );
        }
        for response in proxied.send_each_way("GET h/", &headers).await {
            assert_eq!([response.seen(name), response.seen("x-real-ip")], [behind_proxy, "192.0.2.1"], "{name}");
        }
    }
}

#[tokio::test]
async fn a_balancer_that_ends_tls_causes_no_redirect_loop() {
    let file = File::with(&[&guarded("h", "{httpsRedirect: true}", "upstream: a"), REDIRECT]).await;
    let ingress = Ingress::start(&file, &[]).await;
    let version2 = |port: u16, fields: &[u8]| {
        let length = (12 + fields.len() as u16).to_be_bytes();
        [
            &b"\r\n\r\n\0\r\nQUIT\n\x21\x11"[..],
            &length,
            &[192, 0, 2, 1, 192, 0, 2, 2, 0, 1],
            &port.to_be_bytes(),
            fields,
        ]
        .concat()
    };
    let behind = Ingress::start_behind(&file).await;
    for (header, used_tls) in [
        (b"PROXY TCP4 192.0.2.1 192.0.2.2 1 443\r\n".to_vec(), true),
        (b"PROXY TCP4 192.0.2.1 192.0.2.2 443 80\r\n".to_vec(), false),
        (version2(443, b""), true),
        (version2(8443, b"\x20\0\x05\x01\0\0\0\0"), true),
        (version2(8443, b"\x20\0\x05\0\0\0\0\0"), false),
    ] {
        let response = behind.send_proxied(&header, "GET h/").await;
        let seen = ["proto", "port"].map(|part| response.seen(&format!("x-forwarded-{part}")));
        assert_eq!(
            (response.status, seen),
            if used_tls { (200, ["https", "443"].map(Into::into)) } else { (308, Default::default()) }
        );
        let moved = behind.send_proxied(&header, "GET moved/").await;
        assert_eq!(moved.header("location") == "https://moved/new", used_tls, "{moved:?}");
    }
    let standard = [("forwarded", "for=192.0.2.1;proto=https")];
    assert_eq!(ingress.send("GET h/", &standard).await.status, 308);
    let proxied = Ingress::start(&file, &BEHIND_PROXY).await;
    assert!(proxied.send_each_way("GET h/", &standard).await.iter().all(|it| it.seen("x-forwarded-proto") == "https"));
}

impl Ingress {
    async fn start_behind(file: &File) -> Ingress {
        Ingress::start(file, &[("ZEROSCALE_PROXY_PROTOCOL_FROM", "127.0.0.7")]).await
    }

    async fn send_proxied(&self, header: &[u8], request: &str) -> Response {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.7:0".parse().unwrap()).unwrap();
        let mut connection = h1::Conn::over(socket.connect(self.http).await.unwrap());
        connection.send(&[header, encode(request, &[]).as_bytes()].concat()).await.unwrap();
        connection.response().await.unwrap().into()
    }
}

#[tokio::test]
async fn an_auth_server_is_told_the_host_that_was_routed() {
    let hosts = Arc::new(Mutex::new(Vec::new()));
    let seen = hosts.clone();
    let server = dual::app(move |call: Call| {
        seen.lock().unwrap().extend(call.fields.get_all("x-forwarded-host").iter().cloned());
        async { Reply::ok("") }
    });
    let server = server.await;
    let file =
        File::with(&[&guarded("h", &format!("{{externalAuth: {{url: 'http://{server}'}}}}"), "upstream: a")]).await;
    let ingress = Ingress::start(&file, &BEHIND_PROXY).await;
    assert_eq!(ingress.send("GET h/", &[("x-forwarded-host", "public.example")]).await.source(), "a");
    assert_eq!(*hosts.lock().unwrap(), ["h"]);
}
