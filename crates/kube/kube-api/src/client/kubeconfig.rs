//! The client for the user's kubeconfig.
//!
//! kube's own connector reaches fewer clusters than kubectl. It refuses a client certificate of version 1 and many values
//! of `NO_PROXY`, applies that variable to `proxy-url`, and sends no password to a SOCKS proxy.

use super::transport::{self, CALL_DEADLINE};
use super::{kubeconfig_files, proxy};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::Uri;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder, MaybeHttpsStream};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use kube::client::{AuthError, ConfigExt};
use kube::config::{Cluster, KubeConfigOptions, Kubeconfig};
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
    let (config, proxy_url) = load().await?;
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
    transport::client_over(https, config, CALL_DEADLINE).map_err(plugin_error)
}

/// Returns the settings of the current context, and its cluster's `proxy-url`. Without a current context, it returns
/// those of a pod's service account.
async fn load() -> Result<(Config, Option<String>), BoxError> {
    let mut kubeconfig = kubeconfig_files::read_all()?;
    if kubeconfig.current_context.is_none() {
        let missing = "neither KUBECONFIG nor ~/.kube/config has a current-context, and this is no pod";
        return Ok((Config::incluster().map_err(|_| missing)?, None));
    }
    let mut proxy_url = None;
    if let Some(cluster) = current_cluster(&mut kubeconfig) {
        // Without this stand-in, kube fails for an `HTTPS_PROXY` that it cannot parse, whatever `NO_PROXY` says.
        proxy_url = cluster.proxy_url.replace("unused".to_owned());
        add_scheme(cluster);
    }
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    if config.cluster_url.scheme().is_none() {
        return Err("server: it must start with https:// or http://".into());
    }
    kubeconfig_files::prepare_token(&mut config.auth_info)?;
    if let Some(for_plugin) = config.auth_info.exec.as_mut().and_then(|exec| exec.cluster.as_mut()) {
        for_plugin.proxy_url.clone_from(&proxy_url);
    }
    Ok((config, proxy_url))
}

fn current_cluster(kubeconfig: &mut Kubeconfig) -> Option<&mut Cluster> {
    let current = kubeconfig.current_context.as_ref()?;
    let context = kubeconfig.contexts.iter().find(|context| context.name == *current)?.context.as_ref()?;
    kubeconfig.clusters.iter_mut().find(|cluster| cluster.name == context.cluster)?.cluster.as_mut()
}

/// As in kubectl, a server without a scheme speaks HTTPS if its cluster has settings for that. kubectl takes any other
/// for plain HTTP, which is refused here, so that no token travels unencrypted by mistake.
fn add_scheme(cluster: &mut Cluster) {
    let has_tls = cluster.certificate_authority.is_some()
        || cluster.certificate_authority_data.is_some()
        || cluster.insecure_skip_tls_verify == Some(true);
    if let Some(server) = cluster.server.as_mut().filter(|server| has_tls && !server.contains("://")) {
        server.insert_str(0, "https://");
    }
}

/// As in kubectl, `tls` also serves for a proxy that is reached over HTTPS.
fn connector(proxy: Option<String>, server: &Uri, tls: ClientConfig) -> Result<Connector, BoxError> {
    let mut tcp = transport::tcp();
    tcp.set_connect_timeout(Some(CALL_DEADLINE));
    let Some(url) = proxy else {
        return Ok(Connector::new(tcp.map_response(MaybeHttpsStream::Http).map_err(BoxError::from)));
    };
    // The URL is not quoted, because it may hold a password.
    let matcher = Matcher::builder().all(proxy::normalised(&url)).build_lossy();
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

/// Rewords kube's errors about an exec plugin, which quote its arguments, its variables and its output.
fn plugin_error(error: kube::Error) -> BoxError {
    match &error {
        kube::Error::Auth(AuthError::AuthExecRun { out, .. }) => {
            format!("the exec plugin failed ({}): {}", out.status, String::from_utf8_lossy(&out.stderr).trim()).into()
        }
        kube::Error::Auth(AuthError::AuthExecParse(_)) => "the exec plugin's output is not an ExecCredential".into(),
        // kube keeps the plugin's certificate to itself, and blames the key if it cannot parse it.
        _ if error.to_string().contains("UnsupportedCertVersion") => {
            "the exec plugin's certificate is of X.509 version 1; have it issue version 3, or use client-certificate"
                .into()
        }
        _ => error.into(),
    }
}

/// Reads a field of the user that is either `FIELD-data` in base64, or the path `FIELD`.
fn pem(user: &Value, field: &str) -> Result<Option<Vec<u8>>, String> {
    let text = |name: &str| user[name].as_str().filter(|text| !text.is_empty());
    if let Some(data) = text(&format!("{field}-data")) {
        let data = data.replace(char::is_whitespace, "");
        return BASE64_STANDARD.decode(data).map(Some).map_err(|_| format!("{field}-data: it is not base64"));
    }
    let read = |path: &str| input::read_text(path.as_ref(), 1).map_err(|error| format!("{field}: {path}: {error}"));
    text(field).map(|path| read(path).map(String::into_bytes)).transpose()
}
