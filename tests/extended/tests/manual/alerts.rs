//! The chart's alerts and the Grafana dashboard.

use super::{read, repository};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

fn promtool_test(file: &Path) {
    let mut promtool = Command::new("promtool");
    promtool.args(["test", "rules"]).arg(file).current_dir(repository());
    let output = promtool.output().expect("promtool, from the package prometheus");
    assert!(output.status.success(), "{output:?}");
}

fn dashboard() -> Value {
    serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap()
}

/// A query of the panel whose title has these words, for all services and a range of 5 minutes.
fn query(title: &str, target: usize) -> String {
    let dashboard = dashboard();
    let panel = dashboard["panels"].as_array().unwrap().iter().find(|it| it["title"].as_str().unwrap().contains(title));
    panel.unwrap()["targets"][target]["expr"].as_str().unwrap().replace("$service", ".*").replace("$__range", "5m")
}

#[test]
fn the_alerts_fire_for_outages_alone() {
    promtool_test(Path::new("deploy/monitoring/alerts.test.yaml"));
}

#[test]
fn the_dashboard_counts_a_first_burst_and_what_two_replicas_see_once() {
    let mut series = Vec::new();
    for pod in ["a", "b"] {
        for (name, labels, values) in [
            ("autoscaler_wakes_total", "", "0x100 1x20"),
            ("service_wakes_total", "", "0x100 1x20"),
            ("service_failed_starts_total", "", "0x100 1x20"),
            ("service_abandoned_total", "", "0x120"),
            ("service_responses_total", r#"class="2xx""#, "0x100 15x20"),
            ("service_responses_total", r#"class="5xx""#, "0x100 5x20"),
            ("service_refusals_total", r#"reason="start_failed""#, "_x101 5x20"),
            ("service_refusals_total", r#"reason="queue_full""#, "7x120"),
        ] {
            let name = format!(r#"zeroscale_{name}{{pod="{pod}",revision="a/web",{labels}}}"#);
            series.push(json!({"series": name, "values": values}));
        }
    }
    let mut cases = Vec::new();
    for (title, target, factor, expected) in [
        ("Wake-ups", 0, 300, 1),
        ("Wake-ups", 1, 300, 1),
        ("Refusals", 0, 300, 10),
        ("Responses by class", 0, 300, 40),
        ("most failed", 0, 100, 25),
        ("most failed", 3, 1, 1),
    ] {
        let expr = format!("round(sum({}) * {factor})", query(title, target));
        cases.push(json!({"expr": expr, "eval_time": "4m", "exp_samples": [{"labels": "{}", "value": expected}]}));
    }
    let tests = json!({"tests": [{"interval": "2s", "input_series": series, "promql_expr_test": cases}]});
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, tests.to_string()).unwrap();
    promtool_test(file.path());
}

#[test]
fn each_alert_links_to_its_own_section() {
    for rule in read("deploy/monitoring/alerts.yaml").split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap();
        assert!(rule.contains(&format!("runbook: docs/reference/alerts.md#{}\n", name.to_lowercase())), "{name}");
    }
}

#[test]
fn every_query_of_the_dashboard_obeys_its_filter() {
    let dashboard = dashboard();
    let panels = dashboard["panels"].as_array().unwrap();
    assert_eq!(panels[0]["type"], "table");
    for query in panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap()) {
        let query = query["expr"].as_str().unwrap();
        assert_eq!(query.matches("zeroscale_").count(), query.matches(r#"{revision=~"$service""#).count(), "{query}");
    }
}
