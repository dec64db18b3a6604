//! The client for the user's kubeconfig.
//!
//! kube's own connector reaches fewer clusters than kubectl. It refuses a client certificate of version 1 and many values
//! of `NO_PROXY`, applies that variable to `proxy-url`, and sends no password to a SOCKS proxy.

use super::proxy;
use super::transport::{self, CALL_DEADLINE};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{HttpConnector, dns::Name};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::{TokioExecutor, TokioIo};
use kube::client::ConfigExt;
use kube::config::Kubeconfig;
use kube::{Client, Config};
use runtime::net::dns;
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::Value;
use tokio::net::TcpStream;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceBuilder, ServiceExt, service_fn};

/// Opens the connection on which TLS with the API server begins.
type Connector = BoxCloneSyncService<Uri, MaybeHttpsStream<TokioIo<TcpStream>>, BoxError>;

pub(crate) async fn client() -> Result<Client, BoxError> {
    let config = Config::infer().await?;
    let tls = tls_config(config.clone())?;
    let proxy =
        configured_proxy().or_else(|| proxy::from_variables(&config.cluster_url, |name| std::env::var(name).ok()));
    let connector = connector(proxy, &config.cluster_url, tls.clone())?;

    let mut https = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    if let Some(name) = config.tls_server_name.clone() {
        https = https.with_server_name_resolver(FixedServerNameResolver::new(name.try_into()?));
    }
    let https = https.enable_http1().wrap_connector(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build(https));
    Ok(transport::around(Client::new(service, config.default_namespace), CALL_DEADLINE))
}

/// Returns the current cluster's `proxy-url`, which kube's `Config` does not tell from `HTTPS_PROXY`.
fn configured_proxy() -> Option<String> {
    let Kubeconfig { current_context, contexts, clusters, .. } = Kubeconfig::read().ok()?;
    let current = current_context?;
    let context = contexts.into_iter().find(|context| context.name == current)?.context?;
    let cluster = clusters.into_iter().find(|cluster| cluster.name == context.cluster)?.cluster?;
    cluster.proxy_url.filter(|url| !url.is_empty())
}

/// As in kubectl, `tls` also serves for a proxy that is reached over HTTPS.
fn connector(proxy: Option<String>, server: &Uri, tls: ClientConfig) -> Result<Connector, BoxError> {
    let resolver = service_fn(|name: Name| async move { dns::lookup(name.as_str(), 0).await.map(Vec::into_iter) });
    let mut tcp = HttpConnector::new_with_resolver(BoxCloneSyncService::new(resolver));
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CALL_DEADLINE));
    let Some(url) = proxy else {
        return Ok(Connector::new(tcp.map_response(MaybeHttpsStream::Http).map_err(BoxError::from)));
    };
    // The URL is not quoted, because it may hold a password.
    let proxy =
        Matcher::builder().all(url).build().intercept(server).ok_or("the proxy is not an http, https or socks5 URL")?;
    if matches!(proxy.uri().scheme_str(), Some("socks5" | "socks5h")) {
        let address =
            format!("socks5://{}:{}", proxy.uri().host().unwrap_or_default(), proxy.uri().port_u16().unwrap_or(1080));
        let mut socks = SocksV5::new(address.parse()?, tcp);
        if let Some((user, password)) = proxy.raw_auth() {
            socks = socks.with_auth(user.to_owned(), password.to_owned());
        }
        return Ok(Connector::new(socks.map_response(MaybeHttpsStream::Http).map_err(proxy_error)));
    }
    let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpsConnector::from((tcp, tls)));
    if let Some(credentials) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    Ok(Connector::new(tunnel.map_err(proxy_error)))
}

fn proxy_error(error: impl std::fmt::Display) -> BoxError {
    format!("the proxy of proxy-url or HTTPS_PROXY failed: {error}").into()
}

/// Returns kube's TLS settings, with the client certificate added past its parser.
fn tls_config(mut config: Config) -> Result<ClientConfig, BoxError> {
    let user = serde_json::to_value(&config.auth_info)?;
    let (Some(chain), Some(key)) = (pem(&user, "client-certificate")?, pem(&user, "client-key")?) else {
        return Ok(config.rustls_client_config()?);
    };
    let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| "client-key: it is no unencrypted PEM key")?;
    config.auth_info = Default::default();
    let mut tls = config.rustls_client_config()?;
    tls.client_auth_cert_resolver = runtime::tls::client::identity(chain, key)?;
    Ok(tls)
}

/// Reads a field of the user that is either `FIELD-data` in base64, or the path `FIELD`.
fn pem(user: &Value, field: &str) -> Result<Option<Vec<u8>>, String> {
    let text = |name: &str| user[name].as_str().filter(|text| !text.is_empty());
    if let Some(data) = text(&format!("{field}-data")) {
        let data = data.replace(char::is_whitespace, "");
        return BASE64_STANDARD.decode(data).map(Some).map_err(|_| format!("{field}-data: it is not base64"));
    }
    text(field).map(|path| std::fs::read(path).map_err(|error| format!("{field}: {path}: {error}"))).transpose()
}
