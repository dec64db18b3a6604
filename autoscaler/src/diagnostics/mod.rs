//! Read-only views of the scaler: [`status`], [`why`], Prometheus metrics, and recordings
//! ([`record`]) that [`explain`] replays. Nothing here changes a decision.

#[doc(hidden)]
pub mod admin;
pub(crate) mod capacity;
pub(crate) mod doze;
pub mod explain;
mod exposition;
pub(crate) mod needs;
pub mod record;
pub mod report;
pub mod signals;
#[doc(hidden)]
pub mod sleep;
pub mod status;
pub mod text;
pub mod why;

use crate::Autoscaler;
use crate::scaler::decider::Decider;
use model::moment::Moment;
use model::revision::RevisionId;
use record::{Ask, Recording, Refused};
use runtime::clock;
use status::RevisionStatus;
use why::inquiry::Inquiry;
use why::{Explanation, Why};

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

    /// Each revision's pods and recent decisions.
    pub fn status(&self) -> Vec<RevisionStatus> {
        let now = clock::now();
        self.deciders
            .lock()
            .sorted()
            .into_iter()
            .map(|(id, decider)| status::of(id, decider, now, status::DECISIONS_SHOWN))
            .collect()
    }

    /// Explains the pod count of a service or revision, now or `at` an earlier time. It may take
    /// milliseconds, but blocks decisions only while copying their state.
    ///
    /// # Errors
    /// If the name is unknown or the history does not cover that time.
    pub fn why(&self, name: &str, at: Option<Moment>, now: Moment) -> Result<Vec<Why>, why::Refused> {
        Ok(self.explanations(name, at, now)?.into_iter().map(|explanation| explanation.why).collect())
    }

    /// Like [`Autoscaler::why`], and includes the signals' demand.
    ///
    /// # Errors
    /// As [`Autoscaler::why`].
    pub fn explanations(&self, name: &str, at: Option<Moment>, now: Moment) -> Result<Vec<Explanation>, why::Refused> {
        if at.is_some_and(|at| at > now) {
            return Err(why::Refused::Future);
        }
        // One query at a time, so that queries use at most one core.
        let _turn = self.why_lock.lock();
        let mut explanations = Vec::new();
        let mut refused = None;
        for id in self.named(name)? {
            let (inquiry, beat) = {
                let deciders = self.deciders.lock();
                let inquiry = deciders.get(&id).map(|decider| Inquiry::new(decider, &deciders, now));
                (inquiry, deciders.beat(self.config.tick, now))
            };
            match (inquiry, at) {
                (None, _) => {}
                (Some(inquiry), None) => explanations.push(inquiry.now(beat, now)),
                (Some(inquiry), Some(at)) => match inquiry.at(at, beat, now) {
                    Ok(explanation) => explanations.push(explanation),
                    Err(why) => refused = Some(why),
                },
            }
        }
        match refused {
            Some(refused) if explanations.is_empty() => Err(refused),
            _ => Ok(explanations),
        }
    }

    /// The revisions that a service name, a revision name or `namespace/name` refers to.
    fn named(&self, name: &str) -> Result<Vec<RevisionId>, why::Refused> {
        let deciders = self.deciders.lock();
        if let Some((namespace, short)) = name.split_once('/') {
            let id = RevisionId::new(namespace, short);
            if deciders.get(&id).is_some() {
                return Ok(vec![id]);
            }
        }
        let is_meant = |decider: &&Decider| decider.is_called(name);
        let mut found: Vec<RevisionId> = deciders.iter().filter(is_meant).map(Decider::id).collect();
        if found.is_empty() {
            let names: Vec<_> = deciders.iter().flat_map(Decider::names).collect();
            drop(deciders);
            return Err(why::Refused::Unknown(why::near(name, names.iter().map(|name| &**name))));
        }
        drop(deciders);
        found.sort_unstable();
        // Keep the newest revisions, which usually sort last.
        found.drain(..found.len().saturating_sub(why::REVISIONS_MAX));
        Ok(found)
    }

    /// Renders Knative's metrics for all revisions. Call it on a blocking thread: the text can be
    /// large.
    pub fn exposition(&self) -> String {
        exposition::text(&self.rows())
    }

    /// Like [`Autoscaler::exposition`], for Zeroscale's own metrics.
    pub fn own_exposition(&self) -> String {
        exposition::own(&self.rows())
    }

    fn rows(&self) -> Vec<exposition::Row> {
        let row = |(id, decider): (&RevisionId, &Decider)| exposition::Row::of(id, decider);
        self.deciders.lock().sorted().into_iter().map(row).collect()
    }
}
