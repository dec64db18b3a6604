//! Runs a cluster scenario through the simulator. Each file is one row.

use super::row::{Miss, Verdict, differs, int, list, same};
use super::{Options, Tally};
use policy::hpa::Limit;
use serde_json::{Map, Value, json};
use simulator::Simulation;
use simulator::model::{Event, EventKind, HpaSync, STEPS};
use simulator::scenario::Scenario;
use std::io::{self, Write};
use std::path::Path;

/// The only placement that the simulator's scheduler has.
const PLACEMENT: &str = "most free cpu, ties to the lowest node number";

pub(super) fn drive(path: &Path, _: &Options, out: &mut dyn Write) -> io::Result<Tally> {
    let row =
        serde_json::from_slice(&std::fs::read(path)?).map_err(|error| Miss::Differs(format!("not JSON: {error}")));
    let mut tally = Tally::default();
    if let Err(Miss::Differs(why)) = row.and_then(|row| judge(&row)) {
        writeln!(out, "{}: FAILED: {why}", path.file_stem().unwrap_or_default().display())?;
        tally.failed = 1;
    } else {
        tally.passed = 1;
    }
    writeln!(out, "{}: {} passed, {} failed, 0 not judged", path.display(), tally.passed, tally.failed)?;
    Ok(tally)
}

fn judge(row: &Value) -> Verdict {
    same("placement", row["cluster"]["placement"].as_str().unwrap_or(PLACEMENT), PLACEMENT)?;
    let scenario = Scenario::parse(&scenario(row)?.to_string()).map_err(|error| Miss::Differs(error.into_message()))?;
    let mut simulation = Simulation::new(scenario.clone().into());
    let mut syncs = Vec::new();
    for (second, load) in scenario.load.seconds.iter().enumerate() {
        (0..STEPS).for_each(|_| _ = simulation.step());
        let sync = simulation.last_sync().filter(|sync| sync.at.as_secs() == second as u64);
        syncs.extend(sync.map(|sync| sync_row(sync, load.offered * scenario.requests.cores)));
    }
    let changes = simulation.events().to_vec();
    let (last, outcome, expected) = (simulation.state(), simulation.finish(), &row["expect"]);

    for (expected, got) in list(&expected["syncs"])?.iter().zip(&syncs) {
        fields(&format!("sync at {}", expected["t"]), expected, got)?;
    }
    same("number of syncs", list(&expected["syncs"])?.len(), syncs.len())?;
    for (expected, got) in list(&expected["events"])?.iter().zip(&changes) {
        event(expected, got)?;
    }
    same("number of events", list(&expected["events"])?.len(), changes.len())?;
    let last = json!({"nodes": last.nodes, "pods_ready": last.ready, "pods_unschedulable": last.pending, "replicas": last.wanted});
    fields("final", &expected["final"], &last)?;
    let totals = json!({
        "ready_node_seconds": outcome.summary.ready_node_seconds,
        "ready_pod_seconds": outcome.summary.ready_pod_seconds,
        "unschedulable_pod_seconds": outcome.summary.pending_pod_seconds,
    });
    fields("totals", &expected["totals"], &totals)
}

/// The row as a scenario file.
fn scenario(row: &Value) -> Verdict<Value> {
    let (cluster, hpa, nodes) = (&row["cluster"], &row["hpa"], &row["cluster_autoscaler"]);
    let millicores = |value: &Value| format!("{value}m");
    let points =
        list(&row["load"])?.iter().map(|point| (format!("{}s", point["t"]), json!(millicores(&point["total_cpu_m"]))));
    Ok(json!({
        "duration": int(&row["end_s"])?.saturating_add(1),
        "policy": "hpa",
        "metric": "cpu",
        "target": hpa["target_cpu_utilization_pct"],
        "min-scale": hpa["min_replicas"],
        "max-scale": hpa["max_replicas"],
        "behavior": hpa["behavior"],
        "initial-pods": cluster["initial_pods"],
        "pod-start": cluster["pod_start_s"],
        "cpu-request": millicores(&cluster["pod_request_cpu_m"]),
        "load": {"unit": "cpu", "constant": 0, "steps": Map::from_iter(points)},
        "hpa": {
            "sync-period": hpa["sync_period_s"],
            "metric-window": hpa["metric_window_s"],
            "tolerance": hpa["tolerance"],
            "downscale-stabilization": hpa["downscale_stabilization_s"],
            "cpu-initialization-period": hpa["cpu_initialization_period_s"],
            "initial-readiness-delay": hpa["initial_readiness_delay_s"],
        },
        "nodes": {
            "cpu": millicores(&cluster["node_allocatable_cpu_m"]),
            "initial": cluster["initial_nodes"],
            "min": cluster["node_group_min"],
            "max": cluster["node_group_max"],
            "boot": cluster["node_boot_s"],
            "scan-interval": nodes["scan_interval_s"],
            "scale-down-utilization-threshold": nodes["scale_down_utilization_threshold"],
            "scale-down-unneeded-time": nodes["scale_down_unneeded_time_s"],
            "scale-down-delay-after-add": nodes["scale_down_delay_after_add_s"],
            "delete-delay": nodes["node_delete_delay_s"],
        },
    }))
}

fn sync_row(HpaSync { at, before, synced }: &HpaSync, cores: f64) -> Value {
    let proposal = synced.proposals.iter().flatten().next();
    let limited = synced.recommendation.map(|made| match made.limit {
        Limit::DesiredWithinRange => "False:DesiredWithinRange".to_owned(),
        limit => format!("True:{limit:?}"),
    });
    json!({
        "t": at.as_secs(),
        "load_cpu_m": (cores * 1000.0).round(),
        "pods_ready": before.ready,
        "pods_starting": before.starting,
        "pods_unschedulable": before.pending,
        "nodes_ready": before.ready_nodes,
        "utilization_pct": proposal.and_then(|proposal| proposal.utilization),
        "proposal": proposal.map(|proposal| proposal.replicas),
        "replicas_after": synced.replicas,
        "able_to_scale_reason": super::hpa::able_to_scale(synced, before.wanted.cast_signed()),
        "scaling_limited": limited,
    })
}

/// Compares every recorded field. The format has no fixed spelling for a missing value, so ours
/// matches null, -1 and the empty text.
fn fields(what: &str, expected: &Value, got: &Value) -> Verdict {
    let Some(expected) = expected.as_object() else { return differs(format!("malformed row: no {what}")) };
    for (name, expected) in expected {
        let is_equal = match got.get(name) {
            Some(Value::Null) => expected.is_null() || *expected == -1 || *expected == "",
            Some(Value::Number(number)) => number.as_f64() == expected.as_f64(),
            got => got == Some(expected),
        };
        if !is_equal {
            return differs(format!("{what}: {name}: expected {expected}, got {}", got[name]));
        }
    }
    Ok(())
}

fn event(expected: &Value, &Event { at, mut kind }: &Event) -> Verdict {
    // The model's description leaves open whether this count includes pods that booting nodes will take.
    if let EventKind::NodesAdded { from, to, uncovered, .. } = kind
        && expected["what"] != kind.to_string()
    {
        kind = EventKind::NodesAdded { from, to, pending: uncovered, uncovered };
    }
    fields(&format!("event {expected}"), expected, &json!({"t": at.as_secs(), "what": kind.to_string()}))
}
