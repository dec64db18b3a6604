//! Passes the load that pods and activators report to the deciders.
//!
//! A *poke* is a stat that causes an evaluation at once, because it shows load at zero or a burst.

use super::Autoscaler;
use super::decider::{Input, Target};
use crate::stats::grpc::rows::Row;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Order;
use model::stat::StatBatch;
use policy::load::collect::Silence;
use policy::load::scrape::Outcome;
use policy::scaling::capacity::Responses;
use runtime::telemetry::stats::Report;
use std::time::Duration;

impl Autoscaler {
    /// Records a report's stats, and a sidecar's count of responses if the report has one. Returns the orders that
    /// pokes among the stats caused.
    pub(crate) fn record_report(&self, report: &Report, now: Moment) -> Vec<Order> {
        // Only a sidecar counts responses, and its report has the stat of a single revision.
        if let Some(responses) = report.responses
            && let [(revision, _)] = &report.batch.stats[..]
        {
            self.record_responses(revision, responses, now);
        }
        self.record_stats(&report.batch, now)
    }

    /// Records one pod's count of responses.
    pub fn record_responses(&self, revision: &RevisionId, responses: Responses, now: Moment) {
        if let Some(decider) = self.deciders.lock().get_mut(revision)
            && decider.has_use_for(&responses)
        {
            self.tap.apply(decider, &Input::Responses(responses), now);
        }
    }

    /// Records stats, and returns the orders that pokes among them caused.
    pub fn record_stats(&self, batch: &StatBatch, now: Moment) -> Vec<Order> {
        let mut deciders = self.deciders.lock();
        let mut orders = Vec::new();
        for (id, stat) in &batch.stats {
            let Some(decider) = deciders.get_mut(id) else {
                self.note_unlisted(id, &stat.pod_name, now);
                continue;
            };
            let mut effect = self.apply_input(decider, &Input::Stat { at: batch.at, stat, urgent: batch.poke }, now);
            // Knative's stat link cannot mark a burst as urgent, so a burst is recognized by its size.
            let is_under_knative = self.reconciler.is_some();
            if is_under_knative && effect.decided().is_none() && decider.is_outgrown_by(stat) {
                effect = self.apply_input(decider, &Input::Due, now);
            }
            orders.extend(deciders.settle(effect));
        }
        self.evaluate_dependencies(&mut deciders, &mut orders, now);
        orders
    }

    /// Records the stats of a gRPC stream, and returns the orders that pokes among them caused. It is faster than
    /// [`Autoscaler::record_stats`], because each row caches the indexes of its decider and of its reporter.
    pub(crate) fn record_rows(&self, at: Moment, rows: &mut [Row], now: Moment) -> Vec<Order> {
        let mut deciders = self.deciders.lock();
        let mut orders = Vec::new();
        for row in rows {
            let Some(decider) = deciders.get_cached(&row.revision, &mut row.found) else {
                self.note_unlisted(&row.revision, &row.stat.pod_name, now);
                continue;
            };
            // The faster `apply_row` would bypass the recordings and the reconciler.
            let is_observed = self.tap.is_on() || self.reconciler.is_some();
            let effect = if is_observed {
                self.apply_input(decider, &Input::Stat { at, stat: &row.stat, urgent: false }, now)
            } else {
                decider.apply_row(at, &mut row.stat, &mut row.reporter, now)
            };
            orders.extend(deciders.settle(effect));
        }
        self.evaluate_dependencies(&mut deciders, &mut orders, now);
        orders
    }

    #[cold]
    fn note_unlisted(&self, revision: &RevisionId, pod: &str, now: Moment) {
        // The other platforms name their sidecars themselves, and have revisions that this autoscaler does not scale.
        let is_on_files = self.reconciler.is_none() && self.config.silence == Silence::Unknown;
        if is_on_files && self.unlisted.lock().note(revision, now) {
            tracing::warn!(
                revision = revision.to_string(),
                pod,
                "ignoring stats for a revision that the snapshot file does not list; check the sidecar's --service"
            );
        }
    }

    /// Returns the revisions that have pods to scrape.
    pub(crate) fn targets(&self, now: Moment) -> Vec<Target> {
        self.deciders.lock().iter().filter_map(|decider| decider.scrape_target(now)).collect()
    }

    /// Records a scrape round and returns its outcome, or `None` if the revision was deleted.
    ///
    /// `conclude` computes the outcome. It is given a function that tells whether a pod pushes its own stats.
    pub fn scraped(
        &self,
        revision: &RevisionId,
        now: Moment,
        took: Duration,
        conclude: impl FnOnce(&dyn Fn(&str) -> bool) -> Outcome,
    ) -> Option<Outcome> {
        let mut deciders = self.deciders.lock();
        let decider = deciders.get_mut(revision)?;
        let outcome = conclude(&|pod| decider.is_pushed_by(pod, now));
        self.tap.apply(decider, &Input::Scraped { outcome: &outcome, took }, now);
        if let Some(reconciler) = &self.reconciler {
            reconciler.scraped(revision, outcome.stat.as_ref().err().copied());
        }
        Some(outcome)
    }
}
