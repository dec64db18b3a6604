//! Tables from the chart's files.

use super::{code, table};
use crate::read;
use regex::Regex;
use serde_json::Value;

/// Keys whose whole value is one setting.
const WHOLE: [&str; 4] = ["resources", "scaleTargets", "networkPolicy.keda", "networkPolicy.monitoring"];

/// A value's row is the comment above it. A mapping's comment describes its first value, unless that has its own.
pub(super) fn values() -> String {
    let file = read("deploy/helm/zeroscale/values.yaml");
    let defaults: Value = serde_saphyr::from_str(&file).unwrap();
    let key = Regex::new(r"^( *)([A-Za-z]+):(.*)").unwrap();
    let mut path = Vec::<String>::new();
    let mut comment = Vec::new();
    let mut rows = Vec::new();
    let mut lines = file.lines().peekable();
    while let Some(line) = lines.next() {
        comment.extend(line.trim().strip_prefix("# "));
        let Some(found) = key.captures(line) else { continue };
        path.truncate(found[1].len() / 2);
        if is_whole(&path) {
            continue;
        }
        path.push(found[2].to_owned());
        if is_whole(&path) || !found[3].is_empty() {
            let default = path.iter().fold(&defaults, |value, key| &value[key]);
            rows.push([code(&path.join(".")), code(&flow(default)), comment.join(" ")]);
            comment.clear();
        } else if !comment.is_empty() && lines.peek().is_some_and(|next| next.trim().starts_with('#')) {
            rows.push([code(&path.join(".")), String::new(), comment.join(" ")]);
            comment.clear();
        }
    }
    table(["Value", "Default", "Meaning"], rows)
}

fn is_whole(path: &[String]) -> bool {
    WHOLE.iter().any(|name| path.join(".").ends_with(name))
}

/// As YAML's flow style, which has the spaces at which a table's cell can wrap.
fn flow(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(flow)).join(", ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| format!("{key}: {}", flow(value)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        Value::String(text) if !text.is_empty() => text.clone(),
        other => other.to_string(),
    }
}

/// A section for each alert, from its rule.
pub(super) fn alerts() -> String {
    let file: Value = serde_saphyr::from_str(&read("deploy/helm/zeroscale/alerts.yaml")).unwrap();
    let rules = file["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap());
    let mut text = String::new();
    for rule in rules {
        let name = rule["alert"].as_str().unwrap();
        let severity = rule["labels"]["severity"].as_str().unwrap();
        let when = rule["for"].as_str().map_or("at once".to_owned(), |time| format!("after {time}"));
        let description =
            rule["annotations"]["description"].as_str().unwrap_or_else(|| panic!("{name} lacks a description"));
        text += &format!("## {name}\n\n*{severity}, {when}*\n\n{}\n\n", description.trim());
    }
    text
}
