//! Writes the Prometheus text format, for series that are rendered from live state at scrape time
//! instead of being registered in [`super::metrics`]. They disappear with their revision.

use std::fmt::{Display, Write};

/// Starts a metric family.
pub fn header(out: &mut String, name: &str, help: &str, kind: &str) {
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} {kind}");
}

/// Joins label pairs in the given order and escapes their values.
pub fn labels(pairs: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>) -> String {
    let mut out = String::new();
    for (name, value) in pairs {
        out.extend([name.as_ref(), "=\""]);
        for c in value.as_ref().chars() {
            match c {
                '\\' | '"' => out.extend(['\\', c]),
                '\n' => out.push_str("\\n"),
                c => out.push(c),
            }
        }
        out.push_str("\",");
    }
    out.pop();
    out
}

/// Writes one sample, with the output of [`labels`].
pub fn sample(out: &mut String, name: impl Display, labels: &str, value: impl Display) {
    let _ = match labels {
        "" => writeln!(out, "{name} {value}"),
        _ => writeln!(out, "{name}{{{labels}}} {value}"),
    };
}

/// One histogram series.
pub struct Histogram<'a> {
    /// Upper bounds of the buckets, without `+Inf`.
    pub bounds: &'a [f64],
    /// Observations per bucket, not cumulative. The last is the `+Inf` bucket.
    pub counts: &'a [u64],
    pub sum: f64,
}

impl Histogram<'_> {
    /// Writes the series. `number` formats the values, since some pages must match Go's notation.
    pub fn write<N: Display>(&self, out: &mut String, name: &str, labels: &str, number: impl Fn(f64) -> N) {
        let comma = if labels.is_empty() { "" } else { "," };
        let bounds = self.bounds.iter().map(|bound| number(*bound).to_string()).chain(["+Inf".to_owned()]);
        let mut total = 0.0;
        for (bound, count) in bounds.zip(self.counts) {
            total += *count as f64;
            let _ = writeln!(out, "{name}_bucket{{{labels}{comma}le=\"{bound}\"}} {}", number(total));
        }
        sample(out, format_args!("{name}_sum"), labels, number(self.sum));
        sample(out, format_args!("{name}_count"), labels, number(total));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_values_are_escaped() {
        assert_eq!(labels([("a", "\\\"\n"), ("b", "")]), r#"a="\\\"\n",b="""#);
    }

    #[test]
    fn buckets_are_cumulative() {
        let mut out = String::new();
        Histogram { bounds: &[0.5], counts: &[2, 1], sum: 1.5 }.write(&mut out, "h", "", |n| n);
        assert_eq!(out, "h_bucket{le=\"0.5\"} 2\nh_bucket{le=\"+Inf\"} 3\nh_sum 1.5\nh_count 3\n");
    }
}
