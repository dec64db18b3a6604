//! Reconcile cases that the recordings from Knative do not cover.

use super::*;
use crate::conditions::{Condition, READY, Truth};
use crate::config::AutoscalerConfig;
use crate::metric::MetricSpec;
use crate::object::Existing;
use crate::pods::Counts;
use crate::sks::{self, ServerlessService, SksSpec, SksStatus};
use model::compat::Compat;
use model::moment::Moment;
use model::service::Path;
use policy::scaling::decider::Status;
use policy::scaling::zero::{Probe, Target};
use std::time::Duration;

fn second(seconds: i64) -> Moment {
    Moment::from_unix_millis(seconds * 1000)
}

fn pa() -> PodAutoscaler {
    let mut meta = Meta { namespace: "ns".into(), name: "rev".into(), generation: 1, ..Meta::default() };
    for label in ["configuration", "revision"] {
        meta.labels.insert(format!("serving.knative.dev/{label}"), "rev".into());
    }
    PodAutoscaler { meta, ..PodAutoscaler::default() }
}

fn service(path: Path, num_activators: u32) -> Existing<ServerlessService> {
    let spec = SksSpec { path, num_activators, target: ObjectRef::default(), protocol: Protocol::Http1 };
    let mut status = SksStatus {
        service_name: "rev".into(),
        private_service_name: "rev-private".into(),
        observed_generation: 1,
        ..SksStatus::default()
    };
    status.conditions.mark_true(sks::ENDPOINTS_POPULATED, second(0));
    if path == Path::Activator {
        status.conditions.mark_true(sks::ACTIVATOR_ENDPOINTS_POPULATED, second(0));
    }
    Existing { is: ServerlessService { meta: pa().meta, spec, status }, owned: true }
}

/// The reconciler's inputs, with typical defaults.
struct Fixture {
    pa: PodAutoscaler,
    sks: Option<Existing<ServerlessService>>,
    metric: Option<Existing<MetricSpec>>,
    decision: Option<Status>,
    ready: u32,
    target: Target,
    activator_answers: bool,
    compat: Compat,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture {
            pa: pa(),
            sks: Some(service(Path::Activator, 4)),
            metric: None,
            decision: Some(Status { desired: 1, excess_burst_capacity: -1 }),
            ready: 1,
            target: Target::Unset,
            activator_answers: true,
            compat: Compat::Strict,
        }
    }

    fn run(&self, now: i64) -> Outcome {
        let seen = Seen {
            pa: &self.pa,
            config: &AutoscalerConfig::default(),
            progress_deadline: Duration::from_secs(600),
            sks: self.sks.as_ref(),
            metric: self.metric.as_ref(),
            decision: self.decision,
            pods: Counts { ready: self.ready, ..Counts::default() },
            target: self.target,
            activator_answers: self.activator_answers,
        };
        reconcile(&seen, second(now), self.compat)
    }

    /// Reconciles and applies the writes.
    fn apply(&mut self, now: i64) -> Outcome {
        let outcome = self.run(now);
        self.pa.status = outcome.status.clone();
        for write in &outcome.writes {
            match write {
                Write::CreateMetric(is) | Write::UpdateMetric(is) => {
                    self.metric = Some(Existing { is: is.clone(), owned: true });
                }
                Write::Scale(pods) => self.target = Target::Pods(i32::try_from(*pods).unwrap()),
                Write::UpdateSks(spec) => self.sks.as_mut().unwrap().is.spec = spec.clone(),
                _ => {}
            }
        }
        outcome
    }
}

fn condition<'a>(outcome: &'a Outcome, kind: &str) -> &'a Condition {
    outcome.status.conditions.get(kind).unwrap()
}

fn state<'a>(outcome: &'a Outcome, kind: &str) -> (Truth, &'a str) {
    let condition = condition(outcome, kind);
    (condition.truth, &condition.reason)
}

#[test]
fn a_converged_object_needs_no_write() {
    let mut fixture = Fixture::new();
    let first = fixture.apply(10);
    assert!(matches!(&first.writes[..], [Write::CreateMetric(_), Write::Status(_)]), "{:?}", first.writes);
    let again = fixture.apply(20);
    assert_eq!((again.writes, again.fault), (vec![], None));
}

#[test]
fn without_a_decision_the_initial_one_applies_and_labels_are_required() {
    let mut fixture = Fixture { decision: None, ..Fixture::new() };
    let outcome = fixture.run(10);
    assert_eq!((outcome.fault, outcome.status.desired_scale), (None, Some(-1)));
    fixture.pa.meta.labels.remove("serving.knative.dev/revision");
    let outcome = fixture.run(10);
    assert_eq!(outcome.fault, Some(Fault::NoLabel("serving.knative.dev/revision")));
    assert!(matches!(&outcome.writes[..], [Write::Status(_)]), "{:?}", outcome.writes);
    // Labels are not checked once there is a decision.
    fixture.decision = Some(Status { desired: 1, excess_burst_capacity: 0 });
    assert_eq!(fixture.run(10).fault, None);
}

#[test]
fn a_child_with_another_owner_is_an_error() {
    let mut fixture = Fixture::new();
    fixture.sks.as_mut().unwrap().owned = false;
    let outcome = fixture.run(10);
    assert_eq!(outcome.fault, Some(Fault::NotOwned { kind: "ServerlessService", name: "rev".into() }));
    assert_eq!(state(&outcome, ACTIVE), (Truth::False, "NotOwned"));
    assert_eq!(state(&outcome, READY), (Truth::False, "NotOwned"));

    let mut fixture = Fixture::new();
    let windows = MetricSpec { stable_window: Duration::ZERO, panic_window: Duration::ZERO, scrape_target: "".into() };
    fixture.metric = Some(Existing { is: windows, owned: false });
    let outcome = fixture.run(10);
    assert_eq!(outcome.fault, Some(Fault::NotOwned { kind: "Metric", name: "rev".into() }));
    assert!(matches!(&outcome.writes[..], [Write::Status(_)]), "{:?}", outcome.writes);

    // Also where it has no private service yet.
    let mut fixture = Fixture::new();
    let sks = fixture.sks.as_mut().unwrap();
    sks.owned = false;
    sks.is.status = SksStatus::default();
    assert!(matches!(fixture.run(10).fault, Some(Fault::NotOwned { .. })));
}

#[test]
fn a_missing_target_is_an_error_and_the_service_stays() {
    let mut fixture = Fixture { target: Target::Missing, ..Fixture::new() };
    fixture.sks = Some(service(Path::Direct, 9));
    let outcome = fixture.run(10);
    assert!(matches!(outcome.fault, Some(Fault::NoTarget(_))));
    assert!(matches!(&outcome.writes[..], [Write::CreateMetric(_), Write::Status(_)]), "{:?}", outcome.writes);
    // The new generation was not reconciled completely.
    assert_eq!(state(&outcome, READY), (Truth::Unknown, "NewObservedGenFailure"));
    assert_eq!(outcome.status.observed_generation, 1);
}

#[test]
fn a_service_whose_spec_has_changed_is_not_ready() {
    let mut fixture = Fixture::new();
    fixture.sks.as_mut().unwrap().is.meta.generation = 2;
    let outcome = fixture.run(10);
    assert_eq!(state(&outcome, SKS_READY), (Truth::Unknown, "NotReady"));
    assert_eq!(state(&outcome, ACTIVE), (Truth::True, ""));
    assert_eq!(state(&outcome, READY), (Truth::Unknown, "NotReady"));
}

#[test]
fn a_new_generation_of_an_idle_revision_is_reconciled_in_one_pass() {
    let mut fixture = Fixture::new();
    fixture.apply(10);
    fixture.decision = Some(Status { desired: 0, excess_burst_capacity: -1 });
    let idle = fixture.apply(70);
    assert_eq!((state(&idle, ACTIVE), idle.recheck_after), ((Truth::False, "NoTraffic"), Some(Duration::from_secs(3))));
    fixture.pa.meta.generation = 2;
    let outcome = fixture.run(80);
    assert_eq!(state(&outcome, READY), (Truth::False, "NoTraffic"));
    assert_eq!((condition(&outcome, READY).since, outcome.status.observed_generation), (second(70), 2));
}

#[test]
fn the_probe_fails_without_a_service_name() {
    let mut fixture = Fixture::new();
    fixture.apply(10);
    fixture.decision = Some(Status { desired: 0, excess_burst_capacity: -1 });
    fixture.apply(70);
    assert_eq!(fixture.run(110).probe, Probe::Passed);
    fixture.pa.status.service_name.clear();
    let outcome = fixture.run(110);
    assert_eq!((outcome.probe, outcome.recheck_after), (Probe::Failed, None));
}

#[test]
fn a_failed_start_is_reported_until_the_next_one_unless_strict() {
    for (compat, reason) in [(Compat::Strict, "NoTraffic"), (Compat::Better, "TimedOut")] {
        let mut fixture = Fixture { ready: 0, compat, ..Fixture::new() };
        fixture.apply(0);
        fixture.decision = Some(Status { desired: 0, excess_burst_capacity: -1 });
        let failed = fixture.apply(631);
        assert_eq!(state(&failed, ACTIVE), (Truth::False, "TimedOut"));
        assert_eq!(condition(&failed, ACTIVE).message, "The target could not be activated.");
        assert_eq!(state(&fixture.apply(632), ACTIVE), (Truth::False, reason));
        fixture.decision = Some(Status { desired: 1, excess_burst_capacity: -1 });
        assert_eq!(state(&fixture.apply(640), ACTIVE), (Truth::Unknown, "Queued"));
    }
}

#[test]
fn a_restart_moves_no_path_unless_strict() {
    for (compat, moves) in [(Compat::Strict, true), (Compat::Better, false)] {
        let mut fixture = Fixture { sks: Some(service(Path::Direct, 4)), compat, ..Fixture::new() };
        fixture.decision = Some(Status { desired: 1, excess_burst_capacity: 5 });
        fixture.apply(10);
        fixture.decision = None;
        let outcome = fixture.apply(20);
        let moved =
            outcome.writes.iter().any(|write| matches!(write, Write::UpdateSks(spec) if spec.path == Path::Activator));
        assert_eq!(moved, moves);
    }
}

#[test]
fn an_idle_revision_with_enough_pods_and_no_decision_is_left_alone() {
    let mut fixture = Fixture::new();
    fixture.apply(10);
    let conditions = fixture.pa.status.conditions.iter().cloned().map(|mut condition| {
        if condition.kind == ACTIVE {
            condition.truth = Truth::False;
            condition.reason = "Elsewhere".into();
        }
        condition
    });
    fixture.pa.status.conditions = Conditions::restore(NEEDED, conditions);
    fixture.decision = None;
    assert_eq!(state(&fixture.run(20), ACTIVE), (Truth::False, "Elsewhere"));
}

#[test]
fn the_scale_is_a_patch_that_needs_no_value_before() {
    let body = Write::Scale(3).body(&pa());
    assert_eq!(body.to_string(), r#"[{"op":"add","path":"/spec/replicas","value":3}]"#);
}
