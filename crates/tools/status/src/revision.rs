//! One revision, with what each component knows of it.

use activator::traffic::{Outcomes, Traffic};
use autoscaler::diagnostics::report::RevisionReport;
use autoscaler::diagnostics::signals::SignalReport;
use autoscaler::diagnostics::status::{LimitStatus, PodStatus};
use policy::scaling::limit::LimitKind;
use serde::{Deserialize, Serialize};

/// One revision: what was decided, and what waits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Revision {
    #[serde(flatten)]
    pub report: RevisionReport,
    /// Requests that wait for a pod.
    pub held: usize,
    /// How long the oldest of them has waited.
    pub oldest_held_seconds: Option<f64>,
    /// Requests that are at pods.
    pub in_flight: usize,
    /// The limit that keeps a desired pod from starting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
    /// The memory of its ready pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Why its pods' CPU and memory cannot be measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_measured: Option<String>,
    /// What keeps one of its pods from being ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// What its owner may want to change, as sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advice: Vec<String>,
    /// How often a process has crashed or has failed to start.
    #[serde(default)]
    pub restarts: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_exit: Option<LastExit>,
    /// How long `zeroscale wake` still keeps it awake.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awake_for_seconds: Option<f64>,
    /// What is left of `zeroscale sleep --for`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asleep_for_seconds: Option<f64>,
    /// `None` in an autoscaler's own status, which lacks the activators' part.
    #[serde(flatten)]
    pub outcomes: Option<Outcomes>,
}

/// A crash, a failed start, or a kill after the stop timeout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct LastExit {
    pub since_seconds: f64,
    pub text: String,
    /// It is one of several crashes in a row.
    pub is_crashing: bool,
}

impl std::ops::Deref for Revision {
    type Target = RevisionReport;

    fn deref(&self) -> &RevisionReport {
        &self.report
    }
}

impl Revision {
    pub fn new(report: RevisionReport, traffic: Option<Traffic>) -> Revision {
        Revision {
            report,
            held: traffic.as_ref().map_or(0, |traffic| traffic.held),
            oldest_held_seconds: traffic.as_ref().and_then(|traffic| traffic.oldest_held_seconds),
            in_flight: traffic.as_ref().map_or(0, |traffic| traffic.in_flight),
            blocked_by: None,
            memory_bytes: None,
            not_measured: None,
            obstacle: None,
            advice: Vec::new(),
            restarts: 0,
            last_exit: None,
            awake_for_seconds: None,
            asleep_for_seconds: None,
            outcomes: traffic.map(|traffic| traffic.outcomes),
        }
    }

    pub fn namespace(&self) -> &str {
        self.status.revision.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    /// A Knative revision need not belong to a service, and then has its own name.
    pub fn service_name(&self) -> &str {
        match self.status.service.as_str() {
            "" => self.status.revision.rsplit('/').next().unwrap_or_default(),
            service => service,
        }
    }

    /// Nothing is ordered for a revision that has never had a pod, which counts as zero.
    pub fn wanted(&self) -> Option<u32> {
        self.status.wanted.or(self.status.pods.is_empty().then_some(0))
    }

    /// Whether it has or wants a pod.
    pub fn is_active(&self) -> bool {
        !self.status.pods.is_empty() || self.status.wanted > Some(0)
    }

    pub fn is_worker(&self) -> bool {
        self.signals.as_ref().is_some_and(|signals| signals.requests == "never")
    }

    pub fn signal_sources(&self) -> impl Iterator<Item = &SignalReport> {
        self.signals.iter().flat_map(|signals| &signals.sources)
    }

    /// Its last exit, while it keeps crashing.
    pub(crate) fn crash(&self) -> Option<&LastExit> {
        self.last_exit.as_ref().filter(|exit| exit.is_crashing && !self.status.pods.is_empty())
    }

    /// Whether a local pod has been ready, and fails its probe now. A server has no address before that, and a worker
    /// never has one.
    pub(crate) fn has_unready_pod(&self) -> bool {
        let has_been_ready = |pod: &PodStatus| match self.is_worker() {
            true => pod.start_took_seconds.is_some() && self.obstacle.is_some(),
            false => !pod.address.ends_with(":0"),
        };
        self.status.pods.iter().any(|pod| pod.phase == "starting" && has_been_ready(pod))
    }

    /// Set if `max-scale` has lowered the last decision.
    pub fn max_scale(&self) -> Option<&LimitStatus> {
        self.status.decisions.first()?.limits.iter().find(|limit| limit.limit == LimitKind::MaxScale.as_str())
    }

    /// Such as `2 wanted, 1 ready, 1 starting`.
    pub fn pod_counts(&self) -> String {
        let count = |phase: &str| self.status.pods.iter().filter(|pod| pod.phase == phase).count();
        let wanted = self.wanted().map_or("?".to_owned(), |wanted| wanted.to_string());
        let mut text = format!("{wanted} wanted, {} ready", self.status.ready);
        let staying = self.status.pods.len() - count("terminating");
        let blocked = match &self.blocked_by {
            Some(limit) => ((self.status.wanted.unwrap_or(0) as usize).saturating_sub(staying), limit.as_str()),
            None => (self.status.no_room as usize, "--max-pods"),
        };
        let others = [
            (count("starting"), "starting"),
            (count("terminating"), "terminating"),
            (blocked.0, &format!("blocked by {}", blocked.1)),
        ];
        for (pods, phase) in others.into_iter().filter(|(pods, _)| *pods > 0) {
            text.push_str(&format!(", {pods} {phase}"));
        }
        if let Some(limit) = self.max_scale() {
            text.push_str(&format!("; the load asks for {}, but max-scale is {}", limit.from, limit.to));
        }
        text
    }

    pub fn path(&self) -> String {
        let path = autoscaler::diagnostics::text::path(self.status.path == "direct");
        format!("{path} (excess burst capacity {})", self.status.excess_burst_capacity)
    }

    /// The average load over both windows, and the target.
    pub fn load_averages(&self) -> String {
        let status = &self.status;
        format!(
            "{:.1} stable ({:.0} s), {:.1} panic ({:.0} s), target {} per pod",
            status.stable,
            status.stable_window_seconds,
            status.panic,
            status.panic_window_seconds,
            (status.target * 1e6).round() / 1e6,
        )
    }
}
