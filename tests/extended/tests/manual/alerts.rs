//! The chart's alerts and the Grafana dashboard.

use super::{read, repository};
use serde_json::Value;
use std::process::Command;

#[test]
fn the_alerts_fire_for_outages_alone() {
    let mut promtool = Command::new("promtool");
    promtool.args(["test", "rules", "deploy/monitoring/alerts.test.yaml"]).current_dir(repository());
    let output = promtool.output().expect("promtool, from the package prometheus");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn each_alert_links_to_its_own_section() {
    let page = read("docs/alerts.md");
    let rules = read("deploy/monitoring/alerts.yaml");
    let rules = Vec::from_iter(rules.split("- alert: ").skip(1));
    assert_eq!(rules.len(), page.matches("\n### Zeroscale").count());
    for rule in rules {
        let name = rule.lines().next().unwrap();
        assert!(page.contains(&format!("\n### {name}\n")), "{name}");
        assert!(rule.contains(&format!("runbook: docs/alerts.md#{}\n", name.to_lowercase())), "{name}");
    }
}

#[test]
fn every_query_of_the_dashboard_obeys_its_filter() {
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    assert_eq!(panels[0]["type"], "table");
    for query in panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap()) {
        let query = query["expr"].as_str().unwrap();
        assert_eq!(query.matches("zeroscale_").count(), query.matches(r#"{revision=~"$service""#).count(), "{query}");
    }
}
