//! Scrapes the pods' load every second.
//!
//! Every second, each revision starts a round. `policy::load::scrape` selects the round's pods and combines their
//! responses into one stat for the scaler. The policy identifies each request by an [`Ask`]. One task with one
//! connection pool serves all revisions, within the concurrency limits of `queues`.
//!
//! In the default mode a round has a deadline, so it ends before the next round begins. Pods that have not responded
//! by then are assumed to carry the average load. In strict mode a round lasts until all its requests have finished.

pub mod answer;
mod client;
mod queues;

pub use client::question;

use crate::Autoscaler;
use crate::scaler::decider::Target;
use answer::Fault;
use client::{Client, Destination, Scraped};
use http_proxy::server::worker::Worker;
use metrics::{Counter, Gauge, counter, gauge};
use model::compat::Compat;
use model::revision::RevisionId;
use model::service::{Pod, PodName};
use model::stat::Stat;
use policy::discovery::mesh::MeshMode;
use policy::discovery::names;
use policy::load::scrape::news::{News as LastError, Told as RoundError};
use policy::load::scrape::way::Way;
use policy::load::scrape::{self, Ask, Candidate, Outcome, PodStat, Scrape, ScrapeError};
use queues::{QueueKind, Queues, Request};
use runtime::clock;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

const INTERVAL: Duration = Duration::from_secs(1);
/// The start of a round within its second. It is after the sidecars have aggregated their load, and before the
/// scaler decides.
const OFFSET: Duration = Duration::from_millis(20);
/// The time limit of a round in the default mode.
const ROUND_TIMEOUT: Duration = Duration::from_millis(900);
/// The number of rounds after which the queues forget a pod that is not scraped. This is twice as long as the
/// longest round in strict mode.
const FORGET_AFTER_ROUNDS: u64 = 10;
/// The default of [`Settings::under_way`].
const IN_FLIGHT_DEFAULT: usize = 512;

/// Rounds of scrapes. The label `outcome` is `good`, `partial`, or the name of the error.
pub(crate) const ROUNDS: &str = "zeroscale_autoscaler_scrapes_total";
/// Failed scrapes, by `why`. See docs/reference/telemetry.md#failed-scrapes.
pub(crate) const FAULTS: &str = "zeroscale_autoscaler_scrape_faults_total";
/// Scrapes in flight.
pub(crate) const OPEN: &str = "zeroscale_autoscaler_scrape_questions";

/// The settings of the scraper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The pods' stats port; 9090 by default.
    pub port: u16,
    /// Whether to scrape pods directly or through their Service.
    pub mesh: MeshMode,
    /// Whether the mesh allows addressing single pods.
    pub passthrough: bool,
    /// The most scrape requests in flight.
    pub under_way: usize,
    /// Whether to reproduce Knative's known flaws.
    pub compat: Compat,
}

impl Settings {
    /// Returns Knative's defaults.
    pub fn new(compat: Compat) -> Settings {
        Settings { port: 9090, mesh: MeshMode::Auto, passthrough: false, under_way: IN_FLIGHT_DEFAULT, compat }
    }
}

/// A revision's state between rounds.
struct RevisionState {
    /// Whether the pods are scraped directly or through their Service.
    way: Way,
    /// The last error that was logged.
    last_logged: LastError,
    last_stats: HashMap<PodName, LastStat>,
    /// The latest round in which the scaler listed this revision.
    last_round: u64,
}

/// A pod's latest valid stat.
struct LastStat {
    stat: Stat,
    received_at: Instant,
}

/// The running round of one revision.
struct Round {
    number: u64,
    /// The revision and its pods, as of the start of the round.
    target: Target,
    /// The policy's state, which selects the requests and collects their results.
    policy: Scrape,
    started_at: Instant,
}

impl Round {
    /// Returns the pod that `ask` addresses, or `None` if it addresses the Service.
    fn pod(&self, ask: Ask) -> Option<&Pod> {
        match ask {
            Ask::Pod(index) => self.target.pod(index),
            Ask::Service(_) => None,
        }
    }
}

impl Target {
    /// Returns the pod at `index` among the pods to scrape.
    fn pod(&self, index: usize) -> Option<&Pod> {
        let index_in_view = *self.pods.get(index)?;
        self.view.pods.get(index_in_view)
    }

    /// Returns the pods to scrape, in the form from which the policy selects.
    fn candidates(&self) -> Vec<Candidate> {
        let pods = self.pods.iter().filter_map(|index| self.view.pods.get(*index));
        pods.map(|pod| Candidate { since: pod.since }).collect()
    }
}

/// A finished request, which its task sends back to the [`Scraper`].
struct Completed {
    request: Request,
    /// The queue whose slot the request holds.
    kind: QueueKind,
    result: Result<Scraped, Fault>,
}

struct Scraper {
    autoscaler: Autoscaler,
    settings: Settings,
    client: Client,
    completed_tx: mpsc::UnboundedSender<Completed>,
    queues: Queues,
    rounds: HashMap<RevisionId, Round>,
    revisions: HashMap<RevisionId, RevisionState>,
    /// The number of the latest round, which all revisions share. It grows by one every second.
    round_number: u64,
    metrics: Metrics,
}

struct Metrics {
    faults: Vec<(Fault, Counter)>,
    good_rounds: Counter,
    partial_rounds: Counter,
    in_flight: Gauge,
}

impl Metrics {
    fn new() -> Metrics {
        Metrics {
            faults: Fault::ALL.map(|fault| (fault, counter!(FAULTS, "why" => fault.as_str()))).into(),
            good_rounds: counter!(ROUNDS, "outcome" => "good"),
            partial_rounds: counter!(ROUNDS, "outcome" => "partial"),
            in_flight: gauge!(OPEN),
        }
    }

    fn count_faults(&self, fault: Fault, count: usize) {
        if let Some((_, counter)) = self.faults.iter().find(|(other, _)| *other == fault) {
            counter.increment(count as u64);
        }
    }

    fn count_round(&self, outcome: &Outcome) {
        match &outcome.stat {
            Ok(None) => {}
            Ok(Some(_)) if outcome.partial => self.partial_rounds.increment(1),
            Ok(Some(_)) => self.good_rounds.increment(1),
            Err(error) => counter!(ROUNDS, "outcome" => error.as_str()).increment(1),
        }
    }
}

/// Scrapes the pods of `autoscaler`'s revisions until `shutdown` drains. Connections count against `fds`.
pub async fn run(autoscaler: Autoscaler, settings: Settings, fds: Budget, shutdown: Shutdown) {
    let worker = Worker::here(&shutdown, fds);
    let (completed_tx, mut completed_rx) = mpsc::unbounded_channel();
    let mut scraper = Scraper {
        autoscaler,
        settings,
        client: Client::new(worker, settings.compat),
        completed_tx,
        queues: Queues::new(settings.under_way),
        rounds: HashMap::new(),
        revisions: HashMap::new(),
        round_number: 0,
        metrics: Metrics::new(),
    };
    let mut ticks = clock::ticks(INTERVAL, OFFSET);
    let mut deadline = None;
    loop {
        tokio::select! {
            () = shutdown.draining() => return,
            _ = ticks.tick() => {
                scraper.start_rounds();
                if settings.compat == Compat::Better {
                    deadline = Some(Instant::now() + ROUND_TIMEOUT);
                }
            }
            Some(completed) = completed_rx.recv() => scraper.complete(completed),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                deadline = None;
                scraper.end_all_rounds();
            }
        }
        scraper.send_queued();
    }
}

impl Scraper {
    /// Starts a round for each revision that has none running, and forgets revisions and pods that are no longer
    /// scraped.
    fn start_rounds(&mut self) {
        self.round_number += 1;
        let now = clock::now();
        for target in self.autoscaler.targets(now) {
            let state = self.revisions.entry(target.revision.clone()).or_insert_with(|| RevisionState {
                way: Way::new(self.settings.mesh, self.settings.passthrough),
                last_logged: LastError::default(),
                last_stats: HashMap::new(),
                last_round: 0,
            });
            state.last_round = self.round_number;
            // In strict mode a round may take longer than a second.
            if self.rounds.contains_key(&target.revision) {
                continue;
            }
            let candidates = target.candidates();
            let window = target.view.spec.windows.stable;
            let policy = Scrape::new(state.way, &candidates, window, now, self.settings.compat, &mut random_below);
            let revision = target.revision.clone();
            let round = Round { number: self.round_number, target, policy, started_at: Instant::now() };
            self.rounds.insert(revision.clone(), round);
            self.advance_round(&revision);
        }
        self.revisions.retain(|_, state| state.last_round == self.round_number);
        self.queues.forget_before(self.round_number.saturating_sub(FORGET_AFTER_ROUNDS));
    }

    /// Queues a round's next requests, and ends the round if it needs no more responses.
    fn advance_round(&mut self, revision: &RevisionId) {
        let Some(round) = self.rounds.get_mut(revision) else { return };
        while let Some(ask) = round.policy.ask() {
            let pod = round.pod(ask).map(|pod| SocketAddr::new(pod.address.ip(), self.settings.port));
            let request = Request { revision: revision.clone(), round: round.number, ask, pod };
            let is_queued = self.queues.try_push(request);
            if !is_queued {
                self.metrics.count_faults(Fault::Hung, 1);
                round.policy.answer(ask, Err(Fault::Hung.missed()));
            }
        }
        if round.policy.is_over() {
            self.end_round(revision);
        }
    }

    /// Sends queued requests, up to the concurrency limits.
    fn send_queued(&mut self) {
        let mut late = 0;
        while let Some((kind, request)) =
            self.queues.start_next(|request| running_round(&self.rounds, request).is_some(), &mut late)
        {
            let destination = self.destination(&request);
            let client = self.client.clone();
            let completed_tx = self.completed_tx.clone();
            self.client.worker.spawn(async move {
                let result = client.scrape(destination).await;
                let _ = completed_tx.send(Completed { request, kind, result });
            });
        }
        self.metrics.count_faults(Fault::Late, late);
        self.metrics.in_flight.set(self.queues.in_flight() as f64);
    }

    fn destination(&self, request: &Request) -> Destination {
        let RevisionId { namespace, name } = &request.revision;
        let Some(address) = request.pod else {
            let service = names::private_service(name);
            return Destination::Service(format!("{service}.{namespace}:{}", self.settings.port));
        };
        let passthrough_host = self.settings.passthrough.then(|| names::passthrough_host(name, namespace));
        Destination::Pod { address, passthrough_host }
    }

    /// Frees the slot of a finished request, and passes its result to its round if that is still running.
    fn complete(&mut self, completed: Completed) {
        let Completed { request, kind, result } = completed;
        let revision = &request.revision;
        let pod = running_round(&self.rounds, &request).and_then(|round| round.pod(request.ask));
        let pod_name = pod.map(|pod| pod.name.clone());
        let result = match result {
            Ok(scraped) => self.validate_and_record(revision, pod_name, scraped),
            Err(fault) => Err(fault),
        };
        let fault = result.as_ref().err().copied();
        self.queues.finish(kind, &request, fault);
        if let Some(fault) = fault {
            self.metrics.count_faults(fault, 1);
            tracing::debug!(%revision, pod = ?request.pod, why = fault.as_str(), "scrape request failed");
        }
        if let Some(round) = self.rounds.get_mut(revision)
            && round.number == request.round
        {
            round.policy.answer(request.ask, result.map_err(Fault::missed));
            self.advance_round(revision);
        }
    }

    /// Validates a response. If it is valid, passes its response counts to the scaler and keeps it as the pod's latest
    /// stat. `pod_name` is `None` if the Service was scraped or the round has ended.
    fn validate_and_record(
        &mut self,
        revision: &RevisionId,
        pod_name: Option<PodName>,
        scraped: Scraped,
    ) -> Result<PodStat, Fault> {
        let valid = answer::judge(&scraped.stat, pod_name.as_deref(), self.settings.compat)?;
        if let Some(responses) = scraped.responses {
            self.autoscaler.record_responses(revision, responses, clock::now());
        }
        if let Some(pod_name) = pod_name
            && let Some(state) = self.revisions.get_mut(revision)
        {
            state.last_stats.insert(pod_name, LastStat { stat: valid.stat.clone(), received_at: Instant::now() });
        }
        Ok(valid)
    }

    fn end_all_rounds(&mut self) {
        let running: Vec<RevisionId> = self.rounds.keys().cloned().collect();
        for revision in &running {
            self.end_round(revision);
        }
    }

    /// Ends a round, and passes its result to the scaler.
    fn end_round(&mut self, revision: &RevisionId) {
        let Some(round) = self.rounds.remove(revision) else { return };
        let Some(state) = self.revisions.get_mut(revision) else { return };
        let duration = round.started_at.elapsed();
        // The scaler knows which pods push their stats, so it runs the conclusion and records the outcome.
        let outcome = self.autoscaler.scraped(revision, clock::now(), duration, |pushes| {
            let pods = PodInfo { target: &round.target, last_stats: &state.last_stats, pushes };
            round.policy.conclude(&mut state.way, &pods)
        });
        state.forget_removed_pods(&round.target.view.pods);
        let Some(outcome) = outcome else { return };
        self.metrics.count_round(&outcome);
        state.log_if_changed(revision, &outcome, self.settings.compat);
    }
}

/// Returns the round that made `request`, or `None` if that round has ended.
fn running_round<'a>(rounds: &'a HashMap<RevisionId, Round>, request: &Request) -> Option<&'a Round> {
    rounds.get(&request.revision).filter(|round| round.number == request.round)
}

fn random_below(limit: usize) -> usize {
    fastrand::usize(..limit)
}

impl RevisionState {
    /// Drops the stats of removed pods, once there are more stats than `pods`.
    fn forget_removed_pods(&mut self, pods: &[Pod]) {
        if self.last_stats.len() > pods.len() {
            self.last_stats.retain(|name, _| pods.iter().any(|pod| pod.name == *name));
        }
    }

    /// Logs a round's error unless it repeats the previous error, and logs the first success after an error.
    fn log_if_changed(&mut self, revision: &RevisionId, outcome: &Outcome, compat: Compat) {
        let failure = outcome.stat.as_ref().err().map(|error| RoundError {
            error: *error,
            // Knative wraps this error anew in each round, so strict mode never takes it for a repeat.
            wrapped: *error == ScrapeError::DidNotReceiveStat,
        });
        let has_changed = self.last_logged.note(failure, compat);
        if !has_changed {
            return;
        }
        match failure {
            Some(failure) => tracing::warn!(%revision, why = failure.error.as_str(), "scraping failed"),
            None => tracing::info!(%revision, "scraping recovered"),
        }
    }
}

/// Tells the policy whether each pod of a round pushes its stats, and what the pod last reported.
struct PodInfo<'a> {
    target: &'a Target,
    last_stats: &'a HashMap<PodName, LastStat>,
    /// Returns whether the pod with this name pushes its stats.
    pushes: &'a dyn Fn(&str) -> bool,
}

impl scrape::Known for PodInfo<'_> {
    fn pushes(&self, index: usize) -> bool {
        self.target.pod(index).is_some_and(|pod| (self.pushes)(&pod.name))
    }

    fn last(&self, index: usize) -> Option<Stat> {
        let pod = self.target.pod(index)?;
        let last = self.last_stats.get(&pod.name)?;
        let is_recent = last.received_at.elapsed() <= self.target.view.spec.windows.stable;
        is_recent.then(|| last.stat.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::header::ACCEPT;

    #[test]
    fn a_scrape_requests_protobuf_from_the_metrics_path() {
        let request = client::question("10.0.0.1:9090").unwrap();
        assert_eq!(
            (request.uri().path(), &request.headers()[ACCEPT]),
            ("/metrics", &"application/protobuf".parse().unwrap())
        );
    }
}
