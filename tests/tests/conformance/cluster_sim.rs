//! The simulator against the cluster scenarios.

use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/vectors/cluster-sim");

fn replay(path: &Path) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_replay")).arg(path).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

fn vector(name: &str) -> Value {
    serde_json::from_slice(&fs::read(format!("{VECTORS}/{name}.json")).unwrap()).unwrap()
}

#[test]
fn every_scenario_passes() {
    let (code, out) = replay(Path::new(VECTORS));
    assert!(code == Some(0) && out.ends_with("\n10 passed, 0 failed\n"), "{out}");
}

#[test]
fn any_changed_expectation_fails() {
    let whole = vector("demo-3-pending");
    let folder = tempfile::tempdir().unwrap();
    let scenarios = folder.path().join("cluster-sim");
    fs::create_dir(&scenarios).unwrap();
    let mut count = 0;
    for part in ["/expect/syncs/2", "/expect/events/1", "/expect/final", "/expect/totals"] {
        for (name, value) in whole.pointer(part).unwrap().as_object().unwrap() {
            let mut broken = whole.clone();
            broken.pointer_mut(part).unwrap()[name] =
                value.as_i64().map_or(Value::from("other"), |number| (number + 1).into());
            count += 1;
            fs::write(scenarios.join(format!("{count}.json")), broken.to_string()).unwrap();
        }
    }
    let (code, out) = replay(&scenarios);
    assert!(code == Some(1) && out.ends_with(&format!("\n0 passed, {count} failed\n")), "{out}");
}

#[test]
fn the_five_examples_are_the_five_demos() {
    for name in ["1-tolerance", "2-double", "3-pending", "4-dip", "5-drop"] {
        let path = format!("{}/../deploy/examples/simulator/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
        let scenario = simulator::Scenario::parse(&fs::read_to_string(path).unwrap()).unwrap();
        let summary = simulator::Simulation::new(scenario.into()).finish().summary;
        let totals = &vector(&format!("demo-{name}"))["expect"]["totals"];
        assert_eq!(Some(summary.ready_pod_seconds), totals["ready_pod_seconds"].as_f64(), "{name}");
        assert_eq!(summary.ready_node_seconds, totals["ready_node_seconds"].as_f64(), "{name}");
    }
}
