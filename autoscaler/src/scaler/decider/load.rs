//! Adds a revision's load to its windows. Activators push their stats, and pods either push theirs or are scraped.

use super::{Decider, Target, only_activators_report, ready};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::Metric;
use model::service::PodName;
use model::stat::Stat;
use policy::load::collect::Dropped;
use policy::load::reporters::Heard;
use policy::load::scrape::Outcome;
use std::sync::Arc;
use std::time::Duration;

/// How long a scrape stays current: the one-second interval plus the time that a round may take.
pub(super) const SCRAPE_VALID_FOR: Duration = Duration::from_secs(3);

impl Decider {
    /// Adds a pushed stat to the windows.
    pub(super) fn record_stat(&mut self, at: Moment, stat: &Stat, urgent: bool, now: Moment) {
        let index_hint = None;
        let sender = self.note_push(&stat.pod_name, index_hint, now);
        self.record_from(sender, at, stat, urgent);
    }

    /// Adds a pushed stat to the windows, and makes the next lookup of its reporter cheap: `reporter` gets the
    /// reporter's index, and `stat` gets the interned name, which compares by pointer.
    pub(super) fn record_row(&mut self, at: Moment, stat: &mut Stat, reporter: &mut Option<u32>, now: Moment) {
        let sender = self.note_push(&stat.pod_name, *reporter, now);
        let urgent = false;
        self.record_from(sender, at, stat, urgent);
        *reporter = sender.place();
        if let Some(name) = self.reporters.name(&sender)
            && !Arc::ptr_eq(name, &stat.pod_name)
        {
            stat.pod_name = name.clone();
        }
    }

    /// Records that the pod or activator `name` has pushed a stat, and returns its entry among the reporters. A new
    /// sender counts as a pod if the view lists it.
    fn note_push(&mut self, name: &PodName, index_hint: Option<u32>, now: Moment) -> Heard {
        self.reporters.hear(name, index_hint, now, || {
            let pod = self.view.pods.iter().find(|pod| pod.name == *name)?;
            Some(pod.name.clone())
        })
    }

    fn record_from(&mut self, sender: Heard, at: Moment, stat: &Stat, urgent: bool) {
        // A pod's first push may cover a second that a scrape has already counted.
        let is_first_push = sender.begins;
        if is_first_push && self.last_scrape == Some(at.truncated_to_second()) {
            return;
        }
        let recorded = match self.compat {
            Compat::Strict => self.collection.record(at, stat),
            Compat::Better => self.reporters.record(sender, at, stat, urgent, &mut self.collection),
        };
        if recorded.is_ok() {
            if urgent {
                self.early.add(at, stat, self.view.spec.scale.metric);
                self.backlog.burst_reported = Some(at.unix_seconds());
            } else if self.compat == Compat::Better && self.reporters.is_pod(&sender) {
                let pods_covered = 1;
                self.backlog.pod_reported(stat, &self.view.spec, pods_covered);
            }
        }
        self.note_stat(recorded, at, stat);
    }

    /// Counts a stat that was dropped. A valid stat with load marks the revision as used.
    fn note_stat(&mut self, recorded: Result<(), Dropped>, at: Moment, stat: &Stat) {
        if let Err(why) = recorded {
            self.dropped_stats += 1;
            crate::metrics::dropped(why);
        } else if stat.average_concurrency > 0.0 || stat.request_count > 0.0 {
            self.last_used = self.last_used.max(Some(at));
        }
    }

    /// Whether a stat needs an immediate decision, because it shows load at zero or is an urgent report of a burst.
    pub(super) fn is_poked_by(&self, average_concurrency: f64, urgent: bool) -> bool {
        let is_burst = urgent && self.compat == Compat::Better && average_concurrency > 0.0;
        is_burst || self.status.poke(average_concurrency, self.compat)
    }

    /// Whether a stat shows requests that wait for a first pod, or more requests than the desired pods should carry.
    pub(crate) fn is_outgrown_by(&self, stat: &Stat) -> bool {
        let scale = &self.view.spec.scale;
        let carried = if ready(&self.view) == 0 { 0.0 } else { f64::from(self.status.desired) * scale.target };
        // An unknown desired count is -1, and carries no load.
        let exceeds_carried = stat.average_concurrency > carried.max(0.0);
        self.compat == Compat::Better && scale.metric == Metric::Concurrency && exceeds_carried
    }

    /// Returns the ready pods that must be scraped, if there are any.
    pub(crate) fn scrape_target(&self, now: Moment) -> Option<Target> {
        if self.is_worker() || only_activators_report(&self.view) {
            return None;
        }
        let mut pods = Vec::new();
        for (index, pod) in self.view.pods.iter().enumerate() {
            if pod.takes_requests() && !self.is_pushed_by(&pod.name, now) {
                pods.push(index);
            }
        }
        if pods.is_empty() {
            return None;
        }
        Some(Target { revision: self.id.clone(), view: self.view.clone(), pods })
    }

    /// Returns the ready pods that push no stats, unless a scrape covers them.
    pub(crate) fn silent_pods(&self, now: Moment) -> Vec<PodName> {
        match self.scrape_target(now) {
            Some(target) if !self.has_recent_scrape(now) => {
                target.pods.iter().map(|&index| self.view.pods[index].name.clone()).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Notes which pods have pushed. Call it before [`Decider::fill_in_late_stats`], which forgets the idle ones.
    pub(super) fn watch_for_silence(&mut self, now: Moment) {
        // Only the platform that gives a revision its own port has every sidecar push.
        let is_watched = self.view.port.is_some() && !only_activators_report(&self.view);
        let pods = if is_watched { &self.view.pods[..] } else { &[] };
        self.silent.update(pods, |pod| self.reporters.last_push(&pod.name), now);
    }

    fn has_recent_scrape(&self, now: Moment) -> bool {
        self.last_scrape.is_some_and(|scraped| now.since(scraped) < SCRAPE_VALID_FOR)
    }

    /// Whether `pod` has pushed its stats recently.
    pub(crate) fn is_pushed_by(&self, pod: &str, now: Moment) -> bool {
        self.reporters.push(pod, now)
    }

    /// Adds the result of a scrape round to the windows.
    pub(super) fn record_scrape(&mut self, outcome: &Outcome, now: Moment, took: Duration) {
        if let Ok(Some(stat)) = &outcome.stat {
            self.last_scrape = Some(now.truncated_to_second());
            let recorded = self.collection.record(now, stat);
            if recorded.is_ok() && self.compat == Compat::Better {
                self.backlog.pod_reported(stat, &self.view.spec, ready(&self.view));
            }
            self.note_stat(recorded, now, stat);
        }
        let had_no_pod_to_scrape = matches!(outcome.stat, Ok(None));
        if !had_no_pod_to_scrape {
            self.durations.record(took);
        }
    }

    /// Adds an estimate to the windows for each reporter whose stat is late, unless a recent scrape covers the
    /// reporter.
    pub(super) fn fill_in_late_stats(&mut self, now: Moment) {
        let has_recent_scrape = self.has_recent_scrape(now);
        self.reporters.fill(now, &mut self.collection, |reporter| {
            // A scrape covers only pods, and no activator.
            has_recent_scrape && self.view.pods.iter().any(|pod| *pod.name == *reporter)
        });
    }
}
