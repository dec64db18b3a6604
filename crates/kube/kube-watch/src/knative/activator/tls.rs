//! The certificates of `system-internal-tls`, reloaded when their Secret or a trust bundle changes.

use super::settings::Network;
use http_proxy::net::tls::upstream::Roots;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube_api::cache::{Cache, Entry};
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_api::watch::Watch;
use parking_lot::RwLock;
use runtime::tls::CertifiedKey;
use runtime::tls::pem::certified_key;
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

const SECRET: &str = "routing-serving-certs";

#[derive(Default, PartialEq)]
struct RoutingSecret {
    chain: Vec<u8>,
    key: Vec<u8>,
    authority: Vec<u8>,
}

impl Entry for RoutingSecret {
    type Object = Secret;
    const FIELDS: Option<&'static str> = Some("metadata.name=routing-serving-certs");

    fn new(_: Name, secret: Secret, _: Option<&RoutingSecret>) -> RoutingSecret {
        let mut data = secret.data.unwrap_or_default();
        let [chain, key, authority] =
            ["tls.crt", "tls.key", "ca.crt"].map(|key| data.remove(key).unwrap_or_default().0);
        RoutingSecret { chain, key, authority }
    }
}

/// PEM texts of further authorities.
#[derive(PartialEq)]
struct TrustBundle(Vec<String>);

impl Entry for TrustBundle {
    type Object = ConfigMap;
    const LABELS: Option<&'static str> = Some("networking.knative.dev/trust-bundle");

    fn new(_: Name, map: ConfigMap, _: Option<&TrustBundle>) -> TrustBundle {
        TrustBundle(map.data.unwrap_or_default().into_values().collect())
    }
}

/// The last good certificates.
#[derive(Default)]
pub struct Certificates {
    /// The authorities that sign the sidecars' certificates.
    pub roots: Roots,
    own: RwLock<Option<Arc<CertifiedKey>>>,
    secrets: Cache<RoutingSecret>,
    bundles: Cache<TrustBundle>,
    changed: Notify,
}

impl Certificates {
    /// What the activator's HTTPS port presents.
    pub fn own(&self) -> Option<Arc<CertifiedKey>> {
        self.own.read().clone()
    }

    /// Starts the watches in `tasks`, and resolves once what exists is loaded.
    pub(super) async fn start(
        clients: &Clients,
        mut network: watch::Receiver<Network>,
        tasks: &mut JoinSet<()>,
    ) -> Arc<Certificates> {
        let certificates = Arc::<Certificates>::default();
        let client = &clients.watch_client;
        let namespace = clients.namespace.as_str();
        let secrets = Watch::of::<Secret>(client.clone()).in_namespace(namespace);
        let maps = Watch::of::<ConfigMap>(client.clone()).in_namespace(namespace);
        let this = certificates.clone();
        let secret = Name::new(namespace, SECRET);
        tasks.spawn(async move {
            tokio::select! {
                () = this.secrets.follow(secrets, |_, _| this.changed.notify_one()) => {}
                () = this.bundles.follow(maps, |_, _| this.changed.notify_one()) => {}
            }
        });
        tokio::join!(certificates.secrets.synced(), certificates.bundles.synced());
        let this = certificates.clone();
        this.load(&secret, network.borrow().internal_tls);
        tasks.spawn(async move {
            loop {
                tokio::select! {
                    () = this.changed.notified() => {}
                    Ok(()) = network.changed() => {}
                }
                this.load(&secret, network.borrow().internal_tls);
            }
        });
        certificates
    }

    /// Loads them even while they are not `needed`, so that they are in place when TLS is turned on.
    fn load(&self, name: &Name, needed: bool) {
        let secret = self.secrets.get(name).unwrap_or_default();
        let bundles: Vec<_> = self.bundles.names().iter().filter_map(|name| self.bundles.get(name)).collect();
        let texts = bundles.iter().flat_map(|bundle| &bundle.0).map(String::as_bytes);
        let roots = self.roots.replace(texts.chain([&secret.authority[..]]));
        let own = certified_key(&secret.chain, &secret.key).map(|pair| *self.own.write() = Some(pair));
        for (keys, result) in [("ca.crt", roots), ("tls.crt, tls.key", own)] {
            if let (true, Err(error)) = (needed, result) {
                tracing::error!(secret = %name, keys, error, "cannot load a certificate; keeping the last good one");
            }
        }
    }
}
