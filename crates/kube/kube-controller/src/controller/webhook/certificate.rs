//! The webhook's self-signed certificate, shared by all replicas through a Secret.
//!
//! A rotation adds the new certificate to the `caBundle` beside the old one,
//! which is served until every API server has had time to see the bundle.

use http::Uri;
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube_api::client::calls::post_params;
use kube_api::client::errors::message;
use kube_api::names::WEBHOOK;
use kube_watch::cluster::Cluster;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio_rustls::TlsAcceptor;
use tower::BoxError;

/// The Secret's key: a JSON list of [`Certificate`], newest first.
const KEY: &str = "certificates.json";
const DAY: Duration = Duration::from_secs(86_400);
const VALID_DAYS: u32 = 90;
const ROTATE_AFTER_DAYS: u32 = 30;
/// How long the old certificate is still served after a rotation.
const OVERLAP: Duration = Duration::from_secs(60);
/// How often the Secret and the `caBundle` are checked. A check also restores a bundle that a deployment tool emptied.
const CHECK_EVERY: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Certificate {
    /// Seconds since the Unix epoch.
    issued: i64,
    certificate: String,
    key: String,
    /// The name or address that it is valid for beside the Service's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    host: Option<String>,
}

impl Certificate {
    fn issue(namespace: &str, host: Option<String>) -> Result<Certificate, rcgen::Error> {
        let key = rcgen::KeyPair::generate()?;
        let now = SystemTime::now();
        let names: Vec<_> = [format!("{WEBHOOK}.{namespace}.svc")].into_iter().chain(host.clone()).collect();
        let mut params = rcgen::CertificateParams::new(names)?;
        // Backdated, because the API server's clock may be behind.
        params.not_before = (now - DAY).into();
        params.not_after = (now + DAY * VALID_DAYS).into();
        let certificate = params.self_signed(&key)?.pem();
        Ok(Certificate { issued: Timestamp::now().as_second(), certificate, key: key.serialize_pem(), host })
    }

    fn age(&self) -> Duration {
        Duration::from_secs(Timestamp::now().as_second().saturating_sub(self.issued).try_into().unwrap_or(0))
    }

    /// Whether the certificate is valid for `host`, where `None` stands for the Service's name.
    fn covers(&self, host: Option<&str>) -> bool {
        host.is_none() || self.host.as_deref() == host
    }

    fn acceptor(&self) -> Result<TlsAcceptor, BoxError> {
        let chain = vec![CertificateDer::from_pem_slice(self.certificate.as_bytes())?];
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes())?;
        let builder = rustls::ServerConfig::builder_with_provider(runtime::tls::provider().into())
            .with_safe_default_protocol_versions()?;
        Ok(Arc::new(builder.with_no_client_auth().with_single_cert(chain, key)?).into())
    }
}

/// Keeps the Secret and the `caBundle` current, and calls `serve_with` after each successful check.
pub(super) async fn maintain(cluster: &Cluster, serve_with: impl Fn(TlsAcceptor)) {
    loop {
        let pause = match sync(cluster).await {
            Ok(acceptor) => {
                serve_with(acceptor);
                CHECK_EVERY
            }
            Err(error) => {
                let error = error.downcast_ref().map_or_else(|| error.to_string(), message);
                tracing::warn!(error, "cannot update the webhook certificate");
                RETRY
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Updates the Secret and the `caBundle`, and returns the TLS acceptor. Both writes carry a resource version, so of
/// two replicas only one succeeds.
async fn sync(cluster: &Cluster) -> Result<TlsAcceptor, BoxError> {
    let configurations = Api::<MutatingWebhookConfiguration>::all(cluster.client.clone());
    let current = configurations.get_opt(WEBHOOK).await?.unwrap_or_default();
    let host = host(&current);
    let certificates = read_or_rotate(cluster, host.as_deref()).await?;

    let bundle = ByteString(certificates.iter().flat_map(|stored| stored.certificate.bytes()).collect());
    let mut wanted = current.clone();
    for webhook in wanted.webhooks.iter_mut().flatten() {
        webhook.client_config.ca_bundle = Some(bundle.clone());
    }
    if wanted != current {
        configurations.replace(WEBHOOK, &post_params(), &wanted).await?;
    }

    // The newest certificate that has been in the bundle for `OVERLAP` is served. If none fits, the newest of all is.
    let trusted = certificates.iter().find(|stored| stored.age() > OVERLAP && stored.covers(host.as_deref()));
    trusted.unwrap_or(&certificates[0]).acceptor()
}

/// Returns at least one certificate, newest first.
async fn read_or_rotate(cluster: &Cluster, host: Option<&str>) -> Result<Vec<Certificate>, BoxError> {
    let secrets = Api::<Secret>::namespaced(cluster.client.clone(), &cluster.namespace);
    let mut secret = secrets.get(WEBHOOK).await?;
    let data = secret.data.get_or_insert_default();
    let stored = data.get(KEY).and_then(|json| serde_json::from_slice(&json.0).ok());
    let mut certificates: Vec<Certificate> = stored.unwrap_or_default();
    certificates.retain(|certificate| certificate.age() < DAY * VALID_DAYS);

    let is_fresh =
        certificates.first().is_some_and(|newest| newest.age() <= DAY * ROTATE_AFTER_DAYS && newest.covers(host));
    if !is_fresh {
        // The previous certificate stays, because it is served during the overlap.
        certificates.truncate(1);
        certificates.insert(0, Certificate::issue(&cluster.namespace, host.map(str::to_owned))?);
        data.insert(KEY.to_owned(), ByteString(serde_json::to_vec(&certificates)?));
        secrets.replace(WEBHOOK, &post_params(), &secret).await?;
        tracing::info!("issued a webhook certificate");
    }
    Ok(certificates)
}

/// What the API server connects to, if that is not the Service.
fn host(configuration: &MutatingWebhookConfiguration) -> Option<String> {
    let url: Uri = configuration.webhooks.as_ref()?.first()?.client_config.url.as_ref()?.parse().ok()?;
    Some(url.host()?.trim_matches(['[', ']']).to_owned())
}
