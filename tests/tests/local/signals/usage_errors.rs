//! Flags and triggers files that `run` refuses, and the shipped examples, which it accepts.

use super::support::{assert_has, triggers_file};
use tests::support::local::Instance;
use tests::support::local::instance::run_to_end;

#[tokio::test]
async fn a_mistake_is_a_usage_error_that_names_its_place() {
    let redis = "- {type: redis, metadata: {address: '127.0.0.1:1', listName: a";
    for (flags, file, expected) in [
        (
            "",
            "- {type: kafka}",
            "ScaledObject with Zeroscale's external scaler (docs/moving/keda.md#keda-calls-zeroscale)",
        ),
        (
            "",
            &format!("{redis}, passwordFromEnv: hunter2}}}}"),
            "triggers[0].metadata.passwordFromEnv: names a variable",
        ),
        ("", &format!("{redis}}}, authenticationRef: {{name: x}}}}"), "no Secret or TriggerAuthentication named `x`"),
        ("", &format!("{redis}, password: \"hunter2}}}}"), "line 1"),
        ("", "- {type: memory, metricType: Utilization, metadata: {value: 50}}", "--memory-request: is required"),
        ("--triggers /nonexistent.yaml", "", "--triggers /nonexistent.yaml: No such file"),
        ("--worker", "", "--worker: nothing would wake it"),
        ("--target 50%", "", "--target: needs --metric cpu or memory"),
        ("--metric cpu --target 0.5", "", "--target: must be a whole percentage"),
        ("--metric memory", "", "--target: is required"),
        ("--metric memory --target 512m", "", "--target: is less than a megabyte"),
        ("--cpu-request 1", "", "--cpu-request: has no effect"),
        ("--metric cpu --compat strict", "", "--compat strict: scales on requests only"),
    ] {
        let (_file, flag) = triggers_file(file);
        let line = format!("run --listen 127.0.0.1:0 {} -- true", if file.is_empty() { flags } else { &flag });
        let ended = run_to_end(&Vec::from_iter(line.split(' '))).await.unwrap();
        assert_has(&ended.stderr, expected);
        assert!(ended.code == Some(64) && !ended.stderr.contains("hunter2"), "{ended:?}");
    }
}

#[tokio::test]
async fn the_example_is_valid() {
    // Nothing listens on port 1, so the example reaches no server of the machine.
    let example =
        include_str!("../../../../deploy/examples/triggers.yaml").replace(":6379", ":1").replace(":9090", ":1");
    let (_file, flag) = triggers_file(&example);
    Instance::worker(&flag, &["sleep".into(), "1000".into()], &[("REDIS_PASSWORD", "")]).await.unwrap();
}
