//! Two minutes of more requests than a fixed number of pods can serve.

use super::{Draw, Row, around, compare, crowd, percent_served, run, uniform};
use simulator::model::{Call, End};
use simulator::scenario::overload::{Crowd, RequestKind, Route};
use tests::support::draw::spread;

/// Goodput is measured between these seconds.
const FROM: f32 = 20.0;
const UNTIL: f32 = 120.0;

#[derive(Clone, Copy)]
enum Measure {
    /// The share of the capacity that went into responses which a client received.
    Goodput,
    /// The next ones are of the last crowd.
    LongestWait,
    Served,
    /// The last crowd's mean wait, as a multiple of the first crowd's.
    RelativeWait,
}

struct Case {
    name: String,
    /// Their shares are multiples of the capacity.
    crowds: Vec<Crowd>,
    /// The seconds until the pods are ready.
    start: u32,
    pods: u32,
    /// Above 1, requests wait in the activator and then again in a sidecar.
    overbooking: u32,
    /// The bounds on the mean seconds of a request.
    work: (f64, f64),
    measure: Measure,
    /// The least share, or the longest wait. A case without one is known to lose, or has no goal.
    goal: Option<f64>,
}

fn cases() -> Result<Vec<Case>, String> {
    let case = |name: &str, crowds, measure, goal| Case {
        name: name.to_owned(),
        crowds,
        start: 0,
        pods: 2,
        overbooking: 1,
        work: (0.1, 0.4),
        measure,
        goal,
    };
    let mut all = Vec::new();
    for (load, tries, address) in [(1.2, 1, None), (2.0, 1, None), (2.0, 3, None), (1.2, 3, Some(1)), (2.0, 1, Some(1))]
    {
        let from = if address.is_some() { "one address" } else { "many addresses" };
        let crowds = vec![Crowd { tries, address, ..crowd(load, "2s")? }];
        all.push(case(&format!("{load} times, {tries} tries, {from}"), crowds, Measure::Goodput, Some(90.0)));
    }
    let patient = |share| crowd(share, "300s");
    let closed = |closed| Ok::<_, String>(Crowd { closed, address: Some(1), ..patient(0.0)? });
    let light = |address| Ok::<_, String>(Crowd { address: Some(address), ..crowd(0.1, "2s")? });
    let wait_for = |timeout: f64| Some(1.25 * timeout + 2.0);
    let cancels = |share| crowd(share, "1ms..2s");
    let cold = vec![Crowd { tries: 3, ..crowd(0.6, "2s")? }];
    all.extend([
        case("10 times", vec![crowd(10.0, "2s")?], Measure::Goodput, Some(90.0)),
        Case {
            overbooking: 3,
            ..case("2 times, two queues in a row", vec![crowd(2.0, "2s")?], Measure::Goodput, Some(85.0))
        },
        case(
            "1.5 times, streams with deadlines",
            vec![Crowd { path: RequestKind::Stream, ..crowd(1.5, "2s")? }],
            Measure::Goodput,
            Some(90.0),
        ),
        case("15 % are patient", vec![crowd(1.7, "2s")?, patient(0.3)?], Measure::LongestWait, wait_for(2.0)),
        case("40 % are patient", vec![crowd(1.2, "2s")?, patient(0.8)?], Measure::LongestWait, None),
        case("random cancels, 90 % load", vec![cancels(0.2)?, patient(0.7)?], Measure::LongestWait, wait_for(2.0)),
        case("random cancels beside 30 connections", vec![cancels(0.1)?, closed(30)?], Measure::LongestWait, None),
        Case { start: 5, ..case("5 s cold start, 60 % load, 3 tries", cold, Measure::Served, Some(95.0)) },
        case("one client has 100 open", vec![closed(100)?, light(2)?], Measure::Served, Some(95.0)),
        case("loses: the same, all with one address", vec![closed(100)?, light(1)?], Measure::Served, None),
        Case {
            work: (0.6, 1.2),
            ..case("loses: 2 times, timeouts of 2 to 3 requests", vec![crowd(2.0, "2s")?], Measure::Goodput, None)
        },
        case("loses: the patient exceed the capacity", vec![patient(1.2)?, crowd(0.5, "2s")?], Measure::Served, None),
        case("loses: timeouts of 1 to 10 s", vec![crowd(1.7, "1s..10s")?, patient(0.3)?], Measure::LongestWait, None),
    ]);
    let by = |route, crowd| Crowd { route, ..crowd };
    let sticky = |share| Ok::<_, String>(by(Route::Sticky, crowd(share, "2s")?));
    let direct = |share| Ok::<_, String>(by(Route::Direct, crowd(share, "2s")?));
    let own_addresses = |count| Ok::<_, String>(Crowd { address: None, ..closed(count)? });
    let moved = |direct_callers, moved| {
        Ok::<_, String>(vec![by(Route::Direct, own_addresses(direct_callers)?), own_addresses(moved)?])
    };
    // The first of ten pods gets twice its capacity, and can serve half of that.
    let one_hot_pod = vec![sticky(0.7)?, by(Route::Pinned, crowd(0.13, "2s")?)];
    all.extend([
        case("2 times, sticky", vec![sticky(2.0)?], Measure::Goodput, Some(85.0)),
        case("2 times, half of them sticky", vec![sticky(1.0)?, crowd(1.0, "2s")?], Measure::Goodput, Some(85.0)),
        // The others compete for every pod's slots, so the sticky few get less than their half.
        case("loses: 2 times, a tenth sticky", vec![crowd(1.8, "2s")?, sticky(0.2)?], Measure::Served, Some(25.0)),
        case("2 times, a tenth not sticky", vec![sticky(1.8)?, crowd(0.2, "2s")?], Measure::Served, Some(35.0)),
        Case { pods: 10, ..case("sticky, one of ten pods at 2 times", one_hot_pod, Measure::Served, Some(40.0)) },
        case(
            "one sticky client has 100 open",
            vec![by(Route::Sticky, closed(100)?), light(2)?],
            Measure::Served,
            Some(95.0),
        ),
        case("2 times, half of them direct", vec![direct(1.0)?, crowd(1.0, "2s")?], Measure::Goodput, Some(85.0)),
        case("1.5 times direct, and a few moved", vec![direct(1.5)?, crowd(0.2, "2s")?], Measure::Served, Some(55.0)),
        case(
            "a direct client has 100 open",
            vec![by(Route::Direct, closed(100)?), light(2)?],
            Measure::Served,
            Some(95.0),
        ),
        case("40 direct connections, and 4 moved", moved(40, 4)?, Measure::RelativeWait, Some(1.2)),
        case("40 direct connections, and 40 moved", moved(40, 40)?, Measure::RelativeWait, Some(1.2)),
        case(
            "40 moved connections, and 10 direct",
            moved(10, 40)?.into_iter().rev().collect(),
            Measure::RelativeWait,
            Some(1.2),
        ),
    ]);
    Ok(all)
}

impl Case {
    fn figure(&self, mut draw: Draw, has_rules: bool) -> Result<f64, String> {
        let limit = draw.of(&[1, 2, 4]);
        let mean = spread(&mut draw, self.work.0, self.work.1);
        let duration = around(mean, uniform(&mut draw, 0.1, 0.7));
        let slots = f64::from(self.pods * limit);
        let pods = self.pods;
        let ready = if self.start == 0 { pods } else { 0 };
        let yaml = format!(
            "duration: 140s\npolicy: zeroscale\nmin-scale: {pods}\nmax-scale: {pods}\ninitial-pods: {ready}\n\
             pod-start: {}s\ncontainer-concurrency: {limit}\napp-workers: {limit}\nrequest-duration: {duration}\n\
             arrivals: poisson\nseed: {}\nload: {{unit: concurrency, constant: {slots}}}\n",
            self.start,
            draw.below(1 << 31)
        );
        let (_, calls) = run(&yaml, |model| {
            model.crowds.clone_from(&self.crowds);
            model.has_rules = has_rules;
            model.overbooking = self.overbooking;
        })?;
        let is_measured = |began: f32| (self.start as f32..UNTIL).contains(&began);
        let of_crowd =
            |crowd: usize| calls.iter().filter(move |call| usize::from(call.crowd) == crowd && is_measured(call.began));
        let last = of_crowd(self.crowds.len() - 1);
        let waited = |call: &Call| f64::from(call.took - call.work);
        Ok(match self.measure {
            Measure::Goodput => {
                let useful =
                    calls.iter().filter(|it| it.end == End::Served && (FROM..UNTIL).contains(&(it.began + it.took)));
                100.0 * useful.map(|call| f64::from(call.work)).sum::<f64>() / slots / f64::from(UNTIL - FROM)
            }
            Measure::LongestWait => last.map(waited).fold(0.0, f64::max),
            Measure::RelativeWait => super::mean(last.map(waited)) / super::mean(of_crowd(0).map(waited)),
            Measure::Served => percent_served(last),
        })
    }
}

/// Runs each case `runs` times.
///
/// # Errors
/// If the simulator refuses a scenario.
pub fn sweep(seed: u64, runs: u64) -> Result<Vec<Row>, String> {
    let row = |case: Case| {
        let (before, ours) = compare(seed, runs, |draw, has_rules| case.figure(draw, has_rules))?;
        let (measure, is_met) = match case.measure {
            Measure::Goodput => ("goodput, %", case.goal.map(|least| ours >= least)),
            Measure::LongestWait => ("longest patient wait, s", case.goal.map(|most| ours <= most)),
            Measure::RelativeWait => ("mean wait, of the others'", case.goal.map(|most| ours <= most)),
            Measure::Served => ("served, %", case.goal.map(|least| ours >= least)),
        };
        Ok(Row { case: case.name, measure, before, ours, is_met })
    };
    cases()?.into_iter().map(row).collect()
}
