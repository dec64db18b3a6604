//! TLS termination, with curl as the client.

use crate::support::{ALL_TO_A, File, Ingress, curl, output};
use tests::support::filehost::world::put;

/// Writes `NAME.crt` and `NAME.key`, and the certificate again as `trusted`.
fn issue(ingress: &Ingress, name: &str, host: &str, trusted: &str) {
    let (pair, folder) = (rcgen::generate_simple_self_signed([host.to_owned()]).unwrap(), ingress.folder.path());
    put(&folder.join(trusted), &pair.cert.pem());
    put(&folder.join(format!("{name}.crt")), &pair.cert.pem());
    put(&folder.join(format!("{name}.key")), &pair.signing_key.serialize_pem());
}

/// The body and the HTTP version, if the server presents the `trusted` certificate.
async fn get(ingress: &Ingress, host: &str, trusted: &str, options: &[&str]) -> Option<String> {
    let (url, address) = (format!("https://{host}/"), format!("::{}", ingress.second));
    let mut command = curl(&[&url, "--connect-to", &address, "--write-out", "%{http_version}", "--cacert"]);
    command.arg(ingress.folder.path().join(trusted)).args(options);
    output(command).await
}

async fn start() -> Ingress {
    let mut file = File::with(&[ALL_TO_A]).await;
    let ingress = Ingress::start(&file, &[]).await;
    issue(&ingress, "wide", "*.shop.example", "wide");
    issue(&ingress, "pay", "pay.shop.example", "pay");
    file.listeners.push(
        "{port: SECOND, certificates: [{hosts: '*.shop.example', certificate: wide.crt, key: wide.key}, \
         {hosts: pay.shop.example, certificate: pay.crt, key: pay.key}, {hosts: x, certificate: no.crt, key: no.key}]}"
            .into(),
    );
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
    ingress.process.says("no.crt").await;
}

#[tokio::test]
async fn a_new_certificate_is_loaded_and_a_broken_one_is_not() {
    let ingress = start().await;
    put(&ingress.folder.path().join("pay.key"), &rcgen::KeyPair::generate().unwrap().serialize_pem());
    ingress.process.says("do not make a pair").await;
    assert!(get(&ingress, "pay.shop.example", "pay", &[]).await.is_some());

    issue(&ingress, "pay", "pay.shop.example", "renewed");
    ingress.until(async || get(&ingress, "pay.shop.example", "renewed", &[]).await.is_some()).await;
}
