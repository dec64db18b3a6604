//! The manual's references match the code. `UPDATE_GENERATED=1` rewrites them.

mod chart;
mod help;
mod schemas;
mod source;

use crate::{read, repository};
use regex::{Captures, Regex};

/// Renders the part of a page between two lines `<!-- generated: NAME -->`.
fn check(page: &str, name: &str, content: &str) {
    let marker = format!("<!-- generated: {name} -->\n");
    let text = read(page);
    let [before, shown, after] = Vec::from_iter(text.split(&marker))[..] else { panic!("{page} lacks {marker}") };
    let content = format!("\n{}\n\n", with_links(page, content.trim()));
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        return std::fs::write(repository().join(page), [before, &content, after].join(&marker)).unwrap();
    }
    assert_eq!(
        shown, content,
        "{page} is stale; run: UPDATE_GENERATED=1 tests/run --workspace --test manual generated"
    );
}

/// The code names a page by its path in the repository.
fn with_links(page: &str, content: &str) -> String {
    let up = "../".repeat(page.matches('/').count() - 1);
    let path = Regex::new(r"(?-u)docs/([\w/-]+)\.md(#[\w-]+)?").unwrap();
    let link = |found: &Captures<'_>| {
        let anchor = found.get(2).map_or("", |anchor| anchor.as_str());
        let topic = anchor.strip_prefix('#').or(found[1].rsplit('/').next()).unwrap();
        format!("[{}]({up}{}.md{anchor})", topic.replace('-', " "), &found[1])
    };
    path.replace_all(content, link).into_owned()
}

fn table<const N: usize>(headings: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut text = format!("| {} |\n|{}\n", headings.join(" | "), " --- |".repeat(N));
    for row in rows {
        assert!(!row[N - 1].is_empty(), "{} has no description", row[0]);
        text += &format!("| {} |\n", row.map(|cell| cell.replace('|', r"\|")).join(" | "));
    }
    assert!(text.lines().count() > 2, "an empty table: {text}");
    text + "\n"
}

/// Empty for an empty text.
fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

#[test]
fn flags() {
    check("docs/reference/flags.md", "flags", &help::of_commands());
}

#[test]
fn variables() {
    let tables = ["activator", "queue-proxy", "autoscaler"].map(help::of_server);
    check("docs/reference/variables.md", "variables", &tables.concat());
}

#[test]
fn the_proxies_list_every_variable_of_ours_that_they_read() {
    for program in ["activator", "queue-proxy"] {
        let help = read(&format!("{program}/src/help.txt"));
        let variables = source::variables(&[&format!("{program}/src"), "crates/http-proxy/src"]);
        assert!(variables.contains("ZEROSCALE_BODY_TIMEOUT") && variables.contains("ZEROSCALE_BIND"), "{variables:?}");
        for variable in variables {
            assert!(help.contains(&format!("  {variable}\n")), "{program} --help lacks {variable}");
        }
    }
}

#[test]
fn metrics() {
    check("docs/reference/metrics.md", "metrics", &source::metrics());
}

#[test]
fn conditions() {
    check("docs/reference/conditions.md", "reasons", &source::reasons());
}

#[test]
fn fields() {
    check("docs/reference/fields.md", "fields", &schemas::of_scaled_service());
}

#[test]
fn keys() {
    check("docs/up.md", "keys", &schemas::of_short_form());
}

#[test]
fn values() {
    check("docs/reference/chart.md", "values", &chart::values());
}

#[test]
fn alerts() {
    check("docs/alerts.md", "alerts", &chart::alerts());
}
