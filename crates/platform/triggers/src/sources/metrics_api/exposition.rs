//! Finds one sample in Prometheus's text format.

/// A metric name and label values: `jobs{queue="mail"}`. A sample's line starts with the same syntax.
#[derive(Clone)]
pub(crate) struct Selector {
    name: String,
    /// The values stay escaped, since both sides escape alike.
    labels: Vec<(String, String)>,
}

impl Selector {
    pub(super) fn parse(text: &str) -> Option<Selector> {
        series(text).filter(|(_, rest)| rest.is_empty()).map(|(selector, _)| selector)
    }

    /// The one sample that has this name and at least these labels.
    pub(super) fn find(&self, body: &str) -> Result<f64, &'static str> {
        let samples = body.lines().map(str::trim).filter(|line| line.starts_with(&self.name)).filter_map(series);
        let mut matching = samples.filter(|(sample, _)| {
            sample.name == self.name && self.labels.iter().all(|label| sample.labels.contains(label))
        });
        let (_, rest) = matching.next().ok_or("no sample matches valueLocation")?;
        if matching.next().is_some() {
            return Err("several series match valueLocation; add the labels that select one");
        }
        rest.split_whitespace().next().and_then(|text| text.parse().ok()).ok_or("the sample is not a number")
    }
}

/// The series at the start of `text`, and the rest.
fn series(text: &str) -> Option<(Selector, &str)> {
    let (name, rest) = identifier(text)?;
    let mut selector = Selector { name: name.to_owned(), labels: Vec::new() };
    let Some(mut rest) = rest.strip_prefix('{') else { return Some((selector, rest)) };
    loop {
        rest = rest.trim_start_matches([',', ' ']);
        if let Some(rest) = rest.strip_prefix('}') {
            return Some((selector, rest));
        }
        let (label, after) = identifier(rest)?;
        let (value, after) = quoted(after.strip_prefix('=')?.trim_start())?;
        selector.labels.push((label.to_owned(), value.to_owned()));
        rest = after;
    }
}

fn identifier(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != ':').unwrap_or(text.len());
    (end > 0).then(|| (&text[..end], text[end..].trim_start()))
}

fn quoted(text: &str) -> Option<(&str, &str)> {
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let mut escaped = false;
    text[1..].split_once(|c| {
        let closes = c == quote && !escaped;
        escaped = c == '\\' && !escaped;
        closes
    })
}
