//! Writes a run's results into the manual: figures for users, and ratios with their goals.

use super::goodput;
use super::table::number;
use crate::book::{Book, CPU_PACED, CPU_SATURATED, Measure};
use crate::goals::{BETTER, BETTER_PAIR, Judged, Verdict, against_best};
use crate::peers::Peer;
use crate::rows::{idle_tls, latency, memory, paced};
use anyhow::Context;
use std::fmt::Write;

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

/// The rows of ordinary traffic: label, row, and which of ours it shows.
const ORDINARY: &[(&str, &str, Peer)] = &[
    ("The pair: a browser's GET, in HTTP/2 over TLS", "browser-pair", Peer::Both),
    ("The pair: a load balancer's GET", "balancer-pair", Peer::Both),
    ("The pair: a POST of 20 kB", "balancer-post-20k", Peer::Both),
    ("The pair: a POST of 100 kB", "balancer-post-100k", Peer::Both),
    ("The pair: gRPC calls, limit 10", "pair-grpc", Peer::Both),
    ("Ingress: a browser's GET", "browser", Peer::Ingress),
    ("Ingress: a browser's GETs of 64 KiB", "browser-page", Peer::Ingress),
    ("Ingress: a browser's upload of 100 kB", "browser-upload", Peer::Ingress),
    ("Ingress: a load balancer's GET in HTTP/2", "balancer-h2", Peer::Ingress),
    ("Ingress: a GET with 5 kB of headers", "balancer-5k", Peer::Ingress),
];

/// Paths are relative to the repository's root, where `bench/compare` runs.
pub(crate) fn update_results(book: &Book, judged: &[Judged], second_load: &[Judged]) -> anyhow::Result<()> {
    replace("docs/reference/performance.md", "results", &headlines(book))?;
    replace("bench/README.md", "results", &goals(book, judged, second_load))
}

pub(crate) fn update_goodput(book: &Book) -> anyhow::Result<()> {
    let Some((table, chart)) = goodput::table(book).zip(goodput::svg(book)) else {
        eprintln!(
            "the goodput in docs/reference/performance.md stays as it is, because not all of its cases were measured"
        );
        return Ok(());
    };
    replace("docs/reference/performance.md", "goodput", &table)?;
    Ok(std::fs::write("docs/goodput.svg", chart)?)
}

pub(crate) fn update_paced(book: &Book) -> anyhow::Result<()> {
    let Some(table) = paced(book) else {
        eprintln!("the table of paced loads stays as it is, because not all of its rows were measured");
        return Ok(());
    };
    replace("docs/reference/performance.md", "paced", &table)
}

pub(crate) fn update_ordinary(book: &Book) -> anyhow::Result<()> {
    let Some(table) = ordinary(book) else {
        eprintln!("the table of ordinary traffic stays as it is, because not all of its rows were measured");
        return Ok(());
    };
    replace("docs/reference/performance.md", "ordinary", &table)
}

fn replace(page: &str, section: &str, table: &str) -> anyhow::Result<()> {
    let begin = format!("<!-- {section} -->\n");
    let end = format!("<!-- end of {section} -->");
    let text = std::fs::read_to_string(page).with_context(|| page.to_owned())?;
    let parts = text.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(&end)?.1)));
    let (before, after) = parts.with_context(|| format!("{page} has no section {section}"))?;
    Ok(std::fs::write(page, [before, &begin, table, "\n", &end, after].concat())?)
}

/// With its unit. Empty if it was not measured.
fn median(book: &Book, row: &str, measure: &str, peer: Peer) -> String {
    let found = book.find(row, measure, peer).zip(book.summary(row, measure, peer));
    let text = found.map(|(series, all)| format!("{} {}", number(all.median), series.unit.replace("us", "µs")));
    text.unwrap_or_default().trim().to_owned()
}

/// A peer that was not measured has no column.
fn headlines(book: &Book) -> String {
    let mut peers = vec![
        (Peer::Nginx, "nginx"),
        (Peer::Haproxy, "HAProxy"),
        (Peer::OtherHaproxy, "Other HAProxy"),
        (Peer::Knative, "Knative"),
    ];
    peers.retain(|(peer, _)| book.series.iter().any(|series| series.peer == *peer));
    let names = String::from_iter(peers.iter().map(|(_, name)| format!(" {name} |")));
    let mut text = format!("| | Zeroscale |{names} Ratio to the better of nginx and HAProxy | Zeroscale |\n");
    let _ = writeln!(text, "|{}", " --- |".repeat(peers.len() + 4));
    for &(label, row, (measure, _), ours) in HEADLINES {
        let Some((_, ratios)) = against_best(book, row, measure, ours, BETTER) else { continue };
        let mut cells = vec![median(book, row, measure, ours)];
        cells.extend(peers.iter().map(|(peer, _)| median(book, row, measure, *peer)));
        cells.extend([super::ratio(ratios), super::outcome(ratios).to_owned()]);
        let _ = writeln!(text, "| {label} | {} |", cells.join(" | "));
    }
    text
}

/// Returns `None` if a row was not measured.
fn ordinary(book: &Book) -> Option<String> {
    let (measure, _unit) = CPU_SATURATED;
    let mut text = String::from("| Load | Zeroscale | The better peer | Ratio | Zeroscale |\n");
    let _ = writeln!(text, "|{}", " --- |".repeat(5));
    for &(label, row, ours) in ORDINARY {
        let peers = if ours == Peer::Both { BETTER_PAIR } else { BETTER };
        let _ = writeln!(text, "| {label} | {} |", beside_best(book, row, measure, ours, peers)?);
    }
    Some(text)
}

/// Returns `None` if a row was not measured.
fn paced(book: &Book) -> Option<String> {
    let (measure, _unit) = CPU_PACED;
    let mut text = String::from("| Load | A bare relay | Zeroscale | The better peer | Ratio | Zeroscale |\n");
    let _ = writeln!(text, "|{}", " --- |".repeat(6));
    for load in paced::LOADS {
        let relay = median(book, load.row.name, measure, load.relay());
        let cells = beside_best(book, load.row.name, measure, load.ours, load.peers())?;
        let _ = writeln!(text, "| {} | {relay} | {cells} |", load.row.about);
    }
    Some(text)
}

/// The cells for ours, the best of `peers`, their ratio and its outcome.
fn beside_best(book: &Book, row: &str, measure: &str, ours: Peer, peers: &[Peer]) -> Option<String> {
    let (best, ratios) = against_best(book, row, measure, ours, peers)?;
    let theirs = format!("{}, {}", best.name(), median(book, row, measure, best));
    Some(
        [median(book, row, measure, ours), theirs, super::ratio(ratios), super::outcome(ratios).to_owned()].join(" | "),
    )
}

fn goals(book: &Book, judged: &[Judged], second_load: &[Judged]) -> String {
    let mut text = format!(
        "Goals: {}.\n\n\
         | Row | Measure | Compared with | Median (95 % interval) | Ours | Goal | Second load |\n\
         | --- | --- | --- | --- | --- | --- | --- |\n",
        super::totals(judged),
    );
    for (goal, second) in judged.iter().zip(second_load).filter(|(goal, _)| goal.figures.is_some()) {
        let result = match goal.against {
            Some(_) => super::result(goal),
            None => median(book, goal.row, goal.measure, goal.ours),
        };
        let verdict = match goal.verdict {
            Verdict::Met => String::new(),
            other => format!(" **{}**", other.text()),
        };
        // A row of the pair has a second result, for `zeroscale run`.
        let is_beside_pair = goal.ours == Peer::Local && goal.row.starts_with("pair");
        let cells = [
            if is_beside_pair { format!("{}, `run`", goal.row) } else { goal.row.to_owned() },
            goal.measure.trim_end_matches(", saturated").to_owned(),
            goal.against.map(Peer::name).unwrap_or_default().to_owned(),
            result,
            goal.against.and(goal.figures).map(super::outcome).unwrap_or_default().to_owned(),
            format!("≤ {}{verdict}", number(goal.goal)),
            super::result(second),
        ];
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text
}
