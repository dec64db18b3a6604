//! The autoscaler in virtual time, with a platform whose pods take time to start and to stop.

use crate::diagnostics::explain::changes::Changes;
use crate::diagnostics::explain::{Replay, Told};
use crate::diagnostics::record::{Ask, Recording};
use crate::diagnostics::why::words;
use crate::scaler::journal::Extent;
use crate::{Autoscaler, Config};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Dependency, Order, Pod, PodState, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use policy::load::collect::Silence;
use policy::scaling::needs::start::{self, Progress};
use policy::signal::{MetricType, Reading, Requests, SignalSpec, TriggerSpec, TriggerValue};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

fn id(name: &str) -> RevisionId {
    RevisionId::new("default", name)
}

#[derive(Clone)]
struct Service {
    view: ServiceView,
    signals: Option<SignalSpec>,
    /// How long a pod takes to start, and to stop.
    takes: Duration,
    /// The requests in flight, or the length of a worker's queue.
    load: f64,
    reported: f64,
    /// The activation threshold of a worker's trigger.
    wakes_above: f64,
    order: Option<Order>,
}

impl Service {
    /// A name in `needs` that ends in `!` is awaited.
    fn server(name: &str, needs: &[&str]) -> Service {
        let mut spec = ServiceSpec::named(name);
        spec.windows.stable = 6 * SECOND;
        spec.windows.panic = SECOND;
        spec.scale.stable_window = 6 * SECOND;
        spec.scale.initial_scale = 0;
        spec.bounds.grace = Duration::ZERO;
        let dependency =
            |name: &&str| Dependency { revision: id(name.trim_end_matches('!')), is_awaited: name.ends_with('!') };
        let needs = needs.iter().map(dependency).collect();
        let view = ServiceView { needs, ..ServiceView::new(spec.into(), Moment::default()) };
        Service { view, signals: None, takes: 2 * SECOND, load: 0.0, reported: 0.0, wakes_above: 0.0, order: None }
    }

    fn worker(name: &str, needs: &[&str], has_trigger: bool) -> Service {
        let triggers = Vec::from_iter(has_trigger.then(|| TriggerSpec::new("jobs", "test", SECOND)));
        let mut signals =
            SignalSpec { requests: Requests::Never, triggers, cooldown: 4 * SECOND, ..Default::default() };
        signals.behavior.scale_down.stabilization_window = Some(6 * SECOND);
        Service { signals: Some(signals), ..Service::server(name, needs) }
    }

    fn with(mut self, change: impl FnOnce(&mut ServiceSpec)) -> Service {
        change(Arc::make_mut(&mut self.view.spec));
        self
    }

    fn wanted(&self) -> u32 {
        self.order.as_ref().map_or(0, |order| order.wanted)
    }

    fn has_own_demand(&self) -> bool {
        self.order.as_ref().is_some_and(|order| order.wanted > order.for_needs)
    }

    fn progress(&self) -> Progress {
        Progress {
            name: self.view.spec.service.clone(),
            needs: self.view.needs.clone(),
            has_started: self.view.count(|pod| !pod.is_leaving()) > 0,
            is_ready: self.view.ready_pods().next().is_some(),
            failure: None,
        }
    }
}

/// Dropping it checks that its recordings replay without a difference.
struct Rig {
    autoscaler: Autoscaler,
    services: BTreeMap<RevisionId, Service>,
    now: Moment,
    pods_made: u32,
    recordings: Vec<(Recording, Vec<u8>)>,
}

impl Rig {
    fn new(services: impl IntoIterator<Item = Service>) -> Rig {
        let services = services.into_iter().map(|service| (id(&service.view.spec.service), service)).collect();
        let now = Moment::from_unix_millis(1_000_000);
        let autoscaler = Autoscaler::new(Config::default());
        let mut rig = Rig { autoscaler, services, now, pods_made: 0, recordings: Vec::new() };
        rig.restart();
        rig
    }

    /// Replaces the autoscaler with one that knows nothing.
    fn restart(&mut self) {
        self.autoscaler = Autoscaler::new(Config { silence: Silence::Idle, ..Config::default() });
        self.record();
        let mut running = Vec::new();
        for (id, service) in &mut self.services {
            self.autoscaler.set_signals(id, service.signals.clone().map(Arc::new), self.now);
            if service.progress().has_started {
                running.push(id.clone());
            } else {
                // An order that was still waiting for a dependency is lost.
                service.order = None;
            }
        }
        self.settle();
        for id in running {
            assert!(self.services[&id].wanted() > 0, "the restart stops {id}");
        }
    }

    fn record(&mut self) {
        self.recordings.extend(self.autoscaler.record_from(Ask::default(), self.now).map(|new| (new, Vec::new())));
    }

    fn service(&mut self, name: &str) -> &mut Service {
        self.services.get_mut(&id(name)).unwrap()
    }

    fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.now = self.now + SECOND;
            self.report();
            if self.now.unix_seconds() % 2 == 0 {
                self.autoscaler.tick();
            }
            self.settle();
            self.recordings.iter_mut().for_each(|(recording, lines)| lines.extend(recording.read()));
        }
    }

    fn report(&mut self) {
        let mut stats = Vec::new();
        for (id, service) in &mut self.services {
            let load = service.load;
            if service.signals.is_some() {
                let metric_type = MetricType::AverageValue;
                let value =
                    Ok(TriggerValue { value: load, target: 100.0, metric_type, active: load > service.wakes_above });
                self.autoscaler.observe(id, &Reading::Trigger { name: "jobs".into(), value }, self.now);
            } else if std::mem::replace(&mut service.reported, load) > 0.0 || load > 0.0 {
                let stat = Stat {
                    pod_name: "activator".into(),
                    average_concurrency: load,
                    average_proxied_concurrency: 0.0,
                    request_count: load,
                    proxied_request_count: 0.0,
                };
                stats.push((id.clone(), stat));
            }
        }
        let orders = self.autoscaler.record_stats(&StatBatch { at: self.now, stats, poke: false }, self.now);
        self.obey(orders);
    }

    /// Publishes the pods and carries out the orders, until neither changes.
    fn settle(&mut self) {
        loop {
            self.move_pods();
            let revisions = self.services.iter().map(|(id, service)| (id.clone(), Arc::new(service.view.clone())));
            self.autoscaler.apply(&Snapshot { revisions: revisions.collect(), ..Snapshot::default() }, self.now);
            let orders = self.autoscaler.evaluate_all_due(self.now);
            if orders.is_empty() {
                return self.check();
            }
            self.obey(orders);
        }
    }

    /// Takes the orders of one step.
    fn obey(&mut self, orders: Vec<Order>) {
        for order in orders {
            let service = self.services.get_mut(&order.revision).unwrap();
            service.order = Some(order);
        }
        self.check_needed();
    }

    fn move_pods(&mut self) {
        let progress: BTreeMap<_, _> = self.services.iter().map(|(id, it)| (id.clone(), it.progress())).collect();
        for (id, service) in &mut self.services {
            let wanted = service.wanted() as usize;
            let pods = &mut service.view.pods;
            let is_over = |pod: &Pod| self.now.since(pod.since) >= service.takes;
            pods.retain(|pod| !(pod.is_leaving() && is_over(pod)));
            pods.iter_mut().filter(|pod| pod.is_starting() && is_over(pod)).for_each(|pod| pod.state = PodState::Ready);
            for pod in pods.iter_mut().filter(|pod| !pod.is_leaving()).skip(wanted) {
                pod.state = PodState::Terminating;
                pod.since = self.now;
            }
            if start::waiting_for(&progress[id], |id| progress.get(id).cloned()).is_empty() {
                for _ in pods.iter().filter(|pod| !pod.is_leaving()).count()..wanted {
                    self.pods_made += 1;
                    let name = format!("pod-{}", self.pods_made).into();
                    pods.push(Pod::new(name, ([127, 0, 0, 1], 1).into(), PodState::Starting, self.now));
                }
            }
        }
    }

    fn check_needed(&self) {
        let mut stack: Vec<_> = self.services.values().filter(|service| service.has_own_demand()).collect();
        let mut seen = BTreeSet::new();
        while let Some(service) = stack.pop() {
            assert!(service.wanted() > 0, "{} is needed and at zero", service.view.spec.service);
            let needs = service.view.needs.iter().filter(|need| seen.insert(&need.revision));
            stack.extend(needs.map(|need| &self.services[&need.revision]));
        }
    }

    fn check(&self) {
        self.check_needed();
        for service in self.services.values().filter(|service| !service.view.pods.is_empty()) {
            for need in service.view.needs.iter().filter(|need| need.is_awaited) {
                assert!(self.services[&need.revision].wanted() > 0, "{} stops before its dependant", need.revision);
            }
        }
    }

    /// The services that have a pod.
    fn awake(&self) -> String {
        let awake = self.services.iter().filter(|(_, service)| !service.view.pods.is_empty());
        awake.map(|(id, _)| &*id.name).collect::<Vec<_>>().join(" ")
    }

    /// The successive results of [`Rig::awake`].
    fn awake_over(&mut self, seconds: u32) -> Vec<String> {
        let mut all = vec![self.awake()];
        for _ in 0..seconds {
            self.run(1);
            all.push(self.awake());
        }
        all.dedup();
        all
    }

    fn why(&self, name: &str, at: Option<Moment>) -> String {
        words::explain(&self.autoscaler.explanations(name, at, self.now).unwrap(), &jiff::tz::TimeZone::UTC)
    }
}

impl Drop for Rig {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        for (recording, lines) in &mut self.recordings {
            lines.extend(recording.read());
            let mut replay = Replay::new(Changes::default());
            for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
                match replay.line(line).unwrap() {
                    Told::Decision(step) => assert_eq!(step.differs, None),
                    Told::Gap { .. } => panic!("the recording has a gap"),
                    Told::Head { .. } | Told::Nothing => {}
                }
            }
        }
    }
}

#[test]
fn awaited_services_start_one_after_another_and_stop_in_reverse() {
    let web = Service::server("web", &["api!", "search"]);
    let others = [Service::server("api", &["db!"]), Service::server("search", &[]), Service::worker("db", &[], false)];
    let mut rig = Rig::new([web].into_iter().chain(others));
    assert_eq!(rig.awake_over(4), [""]);

    rig.service("web").load = 1.0;
    rig.report();
    assert!(rig.services.values().all(|service| service.wanted() == 1), "the wake-up orders all");
    rig.settle();
    assert!(rig.why("web", None).contains("waiting for api"), "{}", rig.why("web", None));
    assert_eq!(rig.awake_over(10), ["db search", "api db search", "api db search web"]);
    let while_needed = rig.now;
    assert!(rig.why("db", None).contains("needs 0 -> 1: needed by web"), "{}", rig.why("db", None));

    rig.service("web").load = 0.0;
    assert_eq!(rig.awake_over(20), ["api db search web", "api db search", "db", ""]);
    let mut history = Vec::new();
    rig.autoscaler.write_histories(Extent::Whole, &mut Default::default(), &mut history).unwrap();
    let restarted = Autoscaler::new(Config::default());
    restarted.read_history(&history[..], rig.now).unwrap();
    rig.autoscaler = restarted;
    rig.autoscaler.set_signals(&id("db"), rig.services[&id("db")].signals.clone().map(Arc::new), rig.now);
    rig.settle();
    assert!(rig.why("db", Some(while_needed)).contains("needed by web"));
}

#[test]
fn a_dependency_dozes_only_once_its_dependants_do_and_stays_as_long_as_they() {
    let web = Service::server("web", &["api"]).with(|spec| spec.doze = 60 * SECOND);
    let api = Service::server("api", &["db!"]).with(|spec| spec.doze = 40 * SECOND);
    let mut rig = Rig::new([web, api, Service::worker("db", &[], false)]);
    let dozing = |rig: &mut Rig| ["web", "api"].map(|name| rig.service(name).order.as_ref().unwrap().doze);
    rig.service("web").load = 1.0;
    rig.service("api").load = 1.0;
    rig.run(6);
    rig.service("api").load = 0.0;
    rig.run(16);
    assert_eq!(dozing(&mut rig), [false, false]);
    rig.service("web").load = 0.0;
    rig.run(12);
    assert_eq!(dozing(&mut rig), [true, true]);
    rig.run(40);
    assert_eq!((dozing(&mut rig), rig.awake()), ([true, false], "api db web".to_owned()));
    assert!(rig.why("api", None).contains("needed by web, which dozes"));
    rig.run(30);
    assert_eq!(rig.awake(), "");
}

#[test]
fn a_worker_without_triggers_sleeps_only_while_something_lists_it() {
    let db = Service::worker("db", &[], false).with(|spec| spec.scale.activation_scale = 3);
    let mut rig = Rig::new([Service::server("web", &["db"]), db]);
    assert_eq!(rig.awake_over(4), [""]);
    rig.service("web").view.is_kept_awake = true;
    rig.settle();
    assert_eq!(rig.service("db").wanted(), 3);
    rig.service("web").view.is_kept_awake = false;
    assert_eq!(rig.awake_over(6), ["db", ""]);
    rig.service("web").view.needs = Arc::default();
    assert_eq!(rig.awake_over(20), ["", "db"]);
}

#[test]
fn a_hold_wakes_a_service_with_or_without_needs_and_is_named() {
    for (needs, awake) in [(&[][..], "web"), (&["db"], "db web")] {
        let mut rig = Rig::new([Service::server("web", needs), Service::server("db", &[])]);
        rig.run(4);
        let view = &mut rig.service("web").view;
        view.held_by = Some("pod migrate".into());
        view.is_kept_awake = true;
        rig.run(30);
        assert_eq!(rig.awake(), awake);
        assert!(rig.why("web", None).contains("needed by pod migrate"));
        let view = &mut rig.service("web").view;
        view.held_by = None;
        view.is_kept_awake = false;
        rig.run(30);
        assert_eq!(rig.awake(), "");
    }
}

#[test]
fn the_signals_of_a_needed_worker_scale_it_but_keep_neither_it_nor_its_dependencies() {
    let search = Service { load: 250.0, wakes_above: 1000.0, ..Service::worker("search", &["web"], true) };
    let mut rig = Rig::new([Service::server("web", &["search"]), search]);
    assert_eq!(rig.awake_over(4), [""]);
    rig.service("web").load = 1.0;
    rig.run(10);
    assert_eq!(rig.service("search").wanted(), 3);
    rig.service("web").load = 0.0;
    assert_eq!(rig.awake_over(20), ["search web", ""]);
}

fn random_services(random: &mut fastrand::Rng) -> Vec<Service> {
    let count = random.usize(2..9);
    let mut needs = vec![BTreeMap::new(); count];
    for _ in 0..random.usize(1..2 * count) {
        let from = random.usize(..count);
        let to = (from + random.usize(1..count)) % count;
        // Awaited edges lead to higher numbers, so only the others form cycles.
        needs[from].insert(to, from < to && random.bool());
    }
    let service = |number: usize| {
        let name = format!("s{number}");
        let own = needs[number].iter().map(|(to, is_awaited)| format!("s{to}{}", if *is_awaited { "!" } else { "" }));
        let own: Vec<_> = own.collect();
        let own: Vec<_> = own.iter().map(String::as_str).collect();
        let is_dependency = needs.iter().any(|needs| needs.contains_key(&number));
        let service = match random.u8(..5) {
            0 => Service::worker(&name, &own, true),
            1 if is_dependency => Service::worker(&name, &own, false),
            2 => Service::server(&name, &own).with(|spec| spec.doze = random.u32(1..20) * SECOND),
            _ => Service::server(&name, &own),
        };
        Service { takes: random.u32(..4) * SECOND, ..service }.with(|spec| {
            spec.bounds.retention = random.u32(..3) * 5 * SECOND;
            spec.scale.activation_scale = random.i32(1..4);
        })
    };
    (0..count).map(service).collect()
}

/// `ZEROSCALE_TEST_SETS` sets the number of graphs.
#[test]
fn nothing_needed_is_at_zero_and_everything_reaches_zero_once_requests_end() {
    let seeds = std::env::var("ZEROSCALE_TEST_SETS").map_or(60, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut random = fastrand::Rng::with_seed(seed);
        let mut rig = Rig::new(random_services(&mut random));
        for _ in 0..12 {
            let name = format!("s{}", random.usize(..rig.services.len()));
            rig.service(&name).load = [0.0, 0.0, 1.0, 250.0][random.usize(..4)];
            match random.u8(..10) {
                0 => rig.restart(),
                1 => rig.record(),
                _ => {}
            }
            rig.run(random.u32(1..8));
        }
        rig.services.values_mut().for_each(|service| service.load = 0.0);
        rig.run(100);
        assert_eq!(rig.awake_over(10), [""], "seed {seed}");
    }
}
