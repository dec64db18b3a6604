//! The simulator's wake-up tests check the rule as a whole.

use super::*;
use model::service::PodState;

fn at(second: i64) -> Moment {
    Moment::from_unix_millis(second * 1000)
}

fn no_load(spec: &ServiceSpec) -> Collection {
    Collection::new(&spec.windows, crate::load::collect::Silence::Idle, Default::default())
}

#[test]
fn a_profile_survives_as_text_and_nonsense_is_ignored() {
    let profile =
        Profile { request: Some(Duration::from_micros(1500)), start: Some(Duration::from_secs(95)), longest: None };
    assert_eq!(
        (profile.to_string(), Profile::parse(&profile.to_string())),
        ("request=1.5ms,start=1m35s".into(), profile)
    );
    let supersedes = |text| Profile::parse(text).supersedes(Profile::parse("request=100ms"));
    assert_eq!(
        ["", "request=140ms", "request=160ms", "request=60ms", "start=1s"].map(supersedes),
        [false, false, true, true, true]
    );
    for text in ["", "request", "request=0s,start=-1s", "request=25h", "=,=", "colour=1s"] {
        assert_eq!(Profile::parse(text), Profile::default(), "{text}");
    }
}

#[test]
fn the_longest_duration_is_stored_until_it_has_faded() {
    let stored = Profile::parse("request=100ms,start=2s,longest=20s");
    let mut backlog = Backlog::new(&ServiceSpec::named("").windows);
    backlog.assume(stored);
    assert_eq!(backlog.profile().to_string(), "request=100ms,start=2s,longest=20s");
    assert!(stored.supersedes(Profile::parse("request=100ms,start=2s")));
    assert!(!Profile::parse("request=100ms,longest=210ms").supersedes(Profile::parse("request=110ms")));
    backlog.estimate.update(3.0 * 86_400.0, 0.0);
    assert_eq!(backlog.profile().longest, Some(Duration::from_secs(10)));
    backlog.estimate.update(30.0 * 86_400.0, 0.0);
    assert!(backlog.profile().supersedes(stored));
    assert_eq!(backlog.profile().or(stored).to_string(), "request=100ms,start=2s");
}

#[test]
fn the_start_time_is_learned_from_pods_that_become_ready() {
    let pod = |state, since| [Pod::new("a".into(), ([127, 0, 0, 1], 1).into(), state, at(since))];
    let mut backlog = Backlog::new(&ServiceSpec::named("").windows);
    backlog.set_pods(&pod(PodState::Starting, 10), &pod(PodState::Terminating, 11));
    assert_eq!(backlog.profile().start, None);
    backlog.set_pods(&pod(PodState::Starting, 10), &pod(PodState::Ready, 25));
    assert_eq!(backlog.profile().start, Some(Duration::from_secs(15)));
    // A slower start counts by half, and a quicker one at once.
    for (took, expected) in [(45, 30), (1, 1)] {
        backlog.set_pods(&pod(PodState::Starting, 100), &pod(PodState::Ready, 100 + took));
        assert_eq!(backlog.profile().start, Some(Duration::from_secs(expected)));
    }
}

#[test]
fn young_requests_do_not_shorten_the_duration_during_a_backlog_and_old_ones_lengthen_it() {
    let mut estimate = Estimate { past: Work { seconds: 3.0, requests: 1.0 }, ..Estimate::default() };
    estimate.set_backlog(true);
    let durations = [100.0, 0.0, 0.0, 0.0].map(|began| {
        estimate.record(100.0, began);
        estimate.update(1.0, 100.0);
        estimate.duration().unwrap()
    });
    assert_eq!(durations, [3.0, 3.0, 3.0, 4.0]);
}

#[test]
fn pods_that_are_ordered_but_not_yet_created_are_not_cancelled() {
    let spec = ServiceSpec { container_concurrency: 10, ..ServiceSpec::named("") };
    let most = |starting, desired| {
        let mut backlog = Backlog::new(&spec.windows);
        backlog.assume(Profile::parse("request=100ms,start=15s"));
        let mut load = no_load(&spec);
        let inputs = ScaleInputs { ready: 0, starting, pods: true, floor: None, in_path_for: None };
        let sizes = (1..=5_u8).map(|second| {
            load.add(at(second.into()), 200.0 * f64::from(second), 200.0);
            backlog.evaluate(&spec, &inputs, desired, &mut load, at(second.into())).unwrap().max
        });
        sizes.fold(0, |_, last| last)
    };
    let needed = most(1, 1);
    assert_eq!(most(1, needed + 1), needed + 1);
}

#[test]
fn a_restarted_autoscaler_sees_a_backlog_only_beyond_the_ready_pods() {
    let spec = ServiceSpec { container_concurrency: 10, ..ServiceSpec::named("") };
    for (in_flight, has_backlog) in [(20.0, false), (21.0, true)] {
        let mut load = no_load(&spec);
        load.add(at(1), in_flight, 10.0);
        let inputs = ScaleInputs { ready: 2, starting: 0, pods: true, floor: None, in_path_for: None };
        assert_eq!(Backlog::new(&spec.windows).evaluate(&spec, &inputs, 3, &mut load, at(1)).is_some(), has_backlog);
    }
}

#[test]
fn a_service_that_scales_on_its_rate_gets_no_guess() {
    for (metric, profile, case) in [
        (Metric::Concurrency, "", Some(Case::Unmeasured)),
        (Metric::Rps, "", None),
        (Metric::Rps, "request=100ms", Some(Case::Waking)),
    ] {
        let mut spec = ServiceSpec::named("");
        spec.scale.metric = metric;
        let mut backlog = Backlog::new(&spec.windows);
        backlog.assume(Profile::parse(profile));
        let mut load = no_load(&spec);
        load.add(at(1), 5000.0, 5000.0);
        let inputs = ScaleInputs { ready: 0, starting: 1, pods: true, floor: None, in_path_for: None };
        backlog.evaluate(&spec, &inputs, 1, &mut load, at(1));
        assert_eq!(backlog.sizing.map(|sizing| sizing.case), case, "{metric:?} with {profile:?}");
    }
}

#[test]
fn a_start_that_is_overdue_adds_at_most_ten_pods() {
    let spec = ServiceSpec { container_concurrency: 10, ..ServiceSpec::named("") };
    let mut backlog = Backlog::new(&spec.windows);
    backlog.assume(Profile::parse("request=1ms,start=1s"));
    backlog.starting_since = Some(at(0));
    let mut load = no_load(&spec);
    let inputs = ScaleInputs { ready: 0, starting: 1, pods: true, floor: None, in_path_for: None };
    for second in 1..=20_u8 {
        load.add(at(second.into()), 200.0 * f64::from(second), 200.0);
        backlog.evaluate(&spec, &inputs, 1, &mut load, at(second.into()));
    }
    assert_eq!(backlog.sizing.map(|sizing| (sizing.case, sizing.pods)), Some((Case::SlowStart, 10)));
}

#[test]
fn only_a_backlog_that_began_at_zero_gives_up_its_pods_when_it_has_drained() {
    let spec = ServiceSpec { container_concurrency: 10, ..ServiceSpec::named("") };
    for (ready_at_first, kept) in [(0, 10), (1, 40)] {
        let mut backlog = Backlog::new(&spec.windows);
        let mut load = no_load(&spec);
        for second in 1..=20 {
            let ready = if second == 1 { ready_at_first } else { 40 };
            load.add(at(second), if second <= 5 { 1000.0 } else { 1.0 }, 100.0);
            let inputs = ScaleInputs { ready, starting: 0, pods: true, floor: None, in_path_for: None };
            backlog.evaluate(&spec, &inputs, 40, &mut load, at(second));
        }
        assert_eq!(backlog.sizing.map(|sizing| (sizing.case, sizing.max_pods)), Some((Case::Drained, kept)));
    }
}

#[test]
fn clients_that_move_in_step_are_a_level_backlog_wherever_their_waves_fall() {
    let spec = ServiceSpec { container_concurrency: 80, ..ServiceSpec::named("") };
    let inputs = ScaleInputs { ready: 3, starting: 0, pods: true, floor: None, in_path_for: None };
    let mut missed = Vec::new();
    for millis in [700, 1000, 1300, 1500, 2000, 3000, 4000] {
        for first_wave in [0, 500, 1000, 1500] {
            let mut backlog = Backlog::new(&spec.windows);
            backlog.assume(Profile::parse(&format!("request={millis}ms,start=3s")));
            backlog.pods_report = true;
            let mut load = no_load(&spec);
            let mut is_level = false;
            for second in 0..20 {
                let waves = (first_wave..20_000).step_by(millis).filter(|wave| wave / 1000 == second).count();
                load.add(at(second), 600.0, 240.0 * waves as f64);
                if second % 2 == 0 {
                    backlog.evaluate(&spec, &inputs, 3, &mut load, at(second));
                    is_level |= second >= 6 && backlog.sizing.unwrap().case == Case::Level;
                }
            }
            if !is_level {
                missed.push((millis, first_wave));
            }
        }
    }
    assert_eq!(missed, []);
}

#[test]
fn absurd_loads_and_clock_steps_do_not_panic() {
    let spec = ServiceSpec::named("");
    let odd = [f64::NAN, f64::INFINITY, -1.0, 0.0, 1e308];
    for (in_flight, arrived) in odd.into_iter().flat_map(|first| odd.map(|second| (first, second))) {
        let mut backlog = Backlog::new(&spec.windows);
        let mut load = no_load(&spec);
        for (ready, second) in [0, 1, u32::MAX].into_iter().cycle().zip([0, 1, 2, 3, 9_000_000_000, -9_000_000_000, 4])
        {
            load.add(at(second), in_flight, arrived);
            backlog.estimate.record(in_flight, arrived);
            let inputs = ScaleInputs { ready, starting: ready, pods: true, floor: None, in_path_for: None };
            let size = backlog.evaluate(&spec, &inputs, -1, &mut load, at(second));
            assert!(size.is_none_or(|size| (0..=size.max).contains(&size.min)));
            let _ = backlog.profile();
        }
    }
}
