//! Authenticates reporters and restricts the revisions that they may report.

use super::codec::Stats;
#[cfg(feature = "kube")]
use kube_watch::auth::{Authenticator, Caller, Rejection};
use std::net::IpAddr;
#[cfg(feature = "kube")]
use std::sync::Arc;
use tonic::Status;

/// Who may report.
#[non_exhaustive]
pub enum Access {
    /// Any client that reaches the port.
    Open,
    /// Activators for all services, and a pod for itself in its own service.
    #[cfg(feature = "kube")]
    Tokens(Arc<Authenticator>),
}

/// What one call may report.
#[derive(Clone)]
pub(super) enum Scope {
    All,
    #[cfg(feature = "kube")]
    Activator(Arc<Caller>),
    #[cfg(feature = "kube")]
    Pod(Arc<Caller>),
}

#[cfg_attr(not(feature = "kube"), allow(unused_variables, reason = "open access checks nothing"))]
impl Access {
    /// Whether the platform knows a reporter at this address.
    pub(super) fn expects(&self, peer: IpAddr) -> bool {
        match self {
            Access::Open => false,
            #[cfg(feature = "kube")]
            Access::Tokens(authenticator) => authenticator.expects(peer),
        }
    }

    /// Streams are for activators alone, so that sidecars cannot use them up.
    pub(super) async fn authorize(
        &self,
        headers: &http::HeaderMap,
        peer: IpAddr,
        is_stream: bool,
    ) -> Result<Scope, Status> {
        match self {
            Access::Open => Ok(Scope::All),
            #[cfg(feature = "kube")]
            Access::Tokens(authenticator) => match authenticator.verify_from(headers, peer).await? {
                caller if caller.is_activator() => Ok(Scope::Activator(Arc::new(caller))),
                _ if is_stream => Err(Rejection::WrongService.count()),
                caller => Ok(Scope::Pod(Arc::new(caller))),
            },
        }
    }
}

impl Scope {
    pub(super) fn check(&self, stats: &Stats) -> Result<(), Status> {
        #[cfg(feature = "kube")]
        if let Scope::Activator(caller) | Scope::Pod(caller) = self {
            caller.note_report();
        }
        match (self, stats) {
            (Scope::All, _) => Ok(()),
            #[cfg(feature = "kube")]
            (Scope::Activator(_), _) => Ok(()),
            #[cfg(feature = "kube")]
            (Scope::Pod(pod), Stats::Each(all))
                if all.iter().all(|(service, stat)| pod.belongs_to(service) && *stat.pod_name == *pod.name()) =>
            {
                Ok(())
            }
            #[cfg(feature = "kube")]
            (Scope::Pod(_), _) => Err(Rejection::WrongService.count()),
        }
    }

    /// The largest message. A pod sends a single stat.
    pub(super) fn message_bytes(&self, limit: usize) -> usize {
        match self {
            #[cfg(feature = "kube")]
            Scope::Pod(_) => limit.min(4096),
            _ => limit,
        }
    }
}
