//! Scrapes the pods' load every second.
//!
//! `policy::load::scrape` selects the pods and combines their results. One task with one connection pool serves all
//! revisions, within the limits of `queues`. In the default mode a round ends before the next begins, and
//! pods that have not responded are assumed to carry the average load.

pub mod answer;
mod client;
mod queues;

use crate::Autoscaler;
use crate::scaler::decider::Target;
use answer::Fault;
pub use client::question;

use client::{Client, Destination, Scraped};
use http_proxy::server::worker::Worker;
use metrics::{Counter, Gauge, counter, gauge};
use model::compat::Compat;
use model::revision::RevisionId;
use model::service::Pod;
use model::stat::Stat as Observed;
use model::world::PodName;
use policy::discovery::mesh::MeshMode;
use policy::discovery::names;
use policy::load::scrape::news::{News, Told};
use policy::load::scrape::way::Way;
use policy::load::scrape::{self, Ask, Candidate, Outcome, Scrape, ScrapeError};
use queues::{Kind, Queues, Waiting};
use runtime::clock;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

const INTERVAL: Duration = Duration::from_secs(1);
/// Offset of a round within its second: after the sidecars aggregate, and before the decisions.
const OFFSET: Duration = Duration::from_millis(20);
/// The deadline of a round ([`Compat::Better`] only).
const ROUND_MAX: Duration = Duration::from_millis(900);
/// The default of [`Settings::under_way`].
const IN_FLIGHT_DEFAULT: usize = 512;

/// Rounds of scrapes. The label `outcome` is `good`, `partial`, or the name of the error.
pub(crate) const ROUNDS: &str = "zeroscale_autoscaler_scrapes_total";
/// Failed scrapes, by `why`. See docs/reference/telemetry.md#failed-scrapes.
pub(crate) const FAULTS: &str = "zeroscale_autoscaler_scrape_faults_total";
/// Scrapes in flight.
pub(crate) const OPEN: &str = "zeroscale_autoscaler_scrape_questions";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The pods' stats port; 9090 by default.
    pub port: u16,
    /// Whether to scrape pods directly or through their Service.
    pub mesh: MeshMode,
    /// Whether the mesh allows addressing single pods.
    pub passthrough: bool,
    /// Maximum concurrent requests.
    pub under_way: usize,
    /// Whether to reproduce Knative's known flaws.
    pub compat: Compat,
}

impl Settings {
    /// Knative's defaults.
    pub fn new(compat: Compat) -> Settings {
        Settings { port: 9090, mesh: MeshMode::Auto, passthrough: false, under_way: IN_FLIGHT_DEFAULT, compat }
    }
}

impl Target {
    fn pod(&self, index: usize) -> Option<&Pod> {
        self.pods.get(index).and_then(|index| self.view.pods.get(*index))
    }
}

/// A revision's state between rounds.
struct RevisionState {
    way: Way,
    news: News,
    /// Each pod's latest stat, and when it arrived.
    last: HashMap<PodName, (Observed, Instant)>,
    seen: u64,
}

struct Round {
    number: u64,
    target: Target,
    scrape: Scrape,
    since: Instant,
}

struct Completed {
    waiting: Waiting,
    kind: Kind,
    result: Result<Scraped, Fault>,
}

struct Scraper {
    autoscaler: Autoscaler,
    settings: Settings,
    client: Client,
    completed_tx: mpsc::UnboundedSender<Completed>,
    queues: Queues,
    rounds: HashMap<RevisionId, Round>,
    known: HashMap<RevisionId, RevisionState>,
    number: u64,
    counters: Counters,
}

struct Counters {
    faults: Vec<(Fault, Counter)>,
    good: Counter,
    partial: Counter,
    open: Gauge,
}

impl Counters {
    fn new() -> Counters {
        let fault = |fault: Fault| (fault, counter!(FAULTS, "why" => fault.as_str()));
        Counters {
            faults: Fault::ALL.map(fault).into(),
            good: counter!(ROUNDS, "outcome" => "good"),
            partial: counter!(ROUNDS, "outcome" => "partial"),
            open: gauge!(OPEN),
        }
    }

    fn fault(&self, fault: Fault, times: usize) {
        if let Some((_, counter)) = self.faults.iter().find(|(other, _)| *other == fault) {
            counter.increment(times as u64);
        }
    }

    fn round(&self, outcome: &Outcome) {
        match &outcome.stat {
            Ok(None) => {}
            Ok(Some(_)) if outcome.partial => self.partial.increment(1),
            Ok(Some(_)) => self.good.increment(1),
            Err(error) => counter!(ROUNDS, "outcome" => error.as_str()).increment(1),
        }
    }
}

/// Scrapes the pods of `autoscaler`'s revisions until `shutdown` drains. Connections count against `fds`.
pub async fn run(autoscaler: Autoscaler, settings: Settings, fds: Budget, shutdown: Shutdown) {
    let worker = Worker::here(&shutdown, fds);
    let (completed_tx, mut completions) = mpsc::unbounded_channel();
    let mut scraper = Scraper {
        autoscaler,
        settings,
        client: Client::new(worker, settings.compat),
        completed_tx,
        queues: Queues::new(settings.under_way),
        rounds: HashMap::new(),
        known: HashMap::new(),
        number: 0,
        counters: Counters::new(),
    };
    let mut ticks = clock::ticks(INTERVAL, OFFSET);
    let mut over = None;
    loop {
        tokio::select! {
            () = shutdown.draining() => return,
            _ = ticks.tick() => {
                scraper.begin();
                over = (settings.compat == Compat::Better).then(|| Instant::now() + ROUND_MAX);
            }
            Some(completed) = completions.recv() => scraper.complete(completed),
            () = sleep_until(over.unwrap_or_else(Instant::now)), if over.is_some() => {
                over = None;
                scraper.end_all();
            }
        }
        scraper.send_queued();
    }
}

impl Scraper {
    /// Starts a round for each revision that has none running.
    fn begin(&mut self) {
        self.number += 1;
        let now = clock::now();
        for target in self.autoscaler.targets(now) {
            let known = self.known.entry(target.revision.clone()).or_insert_with(|| RevisionState {
                way: Way::new(self.settings.mesh, self.settings.passthrough),
                news: News::default(),
                last: HashMap::new(),
                seen: 0,
            });
            known.seen = self.number;
            // In strict mode a round may take longer than a second.
            if self.rounds.contains_key(&target.revision) {
                continue;
            }
            let since = |index: &usize| target.view.pods.get(*index).map(|pod| Candidate { since: pod.since });
            let candidates: Vec<Candidate> = target.pods.iter().filter_map(since).collect();
            let window = target.view.spec.windows.stable;
            let mut draw = |below| fastrand::usize(..below);
            let scrape = Scrape::new(known.way, &candidates, window, now, self.settings.compat, &mut draw);
            let revision = target.revision.clone();
            let round = Round { number: self.number, target, scrape, since: Instant::now() };
            self.rounds.insert(revision.clone(), round);
            self.advance(&revision);
        }
        self.known.retain(|_, known| known.seen == self.number);
        // Ten rounds are twice the longest round in strict mode.
        self.queues.forget_before(self.number.saturating_sub(10));
    }

    /// Queues a round's next requests, or ends the round.
    fn advance(&mut self, revision: &RevisionId) {
        let Some(round) = self.rounds.get_mut(revision) else { return };
        while let Some(ask) = round.scrape.ask() {
            let pod = match ask {
                Ask::Pod(index) => {
                    round.target.pod(index).map(|pod| SocketAddr::new(pod.address.ip(), self.settings.port))
                }
                Ask::Service(_) => None,
            };
            let waiting = Waiting { revision: revision.clone(), round: round.number, ask, pod };
            if !self.queues.put(waiting) {
                self.counters.fault(Fault::Hung, 1);
                round.scrape.answer(ask, Err(Fault::Hung.missed()));
            }
        }
        if round.scrape.is_over() {
            self.end(revision);
        }
    }

    /// Sends queued requests, up to the concurrency limits.
    fn send_queued(&mut self) {
        let rounds = &self.rounds;
        let is_open = |waiting: &Waiting| rounds.get(&waiting.revision).is_some_and(|of| of.number == waiting.round);
        let mut late = 0;
        while let Some((kind, waiting)) = self.queues.next(is_open, &mut late) {
            let destination = self.destination(&waiting);
            let client = self.client.clone();
            let completed_tx = self.completed_tx.clone();
            self.client.worker.spawn(async move {
                let result = client.scrape(destination).await;
                let _ = completed_tx.send(Completed { waiting, kind, result });
            });
        }
        self.counters.fault(Fault::Late, late);
        self.counters.open.set(self.queues.in_flight() as f64);
    }

    fn destination(&self, waiting: &Waiting) -> Destination {
        let RevisionId { namespace, name } = &waiting.revision;
        match waiting.pod {
            Some(address) => {
                let host = self.settings.passthrough.then(|| names::passthrough_host(name, namespace));
                Destination::Pod(address, host)
            }
            None => {
                Destination::Service(format!("{}.{namespace}:{}", names::private_service(name), self.settings.port))
            }
        }
    }

    fn complete(&mut self, completed: Completed) {
        let Completed { waiting, kind, result } = completed;
        let round = self.rounds.get_mut(&waiting.revision).filter(|round| round.number == waiting.round);
        let name = round.as_ref().and_then(|round| match waiting.ask {
            Ask::Pod(index) => round.target.pod(index).map(|pod| pod.name.clone()),
            Ask::Service(_) => None,
        });
        let responses = result.as_ref().ok().and_then(|(_, responses)| *responses);
        let report = result.and_then(|(stat, _)| answer::judge(&stat, name.as_deref(), self.settings.compat));
        if let Some(responses) = responses
            && report.is_ok()
        {
            self.autoscaler.record_responses(&waiting.revision, responses, clock::now());
        }
        let fault = report.as_ref().err().copied();
        self.queues.done(kind, &waiting, fault);
        if let Some(fault) = fault {
            self.counters.fault(fault, 1);
            tracing::debug!(revision = %waiting.revision, pod = ?waiting.pod, why = fault.as_str(), "scrape request failed");
        }
        if let (Ok(report), Some(name), Some(known)) = (&report, name, self.known.get_mut(&waiting.revision)) {
            known.last.insert(name, (report.stat.clone(), Instant::now()));
        }
        if let Some(round) = round {
            round.scrape.answer(waiting.ask, report.map_err(Fault::missed));
            self.advance(&waiting.revision);
        }
    }

    fn end_all(&mut self) {
        let open: Vec<RevisionId> = self.rounds.keys().cloned().collect();
        open.iter().for_each(|revision| self.end(revision));
    }

    /// Passes a round's result to the scaler.
    fn end(&mut self, revision: &RevisionId) {
        let Some(round) = self.rounds.remove(revision) else { return };
        let Some(known) = self.known.get_mut(revision) else { return };
        let took = round.since.elapsed();
        let RevisionState { way, last, .. } = known;
        let outcome = self.autoscaler.scraped(revision, clock::now(), took, |pushes| {
            let of = PodInfo { target: &round.target, last, pushes };
            round.scrape.conclude(way, &of)
        });
        let pods = &round.target.view.pods;
        if last.len() > pods.len() {
            last.retain(|name, _| pods.iter().any(|pod| pod.name == *name));
        }
        let Some(outcome) = outcome else { return };
        self.counters.round(&outcome);
        let told = outcome.stat.as_ref().err().map(|error| Told {
            error: *error,
            // Knative wraps this error anew each time, so it never equals the previous one.
            wrapped: *error == ScrapeError::DidNotReceiveStat,
        });
        if known.news.note(told, self.settings.compat) {
            match told {
                Some(told) => tracing::warn!(%revision, why = told.error.as_str(), "scraping failed"),
                None => tracing::info!(%revision, "scraping recovered"),
            }
        }
    }
}

/// Supplies a round with each pod's push status and previous stat.
struct PodInfo<'a> {
    target: &'a Target,
    last: &'a HashMap<PodName, (Observed, Instant)>,
    pushes: &'a dyn Fn(&str) -> bool,
}

impl scrape::Known for PodInfo<'_> {
    fn pushes(&self, index: usize) -> bool {
        self.target.pod(index).is_some_and(|pod| (self.pushes)(&pod.name))
    }

    fn last(&self, index: usize) -> Option<Observed> {
        let (stat, when) = self.last.get(&self.target.pod(index)?.name)?;
        (when.elapsed() <= self.target.view.spec.windows.stable).then(|| stat.clone())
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
