//! Cores that requests share equally.

use crate::scenario::overload::App;
use policy::admission::list::Key;
use std::collections::BTreeMap;

/// Names a job: the progress at which it ends, and a serial number.
pub(super) type Job = (u64, u64);

#[derive(Debug, Default)]
pub(super) struct Processor {
    /// A pod's start has no request.
    jobs: BTreeMap<Job, Option<Key>>,
    /// The nanoseconds of work that a job would have got since the beginning.
    progress: f64,
    updated: f64,
    /// Grows with each change, which outdates the time of the next end.
    pub(super) version: u64,
}

impl Processor {
    pub(super) fn add(&mut self, request: Option<Key>, work: f64, app: &App, now: f64) -> Job {
        self.update(app, now);
        let job = ((self.progress + work * 1e9) as u64, self.version);
        self.jobs.insert(job, request);
        job
    }

    pub(super) fn cancel(&mut self, job: Job, app: &App, now: f64) {
        self.update(app, now);
        self.jobs.remove(&job);
    }

    /// Ends the job that is due, and returns its request.
    pub(super) fn finish(&mut self, app: &App, now: f64) -> Option<Key> {
        self.update(app, now);
        self.jobs.pop_first()?.1
    }

    /// The seconds from the last change until the next job ends.
    pub(super) fn next_end(&self, app: &App) -> Option<f64> {
        let (&(end, _), _) = self.jobs.first_key_value()?;
        Some((end as f64 - self.progress).max(0.0) / 1e9 / self.speed(app))
    }

    fn update(&mut self, app: &App, now: f64) {
        self.progress += (now - self.updated) * 1e9 * self.speed(app);
        self.updated = now;
        self.version += 1;
    }

    fn speed(&self, app: &App) -> f64 {
        let jobs = self.jobs.len() as f64;
        let excess = (jobs - 2.0 * app.cores).max(0.0);
        let overhead = if app.thrashing > 0.0 { excess / app.thrashing } else { 0.0 };
        (app.cores / jobs).min(1.0) / (1.0 + overhead)
    }
}
