//! The conversions and the evaluation, as a program written against a release uses them.

use super::convert::{Converter, frontends};
use crate::collect::{Collection, Silence};
use crate::decider::Status;
use crate::evaluate::{ScaleInputs, ScalerState, evaluate, evaluate_with_signals};
use crate::hpa::{MetricError, NO_PODS, NO_SAMPLES, Reason};
use crate::overload::Overload;
use crate::reporters::Reporters;
use crate::revision::{RevisionId, RevisionSpec};
use crate::scale::Memory;
use crate::signal::{SignalSpec, Signals};
use crate::world::{Frontend, Frontends, Network, Path, Pod, PodPhase, Protocol, RevisionView, Snapshot};
use crate::zero::ZeroState;
use model::compat::Compat;
use model::moment::Moment;
use model::service::ServiceSpec;
use model::stat::Stat;
use std::sync::Arc;
use std::time::Duration;

const START: Moment = Moment::from_unix_millis(0);

fn spec() -> RevisionSpec {
    RevisionSpec::from(&ServiceSpec::named("web"))
}

fn pod(name: &str, phase: PodPhase) -> Pod {
    Pod { name: name.into(), address: ([10, 0, 0, 1], 8012).into(), phase, since: START, start_took: None }
}

#[test]
fn a_snapshot_and_its_frontends_survive_both_conversions() {
    let id = RevisionId::new("default", "web");
    let view = RevisionView {
        spec: Arc::new(spec()),
        pods: vec![pod("a", PodPhase::Ready), pod("b", PodPhase::Starting), pod("c", PodPhase::Terminating)],
        path: Path::Direct,
        path_since: START,
        trouble: None,
        without_room: 2,
        network: Network::default(),
    };
    let frontend = Frontend {
        uid: "uid".into(),
        port: 20_000,
        wait_limit: Duration::from_secs(9),
        protocol: Some(Protocol::H2c),
        without_sidecar: ["a".into()].into(),
    };
    let ports = Frontends::from([(id.clone(), Arc::new(frontend))]);
    let released = Snapshot { version: 3, revisions: [(id.clone(), Arc::new(view))].into(), ..Snapshot::default() };

    let mut converter = Converter::default();
    let current = converter.import(&released, &ports);
    assert_eq!(Converter::default().export(&current), released);
    assert_eq!(frontends(&current), ports);
    let again = converter.import(&released, &ports);
    assert!(Arc::ptr_eq(&current.revisions[&id], &again.revisions[&id]), "an unchanged view keeps its pointer");
}

/// Calls `evaluate` after a minute with 30 requests in progress and a target of 10.
fn after_steady_load<T>(evaluate: impl FnOnce(&RevisionSpec, &ScaleInputs, ScalerState<'_>, Moment) -> T) -> T {
    let mut spec = spec();
    spec.scale.target = 10.0;
    let compat = Compat::Better;
    let mut collection = Collection::new(&spec.windows, Silence::Unknown, compat);
    let stat = Stat {
        pod_name: "a".into(),
        average_concurrency: 30.0,
        average_proxied_concurrency: 0.0,
        request_count: 30.0,
        proxied_request_count: 0.0,
    };
    let mut now = START;
    for _ in 0..60 {
        now = now + Duration::from_secs(1);
        let _ = collection.record(now, &stat);
    }
    let state = ScalerState {
        collection: &mut collection,
        overload: &mut Overload::new(spec.windows.stable, spec.windows.panic),
        slots: &mut 0.0,
        memory: &mut Memory::new(&spec.scale, 2, START, compat),
        status: &mut Status::initial(&spec.scale, compat),
        zero: &mut ZeroState::new(START, compat),
    };
    let inputs = ScaleInputs { ready: 2, starting: 0, pods: true, floor: None, in_path_for: None };
    evaluate(&spec, &inputs, state, now)
}

#[test]
fn steady_load_is_divided_by_the_target() {
    let evaluation = after_steady_load(|spec, inputs, state, now| evaluate(spec, inputs, state, Compat::Better, now));
    assert_eq!(evaluation.decision.unwrap().desired, 3);
}

#[test]
fn requests_count_among_the_signals() {
    let mut signals = Signals::new(Arc::new(SignalSpec::default()), START);
    let (_, demand) = after_steady_load(|spec, inputs, state, now| {
        evaluate_with_signals(spec, inputs, state, &mut signals, Some(2), now)
    });
    assert_eq!((demand.by_requests, demand.pods), (Some(3), 3));
}

#[test]
fn a_starting_pod_goes_first() {
    let pods = [pod("a", PodPhase::Ready), pod("b", PodPhase::Starting), pod("c", PodPhase::Ready)];
    let mut reporters = Reporters::default();
    reporters.follow(&[], &pods, START);
    assert_eq!(reporters.go_first(&pods, 1, START), ["b".into()]);
}

#[test]
fn only_an_error_about_pods_or_samples_lacks_samples() {
    let error = |message: &str| MetricError { reason: Reason::FailedGetScale, message: message.to_owned() };
    assert!(error(NO_PODS).lacks_samples() && error(NO_SAMPLES).lacks_samples());
    assert!(!error("the source is unreachable").lacks_samples());
}
