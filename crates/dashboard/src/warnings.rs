//! What goes wrong with a service whose pods run, in the words of the page and of `zeroscale status`.

use crate::status::{Recent, Revision, Traffic};
use std::collections::BTreeSet;

/// Fewer failures, or a smaller share of them, are everyday life.
const FAILURES_MIN: u64 = 3;
const PERCENT_MIN: u64 = 5;

pub(crate) fn recent(traffic: &[Traffic]) -> Option<Recent> {
    traffic.iter().filter_map(|traffic| traffic.recent).reduce(|one, other| Recent {
        requests: one.requests.saturating_add(other.requests),
        server_errors: one.server_errors.saturating_add(other.server_errors),
        abandoned: one.abandoned.saturating_add(other.abandoned),
    })
}

/// A sentence for each way in which many recent requests have failed.
pub(crate) fn of_requests(traffic: &[Traffic]) -> Vec<String> {
    let Recent { requests, server_errors, abandoned } = recent(traffic).unwrap_or_default();
    let mut warnings = Vec::new();
    for (count, outcome) in [(server_errors, "got a 5xx response"), (abandoned, "were abandoned by their clients")] {
        let percent = count.saturating_mul(100) / requests.max(1);
        if count >= FAILURES_MIN && percent >= PERCENT_MIN {
            warnings.push(format!("{percent} % of its last {requests} requests {outcome}"));
        }
    }
    warnings
}

pub(crate) fn of_pods(lead: &Revision, traffic: &[Traffic]) -> Vec<String> {
    let limits = lead.decisions.first().into_iter().flat_map(|decision| &decision.limits);
    let maximum = limits.filter(|limit| limit.limit == "max-scale");
    let maximum = maximum.map(|limit| format!("its load asks for {} pods, but max-scale is {}", limit.from, limit.to));
    let ejected = BTreeSet::from_iter(traffic.iter().flat_map(|traffic| &traffic.ejected_pods));
    maximum.chain(ejected.into_iter().map(|pod| format!("its pod {pod} fails, and is ejected"))).collect()
}
