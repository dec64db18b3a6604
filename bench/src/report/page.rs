//! Writes the results table and its chart into `docs/performance.md`.

use super::chart;
use super::table::number;
use crate::book::Book;
use crate::goals::Judged;
use anyhow::Context;
use std::fmt::Write;
use std::path::Path;

const BEGIN: &str = "<!-- results -->\n";
const END: &str = "<!-- end of results -->";

/// Replaces the text between the markers, and the SVG file of the same name.
pub(crate) fn update(page: &Path, book: &Book, judged: &[Judged], second_load: &[Judged]) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(page).with_context(|| page.display().to_string())?;
    let parts = text.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
    let (before, after) = parts.with_context(|| format!("{} has no results section", page.display()))?;
    std::fs::write(page, [before, BEGIN, &table(book, judged, second_load), END, after].concat())?;
    Ok(std::fs::write(page.with_extension("svg"), chart::svg(judged))?)
}

fn table(book: &Book, judged: &[Judged], second_load: &[Judged]) -> String {
    let count = |met| judged.iter().filter(|goal| goal.met == met).count();
    let mut text = format!(
        "Goals: {} met, {} missed, {} not measured.\n\n\
         | Row | Measure | Ours | Compared with | Ratio (quartiles) | Goal | Ratio, second load |\n\
         | --- | --- | --- | --- | --- | --- | --- |\n",
        count(Some(true)),
        count(Some(false)),
        count(None),
    );
    for (goal, second) in judged.iter().zip(second_load) {
        let median = |peer| {
            let unit = book.find(goal.row, goal.measure, peer)?.unit.replace("us", "µs");
            Some(format!("{} {unit}", number(book.summary(goal.row, goal.measure, peer)?.median)).trim().to_owned())
        };
        let theirs = goal.against.and_then(|peer| Some(format!("{}: {}", peer.name(), median(peer)?)));
        let ratio = goal.against.and(goal.figures);
        let ratio = ratio.map(|all| format!("{} ({}–{})", number(all.median), number(all.lower), number(all.upper)));
        let cells = [
            goal.row.to_owned(),
            goal.measure.trim_end_matches(", saturated").to_owned(),
            median(goal.ours).unwrap_or_else(|| "not measured".to_owned()),
            theirs.unwrap_or_default(),
            ratio.unwrap_or_default(),
            format!("≤ {}{}", number(goal.goal), if goal.met == Some(false) { " **missed**" } else { "" }),
            second.figures.map(|all| number(all.median)).unwrap_or_default(),
        ];
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text + "\n"
}
