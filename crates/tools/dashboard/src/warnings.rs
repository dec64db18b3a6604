//! What goes wrong with a service whose pods run, in the words of the page and of `zeroscale status`.

use activator::traffic::Outcomes;
use status::Revision;

/// Fewer failures, or a smaller share of them, are everyday life.
const FAILURES_MIN: u64 = 3;
const PERCENT_MIN: u64 = 5;

/// A sentence for each way in which many recent requests have failed.
pub(crate) fn of_requests(outcomes: Option<&Outcomes>) -> Vec<String> {
    let Some(recent) = outcomes.and_then(|outcomes| outcomes.recent) else { return Vec::new() };
    let failures =
        [(recent.server_errors, "got a 5xx response"), (recent.abandoned, "were abandoned by their clients")];
    let mut warnings = Vec::new();
    for (count, outcome) in failures {
        let percent = count.saturating_mul(100) / recent.requests.max(1);
        if count >= FAILURES_MIN && percent >= PERCENT_MIN {
            warnings.push(format!("{percent} % of its last {} requests {outcome}", recent.requests));
        }
    }
    warnings
}

pub(crate) fn of_pods(lead: &Revision, outcomes: Option<&Outcomes>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(limit) = lead.max_scale() {
        warnings.push(format!("its load asks for {} pods, but max-scale is {}", limit.from, limit.to));
    }
    for pod in outcomes.iter().flat_map(|outcomes| &outcomes.ejected_pods) {
        warnings.push(format!("its pod {pod} fails, and is ejected"));
    }
    warnings
}
