//! Asks a running pod which protocol it speaks, before its port is taken over.

use futures::future::join_all;
use kube_checks::context::Context;
use kube_checks::progress::Greeting;
use kube_checks::protocols;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// For each of the three exchanges.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Servers respond to this without their app. A `Host` would make Redis log an attack.
const HTTP1: &[u8] = b"OPTIONS * HTTP/1.0\r\n\r\n";
/// The preface, and empty settings.
const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Each pod is asked once. Its answer stands until another pod has given one.
pub(super) async fn ask_new_ports(context: &Context, scaled: &Scaled) {
    let ask_once = async |(target, pod): (_, Arc<PodInfo>)| {
        let is_answer = |known: &Greeting| known.target == target && known.pod_uid == pod.uid;
        if context.progress(&scaled.name, |progress| progress.greetings.iter().any(is_answer)) {
            return None;
        }
        let address = SocketAddr::new(*pod.ips.first()?, pod.app_port(&target)?);
        Some(Greeting { other_protocol: other_protocol(address).await, target, pod_uid: pod.uid.clone() })
    };
    for greeting in join_all(protocols::to_ask(context, scaled).into_iter().map(ask_once)).await.into_iter().flatten() {
        context.progress(&scaled.name, |progress| {
            progress.greetings.retain(|known| known.target != greeting.target);
            progress.greetings.push(greeting);
        });
    }
}

/// `None` for clear-text HTTP, and for an app that is silent or out of reach.
async fn other_protocol(address: SocketAddr) -> Option<&'static str> {
    // TLS comes first, because many servers respond to a clear-text request on a TLS port with a clear-text 400.
    if let Some([0x15 | 0x16, 0x03, ..]) = exchange(address, &client_hello(address)?).await.as_deref() {
        return Some("TLS");
    }
    if exchange(address, HTTP1).await?.starts_with(b"HTTP/") {
        return None;
    }
    let start = exchange(address, HTTP2).await?;
    let is_settings = matches!(*start, [0, _, _, 0x04, _]);
    (!is_settings && !start.starts_with(b"HTTP/")).then_some("another protocol")
}

fn client_hello(address: SocketAddr) -> Option<Vec<u8>> {
    let provider = Arc::new(runtime::tls::provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().ok()?;
    let config = builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let mut hello = Vec::new();
    ClientConnection::new(Arc::new(config), address.ip().into()).ok()?.write_tls(&mut hello).ok()?;
    Some(hello)
}

/// Returns the first five bytes of the response, or fewer if the app closes. `None` if it is silent or out of reach.
async fn exchange(address: SocketAddr, request: &[u8]) -> Option<Vec<u8>> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await.ok()?;
        let mut start = Vec::new();
        // A reset is one way to close.
        let _ = stream.write_all(request).await;
        let _ = stream.take(5).read_to_end(&mut start).await;
        Some(start)
    };
    timeout(TIMEOUT, exchange).await.ok()?
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use rustls::ServerConfig;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    async fn of<F: Future + Send>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Option<&'static str> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                serve(stream).await;
            }
        });
        other_protocol(address).await
    }

    #[tokio::test]
    async fn tls_and_other_protocols_are_told_from_http_and_from_silence() {
        let respond = || service_fn(async |_| http::Response::builder().body(String::new()));
        let http1 =
            move |stream| hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), respond());
        assert_eq!(of(http1).await, None);
        let says = |bytes: &'static [u8]| {
            async move |mut stream: TcpStream| {
                let _ = stream.read(&mut [0; 4096]).await;
                stream.write_all(bytes).await
            }
        };
        assert_eq!(of(move |stream| Box::pin(async move { says(b"\0\0\0\x04\0\0\0\0\0")(stream).await })).await, None);
        assert_eq!(
            of(move |stream| Box::pin(async move { says(b"-ERR unknown\r\n")(stream).await })).await,
            Some("another protocol")
        );
        assert_eq!(of(async |_| {}).await, Some("another protocol"));
        assert_eq!(of(async |mut stream| stream.read_to_end(&mut Vec::new()).await).await, None);

        let rcgen::CertifiedKey { cert, signing_key } = rcgen::generate_simple_self_signed(["app".into()]).unwrap();
        let provider = Arc::new(runtime::tls::provider());
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let config = builder.with_no_client_auth().with_single_cert(vec![cert.into()], signing_key.into()).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        assert_eq!(of(move |stream| acceptor.accept(stream)).await, Some("TLS"));
    }
}
