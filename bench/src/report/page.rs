//! Writes a run's results into the manual: figures for users, and ratios with their goals.

use super::table::number;
use crate::book::{Book, CPU_SATURATED, Measure};
use crate::goals::{BETTER, Judged, Verdict, against_best};
use crate::peers::Peer;
use crate::rows::{idle_tls, latency, memory};
use anyhow::Context;
use std::fmt::Write;

const BEGIN: &str = "<!-- results -->\n";
const END: &str = "<!-- end of results -->";

/// The rows of the users' page: label, row, measure, and which of ours it shows.
const HEADLINES: &[(&str, &str, Measure, Peer)] = &[
    ("CPU per 1 KiB GET", "get-1k", CPU_SATURATED, Peer::QueueProxy),
    ("CPU per gRPC call", "grpc-unary", CPU_SATURATED, Peer::QueueProxy),
    ("CPU per 1 MiB download", "get-1m", CPU_SATURATED, Peer::QueueProxy),
    ("Added latency, median", "latency", latency::ADDED_P50, Peer::QueueProxy),
    ("Memory with 1,000 idle clients", "memory", memory::IDLE, Peer::QueueProxy),
    ("Ingress: CPU per 1 KiB GET over TLS", "ingress-tls", CPU_SATURATED, Peer::Ingress),
    ("Ingress: CPU per 1 KiB GET on a new connection", "ingress-new", CPU_SATURATED, Peer::Ingress),
    ("Ingress: CPU per 1 MiB upload", "ingress-upload", CPU_SATURATED, Peer::Ingress),
    ("Ingress: CPU per WebSocket message and reply", "ingress-websocket", CPU_SATURATED, Peer::Ingress),
    ("Ingress: CPU per stream of 20 server-sent events", "ingress-sse", CPU_SATURATED, Peer::Ingress),
    ("Ingress: memory with 10,000 idle TLS connections", "idle-tls", idle_tls::RESIDENT, Peer::Ingress),
];

/// Paths are relative to the repository's root, where `bench/compare` runs.
pub(crate) fn update(book: &Book, judged: &[Judged], second_load: &[Judged]) -> anyhow::Result<()> {
    replace_results("docs/performance.md", &headlines(book))?;
    replace_results("bench/README.md", &goals(book, judged, second_load))
}

fn replace_results(page: &str, table: &str) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(page).with_context(|| page.to_owned())?;
    let parts = text.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
    let (before, after) = parts.with_context(|| format!("{page} has no results section"))?;
    Ok(std::fs::write(page, [before, BEGIN, table, "\n", END, after].concat())?)
}

/// With its unit. Empty if it was not measured.
fn median(book: &Book, row: &str, measure: &str, peer: Peer) -> String {
    let found = book.find(row, measure, peer).zip(book.summary(row, measure, peer));
    let text = found.map(|(series, all)| format!("{} {}", number(all.median), series.unit.replace("us", "µs")));
    text.unwrap_or_default().trim().to_owned()
}

fn headlines(book: &Book) -> String {
    let mut text = "| | Zeroscale | nginx | HAProxy | Knative | Ratio to the better of nginx and HAProxy |\n\
                    | --- | --- | --- | --- | --- | --- |\n"
        .to_owned();
    for &(label, row, (measure, _), ours) in HEADLINES {
        let cells = [ours, Peer::Nginx, Peer::Haproxy, Peer::Knative].map(|peer| median(book, row, measure, peer));
        let ratio = against_best(book, row, measure, ours, BETTER).map(|(_, ratios)| super::ratio(ratios));
        let _ = writeln!(text, "| {label} | {} | {} |", cells.join(" | "), ratio.unwrap_or_default());
    }
    text
}

fn goals(book: &Book, judged: &[Judged], second_load: &[Judged]) -> String {
    let mut text = format!(
        "Goals: {}.\n\n\
         | Row | Measure | Compared with | Result (95 % interval) | Goal | Second load |\n\
         | --- | --- | --- | --- | --- | --- |\n",
        super::totals(judged),
    );
    for (goal, second) in judged.iter().zip(second_load) {
        let result = match goal.against {
            Some(_) => super::result(goal),
            None => median(book, goal.row, goal.measure, goal.ours),
        };
        let verdict = match goal.verdict {
            Verdict::Met => String::new(),
            other => format!(" **{}**", other.text()),
        };
        let cells = [
            goal.row.to_owned(),
            goal.measure.trim_end_matches(", saturated").to_owned(),
            goal.against.map(Peer::name).unwrap_or_default().to_owned(),
            result,
            format!("≤ {}{verdict}", number(goal.goal)),
            super::result(second),
        ];
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text
}
