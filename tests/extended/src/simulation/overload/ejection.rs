//! A minute of errors at a fixed number of pods, and the share of the good requests that it costs.

use super::{Draw, Row, around, compare, crowd, percent_served, run};
use simulator::model::End;
use simulator::scenario::overload::{Crowd, Failures, RequestKind};
use tests::support::draw::spread;

/// The workers of a pod without a limit.
const WORKERS: u32 = 8;

#[derive(Clone, Copy)]
enum Goal {
    /// At most 5 % are lost.
    FewLost,
    /// At most 2 points more are lost than with the plain behaviour.
    NoWorse,
    None,
}

#[derive(Clone, Copy)]
enum Fault {
    /// This many pods fail this share of their requests.
    Pods(u32, f64),
    /// This share of the requests fails everywhere.
    Shared(f64),
    /// This many requests for each good one go to a path that always fails.
    Path(f64),
    Shedding,
}

/// The name, the pods, their limit, the load as a share of their capacity, the fault and the goal.
type Case = (&'static str, u32, u32, f64, Fault, Goal);

const CASES: [Case; 18] = [
    ("1 of 3 pods fails, limit 1", 3, 1, 0.5, Fault::Pods(1, 1.0), Goal::FewLost),
    ("1 of 3 pods fails, limit 8", 3, 8, 0.5, Fault::Pods(1, 1.0), Goal::FewLost),
    ("1 of 3 pods fails, no limit", 3, 0, 0.5, Fault::Pods(1, 1.0), Goal::FewLost),
    ("1 of 2 fails", 2, 2, 0.4, Fault::Pods(1, 1.0), Goal::FewLost),
    ("3 of 10 fail, no limit", 10, 0, 0.5, Fault::Pods(3, 1.0), Goal::FewLost),
    ("1 of 2 fails, the other lacks capacity", 2, 2, 0.7, Fault::Pods(1, 1.0), Goal::None),
    ("2 of 3 fail", 3, 2, 0.25, Fault::Pods(2, 1.0), Goal::None),
    ("1 of 3 fails half of its requests", 3, 2, 0.5, Fault::Pods(1, 0.5), Goal::None),
    ("a shared dependency fails", 4, 2, 0.7, Fault::Shared(1.0), Goal::NoWorse),
    ("half fail everywhere", 4, 2, 0.8, Fault::Shared(0.5), Goal::NoWorse),
    ("half fail everywhere, no limit", 4, 0, 0.8, Fault::Shared(0.5), Goal::NoWorse),
    ("a path fails, once per good request", 4, 2, 0.7, Fault::Path(1.0), Goal::NoWorse),
    ("a path fails, 10 times per good request", 4, 2, 0.7, Fault::Path(10.0), Goal::NoWorse),
    ("the same, no limit", 4, 0, 0.7, Fault::Path(10.0), Goal::NoWorse),
    ("the app sheds at 90 % load", 4, 0, 0.9, Fault::Shedding, Goal::NoWorse),
    ("the app sheds at 150 % load", 2, 0, 1.5, Fault::Shedding, Goal::NoWorse),
    ("loses: that path, two pods, limit 1", 2, 1, 0.7, Fault::Path(10.0), Goal::None),
    ("loses: 95 % fail everywhere", 4, 2, 0.8, Fault::Shared(0.95), Goal::None),
];

fn lost((_, pods, limit, load, fault, _): Case, mut draw: Draw, has_rules: bool) -> Result<f64, String> {
    let workers = if limit == 0 { WORKERS } else { limit };
    let mean = spread(&mut draw, 0.05, 0.3);
    let yaml = format!(
        "duration: 100s\npolicy: fixed\nreplicas: {pods}\ncontainer-concurrency: {limit}\napp-workers: {workers}\n\
         request-duration: {}\narrivals: poisson\nseed: {}\nload: {{unit: concurrency, constant: {}}}\n",
        around(mean, 0.5),
        draw.below(1 << 31),
        load * f64::from(pods * workers)
    );
    let good = crowd(1.0, &format!("{:.3}s", 2.0 + 4.0 * mean))?;
    let (_, calls) = run(&yaml, |model| {
        model.has_rules = has_rules;
        model.crowds = vec![good.clone()];
        model.failures = Failures { during: 20.0..80.0, pods: (0, 0.0), everywhere: 0.0 };
        match fault {
            Fault::Pods(count, share) => model.failures.pods = (count, share),
            Fault::Shared(share) => model.failures.everywhere = share,
            Fault::Path(share) => model.crowds.push(Crowd { share, path: RequestKind::Broken, ..good }),
            Fault::Shedding => model.app.sheds = true,
        }
    })?;
    Ok(100.0
        - percent_served(calls.iter().filter(|call| call.end != End::Doomed && (20.0..95.0).contains(&call.began))))
}

/// Runs each case `runs` times.
///
/// # Errors
/// If the simulator refuses a scenario.
pub fn sweep(seed: u64, runs: u64) -> Result<Vec<Row>, String> {
    let row = |case: Case| {
        let (before, ours) = compare(seed, runs, |draw, has_rules| lost(case, draw, has_rules))?;
        let (name, .., goal) = case;
        let is_met = match goal {
            Goal::FewLost => Some(ours <= 5.0),
            Goal::NoWorse => Some(ours <= before + 2.0),
            Goal::None => None,
        };
        Ok(Row { case: name.to_owned(), measure: "good requests lost, %", before, ours, is_met })
    };
    CASES.into_iter().map(row).collect()
}
