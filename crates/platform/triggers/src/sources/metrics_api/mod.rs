//! `metrics-api`: a number in the response of any HTTP endpoint.

mod exposition;
mod path;
mod yaml;

use super::http::{self, Endpoint};
use crate::failure::Failure;
use crate::fields::{Fields, invalid};
use crate::network::THREADS;
use crate::trigger::Invalid;
use exposition::Selector;
use model::quantity;
use path::Path;
use runtime::executor::on_share;
use serde_json::Value;

const SETTINGS: &[&str] =
    &["valueLocation", "format", "targetValue", "activationTargetValue", "unsafeSsl", "timeout", "metricName"];

/// The response's format, and where the number is in it.
#[derive(Clone)]
pub(crate) enum Location {
    Json(Path),
    Yaml(Path),
    Prometheus(Selector),
}

impl Location {
    pub(crate) fn new(fields: Fields<'_>) -> Result<Location, Invalid> {
        fields.allow(SETTINGS, &[&["url"], http::PARAMETERS])?;
        let text = fields.required("valueLocation")?;
        let malformed = |example: &str| invalid("valueLocation", format!("must have a form such as {example}"));
        let path = || Path::parse(text).ok_or_else(|| malformed(r#"a.0.b, a.# or a.#(name=="x").b"#));
        match fields.text("format").unwrap_or("json").to_ascii_lowercase().as_str() {
            "json" => path().map(Location::Json),
            "yaml" => path().map(Location::Yaml),
            "prometheus" => {
                Selector::parse(text).map(Location::Prometheus).ok_or_else(|| malformed(r#"jobs{queue="x"}"#))
            }
            _ => Err(invalid("format", "must be json, yaml or prometheus")),
        }
    }

    pub(crate) async fn read(&self, endpoint: &Endpoint) -> Result<f64, Failure> {
        let (status, body) = endpoint.get().await?;
        if !status.is_success() {
            return Err(Failure::new(format!("HTTP {status}")));
        }
        // Parsing megabytes would delay the other triggers and the scaling decisions on this thread.
        let location = self.clone();
        let parsed = on_share(&THREADS, move || location.extract(&String::from_utf8_lossy(&body))).await;
        parsed.unwrap_or(Err("the response cannot be parsed")).map_err(Failure::new)
    }

    fn extract(&self, body: &str) -> Result<f64, &'static str> {
        let body = body.trim_start_matches('\u{feff}');
        let (path, document) = match self {
            Location::Json(path) => {
                (path, serde_json::from_str(&with_nulls(body)).map_err(|_| "the response is not JSON")?)
            }
            Location::Yaml(path) => (path, yaml::parse(body).ok_or("the response is not YAML")?),
            Location::Prometheus(selector) => return selector.find(body),
        };
        let number = match path.find(document).ok_or("the response has nothing at valueLocation")? {
            Value::String(text) => quantity::parse(&text),
            other => other.as_f64(),
        };
        number.ok_or("the value at valueLocation is not a number")
    }
}

/// Replaces the numbers that JSON lacks, but that Python writes, with `null`.
fn with_nulls(json: &str) -> String {
    let mut valid = String::with_capacity(json.len());
    let mut rest = json.chars();
    let mut is_in_string = false;
    loop {
        if !is_in_string
            && let Some(after) =
                ["NaN", "Infinity", "-Infinity"].iter().find_map(|word| rest.as_str().strip_prefix(word))
        {
            valid += "null";
            rest = after.chars();
        }
        let Some(character) = rest.next() else { return valid };
        valid.push(character);
        match character {
            '"' => is_in_string = !is_in_string,
            '\\' => valid.extend(rest.next()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nan_fails_only_the_location_that_names_it() {
        let body = r#"{"quote": "\"", "mean": NaN, "range": [-Infinity, Infinity], "NaN": 3}"#;
        let extract = |path| Location::Json(Path::parse(path).unwrap()).extract(body).ok();
        assert_eq!(["NaN", "mean", "range.0"].map(extract), [Some(3.0), None, None]);
        assert_eq!(
            Location::Yaml(Path::parse("jobs").unwrap()).extract(
                "{mean: .nan, ids: [123456789012345678901234567890, -123456789012345678901, ~, true], jobs: 3}"
            ),
            Ok(3.0)
        );
    }

    #[test]
    fn numbers_are_found_in_json_and_yaml() {
        let body = r#"{"a.b": 1, "size": "2Ki", "none": null, "nan": "NaN", "by": {"0": 4},
            "queues": [{"name": "x.y", "id": 1, "shard": "8", "jobs": 7}, {"name": "z", "id": 2, "on": true, "jobs": 8.5}]}"#;
        for (path, expected) in [
            (r"a\.b", Some(1.0)),
            ("size", Some(2048.0)),
            ("by.0", Some(4.0)),
            ("queues.1.jobs", Some(8.5)),
            ("queues.#", Some(2.0)),
            (r#"queues.#(name=="x.y").jobs"#, Some(7.0)),
            ("queues.#(id = 2).jobs", Some(8.5)),
            (r#"queues.#(id=="2").jobs"#, Some(8.5)),
            ("queues.#(id==2.0).jobs", Some(8.5)),
            ("queues.#(name==z).jobs", Some(8.5)),
            ("queues.#(shard==8).jobs", Some(7.0)),
            ("queues.#(shard==8.0).jobs", None),
            (r#"queues.#(on=="true").jobs"#, Some(8.5)),
            ("queues.2.jobs", None),
            ("queues", None),
            ("none", None),
            ("nan", None),
        ] {
            let parsed = Path::parse(path).unwrap();
            assert_eq!(Location::Json(parsed.clone()).extract(body).ok(), expected, "{path}");
            assert_eq!(Location::Yaml(parsed).extract(body).ok(), expected, "{path}");
        }
        assert_eq!(Location::Json(Path::parse("@this").unwrap()).extract("\u{feff}12\n"), Ok(12.0));
        for unsupported in ["a[0]", "a.*", "a|@reverse", "a.#(n>1).b", "a.#(n==1)#", "a..b", "a.", "$.a"] {
            assert!(Path::parse(unsupported).is_none(), "{unsupported}");
        }
    }

    #[test]
    fn samples_are_found_in_the_prometheus_format() {
        let body = "# TYPE jobs gauge\r\njobs_total 99\r\njobs{queue=\"a\",note=\"x\\\"} 1\"} 3 1700000000\r\n\
            jobs{queue=\"b\",} 4e1\r\nup 1";
        let find = |selector| Selector::parse(selector).unwrap().find(body).ok();
        let found = ["jobs", r#"jobs{queue="b"}"#, "jobs{ queue = 'a' }", "up", r#"jobs{queue="c"}"#].map(find);
        assert_eq!(found, [None, Some(40.0), Some(3.0), Some(1.0), None]);
        for unsupported in [r#"jobs{queue=~"a"}"#, "sum(jobs)", "jobs{queue=a}", "{}"] {
            assert!(Selector::parse(unsupported).is_none(), "{unsupported}");
        }
    }
}
