//! Loads that wake a service with `learn-capacity`, for many kinds of apps and clients.

use super::{Draw, Row, around, compare, crowd, mean, percent_served, run, times, uniform};
use simulator::model::End;
use simulator::scenario::overload::{App, Crowd, Disconnect, RequestKind};
use tests::support::draw::spread;

/// More pods help the apps before [`Kind::Async`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    OneWorker,
    SlowWorker,
    HeavierRequests,
    FourWorkers,
    SixteenWorkers,
    SlowDownstream,
    MixedRequests,
    OneCore,
    TwoCores,
    CoreAndPolls,
    Async,
    AsyncSlowDownstream,
    AsyncOutage,
    AsyncMixed,
    AsyncPolls,
    AsyncCancels,
    Database,
    ThrashingDatabase,
    OneMachine,
}

use Kind::*;

const KINDS: [Kind; 19] = [
    OneWorker,
    SlowWorker,
    HeavierRequests,
    FourWorkers,
    SixteenWorkers,
    SlowDownstream,
    MixedRequests,
    OneCore,
    TwoCores,
    CoreAndPolls,
    Async,
    AsyncSlowDownstream,
    AsyncOutage,
    AsyncMixed,
    AsyncPolls,
    AsyncCancels,
    Database,
    ThrashingDatabase,
    OneMachine,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Clients {
    Timeout,
    Retries,
    VariedTimeouts,
    Patient,
    ClosedLoop,
}

const CLIENTS: [Clients; 5] =
    [Clients::Timeout, Clients::Retries, Clients::VariedTimeouts, Clients::Patient, Clients::ClosedLoop];

/// An app, and the load that it takes.
struct Service {
    app: App,
    /// The mean seconds of a request.
    duration: f64,
    /// The requests in flight at the capacity of one pod, and the highest load as a multiple of that.
    slots: f64,
    load_max: f64,
}

impl Kind {
    fn generate(self, draw: &mut Draw, seconds: f64) -> Service {
        let quick = spread(draw, 0.04, 0.25);
        let severity = spread(draw, 0.6, 1.6);
        let from = uniform(draw, 0.15, 0.55) * seconds;
        let disconnect = draw.of(&[Disconnect::Cancels, Disconnect::Ignores, Disconnect::Ignores]);
        let slowdown = |factor: f64| Some((from..from + 120.0, factor * severity));
        let workers = |workers| App {
            workers,
            disconnect: if workers > 1 { disconnect } else { Disconnect::Ignores },
            ..App::default()
        };
        let cores = |cores, shares_cores| App { cores, shares_cores, disconnect, ..App::default() };
        let waits = App { disconnect: Disconnect::Cancels, ..App::default() };
        let long = 0.2 + quick;
        let (app, duration, slots, load_max) = match self {
            OneWorker => (workers(1), quick, 1.0, 6.0),
            SlowWorker => (workers(1), 15.0 * quick, 1.0, 6.0),
            HeavierRequests => (App { slowdown: Some((0.0..from, 0.25)), ..workers(1) }, quick, 1.0, 6.0),
            FourWorkers => (workers(4), 2.0 * quick, 4.0, 6.0),
            SixteenWorkers => (workers(16), long, 16.0, 4.0),
            SlowDownstream => (App { slowdown: slowdown(6.0), ..workers(16) }, long / 3.0, 16.0 / 3.0, 4.0),
            MixedRequests => (workers(16), 0.7, 16.0, 4.0),
            OneCore | CoreAndPolls => (cores(1.0, false), quick, 1.0, 6.0),
            TwoCores => (cores(2.0, false), quick, 2.0, 6.0),
            Async | AsyncCancels => (waits, long, 10.0, 6.0),
            AsyncSlowDownstream => (App { slowdown: slowdown(6.0), ..waits }, long / 3.0, 10.0 / 3.0, 6.0),
            AsyncOutage => (App { slowdown: slowdown(50.0), ..waits }, long / 3.0, 10.0 / 3.0, 6.0),
            AsyncMixed => (waits, 0.7, 10.0, 6.0),
            AsyncPolls => (waits, long, 3.0, 6.0),
            Database => (cores(8.0, true), quick, 8.0, 1.3),
            ThrashingDatabase => (App { workers: 8, thrashing: 64.0 * severity, ..cores(8.0, true) }, quick, 8.0, 1.3),
            OneMachine => (App { start_work: severity, ..cores(2.0, true) }, quick, 2.0, 1.3),
        };
        Service { app, duration, slots, load_max }
    }
}

/// The clients of a load. The first `measured` crowds count.
fn crowds(
    kind: Kind,
    clients: Clients,
    service: &Service,
    peak: f64,
    draw: &mut Draw,
) -> Result<(Vec<Crowd>, u8), String> {
    let factor = if kind == SlowWorker { 10.0 } else { 1.0 };
    let waiting = |share, longer: f64| {
        let time = |seconds: f64| format!("{}s", seconds * factor + longer);
        let timeout = match clients {
            Clients::Timeout | Clients::Retries => time(2.0),
            Clients::VariedTimeouts => format!("{}..{}", time(1.0), time(10.0)),
            Clients::Patient | Clients::ClosedLoop => time(60.0),
        };
        Ok::<_, String>(Crowd { tries: if clients == Clients::Retries { 3 } else { 1 }, ..crowd(share, &timeout)? })
    };
    Ok(match kind {
        MixedRequests | AsyncMixed => {
            let slow = uniform(draw, 0.01, 0.2);
            let quick = Crowd { duration: Some(times(&around(0.005, 0.5))?), ..waiting(1.0 - slow, 0.0)? };
            (vec![quick, Crowd { duration: Some(times(&around(5.0, 0.2))?), ..waiting(slow, 10.0)? }], 2)
        }
        CoreAndPolls | AsyncPolls => {
            let open = spread(draw, 10.0, if kind == AsyncPolls { 300.0 } else { 150.0 });
            let share = open / 155.0 * service.duration / peak;
            let polls =
                Crowd { duration: Some(times("10s..300s")?), path: RequestKind::LongPoll, ..crowd(share, "1h")? };
            (vec![waiting(1.0, 0.0)?, polls], 1)
        }
        AsyncCancels => {
            let share = uniform(draw, 0.05, 0.4);
            (vec![waiting(1.0 - share, 0.0)?, crowd(share, &format!("1ms..{:.3}s", service.duration))?], 1)
        }
        _ => (vec![waiting(1.0, 0.0)?], 1),
    })
}

/// A steady load, steps, a ramp or bursts, up to `peak`.
fn shape(draw: &mut Draw, peak: f64, seconds: u64) -> String {
    let period = draw.between(80, 200);
    let points = |level: &mut dyn FnMut(u64) -> f64| {
        Vec::from_iter((0..=seconds / period).map(|n| format!("{}: {:.3}", n * period, peak * level(n)))).join(", ")
    };
    match draw.below(4) {
        0 => format!("constant: {peak:.3}"),
        1 => format!("steps: {{{}}}", points(&mut |n| if n == 1 { 1.0 } else { spread(draw, 0.1, 1.0) })),
        2 => format!("ramp: {{{}}}", points(&mut |n| [0.05, 0.5, 1.0, 0.5][n as usize % 4])),
        _ => {
            let bursts =
                format!("value: {:.3}, from: {period}, every: {period}, for: {}", 0.8 * peak, draw.between(8, 30));
            format!("constant: {:.3}, bursts: {{{bursts}}}", 0.2 * peak)
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Figures {
    served: f64,
    p99: f64,
    pods: f64,
}

/// One load with the plain behaviour, and with our rules and the setting.
#[derive(Clone, Copy, Debug)]
struct Load {
    kind: Kind,
    clients: Clients,
    before: Figures,
    ours: Figures,
}

impl Load {
    fn generate(kind: Kind, clients: Clients, seconds: u64, draw: &mut Draw) -> Result<Load, String> {
        let service = kind.generate(draw, seconds as f64);
        let (loop_kind, peak) = match clients {
            Clients::ClosedLoop => ("closed", (service.slots * spread(draw, 2.0, 30.0)).min(60.0)),
            _ => ("open", service.slots * spread(draw, (service.load_max / 8.0).max(0.6), service.load_max)),
        };
        let (crowds, measured) = crowds(kind, clients, &service, peak, draw)?;
        let start = spread(draw, 1.0, 30.0);
        let yaml = format!(
            "duration: {seconds}\nclients: {loop_kind}\narrivals: poisson\nclient-tries: 1\npod-start: {start:.2}s\n\
             request-duration: {}\nmax-scale: {}\nseed: {}\nload: {{unit: concurrency, {}}}\n",
            around(service.duration, uniform(draw, 0.1, 1.0)),
            draw.of(&[10, 100]),
            draw.below(1 << 31),
            shape(draw, peak, seconds),
        );
        let figures = |has_rules: bool| {
            let yaml = format!("{yaml}learn-capacity: {has_rules}\n");
            let (outcome, mut calls) = run(&yaml, |model| {
                model.app = service.app.clone();
                model.crowds.clone_from(&crowds);
                model.has_rules = has_rules;
            })?;
            // The first cold start is the same under any rule.
            let ready = outcome.timeline.iter().position(|state| state.ready > 0).unwrap_or(0);
            calls.retain(|call| call.crowd < measured && call.began > ready as f32 + 1.0);
            let mut times = Vec::from_iter(calls.iter().filter(|call| call.end == End::Served).map(|call| call.took));
            let p99 = match times.len() {
                0 => 60.0,
                count => f64::from(*times.select_nth_unstable_by(count * 99 / 100, f32::total_cmp).1),
            };
            let pods = outcome.summary.pod_seconds / seconds as f64;
            Ok::<_, String>(Figures { served: percent_served(calls.iter()), p99, pods })
        };
        Ok(Load { kind, clients, before: figures(false)?, ours: figures(true)? })
    }

    fn pods_help(&self) -> bool {
        self.kind < Async
    }

    /// Two points fewer are served, or no more at 1.5 times the p99.
    fn is_worse(&self) -> bool {
        let gain = self.ours.served - self.before.served;
        gain < -2.0 || gain < 2.0 && self.ours.p99 > 1.5 * self.before.p99
    }
}

/// Runs `rounds` loads of `seconds` for each app and kind of client.
///
/// # Errors
/// If the simulator refuses a scenario.
pub fn sweep(seed: u64, rounds: u64, seconds: u64) -> Result<Vec<Row>, String> {
    let mut draw = Draw::new(seed);
    let pairs = (0..rounds).flat_map(|_| KINDS).flat_map(|kind| CLIENTS.map(|clients| (kind, clients)));
    let loads: Result<Vec<Load>, String> =
        pairs.map(|(kind, clients)| Load::generate(kind, clients, seconds, &mut draw)).collect();
    let (before, ours) = compare(seed, 4 * rounds, one_worker)?;
    let case = "one worker, twice its capacity".to_owned();
    let mut rows = rows(&loads?);
    rows.push(Row { case, measure: SERVED.0, before, ours, is_met: Some(ours >= 90.0) });
    Ok(rows)
}

/// The share that is served in five minutes, of clients that give up after 2 s.
fn one_worker(mut draw: Draw, has_rules: bool) -> Result<f64, String> {
    let yaml = format!(
        "duration: 5m\napp-workers: 1\nclient-timeout: 2s\nlearn-capacity: {has_rules}\nrequest-duration: {}\n\
         arrivals: poisson\nseed: {}\nload: {{unit: concurrency, constant: 2}}\n",
        around(spread(&mut draw, 0.05, 0.25), 0.3),
        draw.below(1 << 31),
    );
    let (_, calls) = run(&yaml, |model| model.has_rules = has_rules)?;
    Ok(percent_served(calls.iter()))
}

fn rows(loads: &[Load]) -> Vec<Row> {
    let row = |case: &str, belongs: &dyn Fn(&Load) -> bool, (measure, of): Measure| {
        let some = || loads.iter().filter(|load| belongs(load));
        let before = mean(some().map(|load| of(&load.before)));
        Row { case: case.to_owned(), measure, before, ours: mean(some().map(|load| of(&load.ours))), is_met: None }
    };
    let judged = |row: Row, goal: fn(&Row) -> bool| Row { is_met: Some(goal(&row)), ..row };
    let helped = |clients| move |load: &Load| load.pods_help() && load.clients == clients;
    let is_shared = |load: &Load| load.kind >= Database;
    let worse = 100.0 * mean(loads.iter().map(|load| f64::from(load.is_worse())));
    let worst = loads.iter().map(|load| (load.before.served, load.ours.served));
    let (before, ours) = worst.max_by(|a, b| (a.0 - a.1).total_cmp(&(b.0 - b.1))).unwrap_or_default();
    vec![
        judged(row("pods help, timeouts", &helped(Clients::Timeout), SERVED), |row| row.ours >= 85.0),
        judged(row("pods help, retries", &helped(Clients::Retries), SERVED), |row| row.ours >= 85.0),
        judged(row("pods help, all clients", &Load::pods_help, SERVED), |row| row.ours >= 90.0),
        row("pods help, all clients", &Load::pods_help, PODS),
        row("pods do not help", &|load| !load.pods_help(), SERVED),
        judged(row("pods do not help", &|load| !load.pods_help(), PODS), |row| row.ours <= 1.3 * row.before),
        Row {
            case: format!("all {} loads", loads.len()),
            measure: "worse, %",
            before: 0.0,
            ours: worse,
            is_met: Some(worse <= 2.0),
        },
        row("loses: pods help, closed loop", &helped(Clients::ClosedLoop), P99),
        row("loses: pods help, patient clients", &helped(Clients::Patient), P99),
        row("loses: a shared database or machine", &is_shared, SERVED),
        row("loses: a shared database or machine", &is_shared, PODS),
        Row { case: "loses: the load that lost most".to_owned(), measure: SERVED.0, before, ours, is_met: None },
    ]
}

type Measure = (&'static str, fn(&Figures) -> f64);

const SERVED: Measure = ("served, %", |figures| figures.served);
const P99: Measure = ("mean p99, s", |figures| figures.p99);
const PODS: Measure = ("mean pods", |figures| figures.pods);
