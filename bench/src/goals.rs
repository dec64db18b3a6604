//! The performance goals, and their evaluation.

use crate::book::{Book, CPU_OFFERED, CPU_OHA, CPU_PACED, CPU_SATURATED, Measure};
use crate::peers::Peer;
use crate::rows::{
    cold_start, held, idle, idle_tls, latency, limit, memory, ordinary, overload, paced, pair, revisions, start,
    syscalls,
};
use crate::summary::Summary;
use serde::Serialize;

/// One goal: a figure of ours, or ours divided by theirs, is at most so much.
#[derive(Clone, Debug)]
pub(crate) struct Goal {
    row: &'static str,
    measure: &'static str,
    ours: Peer,
    /// The best of them; none for a figure that stands alone.
    against: &'static [Peer],
    at_most: f64,
}

/// A goal and what came out.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Judged {
    pub(crate) row: &'static str,
    pub(crate) measure: &'static str,
    pub(crate) ours: Peer,
    /// Whom it was compared with.
    pub(crate) against: Option<Peer>,
    pub(crate) goal: f64,
    pub(crate) figures: Option<Summary>,
    pub(crate) verdict: Verdict,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Verdict {
    Met,
    Missed,
    /// The goal is inside the 95 % interval, or a ratio has too few rounds for one.
    Undecided,
    NotMeasured,
}

impl Verdict {
    pub(crate) const ALL: [Verdict; 4] = [Verdict::Met, Verdict::Missed, Verdict::Undecided, Verdict::NotMeasured];

    pub(crate) fn text(self) -> &'static str {
        match self {
            Verdict::Met => "met",
            Verdict::Missed => "missed",
            Verdict::Undecided => "undecided",
            Verdict::NotMeasured => "not measured",
        }
    }
}

const NOBODY: &[Peer] = &[];
const KNATIVE: &[Peer] = &[Peer::Knative];
const FLOOR: &[Peer] = &[Peer::Floor];
const NGINX: &[Peer] = &[Peer::Nginx];
const HAPROXY: &[Peer] = &[Peer::Haproxy, Peer::OtherHaproxy];
pub(crate) const BETTER: &[Peer] = &[Peer::Nginx, Peer::Haproxy, Peer::OtherHaproxy];
pub(crate) const BETTER_PAIR: &[Peer] =
    &[Peer::NginxPair, Peer::HaproxyPair, Peer::OtherHaproxyPair, Peer::MultiplexedHaproxies];

/// CPU time of the sidecar: row, peers, goal.
const CPU: &[(&str, &[Peer], f64)] = &[
    ("get-0", KNATIVE, 0.16),
    ("get-0", BETTER, 0.88),
    ("get-0", FLOOR, 1.15),
    ("get-1k", KNATIVE, 0.16),
    ("get-1k", BETTER, 0.88),
    ("get-1k", FLOOR, 1.15),
    ("get-12-headers", KNATIVE, 0.17),
    ("get-12-headers", BETTER, 0.85),
    ("get-12-headers", FLOOR, 1.15),
    ("post-10k", KNATIVE, 0.17),
    ("post-10k", BETTER, 0.85),
    ("post-10k", FLOOR, 1.15),
    ("get-64k", NGINX, 0.6),
    ("get-64k", HAPROXY, 0.75),
    ("get-1m", NGINX, 0.6),
    ("get-1m", HAPROXY, 0.75),
    ("h2c-unary", KNATIVE, 0.11),
    ("h2c-unary", BETTER, 0.9),
    ("h2c-unary", NGINX, 0.45),
    ("h2c-64k", KNATIVE, 0.35),
    ("h2c-64k", HAPROXY, 0.5),
    ("grpc-unary", KNATIVE, 0.15),
    ("grpc-unary", BETTER, 0.9),
    ("grpc-stream", KNATIVE, 0.15),
    ("grpc-stream", BETTER, 0.9),
    ("tls", BETTER, 0.9),
    ("tls-new", BETTER, 0.9),
    ("new", BETTER, 0.9),
    ("chunked", BETTER, 0.9),
    ("sse", BETTER, 0.9),
    ("upload", BETTER, 0.9),
    ("websocket", BETTER, 0.9),
    ("log", BETTER, 0.9),
    ("tracing", BETTER, 0.9),
    ("log-tracing", KNATIVE, 0.2),
];

/// CPU time of the ingress.
const INGRESS: &[(&str, &[Peer], f64)] = &[
    ("ingress", BETTER, 0.9),
    ("ingress-tls", BETTER, 0.9),
    ("ingress-tls-new", BETTER, 0.9),
    ("ingress-new", BETTER, 0.9),
    ("ingress-chunked", BETTER, 0.9),
    ("ingress-sse", BETTER, 0.9),
    ("ingress-upload", BETTER, 0.9),
    ("ingress-websocket", BETTER, 0.9),
    ("ingress-log", BETTER, 0.9),
    ("ingress-tracing", BETTER, 0.9),
    ("ingress-guards", &[Peer::Nginx], 0.9),
    ("ingress-routes", BETTER, 0.9),
    ("ingress-routes", &[Peer::IngressBaseline], 1.1),
    ("ingress-workers", BETTER, 0.9),
    ("ingress-workers", &[Peer::IngressBaseline], 1.15),
];

/// What else goals are about: row, measure, whose, beside whom, goal.
const OTHERS: &[(&str, Measure, Peer, &[Peer], f64)] = &[
    ("syscalls", syscalls::CALLS_64, Peer::QueueProxy, NOBODY, 4.2),
    ("syscalls", syscalls::CALLS_1, Peer::QueueProxy, NOBODY, 6.1),
    // "None": those of the first moment of a connection are among them.
    ("syscalls", syscalls::EMPTY_64, Peer::QueueProxy, NOBODY, 0.01),
    ("syscalls", syscalls::EMPTY_1, Peer::QueueProxy, NOBODY, 0.01),
    ("syscalls", syscalls::WAKES_64, Peer::QueueProxy, NOBODY, 0.01),
    ("syscalls", syscalls::WAKES_1, Peer::QueueProxy, NOBODY, 0.01),
    ("limit", limit::SPREAD_1K, Peer::QueueProxy, NOBODY, 1.6),
    ("limit", limit::SPREAD_5MS, Peer::QueueProxy, NOBODY, 1.6),
    ("latency", latency::ADDED_P50, Peer::QueueProxy, KNATIVE, 0.62),
    ("latency", latency::ADDED_P99, Peer::QueueProxy, KNATIVE, 0.34),
    ("quota", latency::ADDED_P99, Peer::QueueProxy, KNATIVE, 0.25),
    ("both", CPU_SATURATED, Peer::Both, KNATIVE, 0.36),
    ("memory", memory::FRESH, Peer::QueueProxy, NOBODY, 5.5),
    ("memory", memory::IDLE, Peer::QueueProxy, NOBODY, 9.0),
    ("memory", memory::LOADED, Peer::QueueProxy, NOBODY, 10.0),
    ("idle-tls", idle_tls::RESIDENT, Peer::Ingress, BETTER, 0.9),
    ("held", held::HTTP1, Peer::Activator, NOBODY, 2048.0),
    ("held", held::HTTP2, Peer::Activator, NOBODY, 1536.0),
    ("start", start::START, Peer::QueueProxy, KNATIVE, 0.25),
    ("cold-start", cold_start::BEYOND, Peer::Local, NOBODY, 2.0),
    ("cold-start", cold_start::BEYOND_P99, Peer::Local, NOBODY, 8.0),
    ("idle", idle::SWITCHES, Peer::QueueProxy, NOBODY, 75.0),
    ("revisions", revisions::GROWTH, Peer::Activator, NOBODY, 1.2),
];

/// All of them, in the order of the rows.
pub(crate) fn all() -> Vec<Goal> {
    let mut goals = Vec::new();
    for (row, against, at_most) in CPU.iter().copied() {
        goals.push(Goal { row, measure: CPU_SATURATED.0, ours: Peer::QueueProxy, against, at_most });
    }
    for (row, against, at_most) in INGRESS.iter().copied() {
        goals.push(Goal { row, measure: CPU_SATURATED.0, ours: Peer::Ingress, against, at_most });
    }
    for (row, (measure, _), ours, against, at_most) in OTHERS.iter().copied() {
        goals.push(Goal { row, measure, ours, against, at_most });
    }
    for load in paced::LOADS {
        goals.push(Goal {
            row: load.row.name,
            measure: CPU_PACED.0,
            ours: load.ours,
            against: load.peers(),
            at_most: 0.85,
        });
    }
    for row in pair::ROWS {
        for (ours, against) in [(Peer::Both, BETTER_PAIR), (Peer::Local, BETTER)] {
            goals.push(Goal { row: row.name, measure: CPU_SATURATED.0, ours, against, at_most: 0.85 });
        }
    }
    let ordinary = [(ordinary::INGRESS_ROWS, Peer::Ingress, BETTER), (ordinary::PAIR_ROWS, Peer::Both, BETTER_PAIR)];
    for (rows, ours, against) in ordinary {
        goals.extend(rows.iter().map(|row| Goal {
            row: row.name,
            measure: CPU_SATURATED.0,
            ours,
            against,
            at_most: 1.0,
        }));
    }
    for row in overload::ROWS.iter().map(|row| row.name) {
        let lost_max = if row == "overload-streams" { 10.0 } else { 7.0 };
        for (measures, at_most) in [(overload::LOST, lost_max), (overload::RECOVERY, 5.0)] {
            goals.extend(measures.map(|(measure, _)| Goal {
                row,
                measure,
                ours: Peer::Local,
                against: NOBODY,
                at_most,
            }));
        }
    }
    goals
}

/// [`all`], applied to each row's second load: oha, or else an equal rate. The
/// goals were set for saturation, so these are only for comparison.
pub(crate) fn under_second_load(book: &Book) -> Vec<Goal> {
    let measure =
        |goal: &Goal| book.find(goal.row, CPU_OHA.0, goal.ours).map_or(CPU_OFFERED.0, |series| series.measure);
    all().into_iter().map(|goal| Goal { measure: measure(&goal), ..goal }).collect()
}

/// Whether each figure that a goal of this row is about is precise, as far as it was measured.
pub(crate) fn are_precise(book: &Book, row: &str) -> bool {
    let goals = all().into_iter().filter(|goal| goal.row == row);
    goals.filter_map(|goal| goal.judge(book).figures).all(|figures| figures.is_precise())
}

/// The ratios of ours to the best of these peers, which is the one that makes the ratio highest.
/// The peers' own medians would not tell, since a dropped round shifts them by the host's speed in it.
pub(crate) fn against_best(
    book: &Book,
    row: &str,
    measure: &str,
    ours: Peer,
    peers: &[Peer],
) -> Option<(Peer, Summary)> {
    let ratios = peers.iter().filter_map(|peer| Some((*peer, Summary::of(&book.ratios(row, measure, ours, *peer))?)));
    ratios.max_by(|(_, one), (_, other)| one.median.total_cmp(&other.median))
}

impl Goal {
    pub(crate) fn row(&self) -> &'static str {
        self.row
    }

    pub(crate) fn judge(&self, book: &Book) -> Judged {
        let best = against_best(book, self.row, self.measure, self.ours, self.against);
        let figures = match self.against {
            [] => book.summary(self.row, self.measure, self.ours),
            _ => best.map(|(_, ratios)| ratios),
        };
        let verdict = figures.map_or(Verdict::NotMeasured, |figures| self.verdict(figures));
        Judged {
            row: self.row,
            measure: self.measure,
            ours: self.ours,
            against: best.map(|(peer, _)| peer).or(self.against.first().copied()),
            goal: self.at_most,
            figures,
            verdict,
        }
    }

    fn verdict(&self, figures: Summary) -> Verdict {
        match figures.interval {
            Some(interval) if interval.high <= self.at_most => Verdict::Met,
            Some(interval) if interval.low > self.at_most => Verdict::Missed,
            Some(_) => Verdict::Undecided,
            None if !self.against.is_empty() => Verdict::Undecided,
            // Counts and sizes are measured once or a few times, because they hardly vary.
            None if figures.median <= self.at_most => Verdict::Met,
            None => Verdict::Missed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The host's speed differs from round to round, for all peers alike.
    fn book(ratios: &[f64]) -> Book {
        let mut book = Book::default();
        for (round, ratio) in ratios.iter().enumerate() {
            let nginx = 10.0 + (round % 3) as f64 * 4.0;
            book.add("get-0", CPU_SATURATED, Peer::QueueProxy, round, nginx * ratio);
            book.add("get-0", CPU_SATURATED, Peer::Nginx, round, nginx);
            book.add("get-0", CPU_SATURATED, Peer::Haproxy, round, nginx * 1.2);
        }
        book
    }

    const STEADY: &[f64] = &[0.79, 0.8, 0.81, 0.8, 0.79, 0.81];
    const UNSTEADY: &[f64] = &[0.7, 0.8, 0.9, 0.8, 0.7, 0.9];

    fn goal(against: &'static [Peer], at_most: f64) -> Goal {
        Goal { row: "get-0", measure: CPU_SATURATED.0, ours: Peer::QueueProxy, against, at_most }
    }

    #[test]
    fn the_better_of_two_is_who_counts() {
        let judged = goal(BETTER, 0.88).judge(&book(STEADY));
        assert_eq!(judged.against, Some(Peer::Nginx));
        assert!((judged.figures.unwrap().median - 0.8).abs() < 1e-9);
    }

    #[test]
    fn a_goal_inside_the_interval_is_undecided() {
        let verdict = |ratios, at_most| goal(BETTER, at_most).judge(&book(ratios)).verdict;
        assert_eq!(verdict(STEADY, 0.88), Verdict::Met);
        assert_eq!(verdict(STEADY, 0.75), Verdict::Missed);
        assert_eq!(verdict(STEADY, 0.805), Verdict::Undecided);
        assert_eq!(verdict(UNSTEADY, 0.88), Verdict::Undecided);
        assert_eq!(verdict(UNSTEADY, 0.75), Verdict::Undecided);
        assert_eq!(verdict(&STEADY[..5], 0.88), Verdict::Undecided);
    }

    #[test]
    fn who_is_missing_is_not_judged() {
        assert_eq!(goal(KNATIVE, 0.1).judge(&book(STEADY)).verdict, Verdict::NotMeasured);
    }

    #[test]
    fn a_figure_without_a_peer_needs_no_interval() {
        assert_eq!(goal(NOBODY, 8.0).judge(&book(&[0.5])).verdict, Verdict::Met);
        assert_eq!(goal(NOBODY, 4.0).judge(&book(&[0.5])).verdict, Verdict::Missed);
    }

    #[test]
    fn a_row_is_precise_once_its_measured_ratios_are() {
        assert!(are_precise(&book(STEADY), "get-0"));
        assert!(!are_precise(&book(UNSTEADY), "get-0"));
        assert!(!are_precise(&book(&STEADY[..5]), "get-0"));
    }

    /// Stopping at the first narrow interval favours rounds that agree by chance.
    #[test]
    fn a_goal_at_the_true_ratio_is_rarely_decided_although_rounds_stop_early() {
        const RUNS: usize = 400;
        let mut draw = fastrand::Rng::with_seed(1);
        for spread in [0.02, 0.1, 0.3] {
            let mut decided = 0;
            for _ in 0..RUNS {
                let mut ratios = Vec::new();
                while ratios.len() < 30 && !Summary::of(&ratios).is_some_and(|all| all.is_precise()) {
                    ratios.push(0.9 * (1.0 + spread * (draw.f64() - draw.f64())));
                }
                decided += usize::from(goal(NGINX, 0.9).judge(&book(&ratios)).verdict != Verdict::Undecided);
            }
            assert!(decided <= RUNS / 10, "{decided} of {RUNS} with a spread of {spread}");
        }
    }

    #[test]
    fn every_goal_is_of_a_row() {
        for goal in all() {
            assert!(crate::rows::all().any(|row| row.name == goal.row()), "{goal:?}");
        }
    }
}
