use super::*;

fn given(values: &str) -> Given {
    let mut given = Given::default();
    for (name, text) in values.split_whitespace().filter_map(|pair| pair.split_once('=')) {
        given.read(named(name).unwrap(), text);
    }
    given
}

fn resolved(values: &str) -> ServiceSpec {
    let (spec, problems) = given(values).resolve("shop", Platform::Local);
    assert_eq!(problems, [], "{values}");
    spec
}

#[test]
fn every_default_is_valid_and_reads_back() {
    for platform in [Platform::Local, Platform::File, Platform::Kubernetes, Platform::Simulator] {
        let spec = Given::default().resolve("shop", platform).0;
        for setting in ALL.iter().filter(|setting| matches!(setting.default, DefaultValue::Fixed(_))) {
            assert_eq!(Some(setting.of(&spec)), setting.fixed_default(platform), "{}", setting.name);
        }
    }
    assert_eq!(ServiceSpec::named("shop").scale.target, crate::revision::ScaleSpec::KNATIVE.target);
}

#[test]
fn a_bad_value_is_reported_and_replaced() {
    for (values, message, is_tolerated, used) in [
        ("window=5s", "`5s` is not between 6s and 1h", false, "60s"),
        ("window=6.5s", "6.5s is not a whole number of seconds", true, "6s"),
        ("timeout=0", "must be more than 0s, not 0s", false, "0s"),
        ("start-timeout=0", "must be more than 0s, not 0s", true, "60s"),
        ("target=NaN", "must be 0.01 or more, not NaN", false, "100"),
        ("target=3e9", "must be at most 2147483647, not 3000000000", false, "100"),
        ("target=3 container-concurrency=2", "3 is above container-concurrency 2", false, "2"),
        ("min-scale=1.5", "`1.5` is not a whole number", false, "0"),
        ("min-scale=11", "11 is above max-scale 10", false, "11"),
        ("activation-scale=11", "11 is above max-scale 10", true, "11"),
        ("target-burst-capacity=-0.5", "must be -1, or 0 or more, not -0.5", true, "-1"),
        ("stop-signal=KILL", r#""KILL" is not one of TERM, INT, QUIT, HUP, USR1, USR2, WINCH"#, false, "SIGTERM"),
        ("metric=gpu", "`gpu` is not one of concurrency, rps", false, "concurrency"),
    ] {
        let (spec, problems) = given(values).resolve("shop", Platform::Local);
        let [problem] = &problems[..] else { panic!("{values}: {problems:?}") };
        let said = problem.message(|bound| bound.name.into());
        let value = problem.setting.of(&spec);
        assert_eq!((&*said, problem.is_tolerated, &*problem.setting.text(&value)), (message, is_tolerated, used));
    }
}

#[test]
fn a_change_gives_what_resolving_with_it_gives() {
    let bases = ["", "container-concurrency=10", "target=7 target-utilization-percentage=33 window=40s", "metric=rps"];
    let changes = ["", "container-concurrency=8", "metric=rps", "target=5", "window=2m", "timeout=9s", "grace=1.1h"];
    for (base, more) in bases.into_iter().flat_map(|base| changes.map(|more| (base, more))) {
        assert_eq!(change(&resolved(base), &given(more)), resolved(&format!("{base} {more}")), "{base} + {more}");
    }
}

#[test]
fn a_timeout_that_is_set_keeps_its_meaning() {
    // The request timeout, the progress timeout, an upgraded connection's life, and the limit on a drain.
    for (values, expected) in [
        ("", [None, Some(300), None, Some(300)]),
        ("timeout=1h", [Some(3600), None, Some(3600), Some(3600)]),
        ("timeout=5s progress-timeout=2s upgrade-timeout=0", [Some(5), Some(2), None, Some(5)]),
        ("response-start-timeout=10m", [None, Some(600), None, Some(300)]),
        ("idle-timeout=20m upgrade-timeout=1h", [None, Some(1200), Some(3600), Some(300)]),
        ("progress-timeout=0", [None, None, None, Some(300)]),
    ] {
        let spec = resolved(values);
        let limits = [spec.request_timeout(), spec.progress_timeout, spec.timeouts.upgrade, Some(spec.drain_timeout())];
        assert_eq!(limits.map(|limit| limit.map(|limit| limit.as_secs())), expected, "{values}");
    }
    let knative = ServiceSpec::named("shop");
    assert_eq!((knative.timeouts.total.as_secs(), knative.progress_timeout), (300, None));
}
