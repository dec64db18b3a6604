//! Competes for the buckets' Leases, and tracks the holder of each.

use super::{Config, address};
use crate::lease::Candidate;
use futures::future::join_all;
use k8s_openapi::api::coordination::v1::Lease;
use knative::bucket::PORT;
use knative::config::ElectionConfig;
use kube::Api;
use kube_api::cache::{Cache, Entry};
use kube_api::client::Clients;
use kube_api::client::errors::message;
use kube_api::name::Name;
use kube_api::watch::Watch;
use policy::sharding::own;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

/// Under Knative, the buckets that this replica holds.
const BUCKETS: &str = "zeroscale_autoscaler_buckets";

/// The holder of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The bucket has no holder, or its holder is not known.
    Nobody,
    /// This replica.
    Here,
    /// Another replica, with two addresses as `HOST:PORT`: first its pod's, and then that of the bucket's Service.
    At([String; 2]),
}

/// Every bucket, by name.
pub type Buckets = BTreeMap<Arc<str>, Holder>;

/// The cached part of a Lease. It serves only to notice a change of holder, so that a released Lease is taken at once.
#[derive(PartialEq)]
struct HolderIdentity(Option<String>);

impl Entry for HolderIdentity {
    type Object = Lease;

    fn new(_: Name, lease: Lease, _: Option<&HolderIdentity>) -> HolderIdentity {
        HolderIdentity(lease.spec.and_then(|spec| spec.holder_identity))
    }
}

pub(super) struct Election {
    clients: Clients,
    candidate: Candidate,
    ip: IpAddr,
    buckets: watch::Sender<Buckets>,
}

impl Election {
    pub(super) fn new(clients: Clients, replica: &Config, config: ElectionConfig) -> Election {
        metrics::describe_gauge!(BUCKETS, "Knative buckets whose Lease this replica holds.");
        metrics::gauge!(BUCKETS).set(0);
        let buckets = own::bucket_names(config.buckets).into_iter().map(|bucket| (bucket.into(), Holder::Nobody));
        let candidate = Candidate {
            api: Api::namespaced(clients.client.clone(), &clients.namespace),
            identity: own::Holder { pod: &replica.pod, ip: &replica.ip.to_string() }.identity(),
            config,
            vacant: Some(String::new()),
        };
        Election { clients, candidate, ip: replica.ip, buckets: watch::Sender::new(buckets.collect()) }
    }

    pub(super) fn buckets(&self) -> watch::Receiver<Buckets> {
        self.buckets.subscribe()
    }

    /// Competes for every bucket, and publishes this replica's address for those that it wins. Runs until dropped.
    pub(super) async fn campaign(&self) {
        let signals: BTreeMap<Arc<str>, Notify> =
            self.buckets.borrow().keys().map(|bucket| (bucket.clone(), Notify::new())).collect();
        let holders = Cache::<HolderIdentity>::default();
        let clients = &self.clients;
        let leases = Watch::of::<Lease>(clients.watch_client.clone()).in_namespace(&clients.namespace);
        let watching = holders.follow(leases, |name, _| {
            if let Some(signal) = signals.get(&name.name) {
                signal.notify_one();
            }
        });
        tokio::select! {
            () = watching => {}
            _ = join_all(signals.iter().map(|(bucket, signal)| self.compete(bucket, signal))) => {}
            _ = join_all(signals.keys().map(|bucket| self.publish_address(bucket))) => {}
        }
    }

    async fn compete(&self, bucket: &str, changed_hands: &Notify) {
        let report = |identity: Option<&str>| {
            self.set(bucket, identity.map_or(Holder::Nobody, |identity| self.holder(bucket, identity)));
        };
        self.candidate.compete(bucket, changed_hands, report).await;
    }

    fn holder(&self, bucket: &str, identity: &str) -> Holder {
        if identity == self.candidate.identity {
            return Holder::Here;
        }
        let Some(ip) = own::Holder::parse(identity).and_then(|holder| holder.ip.parse::<IpAddr>().ok()) else {
            return Holder::Nobody;
        };
        Holder::At([SocketAddr::new(ip, PORT).to_string(), format!("{bucket}.{}.svc:{PORT}", self.clients.namespace)])
    }

    fn set(&self, bucket: &str, holder: Holder) {
        self.buckets.send_if_modified(|buckets| {
            let Some(known) = buckets.get_mut(bucket).filter(|known| **known != holder) else { return false };
            tracing::info!(bucket, ?holder, "the bucket's holder changed");
            *known = holder;
            metrics::gauge!(BUCKETS).set(buckets.values().filter(|holder| **holder == Holder::Here).count() as f64);
            true
        });
    }

    /// Points the bucket's Service here after each acquisition. Failures do not delay renewals.
    async fn publish_address(&self, bucket: &str) {
        let mut buckets = self.buckets();
        let mut published = false;
        loop {
            if buckets.borrow_and_update().get(bucket) != Some(&Holder::Here) {
                published = false;
            } else if !published {
                if let Err(error) = address::publish(&self.clients, bucket, self.ip).await {
                    tracing::warn!(bucket, error = message(&error), "cannot publish the bucket's address; retrying");
                    sleep(self.candidate.config.retry_period).await;
                    continue;
                }
                published = true;
            }
            let _ = buckets.changed().await;
        }
    }

    /// Releases this replica's Leases, so that the next holder need not wait for them to expire.
    pub(super) async fn resign(&self) {
        let buckets: Vec<Arc<str>> = self.buckets.borrow().keys().cloned().collect();
        join_all(buckets.iter().map(|bucket| self.candidate.release(bucket))).await;
    }
}
