use super::*;

const BASE: &str = "duration: 1m\nload: {constant: 3}\n";

#[test]
fn keys_may_be_written_as_flags_or_as_in_kubernetes() {
    let yaml = "containerConcurrency: 10\ntarget_utilization_percentage: 50%\nnodes.cpu: 1500m\n\
        behavior:\n  scaleDown:\n    policies:\n    - {type: Pods, value: 2, periodSeconds: 60}\n";
    let scenario = Scenario::parse(&format!("{BASE}{yaml}")).unwrap();
    assert_eq!((scenario.service.scale.target, scenario.nodes.unwrap().cpu), (5.0, 1500));
    let policy = hpa::Policy { kind: hpa::PolicyKind::Pods, value: 2, period: Duration::from_secs(60) };
    assert_eq!(scenario.hpa.behavior.unwrap().scale_down.policies, [policy]);
}

#[test]
fn an_empty_behavior_differs_from_none() {
    let behavior = |yaml| Scenario::parse(&format!("{BASE}{yaml}")).unwrap().hpa.behavior;
    assert_eq!((behavior("behavior: {}"), behavior("behavior:")), (Some(hpa::Behavior::default()), None));
}

#[test]
fn shapes_add_up_and_rates_become_concurrency() {
    let yaml =
        "duration: 4\nrequest-duration: 500ms\nload:\n  unit: rps\n  scale: 2\n  constant: 1\n  steps: {2: 10, 3s: 0}";
    let offered: Vec<f64> = Scenario::parse(yaml).unwrap().load.seconds.iter().map(|second| second.offered).collect();
    assert_eq!(offered, [1.0, 1.0, 11.0, 1.0]);
}

#[test]
fn errors_name_the_line_and_the_key() {
    for (yaml, expected) in [
        ("windw: 6s", "scenario:3: windw: unknown key; did you mean `window`?"),
        ("boot: 6s", "scenario:3: boot: unknown key; did you mean `nodes.boot`?"),
        ("\nwindow: 2s", "scenario:4: window: `2s` is not between 6s and 1h"),
        ("min-scale: 11", "scenario:3: min-scale: 11 is above max-scale 10"),
        ("max-scale: 1.5", "scenario:3: max-scale: `1.5` is not a whole number"),
        ("target: [1, 2]", "scenario:3: target: expected a single value"),
        ("policy: keda", "scenario:3: policy: `keda` is not one of zeroscale, knative, hpa, fixed"),
        ("nodes: 3", "scenario:3: nodes: expected a mapping with keys such as `cpu`"),
        ("nodes:\n  max: 3", "scenario:3: nodes.cpu: missing"),
        ("nodes:\n  cpu: 500m", "scenario:4: nodes.cpu: a pod with cpu-request 1000m fits on no node"),
        ("load.steps: [1, 2]", "scenario:3: load.steps: expected a mapping from times to values"),
        ("load.steps:\n  1m: 1\n  60s: 2", "scenario:5: load.steps.60s: the same time as load.steps.1m"),
        ("load.ramp:\n  soon: 1", "scenario:4: load.ramp.soon: `soon` is not a duration"),
        ("min-scale: 1\nminScale: 2", "scenario:4: min-scale: already set at scenario:3"),
        ("---\nmin-scale: 1", "scenario:4: a scenario is a single YAML document"),
        ("request-duration: 50% 1s", "scenario:3: request-duration: the shares add up to 50%"),
        ("request-duration: open", "scenario:3: request-duration: `open` needs a load that counts requests"),
        ("request-duration: 1s..2s\narrivals: fluid", "scenario:3: request-duration: must be a single time"),
        ("pod-start: open", "scenario:3: pod-start: `open` is only for request-duration"),
        ("profile: {request: 0s}", "scenario:3: profile.request: `0s` is not between"),
        ("metric: cpu\nload.unit: rps", "scenario: cpu-per-request: missing"),
    ] {
        let error = Scenario::parse(&format!("{BASE}{yaml}")).unwrap_err().into_message();
        assert!(error.starts_with(expected), "{yaml}: {error}");
    }
    assert!(
        Scenario::parse("duration: 32d\nload: {constant: 1}")
            .unwrap_err()
            .into_message()
            .contains("not between 1s and 744h")
    );
    assert!(Scenario::parse("a: [\n").unwrap_err().into_message().starts_with("scenario:1: invalid YAML"));
}
