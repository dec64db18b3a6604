//! What the app learns of its client.

use crate::support::run;
use tests::support::wire::h1;

/// Responds with the request's head, and keeps the connection.
const ECHO: &str = r#"
server = listen()
while True:
    with server.accept()[0] as connection, contextlib.suppress(OSError):
        while request := connection.recv(65536):
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(request), request))
"#;

#[tokio::test]
async fn a_local_proxy_is_appended_to_x_forwarded_for_only_if_it_is_listed() {
    for (flags, expected) in [("", "192.0.2.1"), ("--trusted-proxies 127.0.0.1", "192.0.2.1, 127.0.0.1")] {
        let instance = run(flags, ECHO).await;
        for general in ["", "", "te: trailers\r\n"] {
            let request = format!("GET / HTTP/1.1\r\nhost: a\r\n{general}x-forwarded-for: 192.0.2.1\r\n\r\n");
            let head = String::from_utf8(h1::fetch(instance.address, request.as_bytes()).await.unwrap().body).unwrap();
            assert!(head.to_lowercase().contains(&format!("\r\nx-forwarded-for: {expected}\r\n")), "{head}");
        }
    }
}

#[tokio::test]
async fn no_forwarded_header_is_made_up() {
    let instance = run("--trusted-proxies 127.0.0.1", ECHO).await;
    let sent = "x-forwarded-host: b.example\r\nx-forwarded-port: 8443\r\nx-forwarded-for: 192.0.2.7";
    let request = format!("GET / HTTP/1.1\r\nhost: a.example\r\n{sent}\r\n\r\n");
    let head = String::from_utf8(h1::fetch(instance.address, request.as_bytes()).await.unwrap().body).unwrap();
    let head = head.to_lowercase();
    assert!(head.contains("x-forwarded-port: 8443") && !head.contains("\nforwarded:"), "{head}");
}
