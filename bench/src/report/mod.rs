//! Output formats.

pub(crate) mod chart;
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

/// A ratio with its 95 % interval. The median is left out unless it is precise, so that nobody quotes it.
fn ratio(ratios: Summary) -> String {
    let Some(interval) = ratios.interval else { return "undecided".to_owned() };
    let median = if ratios.is_precise() { number(ratios.median) } else { "undecided".to_owned() };
    format!("{median} ({}–{})", number(interval.low), number(interval.high))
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
    fn only_a_precise_ratio_is_given_as_a_figure() {
        let text = |values: &[f64]| ratio(Summary::of(values).unwrap());
        assert_eq!(text(&[0.79, 0.8, 0.81, 0.8, 0.79, 0.81]), "0.80 (0.79–0.81)");
        assert_eq!(text(&[0.7, 0.8, 0.9, 0.8, 0.7, 0.9]), "undecided (0.70–0.90)");
        assert_eq!(text(&[0.8, 0.8]), "undecided");
    }
}
