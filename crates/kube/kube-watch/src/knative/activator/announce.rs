//! Takes the announcements of Knative's pods, which reveal a ready pod before its Endpoints do.
//!
//! A sidecar gets the activators' addresses from port 8008 of `activator-service`, and calls each with its token once
//! the app is ready. The token must name a pod of the revision's Deployment. The activator then probes the caller's
//! address, and uses it until the Endpoints list the pod or the announcement expires.

use super::objects::Objects;
use super::settings::has_our_audience;
use super::tokens::{self, Issuer};
use crate::announce::{self, Receiver};
use crate::auth::{Claimed, Rejection};
use crate::knative::Installation;
use http::HeaderMap;
use k8s_openapi::jiff::Timestamp;
use kube_api::name::Name;
use kube_api::names::ANNOUNCE_PORT;
use policy::discovery::names::is_pod_of;
use runtime::net::listen::listen;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::Status;

/// A signature does not show that the pod still exists, so only the token of a new pod counts.
const TOKEN_AGE_SECONDS_MAX: i64 = 600;
/// Pods of one revision that are announced and not yet listed.
const PODS_MAX: usize = 1000;

/// Opens the port once `config-deployment` names our audience. Returns whether it does now.
pub(super) fn start(
    installation: &Installation,
    objects: Arc<Objects>,
    bind: IpAddr,
    tasks: &mut JoinSet<()>,
) -> watch::Receiver<bool> {
    let enabled = installation.config_maps.follow("config-deployment", false, |data| Ok(has_our_audience(data)));
    let issuer = Issuer::new(installation.clients.client.clone());
    let receiver = Arc::new(OfRevisions { objects, issuer, enabled: enabled.clone() });
    tasks.spawn(async move {
        let _ = receiver.enabled.clone().wait_for(|enabled| *enabled).await;
        Rejection::describe();
        let serving = async {
            match listen((bind, ANNOUNCE_PORT).into()) {
                Ok(listener) => announce::serve_to(listener, receiver.clone()).await,
                Err(error) => tracing::error!(port = ANNOUNCE_PORT, %error, "cannot listen for announcements"),
            }
        };
        let refreshing = async {
            loop {
                receiver.issuer.fetch().await;
                tokio::time::sleep(tokens::REFRESH).await;
            }
        };
        tokio::join!(serving, refreshing);
    });
    enabled
}

struct OfRevisions {
    objects: Arc<Objects>,
    issuer: Issuer,
    enabled: watch::Receiver<bool>,
}

impl OfRevisions {
    /// The caller's name, if it is a new pod of `revision`.
    async fn pod(&self, headers: &HeaderMap, revision: &Name) -> Result<Name, Rejection> {
        let now = Timestamp::now();
        let Claimed { token, pod, issued, .. } = Claimed::read(headers, now)?;
        if now.as_second().saturating_sub(issued) > TOKEN_AGE_SECONDS_MAX {
            return Err(Rejection::Expired);
        }
        self.issuer.verify(token).await?;
        let belongs = pod.namespace == revision.namespace && is_pod_of(&pod.name, &revision.name);
        if belongs { Ok(pod) } else { Err(Rejection::WrongService) }
    }
}

#[tonic::async_trait]
impl Receiver for OfRevisions {
    async fn receive(&self, headers: &HeaderMap, peer: IpAddr, revision: Name, ready: bool) -> Result<bool, Status> {
        let pod = self.pod(headers, &revision).await.map_err(Rejection::count)?;
        let may_serve_early = self.objects.revisions.get(&revision).is_some_and(|info| info.sidecar_knows_readiness);
        // Behind a mesh's proxy the peer is loopback, which says nothing about the pod.
        if !ready || !may_serve_early || peer.is_loopback() || !*self.enabled.borrow() {
            return Ok(false);
        }
        let mut announced = self.objects.announced.lock();
        let pods = announced.entry(revision.clone()).or_default();
        let has_room = pods.len() < PODS_MAX;
        if has_room {
            pods.entry(pod.name).or_insert((peer, Instant::now()));
            self.objects.changes.add(&revision);
        }
        Ok(has_room)
    }
}
