//! Competes for the buckets' Leases, by the rules of `knative::lease`.
//!
//! `kube-lease-manager` cannot share a Lease with client-go: it takes a released Lease for a held
//! one, and writes without a resource version.

use super::{Config, address};
use crate::cluster::Name;
use crate::cluster::cache::{Cache, Entry, RETRY};
use crate::cluster::clients::Clients;
use crate::cluster::errors::message;
use crate::controller::{code, post_params};
use futures::future::join_all;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use knative::bucket::PORT;
use knative::config::ElectionConfig;
use knative::lease::{Claim, Observed, claim};
use kube::Api;
use kube::api::ObjectMeta;
use policy::own;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

const BUCKETS: &str = "zeroscale_autoscaler_buckets";

/// The holder of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// It has none, or that is not known.
    Nobody,
    /// This replica.
    Here,
    /// Another replica, as `HOST:PORT` of its pod and then of the bucket's Service.
    At([String; 2]),
}

/// Every bucket, by name.
pub type Buckets = BTreeMap<Arc<str>, Holder>;

/// The watch only signals that a Lease has changed hands, so a released one is taken at once.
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
    identity: String,
    ip: IpAddr,
    config: ElectionConfig,
    buckets: watch::Sender<Buckets>,
}

/// A Lease's last seen content, and when it was first seen.
type LastSeen = Option<(LeaseSpec, Instant)>;

impl Election {
    pub(super) fn new(clients: Clients, replica: &Config, config: ElectionConfig) -> Election {
        metrics::describe_gauge!(BUCKETS, "Knative buckets whose Lease this replica holds.");
        metrics::gauge!(BUCKETS).set(0);
        let buckets = own::bucket_names(config.buckets).into_iter().map(|bucket| (bucket.into(), Holder::Nobody));
        Election {
            clients,
            identity: own::Holder { pod: &replica.pod, ip: &replica.ip.to_string() }.identity(),
            ip: replica.ip,
            config,
            buckets: watch::Sender::new(buckets.collect()),
        }
    }

    pub(super) fn buckets(&self) -> watch::Receiver<Buckets> {
        self.buckets.subscribe()
    }

    /// Runs until it is dropped.
    pub(super) async fn campaign(&self) {
        let signals: BTreeMap<Arc<str>, Notify> =
            self.buckets.borrow().keys().map(|bucket| (bucket.clone(), Notify::new())).collect();
        let (holders, clients) = (Cache::<HolderIdentity>::default(), &self.clients);
        let api = Api::namespaced(clients.watch_client.clone(), &clients.namespace);
        tokio::select! {
            () = holders.follow(api, "Lease", |name, _| signals.get(&name.name).into_iter().for_each(Notify::notify_one)) => {}
            _ = join_all(signals.iter().map(|(bucket, signal)| self.compete(bucket, signal))) => {}
            _ = join_all(signals.keys().map(|bucket| self.publish_address(bucket))) => {}
        }
    }

    async fn compete(&self, bucket: &str, changed_hands: &Notify) {
        let ElectionConfig { renew_deadline, retry_period, .. } = self.config;
        let mut last_seen = None;
        // Until when this replica may act as the holder without another renewal.
        let mut valid_until: Option<Instant> = None;
        loop {
            let began = Instant::now();
            let deadline = valid_until.unwrap_or(began + renew_deadline);
            let pause = match timeout_at(deadline, self.attempt(bucket, &mut last_seen)).await {
                Ok(Ok((holder, pause))) => {
                    valid_until = (holder == Holder::Here).then(|| began + renew_deadline);
                    self.set(bucket, holder);
                    pause
                }
                // Another replica was faster.
                Ok(Err(error)) if code(&error) == Some(409) => RETRY,
                Ok(Err(error)) => {
                    tracing::warn!(bucket, error = message(&error), "cannot read or write the Lease");
                    RETRY
                }
                Err(_) => Duration::ZERO,
            };
            if valid_until.take_if(|until| *until <= Instant::now()).is_some() {
                tracing::warn!(bucket, "the Lease was not renewed within renew-deadline");
                self.set(bucket, Holder::Nobody);
            }
            let remaining = valid_until.map_or(pause, |until| until.duration_since(Instant::now()));
            let _ = timeout(pause.min(remaining).min(retry_period), changed_hands.notified()).await;
        }
    }

    /// Acquires or renews the Lease if it may. Returns the holder, and the longest pause after that.
    async fn attempt(&self, bucket: &str, last_seen: &mut LastSeen) -> kube::Result<(Holder, Duration)> {
        let found = self.api().get_opt(bucket).await?;
        let exists = found.is_some();
        let new = || ObjectMeta { name: Some(bucket.to_owned()), ..ObjectMeta::default() };
        let mut lease = found.unwrap_or_else(|| Lease { metadata: new(), spec: None });
        let spec = lease.spec.get_or_insert_default();
        last_seen.take_if(|(seen, _)| *seen != *spec);
        let (_, since) = last_seen.get_or_insert_with(|| (spec.clone(), Instant::now()));
        let observed = Observed {
            holder: spec.holder_identity.as_deref().unwrap_or_default(),
            duration: Duration::from_secs(spec.lease_duration_seconds.unwrap_or(0).try_into().unwrap_or(0)),
            unchanged_for: since.elapsed(),
        };
        let now = Some(MicroTime(Timestamp::now()));
        match claim(&observed, &self.identity) {
            Claim::Wait(remaining) => return Ok((self.holder_at(bucket, observed.holder), remaining)),
            Claim::Renew => {}
            Claim::Acquire => {
                spec.holder_identity = Some(self.identity.clone());
                spec.acquire_time = now.clone();
                spec.lease_transitions = Some(spec.lease_transitions.map_or(0, |count| count.saturating_add(1)));
            }
        }
        spec.renew_time = now;
        spec.lease_duration_seconds = Some(self.config.lease_duration.as_secs_f64().ceil() as i32);
        if exists {
            self.api().replace(bucket, &post_params(), &lease).await?;
        } else {
            self.api().create(&post_params(), &lease).await?;
        }
        Ok((Holder::Here, self.config.retry_period))
    }

    fn holder_at(&self, bucket: &str, identity: &str) -> Holder {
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
        let (mut buckets, mut published) = (self.buckets(), false);
        loop {
            if buckets.borrow_and_update().get(bucket) != Some(&Holder::Here) {
                published = false;
            } else if !published {
                if let Err(error) = address::publish(&self.clients, bucket, self.ip).await {
                    tracing::warn!(bucket, error = message(&error), "cannot publish the bucket's address; retrying");
                    sleep(self.config.retry_period).await;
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
        join_all(buckets.iter().map(|bucket| self.release(bucket))).await;
    }

    async fn release(&self, bucket: &str) {
        let mut result = self.try_release(bucket).await;
        // A renewal that was cut off may still have reached the API server.
        if result.as_ref().is_err_and(|error| code(error) == Some(409)) {
            result = self.try_release(bucket).await;
        }
        if let Err(error) = result {
            tracing::warn!(bucket, error = message(&error), "cannot release the Lease; it will expire");
        }
    }

    async fn try_release(&self, bucket: &str) -> kube::Result<()> {
        let Some(mut lease) = self.api().get_opt(bucket).await? else { return Ok(()) };
        let spec = lease.spec.get_or_insert_default();
        // A free Lease is written too, so that an acquisition that was cut off gets a conflict.
        if spec.holder_identity.as_ref().is_none_or(|holder| holder.is_empty() || *holder == self.identity) {
            (spec.holder_identity, spec.lease_duration_seconds) = (Some(String::new()), Some(1));
            spec.renew_time = Some(MicroTime(Timestamp::now()));
            self.api().replace(bucket, &post_params(), &lease).await?;
        }
        Ok(())
    }

    fn api(&self) -> Api<Lease> {
        Api::namespaced(self.clients.client.clone(), &self.clients.namespace)
    }
}
