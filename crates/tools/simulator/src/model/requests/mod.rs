//! Single requests on their way through the real admission state, for a scenario with an [`Overload`].
//!
//! `clients` sends them, `proxy` queues and accounts for them as the activator and the sidecars do together, and `app`
//! works on them. Times are seconds since the beginning.

mod app;
mod clients;
mod gate;
mod offers;
mod processor;
mod proxy;

pub use clients::{Call, End};

use super::cluster::Cluster;
use super::times::RequestTimes;
use super::traffic::Sums;
use super::waits::Waits;
use super::{BEGINS, STEP_SECONDS};
use crate::random::Random;
use crate::scenario::Scenario;
use crate::scenario::overload::Overload;
use clients::{Attempt, Source};
use gate::{ACTIVATOR, Gate, Passage};
use model::moment::Moment;
use policy::admission::list::{Arena, Key};
use processor::{Job, Processor};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The streams of further crowds follow the proxy's.
const FIRST_CROWD_STREAM: usize = 2;
const PROXY_STREAM: usize = 3;

pub(super) struct Requests {
    scenario: Arc<Scenario>,
    model: Overload,
    now: f64,
    /// By nanosecond, and then in the order of their making.
    events: BTreeMap<(u64, u64), Event>,
    serial: u64,
    times: RequestTimes,
    random: Random,
    sources: Vec<Source>,
    requests: Arena<Request>,
    gates: Vec<Gate>,
    /// In the order in which they became ready.
    pods: Vec<app::Pod>,
    shared_cores: Processor,
    /// The cluster's version and pod starts, as last seen.
    seen: (u64, u32),
    /// Requests that have one of the activator's slots, and a client.
    served: usize,
    pub(super) sums: Sums,
    /// When each request arrived whose client waits for the app to begin, wherever it queues.
    waiting: BTreeMap<Key, f64>,
    waits: Waits,
    pub(super) calls: Vec<Call>,
}

enum Event {
    Send(Attempt),
    ClientTimeout(Key),
    WaitLimit(Key),
    /// The app begins a stream.
    Head(Key),
    /// The app responds, with an error if `true`.
    Respond(Key, bool),
    /// A pod's cores, or the shared ones, end a job unless their version has changed.
    Computed(Option<usize>, u64),
    HoldEnds(Key),
}

struct Request {
    attempt: Attempt,
    /// The activator's comes first.
    passages: Vec<Passage>,
    /// Its pod, and when it came there.
    at_pod: Option<(usize, f64)>,
    has_worker: bool,
    job: Option<Job>,
    /// The app has begun its response.
    has_head: bool,
    has_client: bool,
}

impl Requests {
    pub(super) fn new(scenario: Arc<Scenario>, model: Overload) -> Requests {
        let seed = scenario.variation.seed;
        let streams = std::iter::once(FIRST_CROWD_STREAM).chain(PROXY_STREAM + 1..).take(model.crowds.len());
        Requests {
            now: 0.0,
            events: BTreeMap::new(),
            serial: 0,
            times: RequestTimes::new(&scenario),
            random: Random::stream(seed, PROXY_STREAM),
            sources: streams.map(|stream| Source::new(Random::stream(seed, stream))).collect(),
            requests: Arena::default(),
            gates: vec![Gate::new(scenario.requests.held_max as usize, model.balancer)],
            pods: Vec::new(),
            shared_cores: Processor::default(),
            seen: (u64::MAX, 0),
            served: 0,
            sums: Sums::default(),
            waiting: BTreeMap::new(),
            waits: Waits::default(),
            calls: Vec::new(),
            scenario,
            model,
        }
    }

    pub(super) fn waiting(&self) -> f64 {
        self.waiting.len() as f64
    }

    /// The requests whose clients wait, at pods or in the queue.
    pub(super) fn inside(&self) -> f64 {
        (self.gates[ACTIVATOR].admission.waiting() + self.served) as f64
    }

    /// Requests that still wait count with their wait so far.
    pub(super) fn into_waits(mut self) -> Waits {
        self.waiting.values().for_each(|arrived| self.waits.note(self.now - arrived, 1.0));
        self.waits
    }

    /// The app begins with a request, or its client gets a refusal or leaves. Only the first of these counts.
    fn note_wait(&mut self, key: Key) {
        if let Some(arrived) = self.waiting.remove(&key) {
            self.waits.note(self.now - arrived, 1.0);
        }
    }

    /// Advances by one step and returns the requests that arrived.
    pub(super) fn step(&mut self, offered: f64, cluster: &Cluster) -> f64 {
        let arrived = self.sums.arrived;
        if self.seen.0 != cluster.version {
            self.follow_pods(cluster);
        }
        self.plan_arrivals(offered);
        let end = (cluster.step + 1) as f64 * STEP_SECONDS;
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 < nanos(end)) {
            let ((at, _), event) = next.remove_entry();
            self.pass_time(at as f64 / 1e9);
            self.handle(event);
            self.dispatch();
        }
        self.pass_time(end);
        self.dispatch();
        self.sums.arrived - arrived
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Send(attempt) => self.receive(attempt),
            Event::ClientTimeout(key) => self.client_leaves(key),
            Event::WaitLimit(key) => self.end_wait(key),
            Event::Head(key) => self.begin_response(key, false),
            Event::Respond(key, is_error) => self.respond(key, is_error),
            Event::Computed(pod, version) => self.computed(pod, version),
            Event::HoldEnds(key) => self.release(key),
        }
    }

    fn pass_time(&mut self, until: f64) {
        let span = (until - self.now).max(0.0);
        self.sums.inside += self.inside() * span;
        self.sums.served += self.served as f64 * span;
        self.now += span;
        for gate in self.gates.iter_mut().filter(|gate| gate.admission.depends_on_time()) {
            gate.admission.advance(moment(self.now), &mut gate.woken);
        }
    }

    fn after(&mut self, seconds: f64, event: Event) {
        self.serial += 1;
        self.events.insert((nanos(self.now + seconds), self.serial), event);
    }
}

/// It saturates, so an infinite time never comes.
fn nanos(seconds: f64) -> u64 {
    (seconds * 1e9).ceil() as u64
}

fn moment(seconds: f64) -> Moment {
    BEGINS + Duration::from_nanos(nanos(seconds))
}
