//! What the activator knows about a pod: which sidecar it has, and how many times in a row it has failed.

use http_proxy::message::fields::Fields;
use http_proxy::message::headers;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use policy::admission::eject::FailureKind;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

#[derive(Debug)]
pub(crate) struct Condition {
    /// The number of failures since the pod's last response.
    failures: AtomicU32,
    /// Whether the sidecar is known to be Zeroscale's, rather than Knative's.
    has_zeroscale_sidecar: AtomicBool,
    endpoint: Endpoint,
}

/// What listens at a pod's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Endpoint {
    Sidecar,
    /// The app itself, without a sidecar.
    App,
    /// A Service, which leads to the sidecars of many pods.
    ClusterIp,
}

impl Condition {
    /// Returns the initial state of a pod that is known to have Zeroscale's sidecar.
    pub(crate) fn with_zeroscale_sidecar() -> Condition {
        Condition { has_zeroscale_sidecar: AtomicBool::new(true), ..Condition::new(Endpoint::Sidecar) }
    }

    /// Returns the initial state of a pod whose sidecar a probe has yet to identify.
    pub(crate) fn with_unknown_sidecar() -> Condition {
        Condition::new(Endpoint::Sidecar)
    }

    /// Returns the initial state of a pod whose app gets the requests directly.
    pub(crate) fn without_sidecar() -> Condition {
        Condition::new(Endpoint::App)
    }

    /// Returns the initial state of a cluster IP that stands for all of a revision's pods.
    pub(crate) fn for_cluster_ip() -> Condition {
        Condition::new(Endpoint::ClusterIp)
    }

    fn new(endpoint: Endpoint) -> Condition {
        Condition { failures: AtomicU32::new(0), has_zeroscale_sidecar: AtomicBool::new(false), endpoint }
    }

    /// Returns whether the pod has any sidecar. Only a sidecar responds to probes and restores the `Host` header.
    pub(crate) fn has_sidecar(&self) -> bool {
        self.endpoint != Endpoint::App
    }

    /// Returns whether the pod has Zeroscale's sidecar, which alone understands offers.
    pub(crate) fn has_zeroscale_sidecar(&self) -> bool {
        self.has_zeroscale_sidecar.load(Ordering::Relaxed)
    }

    /// Returns whether the address leads to many pods.
    pub(crate) fn is_cluster_ip(&self) -> bool {
        self.endpoint == Endpoint::ClusterIp
    }

    /// Learns from the headers of a probe response whether the sidecar is Zeroscale's. Returns true if that changed.
    pub(crate) fn identify_sidecar(&self, fields: &http::HeaderMap) -> bool {
        // Behind a cluster IP, one pod's response says nothing about the other pods.
        let is_zeroscale = fields.contains_key(headers::PROXY) && !self.is_cluster_ip();
        let was_zeroscale = self.has_zeroscale_sidecar.swap(is_zeroscale, Ordering::Relaxed);
        was_zeroscale != is_zeroscale
    }

    /// Resets the failure count.
    pub(crate) fn record_success(&self) {
        if self.failures.load(Ordering::Relaxed) != 0 {
            self.failures.store(0, Ordering::Relaxed);
        }
    }

    /// Counts a failure, and returns the new number of consecutive failures.
    pub(crate) fn record_failure(&self) -> u32 {
        self.failures.fetch_add(1, Ordering::Relaxed).saturating_add(1)
    }

    /// Returns the number of consecutive failures.
    pub(crate) fn failures(&self) -> u32 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Returns the failure that the sidecar reports in these response headers, or `None` for a response of the app.
    #[inline]
    pub(crate) fn reported_failure(&self, fields: &Fields) -> Option<FailureKind> {
        if !self.has_zeroscale_sidecar() {
            return None;
        }
        // Zeroscale's sidecar strips this header from the app's responses, so the header can be trusted.
        let reason = fields.get(Name::Reason)?;
        match ReasonCode::from_name(reason)? {
            ReasonCode::ResetBeforeAnswer => Some(FailureKind::Reset),
            ReasonCode::FirstByteTimeout | ReasonCode::TotalTimeout | ReasonCode::IdleTimeout => {
                Some(FailureKind::Late)
            }
            ReasonCode::ConnectFailed => Some(FailureKind::Unreachable),
            _ => None,
        }
    }
}
