//! Authenticates reporters and restricts the revisions that they may report.

use super::codec::Stats;
#[cfg(feature = "kube")]
use kube_watch::auth::{Authenticator, Caller, Rejection};
use std::net::IpAddr;
#[cfg(feature = "kube")]
use std::sync::Arc;
use tonic::Status;

/// The size limit of a pod's message, which holds only a single stat.
#[cfg(feature = "kube")]
const POD_MESSAGE_BYTES_MAX: usize = 4096;

/// The clients that may report stats.
pub enum Access {
    /// Any client that reaches the port.
    Open,
    /// Clients with a valid token. An activator may report for all services. A pod may report only its own load,
    /// for its own service.
    #[cfg(feature = "kube")]
    Tokens(Arc<Authenticator>),
}

/// The stats that an authorized call may report.
#[derive(Clone)]
pub(super) enum Scope {
    /// Any stats, because access is open.
    All,
    /// Any stats, because the caller is an activator.
    #[cfg(feature = "kube")]
    Activator(Arc<Caller>),
    /// Only the stats of the calling pod.
    #[cfg(feature = "kube")]
    Pod(Arc<Caller>),
}

#[cfg_attr(not(feature = "kube"), allow(unused_variables, reason = "open access checks nothing"))]
impl Access {
    /// Returns whether the platform knows a reporter at this address.
    pub(super) fn expects(&self, peer: IpAddr) -> bool {
        match self {
            Access::Open => false,
            #[cfg(feature = "kube")]
            Access::Tokens(authenticator) => authenticator.expects(peer),
        }
    }

    /// Verifies the caller's token, if one is required, and returns what the call may report.
    pub(super) async fn authorize(
        &self,
        headers: &http::HeaderMap,
        peer: IpAddr,
        is_stream: bool,
    ) -> Result<Scope, Status> {
        match self {
            Access::Open => Ok(Scope::All),
            #[cfg(feature = "kube")]
            Access::Tokens(authenticator) => {
                let caller = authenticator.verify_from(headers, peer).await?;
                if caller.is_activator() {
                    return Ok(Scope::Activator(Arc::new(caller)));
                }
                // Only activators may open streams, so that sidecars cannot use up the stream limit.
                if is_stream {
                    return Err(Rejection::WrongService.count());
                }
                Ok(Scope::Pod(Arc::new(caller)))
            }
        }
    }
}

#[cfg_attr(not(feature = "kube"), allow(unused_variables, reason = "open access checks nothing"))]
impl Scope {
    /// Records that the caller has reported, and checks that it may report these stats.
    pub(super) fn check(&self, stats: &Stats) -> Result<(), Status> {
        match self {
            Scope::All => Ok(()),
            #[cfg(feature = "kube")]
            Scope::Activator(activator) => {
                activator.note_report();
                Ok(())
            }
            #[cfg(feature = "kube")]
            Scope::Pod(pod) => {
                pod.note_report();
                if are_from_pod(stats, pod) { Ok(()) } else { Err(Rejection::WrongService.count()) }
            }
        }
    }

    /// Returns the size limit of the caller's messages, given the server's `limit`.
    pub(super) fn message_bytes_max(&self, limit: usize) -> usize {
        match self {
            #[cfg(feature = "kube")]
            Scope::Pod(_) => limit.min(POD_MESSAGE_BYTES_MAX),
            _ => limit,
        }
    }
}

/// Returns whether every stat names `pod` and its service.
#[cfg(feature = "kube")]
fn are_from_pod(stats: &Stats, pod: &Caller) -> bool {
    let Stats::List(stats) = stats else { return false };
    stats.iter().all(|(service, stat)| pod.belongs_to(service) && *stat.pod_name == *pod.name())
}
