//! The HTML report: tables rendered here, and charts drawn by an embedded script.

use super::{Report, Run, charts};
use crate::model::Event;
use crate::text;
use std::time::Duration;

const SCRIPT: &str = include_str!("../../assets/report.js");
const STYLE: &str = include_str!("../../assets/report.css");
/// Events listed per run.
const EVENTS_MAX: usize = 500;

pub(super) fn page(report: &Report) -> String {
    let name = escape(&report.name);
    let subtitle = report.subtitle();
    let baseline = report.baseline();
    let notes: String = report.notes.iter().map(|note| format!("<p class=\"note\">{}</p>\n", escape(note))).collect();
    let resolution = match charts::interval(report.seconds) {
        1 => String::new(),
        seconds => format!(
            "Each point covers {}: the mean of the ready pods, and the maximum of the rest. ",
            text::duration(Duration::from_secs(seconds as u64))
        ),
    };
    let summary = summary(report);
    let details = report.runs.iter().map(details).collect::<String>();
    // No text in the data can end the script element.
    let data = charts::data(report).to_string().replace('<', "\\u003c");
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; img-src data:">
<link rel="icon" href="data:,">
<title>{name} - Zeroscale simulation</title>
<style>{STYLE}</style>
</head>
<body>
<main>
<h1>{name}</h1>
<p class="subtitle">Zeroscale simulation: {subtitle}</p>
{summary}
<p class="note">{baseline} Waited is the share of requests that waited for a pod, a slot or a worker.</p>
{notes}<p class="note">{resolution}Drag across a chart to zoom in, and double-click to zoom out.</p>
<div id="charts"><noscript>The charts need JavaScript.</noscript></div>
<h2>Settings and events</h2>
{details}</main>
<script id="data" type="application/json">{data}</script>
<script>{SCRIPT}</script>
</body>
</html>
"#
    )
}

fn summary(report: &Report) -> String {
    if let [run] = &report.runs[..] {
        let figures = report.figures().map(|figure| (figure.name, (figure.text)(run)));
        let cards: String =
            figures.map(|(name, value)| format!("<div><dt>{name}</dt><dd>{value}</dd></div>\n")).collect();
        return format!("<dl class=\"figures\">\n{cards}</dl>");
    }
    let rows = report.comparison(|figure| figure.is_compared || figure.name == "waiting time");
    let head: String = rows[0].iter().map(|name| format!("<th scope=\"col\">{name}</th>")).collect();
    let row = |(run, row): (&Run, &Vec<String>)| {
        // A long label wraps between its settings.
        let label = Vec::from_iter(run.swept.iter().map(|setting| format!("<span>{}</span>", escape(setting))));
        let cells: String = row[1..].iter().map(|cell| format!("<td>{cell}</td>")).collect();
        format!("<tr><th scope=\"row\">{}</th>{cells}</tr>\n", label.join(" "))
    };
    let body: String = report.runs.iter().zip(&rows[1..]).map(row).collect();
    format!(
        "<div class=\"wide\" tabindex=\"0\"><table id=\"runs\">\n<thead><tr>{head}</tr></thead>\n<tbody>\n{body}</tbody></table></div>"
    )
}

fn details(run: &Run) -> String {
    let row = |name: &str, value: &str| {
        format!("<tr><th scope=\"row\">{}</th><td>{}</td></tr>\n", escape(name), escape(value))
    };
    let settings: String = run.settings.iter().map(|(key, value)| row(key, value)).collect();
    let listed = run.events.iter().take(EVENTS_MAX);
    let mut events: String = listed.map(|Event { at, kind }| row(&text::duration(*at), &kind.to_string())).collect();
    if run.events.len() > EVENTS_MAX {
        events += &row("…", "--events prints the rest");
    }
    format!(
        "<details><summary>{}</summary><div>\n<table><caption>Settings in the scenario</caption>\n{settings}</table>\n\
         <table><caption>Events</caption>\n{events}</table>\n</div></details>\n",
        escape(&run.label())
    )
}

/// For the content of an element.
fn escape(text: &str) -> String {
    input::printable(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
