//! A pod's recent failures, and whose sidecar it has.

use http_proxy::message::headers;
use http_proxy::message::reason_code::ReasonCode;
use policy::admission::eject::FailureKind;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

#[derive(Debug)]
pub(crate) struct Condition {
    /// Failures since the last response.
    failures: AtomicU32,
    ours: AtomicBool,
    /// The address leads to many pods, so one response does not describe them all.
    many: bool,
    /// The address is the app's own.
    no_sidecar: bool,
}

impl Condition {
    /// Of a pod that has not failed yet.
    pub(crate) fn new(is_ours: bool) -> Condition {
        Condition { failures: AtomicU32::new(0), ours: AtomicBool::new(is_ours), many: false, no_sidecar: false }
    }

    /// Of an address that many pods are behind.
    pub(crate) fn of_many() -> Condition {
        Condition { many: true, ..Condition::new(false) }
    }

    /// Of a pod that the platform knows to have our sidecar, or none at all.
    pub(crate) fn with_sidecar(injected: bool) -> Condition {
        Condition { no_sidecar: !injected, ..Condition::new(injected) }
    }

    /// Only a sidecar responds to our probes and restores `Host`.
    pub(crate) fn has_sidecar(&self) -> bool {
        !self.no_sidecar
    }

    /// True of an address that many pods are behind.
    pub(crate) fn is_of_many(&self) -> bool {
        self.many
    }

    /// Resets the failure count.
    pub(crate) fn succeeded(&self) {
        if self.failures.load(Ordering::Relaxed) != 0 {
            self.failures.store(0, Ordering::Relaxed);
        }
    }

    /// Counts a failure, and returns the number in a row.
    pub(crate) fn failed(&self) -> u32 {
        self.failures.fetch_add(1, Ordering::Relaxed).saturating_add(1)
    }

    /// How many times in a row it has failed.
    pub(crate) fn failures(&self) -> u32 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Learns from a probe response whether the sidecar is ours; true if that changed.
    pub(crate) fn identify(&self, fields: &http::HeaderMap) -> bool {
        let is_ours = fields.contains_key(headers::PROXY) && !self.many;
        self.ours.swap(is_ours, Ordering::Relaxed) != is_ours
    }

    /// Only our sidecar understands offers.
    pub(crate) fn is_ours(&self) -> bool {
        self.ours.load(Ordering::Relaxed)
    }

    /// The failure that a sidecar's response reports; `None` for an app's response.
    pub(crate) fn failure_in(&self, fields: &http::HeaderMap) -> Option<FailureKind> {
        if !self.is_ours() {
            return None;
        }
        // Our sidecar strips this header from the app's responses, so it can be trusted.
        let code = fields.get(headers::REASON)?.as_bytes();
        let is = |reason: ReasonCode| code == reason.name().as_bytes();
        if is(ReasonCode::ResetBeforeAnswer) {
            Some(FailureKind::Reset)
        } else if is(ReasonCode::FirstByteTimeout) || is(ReasonCode::TotalTimeout) || is(ReasonCode::IdleTimeout) {
            Some(FailureKind::Late)
        } else if is(ReasonCode::ConnectFailed) {
            Some(FailureKind::Unreachable)
        } else {
            None
        }
    }
}
