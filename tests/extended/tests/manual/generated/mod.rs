//! The manual's references match the code. `UPDATE_GENERATED=1` rewrites them.

mod chart;
mod comment;
mod help;
mod reason_codes;
mod schemas;
mod source;

use crate::{read, repository};
use http_proxy::message::reason_code::ReasonCode;
use regex::{Captures, Regex};

/// Renders the part of a page between two lines `<!-- generated: NAME -->`.
fn check(page: &str, name: &str, content: &str) {
    let marker = format!("<!-- generated: {name} -->\n");
    let text = read(page);
    let [before, _, after] = Vec::from_iter(text.split(&marker))[..] else { panic!("{page} lacks {marker}") };
    let content = format!("\n{}\n\n", with_links(page, content.trim()));
    assert_current(page, &[before, &content, after].join(&marker));
}

/// Renders a page that is generated as a whole.
fn check_page(page: &str, content: &str) {
    assert_current(page, &with_links(page, content));
}

fn assert_current(page: &str, text: &str) {
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        return std::fs::write(repository().join(page), text).unwrap();
    }
    assert_eq!(
        read(page),
        text,
        "{page} is stale; run: UPDATE_GENERATED=1 tests/run --workspace --test manual generated"
    );
}

/// The code names a page by its path in the repository.
fn with_links(page: &str, content: &str) -> String {
    let up = "../".repeat(page.matches('/').count() - 1);
    let path = Regex::new(r"(?-u)docs/([\w/-]+)\.md(#[\w-]+)?").unwrap();
    let link = |found: &Captures<'_>| {
        let anchor = found.get(2).map_or("", |anchor| anchor.as_str());
        let topic = match anchor.strip_prefix('#') {
            Some(section) => section.replace('-', " "),
            None => title(&format!("docs/{}.md", &found[1])),
        };
        format!("[{topic}]({up}{}.md{anchor})", &found[1])
    };
    path.replace_all(content, link).into_owned()
}

fn title(page: &str) -> String {
    read(page).lines().find_map(|line| line.strip_prefix("# ")).unwrap().to_owned()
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
        let variables = source::variables(&[&format!("{program}/src"), "crates/proxy/http-proxy/src"]);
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
    let of_services = source::reasons("crates/kube/kube-api/src/resource/condition.rs", "##");
    let of_routes = source::reasons("crates/kube/kube-ingress/src/problem.rs", "###");
    check("docs/reference/conditions.md", "reasons", &format!("{of_services}## Reasons of routes\n\n{of_routes}"));
}

#[test]
fn reason_codes() {
    check("docs/reasons/README.md", "codes", &reason_codes::index());
    for &code in ReasonCode::ALL {
        check_page(code.page(), &reason_codes::page(code));
    }
    let pages = crate::links::files(&repository().join("docs/reasons"), &["md"]);
    assert_eq!(pages.len(), ReasonCode::ALL.len() + 1, "a page belongs to no code");
}

#[test]
fn fields() {
    check("docs/reference/fields.md", "fields", &schemas::of_scaled_service());
}

#[test]
fn keys() {
    check("docs/reference/apps-file.md", "keys", &schemas::of_short_form());
}

#[test]
fn values() {
    check("docs/reference/chart.md", "values", &chart::values());
}

#[test]
fn alerts() {
    check("docs/reference/alerts.md", "alerts", &chart::alerts());
}
