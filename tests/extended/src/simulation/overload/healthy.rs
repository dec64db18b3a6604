//! Loads that a service can carry, on which the rules for overload must do no harm.
//!
//! Each load runs on a fixed number of pods, and again with room to scale.

use super::{Draw, Row, around, run, times, uniform};
use simulator::model::End;
use simulator::scenario::overload::{Crowd, Disconnect, RequestKind};
use std::fmt::Write;
use tests::support::draw::spread;

/// A load is harmed if it loses this many points more of its requests than with the plain behaviour, and at least
/// [`HARM_MIN`] requests more.
const HARM_POINTS: f64 = 1.0;
const HARM_MIN: usize = 3;
/// A load is costly beyond this multiple of the plain behaviour's pod-time.
const COST_MAX: f64 = 1.2;
/// The percentage of loads that may be harmed, or costly.
const LOADS_MAX: f64 = 1.0;
/// A load lasts until its pods could have served this many requests, or for ten timeouts if that is longer.
const REQUESTS: f64 = 2000.0;
/// With room to scale, it lasts at least two stable windows, or one decision would make up its pod-time.
const SCALING_MIN: f64 = 120.0;

/// A service and its clients. Times are seconds.
struct Load {
    /// What it has, for a report.
    features: String,
    seed: u64,
    pods: u32,
    workers: u32,
    limit: u32,
    /// Whether it runs without a limit when it has room to scale, as a service with the default settings does.
    is_unlimited: bool,
    disconnect: Disconnect,
    overbooking: u32,
    /// The mean time of an ordinary request, and the shortest timeout of its clients.
    work: f64,
    timeout: f64,
    /// Zero if the pods are ready from the beginning.
    start: f64,
    /// The clients that want their responses, and those that are not expected to get them.
    wanted: Vec<Crowd>,
    others: Vec<Crowd>,
}

#[derive(Clone, Copy)]
struct Figures {
    calls: usize,
    lost: usize,
    pod_seconds: f64,
}

impl Load {
    fn generate(seed: u64) -> Result<Load, String> {
        let draw = &mut Draw::new(seed);
        let pods = draw.of(&[1, 1, 2, 3, 4]);
        let workers = draw.of(&[1, 1, 2, 4, 8, 16]);
        let work = spread(draw, 0.05, 3.0);
        // The bound keeps the queues short.
        let timeout = work * spread(draw, 4.0, (600.0 / f64::from(pods * workers)).clamp(5.0, 60.0));
        let mut load = Load {
            features: String::new(),
            seed: draw.below(1 << 31),
            pods,
            workers,
            limit: workers,
            is_unlimited: draw.one_in(3),
            disconnect: draw.of(&[Disconnect::Ignores, Disconnect::Closes, Disconnect::Cancels]),
            overbooking: draw.of(&[1, 1, 1, 1, 2, 3]),
            work,
            timeout,
            start: if draw.one_in(5) { timeout * uniform(draw, 0.1, 0.8) } else { 0.0 },
            wanted: Vec::new(),
            others: Vec::new(),
        };
        let in_use = uniform(draw, 0.3, 0.95);
        let ordinary = load.ordinary(draw)?;
        let left = load.add_work(&ordinary, in_use, draw)?;
        load.wanted.push(Crowd { share: left, ..ordinary });
        load.add_idle_requests(in_use, draw)?;
        let Load { disconnect, overbooking, start, .. } = load;
        let _ = write!(load.features, "{:.0} % of {pods} x {workers}, {disconnect:?}, ", 100.0 * in_use);
        let _ = write!(load.features, "{work:.2} s of {timeout:.1} s, start {start:.1} s, overbooking {overbooking}");
        Ok(load)
    }

    fn slots(&self) -> f64 {
        f64::from(self.pods * self.workers)
    }

    /// Draws whether the load has a feature.
    fn has(&mut self, feature: &str, percent: u64, draw: &mut Draw) -> bool {
        let has = draw.below(100) < percent;
        if has {
            let _ = write!(self.features, "{feature}, ");
        }
        has
    }

    fn ordinary(&mut self, draw: &mut Draw) -> Result<Crowd, String> {
        let sigma = if self.has("heavy tail", 25, draw) { uniform(draw, 1.0, 1.6) } else { uniform(draw, 0.1, 0.8) };
        let longest = if self.has("mixed timeouts", 30, draw) { spread(draw, 1.5, 10.0) } else { 1.004 };
        let is_stream = self.disconnect == Disconnect::Cancels && self.has("streams", 40, draw);
        Ok(Crowd {
            tries: if self.has("retries", 33, draw) { 3 } else { 1 },
            duration: Some(times(&around(self.work, sigma))?),
            path: if is_stream { RequestKind::Stream } else { RequestKind::Work },
            address: self.has("one address", 25, draw).then_some(1),
            ..Crowd::new(0.0, Some(times(&between(self.timeout, self.timeout * longest))?))
        })
    }

    /// Gives other clients parts of the `in_use` share of the workers, and returns what is left.
    fn add_work(&mut self, ordinary: &Crowd, in_use: f64, draw: &mut Draw) -> Result<f64, String> {
        let Load { work, timeout, .. } = *self;
        let mut left = in_use;
        let once = Crowd { tries: 1, path: RequestKind::Work, ..ordinary.clone() };
        if self.has("patient clients", 30, draw) {
            let share = take(&mut left, uniform(draw, 0.05, 0.5));
            self.wanted.push(Crowd { share, timeout: None, ..once.clone() });
        }
        if self.has("reports that time out", 30, draw) {
            let report = timeout * uniform(draw, 1.0, 2.0);
            let share = take(&mut left, uniform(draw, 0.02, 0.2)) * work / report;
            let timeout = Some(times(&seconds(timeout * uniform(draw, 0.3, 1.0)))?);
            self.others.push(Crowd { share, timeout, duration: Some(times(&seconds(report))?), ..once.clone() });
        }
        if self.has("cancels", 30, draw) {
            let share = take(&mut left, uniform(draw, 0.02, 0.3));
            self.others.push(Crowd { share, timeout: Some(times(&between(work / 2.0, timeout))?), ..once.clone() });
        }
        if self.has("a search box", 15, draw) {
            let share = take(&mut left, uniform(draw, 0.4, 0.85));
            let timeout = Some(times(&between(0.3 * work, work))?);
            self.others.push(Crowd { share, timeout, duration: Some(times(&seconds(work))?), ..once });
        }
        if self.has("bursts", 50, draw) {
            let burst = 1 + (uniform(draw, 0.1, 0.7) * timeout / work * self.slots()) as u32;
            let share = take(&mut left, uniform(draw, 0.05, 0.3));
            let address = ordinary.address.or(draw.one_in(2).then_some(2));
            self.wanted.push(Crowd { share, burst, address, ..ordinary.clone() });
        }
        // Each closed loop keeps one worker busy.
        let closed = (left * self.slots() * uniform(draw, 0.3, 1.0)) as u32;
        if closed > 0 && self.has("closed loops", 25, draw) {
            left -= f64::from(closed) / self.slots();
            self.wanted.push(Crowd { closed, address: ordinary.address.or(Some(3)), ..ordinary.clone() });
        }
        Ok(left)
    }

    /// Adds the requests that need no worker.
    fn add_idle_requests(&mut self, in_use: f64, draw: &mut Draw) -> Result<(), String> {
        if self.workers >= 4 && self.has("long polls", 25, draw) {
            let tabs = self.workers / 2 * draw.of(&[1, 2]);
            let stay = spread(draw, 3.0, 30.0);
            let duration = Some(times(&around(stay * spread(draw, 1.0, 20.0), 1.0))?);
            let polls = Crowd::new(0.0, Some(times(&between(stay, stay * 1.004))?));
            self.others.push(Crowd { closed: tabs * self.pods, duration, path: RequestKind::LongPoll, ..polls });
            self.limit += tabs;
        }
        if self.has("503s", 30, draw) {
            let refused = Crowd::new(in_use * spread(draw, 0.05, 5.0), Some(times(&seconds(self.timeout))?));
            self.others.push(Crowd { path: RequestKind::Broken, ..refused });
        }
        Ok(())
    }

    fn figures(&self, may_scale: bool, has_rules: bool) -> Result<Figures, String> {
        let Load { seed, pods, workers, work, start, .. } = *self;
        let duration = (REQUESTS * work / self.slots()).max(10.0 * self.timeout);
        let duration = if may_scale { duration.max(SCALING_MIN) } else { duration }.ceil();
        let limit = if may_scale && self.is_unlimited { 0 } else { self.limit };
        let most = if may_scale { 4 * pods + 6 } else { pods };
        let ready = if start > 0.0 { 0 } else { pods };
        let policy = if may_scale { "" } else { "policy: fixed\n" };
        let start = seconds(if start > 0.0 { start } else { 2.0 });
        let yaml = format!(
            "duration: {duration}s\n{policy}min-scale: {pods}\nmax-scale: {most}\ninitial-pods: {ready}\npod-start: {start}\n\
             container-concurrency: {limit}\napp-workers: {workers}\nrequest-duration: {}\narrivals: poisson\n\
             seed: {seed}\nload: {{unit: concurrency, constant: {}}}\n",
            seconds(work),
            self.slots(),
        );
        let (outcome, mut calls) = run(&yaml, |model| {
            model.crowds = [self.wanted.clone(), self.others.clone()].concat();
            model.app.disconnect = self.disconnect;
            model.overbooking = self.overbooking;
            model.has_rules = has_rules;
        })?;
        calls.retain(|call| usize::from(call.crowd) < self.wanted.len());
        let lost = calls.iter().filter(|call| call.end != End::Served).count();
        Ok(Figures { calls: calls.len(), lost, pod_seconds: outcome.summary.pod_seconds })
    }
}

/// Takes `share` of what is left.
fn take(left: &mut f64, share: f64) -> f64 {
    let taken = *left * share;
    *left -= taken;
    taken
}

fn seconds(time: f64) -> String {
    format!("{time:.4}s")
}

fn between(least: f64, most: f64) -> String {
    format!("{}..{}", seconds(least), seconds(most))
}

impl Figures {
    fn percent_lost(&self) -> f64 {
        100.0 * self.lost as f64 / self.calls.max(1) as f64
    }
}

/// One load with the plain behaviour, and with our rules.
struct Comparison {
    /// The load's number and features.
    name: String,
    plain: Figures,
    ours: Figures,
}

impl Comparison {
    fn harm(&self) -> f64 {
        self.ours.percent_lost() - self.plain.percent_lost()
    }

    fn is_harmed(&self) -> bool {
        self.harm() > HARM_POINTS && self.ours.lost >= self.plain.lost + HARM_MIN
    }

    fn is_costly(&self) -> bool {
        self.ours.pod_seconds > COST_MAX * self.plain.pod_seconds
    }
}

/// The verdict on some loads.
pub struct Sweep {
    /// The shares of the loads that are harmed or costly.
    pub rows: Vec<Row>,
    /// A line for each such load.
    pub failures: Vec<String>,
}

/// Compares `count` loads with the plain behaviour.
///
/// # Errors
/// If the simulator refuses a scenario.
pub fn sweep(seed: u64, count: u64) -> Result<Sweep, String> {
    let mut sweep = Sweep { rows: Vec::new(), failures: Vec::new() };
    for (may_scale, pods) in [(false, "fixed pods"), (true, "room to scale")] {
        let mut seeds = Draw::new(seed);
        let mut all = Vec::new();
        for number in 0..count {
            let load = Load::generate(seeds.bits())?;
            let name = format!("load {number}, {pods}: {}", load.features);
            all.push(Comparison { name, plain: load.figures(may_scale, false)?, ours: load.figures(may_scale, true)? });
        }
        sweep.add(&format!("{count} healthy loads, {pods}"), &all, may_scale);
    }
    Ok(sweep)
}

impl Sweep {
    fn add(&mut self, case: &str, all: &[Comparison], may_scale: bool) {
        let row = |measure, before, ours, is_met| Row { case: case.to_owned(), measure, before, ours, is_met };
        let share_of = |measure, fails: fn(&Comparison) -> bool| {
            let percent = 100.0 * super::mean(all.iter().map(|load| f64::from(fails(load))));
            row(measure, 0.0, percent, Some(percent <= LOADS_MAX))
        };
        let plain = super::mean(all.iter().map(|load| load.plain.percent_lost()));
        let ours = super::mean(all.iter().map(|load| load.ours.percent_lost()));
        self.rows.push(row("mean requests lost, %", plain, ours, None));
        self.rows.push(share_of("loads harmed, %", Comparison::is_harmed));
        if let Some(worst) = all.iter().max_by(|a, b| a.harm().total_cmp(&b.harm())) {
            self.rows.push(row(
                "lost by the worst load, %",
                worst.plain.percent_lost(),
                worst.ours.percent_lost(),
                None,
            ));
        }
        if may_scale {
            self.rows.push(share_of("over 1.2 times the pods, %", Comparison::is_costly));
        }
        for Comparison { name, plain, ours } in all.iter().filter(|load| load.is_harmed() || load.is_costly()) {
            let lost = format!("{:.1} to {:.1} % lost", plain.percent_lost(), ours.percent_lost());
            self.failures.push(format!("{lost}, {:.2} times the pods; {name}", ours.pod_seconds / plain.pod_seconds));
        }
    }
}
