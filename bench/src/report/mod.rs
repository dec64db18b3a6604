//! Output formats.

pub(crate) mod chart;
mod goodput;
pub(crate) mod json;
pub(crate) mod markdown;
pub(crate) mod page;
pub(crate) mod table;

use crate::book::Book;
use crate::goals::{Goal, Judged, Verdict};
use crate::options::Options;
use crate::summary::Summary;
use table::number;

/// Goals of the rows that were asked for.
pub(crate) fn judged(goals: &[Goal], book: &Book, options: &Options) -> Vec<Judged> {
    goals.iter().filter(|goal| options.wants(goal.row())).map(|goal| goal.judge(book)).collect()
}

/// How many goals have each verdict.
pub(crate) fn totals(judged: &[Judged]) -> String {
    let count = |verdict: Verdict| judged.iter().filter(|goal| goal.verdict == verdict).count();
    Verdict::ALL.map(|verdict| format!("{} {}", count(verdict), verdict.text())).join(", ")
}

/// A ratio's median, with its 95 % interval if there are enough rounds for one.
fn ratio(ratios: Summary) -> String {
    let median = number(ratios.median);
    match ratios.interval {
        Some(interval) => format!("{median} ({}–{})", number(interval.low), number(interval.high)),
        None => median,
    }
}

/// How ours compares with the peer, by whether the interval excludes 1. Empty without an interval.
fn outcome(ratios: Summary) -> &'static str {
    match ratios.interval {
        Some(interval) if interval.high < 1.0 => "wins",
        Some(interval) if interval.low > 1.0 => "loses",
        Some(_) => "ties",
        None => "",
    }
}

/// The result of a goal: its [`ratio`], or the median of a figure that has no peer.
fn result(judged: &Judged) -> String {
    match (judged.figures, judged.against) {
        (None, _) => String::new(),
        (Some(ratios), Some(_)) => ratio(ratios),
        (Some(figures), None) => number(figures.median),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_wins_ties_or_loses_by_its_interval() {
        for (values, text) in [
            (&[0.7, 0.8, 0.9, 0.8, 0.7, 0.9][..], "0.80 (0.70–0.90) wins"),
            (&[0.7, 0.8, 1.0, 0.8, 0.7, 0.9], "0.80 (0.70–1.00) ties"),
            (&[1.0, 1.2, 1.3, 1.2, 1.1, 1.3], "1.20 (1.00–1.30) ties"),
            (&[1.01, 1.02, 1.03, 1.02, 1.01, 1.03], "1.02 (1.01–1.03) loses"),
            (&[0.8, 0.8], "0.80 "),
        ] {
            let ratios = Summary::of(values).unwrap();
            assert_eq!(format!("{} {}", ratio(ratios), outcome(ratios)), text);
        }
    }
}
