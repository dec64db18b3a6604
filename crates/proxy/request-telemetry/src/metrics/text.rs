//! Renders metrics with the names, labels and number format of Knative's Prometheus exporter.

use super::counters::Dropped;
use super::instruments::Scope;
use super::reading::{Attribute, Family, Point, Sample};
use super::{Metrics, process};
use crate::go_text;
use runtime::telemetry::prometheus::{self, Histogram, header, sample};
use std::collections::BTreeMap;

/// Renders a component's whole metrics page.
pub fn page(metrics: &Metrics) -> String {
    let reading = metrics.read();
    let mut out = families(&reading.families);
    process::render(&mut out);
    write_target(&mut out, &reading.resource);
    write_dropped(&mut out, &metrics.dropped);
    out
}

/// Renders only the given families.
pub fn families(all: &[Family]) -> String {
    let mut out = String::with_capacity(16 * 1024);
    for family in all {
        write_family(&mut out, family);
    }
    out
}

fn write_family(out: &mut String, family: &Family) {
    let name = family.instrument.text_name;
    let Some(first) = family.points.first() else { return };
    header(out, name, family.instrument.help, first.sample.kind());
    for point in &family.points {
        let labels = labels(point, family.instrument.scope);
        match &point.sample {
            Sample::Gauge(value) | Sample::UpDown(value) | Sample::Count(value) => sample(out, name, &labels, value),
            Sample::Measure(value) => sample(out, name, &labels, go_float(*value)),
            Sample::Histogram { bounds, counts, sum } => {
                Histogram { bounds, counts, sum: *sum }.write(out, name, &labels, go_float)
            }
        }
    }
}

pub(super) fn go_float(value: f64) -> String {
    let mut text = String::new();
    go_text::float(&mut text, value);
    text
}

/// The point's and the scope's labels, sorted by name.
fn labels(point: &Point, scope: Scope) -> String {
    let mut all: Vec<(String, String)> =
        point.attributes.iter().map(|(name, value)| (underscored(name), shown(value))).collect();
    all.push(("otel_scope_name".to_owned(), scope.name().to_owned()));
    all.push(("otel_scope_schema_url".to_owned(), String::new()));
    all.push(("otel_scope_version".to_owned(), scope.version().to_owned()));
    all.sort();
    prometheus::labels(all)
}

fn shown(value: &Attribute) -> String {
    match value {
        Attribute::Text(text) => text.clone(),
        Attribute::Int(number) => number.to_string(),
        Attribute::Bool(value) => value.to_string(),
    }
}

/// A valid label name. It cannot start with a digit, and Prometheus reserves a leading `__`.
fn underscored(name: &str) -> String {
    let allowed = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '_' };
    let name: String = name.chars().map(allowed).collect();
    if name.starts_with(|c: char| c.is_ascii_digit()) || name.starts_with("__") { format!("key_{name}") } else { name }
}

fn write_target(out: &mut String, resource: &[(String, String)]) {
    header(out, "target_info", "Target metadata", "gauge");
    // A repeated label would invalidate the page; Go's exporter joins the values too.
    let mut labels = BTreeMap::<String, String>::new();
    for (name, value) in resource {
        labels
            .entry(underscored(name))
            .and_modify(|joined| joined.extend([";", value]))
            .or_insert_with(|| value.clone());
    }
    sample(out, "target_info", &prometheus::labels(labels), 1);
}

fn write_dropped(out: &mut String, dropped: &Dropped) {
    let name = "zeroscale_telemetry_dropped_total";
    header(out, name, "Telemetry dropped because a buffer was full or an export failed.", "counter");
    for (what, count) in dropped.by_label() {
        sample(out, name, &prometheus::labels([("what", what)]), count);
    }
}
