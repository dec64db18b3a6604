//! The activator's end of `zeroscale.v1.Readiness`.

use crate::auth::{Authenticator, Rejection};
use dashmap::DashMap;
use futures::future::BoxFuture;
use generated::readiness_server::{Readiness, ReadinessServer};
use http::HeaderMap;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use kube_api::name::Name;
use proto::readiness::{AnnounceReply, Announcement};
use runtime::net::accept::{self, Limits};
use runtime::shutdown::Shutdown;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tonic::{Request, Response, Status};
use tower::ServiceBuilder;
use tower::limit::GlobalConcurrencyLimitLayer;

#[allow(unreachable_pub, reason = "generated code")]
mod generated {
    include!("generated/readiness.rs");
}

/// Readiness announcements that arrived before the API server reported the pod as ready.
const ACCEPTED: &str = "zeroscale_activator_announcements_total";
/// How long an announcement counts unless the API confirms it.
pub(crate) const VALID_FOR: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Calls at a time, in all and on one connection.
const CALLS_MAX: usize = 512;
const STREAMS_MAX: u32 = 2;
/// Calls are short, so a fixed lifetime covers every way to stall.
const LIMITS: Limits = Limits { connections: 1024, per_peer: 8, lifetime: Duration::from_secs(30) };
/// A message holds two names.
const MESSAGE_BYTES_MAX: usize = 1024;

/// Recent announcements, by pod UID.
#[derive(Default)]
pub struct Announcements(DashMap<String, (IpAddr, Instant)>);

impl Announcements {
    pub(crate) fn address_of(&self, uid: &str) -> Option<IpAddr> {
        let (address, at) = *self.0.get(uid)?;
        (at.elapsed() < VALID_FOR).then_some(address)
    }

    fn add(&self, uid: String, address: IpAddr) {
        self.0.retain(|_, (_, at)| at.elapsed() < VALID_FOR);
        self.0.insert(uid, (address, Instant::now()));
    }
}

/// How a platform checks and records announcements.
#[tonic::async_trait]
pub(crate) trait Receiver: Send + Sync + 'static {
    /// Checks that the caller is a pod of `service`. Returns whether its readiness was recorded.
    async fn receive(&self, headers: &HeaderMap, peer: IpAddr, service: Name, ready: bool) -> Result<bool, Status>;
}

struct OfScaledServices {
    authenticator: Arc<Authenticator>,
    announcements: Arc<Announcements>,
}

#[tonic::async_trait]
impl Receiver for OfScaledServices {
    async fn receive(&self, headers: &HeaderMap, peer: IpAddr, service: Name, ready: bool) -> Result<bool, Status> {
        let caller = self.authenticator.verify_from(headers, peer).await?;
        if !caller.belongs_to(&service) {
            return Err(Rejection::WrongService.count());
        }
        let counts = ready && caller.pod.may_serve_early();
        if counts {
            self.announcements.add(caller.pod.uid.clone(), peer);
            self.authenticator.cluster.notify(&service);
        }
        Ok(counts)
    }
}

/// The calls of one connection.
struct Handler {
    peer: IpAddr,
    receiver: Arc<dyn Receiver>,
}

#[tonic::async_trait]
impl Readiness for Handler {
    async fn announce(&self, request: Request<Announcement>) -> Result<Response<AnnounceReply>, Status> {
        let (metadata, _, Announcement { namespace, name, ready }) = request.into_parts();
        if self.receiver.receive(&metadata.into_headers(), self.peer, Name::new(namespace, name), ready).await? {
            metrics::counter!(ACCEPTED).increment(1);
        }
        Ok(Response::new(AnnounceReply {}))
    }
}

/// Takes announcements until it is dropped.
pub fn serve(
    listener: TcpListener,
    authenticator: Arc<Authenticator>,
    announcements: Arc<Announcements>,
) -> impl Future<Output = ()> {
    let serving: BoxFuture<'static, ()> = Box::pin(async move {
        serve_to(listener, Arc::new(OfScaledServices { authenticator, announcements })).await;
    });
    serving
}

pub(crate) async fn serve_to(listener: TcpListener, receiver: Arc<dyn Receiver>) {
    metrics::describe_counter!(ACCEPTED, "Pods that announced their readiness before the API server reported it.");
    metrics::counter!(ACCEPTED).increment(0);
    let layers =
        ServiceBuilder::new().load_shed().layer(GlobalConcurrencyLimitLayer::new(CALLS_MAX)).timeout(CALL_TIMEOUT);
    accept::serve(listener, LIMITS, &Shutdown::new(), |stream, peer| {
        let handler = Handler { peer: peer.ip().to_canonical(), receiver: receiver.clone() };
        let service = layers.service(ReadinessServer::new(handler).max_decoding_message_size(MESSAGE_BYTES_MAX));
        http2::Builder::new(TokioExecutor::new())
            .max_concurrent_streams(STREAMS_MAX)
            .serve_connection(TokioIo::new(stream), TowerToHyperService::new(service))
    })
    .await;
}
