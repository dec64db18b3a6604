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
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use kube::client::ConfigExt;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::Value;
use tokio::net::TcpStream;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt};

/// Opens the connection on which TLS with the API server begins.
type Connector = BoxCloneSyncService<Uri, MaybeHttpsStream<TokioIo<TcpStream>>, BoxError>;

pub(crate) async fn client() -> Result<Client, BoxError> {
    let (config, proxy_url) = match load().await {
        Some(loaded) => loaded,
        // This finds a pod's service account, or else tells what is wrong.
        None => (Config::infer().await?, None),
    };
    if config.cluster_url.scheme().is_none() {
        return Err("server: it must start with https:// or http://".into());
    }
    let mut tls = tls_config(config.clone())?;
    // kube's verifier refuses a self-signed server whose certificate is its own authority.
    if !config.accept_invalid_certs
        && let Some(roots) = config.root_cert.clone()
    {
        let verifier = runtime::tls::client::verifier(roots.into_iter().map(CertificateDer::from).collect())?;
        tls.dangerous().set_certificate_verifier(verifier);
    }
    let proxy = proxy_url.or_else(|| proxy::from_variables(&config.cluster_url, |name| std::env::var(name).ok()));
    let connector = connector(proxy, &config.cluster_url, tls.clone())?;

    let mut https = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    if let Some(name) = config.tls_server_name.clone() {
        https = https.with_server_name_resolver(FixedServerNameResolver::new(name.try_into()?));
    }
    let https = https.enable_http1().wrap_connector(connector);
    Ok(transport::client_over(https, config, CALL_DEADLINE)?)
}

/// Returns the settings of the current context, and its cluster's `proxy-url`.
async fn load() -> Option<(Config, Option<String>)> {
    let mut kubeconfig = match std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        // Unlike kube, kubectl skips the files that do not exist.
        Some(list) => std::env::split_paths(&list)
            .filter(|path| path.exists())
            .try_fold(Kubeconfig::default(), |merged, path| merged.merge(Kubeconfig::read_from(path).ok()?).ok())?,
        None => Kubeconfig::read().ok()?,
    };
    let current = kubeconfig.current_context.as_ref()?;
    let context = kubeconfig.contexts.iter().find(|context| context.name == *current)?.context.as_ref()?;
    let cluster = kubeconfig.clusters.iter_mut().find(|cluster| cluster.name == context.cluster)?.cluster.as_mut()?;
    // Without this stand-in, kube fails for an `HTTPS_PROXY` that it cannot parse, whatever `NO_PROXY` says.
    let proxy_url = cluster.proxy_url.replace("unused".to_owned()).filter(|url| !url.is_empty());
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.ok()?;
    if let Some(for_plugin) = config.auth_info.exec.as_mut().and_then(|exec| exec.cluster.as_mut()) {
        for_plugin.proxy_url.clone_from(&proxy_url);
    }
    Some((config, proxy_url))
}

/// As in kubectl, `tls` also serves for a proxy that is reached over HTTPS.
fn connector(proxy: Option<String>, server: &Uri, tls: ClientConfig) -> Result<Connector, BoxError> {
    let mut tcp = transport::tcp();
    tcp.set_connect_timeout(Some(CALL_DEADLINE));
    let Some(url) = proxy else {
        return Ok(Connector::new(tcp.map_response(MaybeHttpsStream::Http).map_err(BoxError::from)));
    };
    // The URL is not quoted, because it may hold a password.
    let matcher = Matcher::builder().all(proxy::normalised(&url)).build();
    let proxy = matcher.intercept(server).ok_or("the proxy is not an http, https or socks5 URL")?;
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
        return config.rustls_client_config().map_err(plugin_error);
    };
    let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| "client-key: it is no unencrypted PEM key")?;
    config.auth_info = Default::default();
    let mut tls = config.rustls_client_config()?;
    tls.client_auth_cert_resolver = runtime::tls::client::identity(chain, key)?;
    Ok(tls)
}

/// kube keeps an exec plugin's certificate to itself, and blames the key if it cannot parse it.
fn plugin_error(error: kube::Error) -> BoxError {
    if !error.to_string().contains("UnsupportedCertVersion") {
        return error.into();
    }
    "the exec plugin's certificate is of X.509 version 1; have it issue version 3, or use client-certificate".into()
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
