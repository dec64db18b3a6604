//! TLS termination, with curl as the client.

use crate::support::{ALL_TO_A, File, Ingress, curl, output};
use tests::support::*;

/// Writes `NAME.crt` and `NAME.key`, and the certificate again as `trusted`.
fn issue(ingress: &Ingress, name: &str, host: &str, trusted: &str) {
    write_atomically(&ingress.files.folder.path().join(trusted), &ingress.issue(name, host).pem());
}

/// The body and the HTTP version, if the server presents the `trusted` certificate.
async fn get(ingress: &Ingress, host: &str, trusted: &str, options: &[&str]) -> Option<String> {
    let (url, address) = (format!("https://{host}/"), format!("::{}", ingress.second));
    let mut command = curl(&[&url, "--connect-to", &address, "--write-out", "%{http_version}", "--cacert"]);
    command.arg(ingress.files.folder.path().join(trusted)).args(options);
    output(command).await
}

/// The status for `host` on a connection that was opened for `server_name`.
async fn status(ingress: &Ingress, server_name: &str, host: &str, version: &str) -> String {
    let host = format!("Host: {host}");
    let options = [version, "--insecure", "--no-fail", "-H", &host, "-o", "/dev/null", "--write-out", "%{http_code}"];
    get(ingress, server_name, "wide", &options).await.unwrap()
}

async fn start() -> Ingress {
    start_with(
        "{hosts: '*.shop.example', certificate: wide.crt, key: wide.key}, \
         {hosts: pay.shop.example, certificate: pay.crt, key: pay.key}, {hosts: x, certificate: no.crt, key: no.key}",
    )
    .await
}

async fn start_with(certificates: &str) -> Ingress {
    let mut file = File::with(&[ALL_TO_A]).await;
    let ingress = Ingress::start(&file, &[]).await;
    issue(&ingress, "wide", "*.shop.example", "wide");
    issue(&ingress, "pay", "pay.shop.example", "pay");
    issue(&ingress, "blog", "Blog.example", "blog");
    file.listeners.push(format!("{{port: SECOND, certificates: [{certificates}]}}"));
    ingress.apply(&file).await;
    ingress.until(async || std::net::TcpStream::connect(ingress.second).is_ok()).await;
    ingress
}

#[tokio::test]
async fn sni_chooses_the_certificate_and_alpn_the_protocol() {
    let ingress = start().await;
    for (host, trusted) in [("www.shop.example", "wide"), ("pay.shop.example", "pay")] {
        for (options, version) in [(&["--http2", "--tlsv1.3"][..], "}2"), (&["--http1.1", "--tls-max", "1.2"], "}1.1")]
        {
            let response = get(&ingress, host, trusted, options).await.unwrap();
            assert!(response.ends_with(version) && response.contains(r#""x-forwarded-proto":"https""#), "{response}");
        }
    }
    assert_eq!(get(&ingress, "other.example", "wide", &["--insecure"]).await, None);
    ingress.process.logged("no.crt").await;
}

/// The pairs of these names, without `hosts`.
fn unlisted(names: &[&str]) -> String {
    names.iter().map(|name| format!("{{certificate: {name}.crt, key: {name}.key}}")).collect::<Vec<_>>().join(", ")
}

#[tokio::test]
async fn without_hosts_a_certificate_is_chosen_by_its_own_names() {
    let ingress = start_with(&unlisted(&["wide", "pay", "blog"])).await;
    for (host, trusted) in [("www.shop.example", "wide"), ("pay.shop.example", "pay"), ("blog.example", "blog")] {
        assert!(get(&ingress, host, trusted, &[]).await.is_some(), "{host}");
    }
    for host in ["other.example", "127.0.0.1"] {
        let response = get(&ingress, host, "wide", &["--insecure", "--write-out", "%{certs}"]).await.unwrap();
        let first = std::fs::read_to_string(ingress.files.folder.path().join("wide")).unwrap();
        assert!(response.contains(first.lines().nth(4).unwrap()), "{host}: {response}");
    }
}

#[tokio::test]
async fn a_host_with_another_certificate_gets_421_unless_the_connections_is_valid_for_it() {
    let ingress = start_with(&unlisted(&["wide", "pay", "blog"])).await;
    for (server_name, host, expected) in [
        ("www.shop.example", "blog.example", "421"),
        ("pay.shop.example", "www.shop.example", "421"),
        ("www.shop.example", "PAY.shop.example:443", "200"),
        ("www.shop.example", "img.shop.example", "200"),
        ("blog.example", "127.0.0.1", "200"),
        ("127.0.0.1", "blog.example", "200"),
    ] {
        for version in ["--http1.1", "--http2"] {
            assert_eq!(status(&ingress, server_name, host, version).await, expected, "{server_name}, {host}");
        }
    }
    for only in [&unlisted(&["pay"]), "{hosts: pay.shop.example, certificate: pay.crt, key: pay.key}"] {
        assert_eq!(status(&start_with(only).await, "pay.shop.example", "blog.example", "--http2").await, "200");
    }
}

#[tokio::test]
async fn a_new_certificate_is_loaded_and_a_broken_one_is_not() {
    let ingress = start().await;
    write_atomically(
        &ingress.files.folder.path().join("pay.key"),
        &rcgen::KeyPair::generate().unwrap().serialize_pem(),
    );
    ingress.process.logged("do not make a pair").await;
    assert!(get(&ingress, "pay.shop.example", "pay", &[]).await.is_some());

    issue(&ingress, "pay", "pay.shop.example", "renewed");
    ingress.until(async || get(&ingress, "pay.shop.example", "renewed", &[]).await.is_some()).await;
}
