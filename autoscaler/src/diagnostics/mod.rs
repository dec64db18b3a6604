//! Read-only views of the scaler: [`status`], [`why`], Prometheus metrics, and recordings
//! ([`record`]) that [`explain`] replays. Nothing here changes a decision.

pub mod admin;
pub(crate) mod capacity;
pub(crate) mod doze;
pub mod explain;
mod exposition;
pub(crate) mod needs;
pub mod record;
pub mod report;
pub mod signals;
pub mod sleep;
pub mod status;
pub mod text;
pub mod why;

use crate::Autoscaler;
use crate::scaler::decider::Decider;
use model::moment::Moment;
use model::revision::RevisionId;
use policy::load::collect::Silence;
use record::{Ask, Recording, Refused};
use runtime::clock;
use why::Explanation;
use why::inquiry::Inquiry;

impl Autoscaler {
    /// Records the scaler's inputs and decisions until the recording is dropped.
    ///
    /// # Errors
    /// If there are too many recordings, or the autoscaler is shutting down.
    pub fn record(&self, ask: Ask) -> Result<Recording, Refused> {
        self.record_from(ask, clock::now())
    }

    /// Like [`Autoscaler::record`], with the caller's clock.
    ///
    /// # Errors
    /// As [`Autoscaler::record`].
    pub fn record_from(&self, ask: Ask, now: Moment) -> Result<Recording, Refused> {
        self.tap.attach(&self.config, ask, now)
    }

    /// Explains the pod count of a service or revision, now or `at` an earlier time. It may take
    /// milliseconds, but blocks decisions only while copying their state.
    ///
    /// # Errors
    /// If the name is unknown or the history does not cover that time.
    pub(crate) fn explanations(
        &self,
        name: &str,
        at: Option<Moment>,
        now: Moment,
    ) -> Result<Vec<Explanation>, why::Refused> {
        if at.is_some_and(|at| at > now) {
            return Err(why::Refused::Future);
        }
        // Queries run one at a time, so that they use at most one core.
        let _query_guard = self.why_lock.lock();
        let mut explanations = Vec::new();
        let mut last_refusal = None;
        for id in self.revisions_named(name)? {
            let deciders = self.deciders.lock();
            let Some(decider) = deciders.get(&id) else { continue };
            // The inquiry is a copy of the decider's state, so the explanation is computed without the lock.
            let inquiry = Inquiry::new(decider, &deciders, now);
            let tick_schedule = deciders.beat(self.config.tick, now);
            let expects_stats = self.config.silence == Silence::Unknown;
            let silent_pods = if expects_stats { decider.silent_pods(now) } else { Vec::new() };
            drop(deciders);

            let result = match at {
                Some(at) => inquiry.explain_past(at, tick_schedule, now),
                None => Ok(Explanation { silent_pods, ..inquiry.explain_present(tick_schedule, now) }),
            };
            match result {
                Ok(explanation) => explanations.push(explanation),
                Err(refusal) => last_refusal = Some(refusal),
            }
        }
        // A revision whose history starts too late fails the query only if no other revision is explained.
        match last_refusal {
            Some(refusal) if explanations.is_empty() => Err(refusal),
            _ => Ok(explanations),
        }
    }

    /// Returns the revisions that a service name, a revision name or `namespace/name` refers to, up to
    /// [`why::REVISIONS_MAX`].
    fn revisions_named(&self, name: &str) -> Result<Vec<RevisionId>, why::Refused> {
        let deciders = self.deciders.lock();
        if let Some((namespace, revision)) = name.split_once('/') {
            let id = RevisionId::new(namespace, revision);
            if deciders.get(&id).is_some() {
                return Ok(vec![id]);
            }
        }
        let mut found: Vec<_> = deciders.iter().filter(|decider| decider.is_called(name)).map(Decider::id).collect();
        if found.is_empty() {
            let names: Vec<_> = deciders.iter().flat_map(Decider::names).collect();
            drop(deciders);
            let suggestions = why::similar_names(name, names.iter().map(|name| &**name));
            return Err(why::Refused::Unknown(suggestions));
        }
        drop(deciders);
        found.sort_unstable();
        // The newest revisions usually sort last, so any excess is removed from the front.
        let excess = found.len().saturating_sub(why::REVISIONS_MAX);
        found.drain(..excess);
        Ok(found)
    }

    /// Renders Knative's metrics for all revisions. Call it on a blocking thread: the text can be
    /// large.
    pub fn exposition(&self) -> String {
        exposition::render_knative(&self.metric_rows())
    }

    /// Like [`Autoscaler::exposition`], for Zeroscale's own metrics.
    pub fn own_exposition(&self) -> String {
        exposition::render_zeroscale(&self.metric_rows())
    }

    fn metric_rows(&self) -> Vec<exposition::Row> {
        self.deciders.lock().sorted().into_iter().map(|(id, decider)| exposition::Row::of(id, decider)).collect()
    }
}
