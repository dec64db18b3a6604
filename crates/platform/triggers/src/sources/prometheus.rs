//! `prometheus`: the result of an instant query.

use super::http::{self, Endpoint, Request};
use crate::failure::Failure;
use crate::fields::Fields;
use crate::trigger::Invalid;
use serde::Deserialize;
use serde_json::Value;

/// `metricName` has no effect in KEDA either, but is still common in manifests.
const SETTINGS: &[&str] = &[
    "query",
    "threshold",
    "activationThreshold",
    "namespace",
    "ignoreNullValues",
    "unsafeSsl",
    "timeout",
    "metricName",
];

#[derive(Clone)]
pub(crate) struct Query {
    expression: String,
    /// Off by default, unlike in KEDA: a lost scrape target gives an empty result too.
    ignore_null_values: bool,
}

#[derive(Deserialize)]
struct Response {
    status: String,
    #[serde(default)]
    error: String,
    data: Option<Data>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    #[serde(default)]
    result_type: String,
    /// Thanos and Google's frontend send `null` for no series.
    result: Option<Vec<Value>>,
}

impl Query {
    pub(crate) fn new(fields: Fields<'_>) -> Result<Query, Invalid> {
        fields.allow(SETTINGS, &[&["serverAddress", "queryParameters"], http::PARAMETERS])?;
        let expression = fields.required("query")?.to_owned();
        Ok(Query { expression, ignore_null_values: fields.flag("ignoreNullValues")? })
    }

    pub(crate) fn request(&self, fields: Fields<'_>) -> Result<Request, Invalid> {
        let mut request = Request::new(fields, "serverAddress")?;
        let path = format!("{}/api/v1/query", request.url.path().trim_end_matches('/'));
        request.url.set_path(&path);
        let parameters = fields.pairs("queryParameters")?;
        request.secrets.extend(parameters.iter().map(|&(_, value)| value.to_owned()));
        request
            .url
            .query_pairs_mut()
            .append_pair("query", &self.expression)
            .extend_pairs(fields.text("namespace").map(|namespace| ("namespace", namespace)))
            .extend_pairs(parameters);
        Ok(request)
    }

    pub(crate) async fn read(&self, endpoint: &Endpoint) -> Result<f64, Failure> {
        let (status, body) = endpoint.get().await?;
        match serde_json::from_slice::<Response>(&body) {
            Ok(Response { status: verdict, data: Some(data), .. }) if status.is_success() && verdict == "success" => {
                self.value(&data)
            }
            Ok(response) => Err(Failure::quoting(format!("the query failed with HTTP {status}"), &response.error)),
            Err(_) if status.is_success() => Err(Failure::new("the response is not a Prometheus query result")),
            Err(_) => Err(Failure::new(format!("HTTP {status}"))),
        }
    }

    fn value(&self, data: &Data) -> Result<f64, Failure> {
        let null = |what: &str| match self.ignore_null_values {
            true => Ok(0.0),
            false => Err(Failure::new(format!("the query returned {what}; if that means 0, set ignoreNullValues"))),
        };
        let sample = match (data.result_type.as_str(), data.result.as_deref().unwrap_or_default()) {
            ("scalar", [_, sample]) => sample,
            (_, []) => return null("no series"),
            (_, [series]) if series.get("value").is_some_and(has_no_sample) => return null("no sample"),
            (_, [series]) => &series["value"][1],
            (_, all) => {
                return Err(Failure::new(format!("the query returned {} series; aggregate them to one", all.len())));
            }
        };
        match sample.as_str().and_then(|text| text.parse::<f64>().ok()) {
            Some(value) if value.is_nan() => null("NaN"),
            Some(value) if value.is_infinite() && self.ignore_null_values => Ok(0.0),
            Some(value) => Ok(value),
            None => Err(Failure::new("the query must return an instant vector or a scalar")),
        }
    }
}

/// A series' `value` is its time and its sample.
fn has_no_sample(value: &Value) -> bool {
    value[1].is_null()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_null_is_zero_only_on_request() {
        let sample = |value: &str| format!(r#"[{{"metric": {{}}, "value": {value}}}]"#);
        let samples = ["[]", "null", "[1, null]", r#"[1, "NaN"]"#, r#"[1, "+Inf"]"#, r#"[1, "-Inf"]"#].map(sample);
        for result in ["[]", "null"].into_iter().chain(samples.iter().map(String::as_str)) {
            let data = serde_json::from_str(&format!(r#"{{"resultType": "vector", "result": {result}}}"#)).unwrap();
            let value = |ignore_null_values| Query { expression: String::new(), ignore_null_values }.value(&data).ok();
            assert_eq!((value(true), value(false).filter(|value| value.is_finite())), (Some(0.0), None), "{result}");
        }
    }
}
