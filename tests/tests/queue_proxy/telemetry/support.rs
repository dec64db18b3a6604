//! Servers, certificates and clients shared by these tests.

use bytes::Bytes;
use http::{HeaderMap, Request, Response, request};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use runtime::tls::client::Stream;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::server::WebPkiClientVerifier;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use tests::support::*;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_rustls::TlsAcceptor;

pub(crate) const CONFIG: &str = "OBSERVABILITY_CONFIG";
pub(crate) const PROMETHEUS: (&str, &str) = (CONFIG, r#"{"requestMetrics":{"protocol":"prometheus","endpoint":":0"}}"#);
pub(crate) const STRICT: (&str, &str) = ("ZEROSCALE_COMPAT", "strict");

/// A scripted response.
#[derive(Clone)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
    pub(crate) trailers: Option<HeaderMap>,
}

impl Reply {
    pub(crate) fn http(status: u16, headers: &[(&str, &str)]) -> Reply {
        Reply { status, headers: fields(headers), body: Vec::new(), trailers: None }
    }

    pub(crate) fn grpc(message: &[u8], trailers: &[(&str, &str)]) -> Reply {
        let body = [&[0, 0, 0, 0, message.len().try_into().unwrap()], message].concat();
        Reply { body, trailers: Some(fields(trailers)), ..Reply::http(200, &[("content-type", "application/grpc")]) }
    }
}

fn fields(pairs: &[(&str, &str)]) -> HeaderMap {
    pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}

/// A request that a [`Server`] received.
pub(crate) struct Received {
    pub(crate) head: request::Parts,
    pub(crate) body: Bytes,
    pub(crate) peer: SocketAddr,
    pub(crate) at: Instant,
}

/// Sends its replies in order, repeating the last. Speaks HTTP/2 if that one has trailers.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) received: UnboundedReceiver<Received>,
}

impl Server {
    pub(crate) async fn start(replies: Vec<Reply>, tls: Option<TlsAcceptor>) -> Server {
        let (sender, received) = unbounded_channel();
        let is_http2 = replies.last().unwrap().trailers.is_some();
        let served = Arc::new(AtomicUsize::new(0));
        let address = listen(move |stream| {
            let (replies, sender, served, tls) = (replies.clone(), sender.clone(), served.clone(), tls.clone());
            let peer = stream.peer_addr().unwrap();
            let service = hyper::service::service_fn(move |request: Request<Incoming>| {
                let reply = replies[served.fetch_add(1, Ordering::Relaxed).min(replies.len() - 1)].clone();
                let sender = sender.clone();
                async move {
                    let (head, body) = request.into_parts();
                    let body = body.collect().await.unwrap_or_default().to_bytes();
                    let _ = sender.send(Received { head, body, peer, at: Instant::now() });
                    let body =
                        Full::new(Bytes::from(reply.body)).with_trailers(std::future::ready(reply.trailers.map(Ok)));
                    let mut response = Response::builder().status(reply.status).body(body).unwrap();
                    *response.headers_mut() = reply.headers;
                    Ok::<_, !>(response)
                }
            });
            async move {
                let stream: Box<dyn Stream> = match tls {
                    Some(tls) => match tls.accept(stream).await {
                        Ok(stream) => Box::new(stream),
                        Err(_) => return,
                    },
                    None => Box::new(stream),
                };
                let _ = match is_http2 {
                    true => {
                        http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await
                    }
                    false => http1::Builder::new().serve_connection(TokioIo::new(stream), service).await,
                };
            }
        });
        Server { address: address.await, received }
    }

    pub(crate) async fn next(&mut self) -> Received {
        tokio::time::timeout(TIMEOUT, self.received.recv()).await.expect("a request").unwrap()
    }
}

/// An app that responds 200 to everything.
pub(crate) async fn app() -> SocketAddr {
    Server::start(vec![Reply::http(200, &[])], None).await.address
}

/// A self-signed certificate; one PEM file holds it and its key.
pub(crate) struct Certificate {
    der: CertificateDer<'static>,
    key: Vec<u8>,
    file: tempfile::NamedTempFile,
}

impl Certificate {
    pub(crate) fn new(name: &str, change: impl FnOnce(&mut rcgen::CertificateParams)) -> Certificate {
        use base64::prelude::{BASE64_STANDARD, Engine};
        let mut params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        change(&mut params);
        let key = rcgen::KeyPair::generate().unwrap();
        let (der, key) = (params.self_signed(&key).unwrap().der().clone(), key.serialize_der());
        let pem = |label, der: &[u8]| {
            format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(der))
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, pem("CERTIFICATE", &der) + &pem("PRIVATE KEY", &key)).unwrap();
        Certificate { der, key, file }
    }

    pub(crate) fn path(&self) -> &str {
        self.file.path().to_str().unwrap()
    }

    /// Presents this certificate, and requires `client` if there is one.
    pub(crate) fn acceptor(&self, client: Option<&Certificate>) -> TlsAcceptor {
        let verifier = client.map_or_else(WebPkiClientVerifier::no_client_auth, |client| {
            let mut roots = rustls::RootCertStore::empty();
            roots.add(client.der.clone()).unwrap();
            WebPkiClientVerifier::builder_with_provider(roots.into(), runtime::tls::provider().into()).build().unwrap()
        });
        let builder = rustls::ServerConfig::builder_with_provider(runtime::tls::provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier);
        let key = PrivatePkcs8KeyDer::from(self.key.clone());
        Arc::new(builder.with_single_cert(vec![self.der.clone()], key.into()).unwrap()).into()
    }
}

/// Waits until a series of `name` with these labels has `value`; returns the page.
pub(crate) async fn until_series(program: &SidecarProcess, name: &str, labels: &[&str], value: u64) -> String {
    let has_value = |page: &str| series(page, name, labels).iter().any(|line| line.ends_with(&format!(" {value}")));
    metrics_with(program.port("user-metrics"), &format!("{name} {labels:?} {value}"), has_value).await
}
