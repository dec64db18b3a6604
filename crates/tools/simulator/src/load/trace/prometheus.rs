//! Reads the response to a Prometheus range query, and adds up its series.

use super::series::{self, Row};
use super::services::Services;
use super::stream::Stream;
use super::{Error, Options, names};
use crate::load::Profile;
use crate::text::quote;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// Labels whose series must not be added up: a histogram's buckets overlap, and a summary's are not counts.
const NOT_ADDITIVE: [&str; 2] = ["le", "quantile"];
/// Labels that name a service, the most usual first.
const SERVICE_LABELS: [&str; 8] =
    ["service", "service_name", "app", "ingress", "deployment", "revision", "host", "job"];

/// The whole response, or its `data`.
#[derive(Deserialize)]
struct Response {
    data: Option<Box<Response>>,
    result: Option<Vec<Series>>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct Series {
    #[serde(default)]
    metric: BTreeMap<String, String>,
    /// Unix times and numbers. An instant query has `value` instead.
    values: Option<Vec<(f64, Box<str>)>>,
}

pub(super) fn is_response(head: &str) -> bool {
    head.trim_start().starts_with(['{', '['])
        && [r#""resultType""#, r#""errorType""#, r#""values""#].iter().any(|key| head.contains(key))
}

pub(super) fn read(stream: Stream<'_>, options: &Options, services: &mut Services) -> Result<Profile, Error> {
    let text = stream.into_text()?;
    series::check_rows(&text, &['['])?;
    let mut all = parse(&text)?;
    drop(text);
    all.retain(|series| {
        services.admits(SERVICE_LABELS.iter().filter_map(|key| Some(series.metric.get(*key)?.as_str())))
    });
    let metrics: BTreeSet<&str> =
        all.iter().filter_map(|series| Some(series.metric.get("__name__")?.as_str())).collect();
    if metrics.len() > 1 {
        return Err(Error::new("the result has several metrics; query one"));
    }
    if let Some(label) = NOT_ADDITIVE.iter().find(|label| all.iter().any(|series| series.metric.contains_key(**label)))
    {
        return Err(Error::new(format!("the series have the label `{label}`; query the metric that ends in _count")));
    }
    let rows = all.iter().map(rows).collect::<Result<Vec<_>, _>>()?;
    let longest = rows.iter().max_by_key(|rows| rows.len()).ok_or_else(|| Error::new("the result has no series"))?;
    let name = metrics.first().copied();
    let mut notes = Vec::new();
    let unit = names::unit(name, None, longest, &Options { fallback_unit: None, ..options.clone() }, &mut notes)?;
    let source =
        format!(" in {} series{}", all.len(), name.map(|name| format!(" of {}", quote(name))).unwrap_or_default());
    // Prometheus has no samples of a series while nothing reports it.
    let options = Options { gaps_are_zero: options.gaps_are_zero.or(Some(true)), ..options.clone() };
    series::profile(rows, unit, &source, notes, &options)
}

fn parse(text: &str) -> Result<Vec<Series>, Error> {
    let invalid = |error: serde_json::Error| Error::new(format!("not the result of a Prometheus range query: {error}"));
    // promtool prints the bare list.
    if text.trim_start().starts_with('[') {
        return serde_json::from_str(text).map_err(invalid);
    }
    match serde_json::from_str(text).map_err(invalid)? {
        Response { error: Some(error), .. } => Err(Error::new(format!("the query failed: {}", quote(&error)))),
        Response { data: Some(data), .. } => Ok(data.result.unwrap_or_default()),
        Response { result, .. } => Ok(result.unwrap_or_default()),
    }
}

fn rows(series: &Series) -> Result<Vec<Row>, Error> {
    let values =
        series.values.as_ref().ok_or_else(|| Error::new("this is an instant query; use /api/v1/query_range"))?;
    let row = |(at, text): &(f64, Box<str>)| match text.parse::<f64>() {
        _ if !(0.0..1e11).contains(at) => Err(Error::new(format!("{at} is not a Unix time in seconds"))),
        Ok(value) if value.is_nan() || (0.0..=series::NUMBER_MAX).contains(&value) => {
            Ok(Row { at: (at * 1e3).round() as i64, value: Some(value).filter(|value| !value.is_nan()), line: None })
        }
        _ => Err(Error::new(format!("{} at {at} is not a load", quote(text)))),
    };
    values.iter().map(row).collect()
}
