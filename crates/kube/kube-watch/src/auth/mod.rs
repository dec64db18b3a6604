//! Identifies a calling pod by its bound service account token.
//!
//! The API server reviews each token once. The result is cached until the token
//! expires, so known callers are still accepted while the server is down.

mod reviews;

use crate::cluster::Cluster;
use crate::cluster::pod::PodInfo;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dashmap::DashMap;
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use k8s_openapi::jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Client};
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names;
use model::revision::RevisionId;
use reviews::Reviews;
use ring::digest::{Digest, SHA256, digest};
use serde::Deserialize;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tonic::Status;

/// Rejected tokens, by `reason`: `missing`, `expired`, `audience`, `invalid`, `wrong_service`, `unavailable`.
const REJECTIONS: &str = "zeroscale_auth_rejections_total";
/// How often tokens of deleted pods are dropped.
const SWEEP: Duration = Duration::from_secs(60);

/// Why a caller is not believed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// There is no bearer token.
    Missing,
    Expired,
    Audience,
    /// The token is malformed, forged, or not bound to an existing pod.
    Invalid,
    /// The pod does not belong to the service that it speaks for.
    WrongService,
    /// The token cannot be reviewed now.
    Unavailable,
}

impl Rejection {
    const LABELS: [&str; 6] = ["missing", "expired", "audience", "invalid", "wrong_service", "unavailable"];

    pub(crate) fn describe() {
        metrics::describe_counter!(REJECTIONS, "Stats and announcements whose token was not accepted.");
        for label in Rejection::LABELS {
            metrics::counter!(REJECTIONS, "reason" => label).increment(0);
        }
    }

    /// Counts the rejection and returns the caller's status.
    pub fn count(self) -> Status {
        let label = Rejection::LABELS[self as usize];
        metrics::counter!(REJECTIONS, "reason" => label).increment(1);
        let message = format!("token rejected: {label}");
        match self {
            Rejection::WrongService => Status::permission_denied(message),
            Rejection::Unavailable => Status::unavailable(message),
            _ => Status::unauthenticated(message),
        }
    }
}

/// A pod that has proved who it is.
pub struct Caller {
    pub(crate) pod: Arc<PodInfo>,
    pub(crate) cluster: Arc<Cluster>,
}

impl Caller {
    pub fn name(&self) -> &str {
        &self.pod.name.name
    }

    /// Activators report for every service.
    pub fn is_activator(&self) -> bool {
        self.cluster.runs_as(&self.pod, names::ACTIVATOR)
    }

    /// Whether the pod is one of that ScaledService's.
    pub fn belongs_to(&self, service: &RevisionId) -> bool {
        self.cluster.scaled.get(service).is_some_and(|scaled| scaled.owns(&self.pod))
    }

    /// Records that the pod has reported, which shows that it is alive and that we are not cut off.
    pub fn note_report(&self) {
        self.cluster.heard.insert(self.pod.name.clone(), Instant::now());
    }
}

pub struct Authenticator {
    pub(crate) cluster: Arc<Cluster>,
    /// The digest of each pod's last reviewed token.
    verified: Arc<DashMap<Name, Digest>>,
    reviews: Reviews,
}

#[derive(Deserialize)]
struct Claims {
    aud: Vec<String>,
    exp: i64,
    #[serde(default)]
    iat: i64,
    #[serde(rename = "kubernetes.io")]
    bound: BoundTo,
}

#[derive(Deserialize)]
struct BoundTo {
    namespace: String,
    pod: Option<PodClaim>,
}

#[derive(Deserialize)]
struct PodClaim {
    name: String,
    uid: String,
}

impl Authenticator {
    /// Starts its upkeep in `tasks`.
    pub fn start(cluster: Arc<Cluster>, tasks: &mut JoinSet<()>) -> Arc<Authenticator> {
        Rejection::describe();
        let new = Arc::new(Authenticator { cluster, verified: Arc::default(), reviews: Reviews::new() });
        let this = new.clone();
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(SWEEP).await;
                this.verified.retain(|pod, _| this.cluster.pods.get(pod).is_some());
                this.cluster.heard.retain(|_, at| at.elapsed() < SWEEP);
                this.reviews.forget_idle();
            }
        });
        new
    }

    /// Whether the address is that of an activator or of a pod with a sidecar.
    pub fn expects(&self, address: IpAddr) -> bool {
        !self.cluster.pods.find(Key::new(address.to_canonical())).is_empty()
    }

    /// The pod that the `authorization` header proves. A bad token delays only the calls from `peer`.
    ///
    /// # Errors
    /// The status to respond with. The rejection has been counted.
    pub async fn verify_from(&self, headers: &http::HeaderMap, peer: IpAddr) -> Result<Caller, Status> {
        let pod = self.pod(headers, peer.to_canonical()).await.map_err(Rejection::count)?;
        Ok(Caller { pod, cluster: self.cluster.clone() })
    }

    /// The claims are read before the review, so that a token that cannot pass
    /// costs the API server nothing.
    async fn pod(&self, headers: &http::HeaderMap, peer: IpAddr) -> Result<Arc<PodInfo>, Rejection> {
        let claimed = Claimed::read(headers, Timestamp::now())?;
        self.cluster.synced().await;
        let pod = self.cluster.pods.get(&claimed.pod).filter(|pod| pod.uid == claimed.uid).ok_or(Rejection::Invalid)?;
        let digest = digest(&SHA256, claimed.token.as_bytes());
        if self.is_verified(&pod, digest) {
            return Ok(pod);
        }
        let is_activator = pod.ips.contains(&peer) && self.cluster.runs_as(&pod, names::ACTIVATOR);
        let turn = self.reviews.turn(peer, is_activator).await.ok_or(Rejection::Unavailable)?;
        // The review for an earlier call may have ended during the wait.
        if self.is_verified(&pod, digest) {
            turn.passed();
            return Ok(pod);
        }
        let review = review(self.cluster.client.clone(), claimed.token.to_owned(), claimed.uid);
        let verified = self.verified.clone();
        let name = pod.name.clone();
        turn.run(async move {
            review.await?;
            verified.insert(name, digest);
            Ok(())
        })
        .await?;
        Ok(pod)
    }

    fn is_verified(&self, pod: &PodInfo, digest: Digest) -> bool {
        self.verified.get(&pod.name).is_some_and(|known| known.as_ref() == digest.as_ref())
    }
}

/// Asks the API server whether the token is that of the pod with this UID.
async fn review(client: Client, token: String, uid: String) -> Result<(), Rejection> {
    let spec = TokenReviewSpec { token: Some(token), audiences: Some(vec![names::AUDIENCE.to_owned()]) };
    let request = TokenReview { spec, ..TokenReview::default() };
    let review = Api::all(client).create(&PostParams::default(), &request).await;
    let status = review.map_err(|_| Rejection::Unavailable)?.status.unwrap_or_default();
    let extra = status.user.and_then(|user| user.extra).unwrap_or_default();
    let passed = status.authenticated == Some(true)
        && status.audiences == request.spec.audiences
        && extra.get("authentication.kubernetes.io/pod-uid").is_some_and(|uids| uids.contains(&uid));
    if passed { Ok(()) } else { Err(Rejection::Invalid) }
}

/// What a token says of itself. Its signature has not been checked.
pub(crate) struct Claimed<'h> {
    pub(crate) token: &'h str,
    pub(crate) pod: Name,
    uid: String,
    /// In seconds since the epoch.
    pub(crate) issued: i64,
}

impl Claimed<'_> {
    /// Reads the bearer token, which must be unexpired, for our audience and bound to a pod.
    pub(crate) fn read(headers: &http::HeaderMap, now: Timestamp) -> Result<Claimed<'_>, Rejection> {
        let header = headers.get(http::header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let token = header.and_then(|value| value.strip_prefix("Bearer ")).ok_or(Rejection::Missing)?;
        let claims = claims(token).ok_or(Rejection::Invalid)?;
        if claims.exp <= now.as_second() {
            return Err(Rejection::Expired);
        }
        if !claims.aud.iter().any(|audience| audience == names::AUDIENCE) {
            return Err(Rejection::Audience);
        }
        let PodClaim { name, uid } = claims.bound.pod.ok_or(Rejection::Invalid)?;
        Ok(Claimed { token, pod: Name::new(claims.bound.namespace, name), uid, issued: claims.iat })
    }
}

fn claims(token: &str) -> Option<Claims> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}
