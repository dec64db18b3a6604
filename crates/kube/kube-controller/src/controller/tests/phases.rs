//! Which phase an object and the resolution of its spec come to.

use super::*;
use crate::controller::phase::{Change, Steady};
use kube_api::names::FINALIZER;
use kube_checks::resolution::Scale;

fn binding() -> Binding {
    Model::new().resolved.unwrap()
}

fn valid(change: impl FnOnce(&mut Resolved)) -> Resolution {
    let mut resolved = Resolved { binding: binding(), additional_routes: Vec::new(), replicas: 2 };
    change(&mut resolved);
    Resolution::Valid(resolved.into())
}

/// A refusal of a spec whose workload has this name and selector.
fn refused_with(reason: Reason, workload: &str, selector: &str) -> Resolution {
    let Binding { mut target, resource, .. } = binding();
    target.name = workload.to_owned();
    let scale = Scale { target, resource, replicas: 2, selector: selector.to_owned() };
    Resolution::Refused(Refused { causes: vec![Invalid::new(reason, "spec", "is invalid")], scale: Some(scale) })
}

fn refused(reason: Reason) -> Resolution {
    refused_with(reason, "web", "app=web")
}

/// A ScaledService that has what the words name.
fn object(words: &str, resolution: &Resolution) -> Value {
    let mut object = Model::new().object;
    for word in words.split_whitespace() {
        let patch = match word {
            "finalizer" => json!({"metadata": {"finalizers": [FINALIZER]}}),
            "binding" => json!({"status": {"binding": binding()}}),
            "worker" => json!({"status": {"binding": Binding { route: None, ..binding() }}}),
            "path" => json!({"status": {"path": "activator"}}),
            "unbound" => {
                json!({"status": {"unbound": {"services": ["web"], "target": {"name": "web"}, "selector": ""}}})
            }
            "copied" => json!({"metadata": {"uid": "copy"}, "status": {"uid": "original"}}),
            _ => panic!("unknown word {word}"),
        };
        json_patch::merge(&mut object, &patch);
    }
    if matches!(resolution, Resolution::Deleting) {
        object["metadata"]["deletionTimestamp"] = json!(Timestamp::UNIX_EPOCH);
    }
    object
}

fn phase(words: &str, resolution: &Resolution) -> &'static str {
    let object = object(words, resolution);
    let scaled = entry::<Scaled>("web", object.clone());
    match Phase::of(&from_value(object).unwrap(), &scaled, resolution) {
        Phase::Changing(Change::AddingFinalizer(_)) => "AddingFinalizer",
        Phase::Changing(Change::Binding(_)) => "Binding",
        Phase::Changing(Change::Rebinding { .. }) => "Rebinding",
        Phase::Changing(Change::FollowingSelector { .. }) => "FollowingSelector",
        Phase::Changing(Change::HandingBack(_)) => "HandingBack",
        Phase::Changing(Change::RemovingFinalizer) => "RemovingFinalizer",
        Phase::Changing(Change::Released) => "Released",
        Phase::Steady(Steady::NotAdopted) => "NotAdopted",
        Phase::Steady(Steady::Worker) => "Worker",
        Phase::Steady(Steady::TakingOver(_)) => "TakingOver",
        Phase::Steady(Steady::Routed) => "Routed",
    }
}

#[track_caller]
fn assert_phases(resolution: &Resolution, cases: &[(&str, &str)]) {
    for (words, expected) in cases {
        assert_eq!(phase(words, resolution), *expected, "with `{words}`");
    }
}

#[test]
fn a_valid_spec_gets_the_finalizer_then_the_binding_and_then_the_service() {
    let cases = [
        ("", "AddingFinalizer"),
        ("binding path", "AddingFinalizer"),
        ("finalizer", "Binding"),
        ("finalizer binding path copied", "Binding"),
        ("finalizer binding", "TakingOver"),
        ("finalizer binding path", "Routed"),
    ];
    assert_phases(&valid(|_| {}), &cases);
    assert_phases(&valid(|new| new.binding.route = None), &[("finalizer worker", "Worker")]);
}

#[test]
fn any_difference_from_the_stored_binding_or_routes_is_a_rebinding() {
    let changes: [fn(&mut Resolved); 4] = [
        |new| new.binding.target.name = "other".into(),
        |new| new.binding.selector = "app=new".into(),
        |new| new.binding.route = None,
        |new| new.additional_routes.extend(binding().route),
    ];
    for change in changes {
        assert_phases(&valid(change), &[("finalizer binding path", "Rebinding")]);
    }
}

#[test]
fn a_bad_edit_leaves_the_phase_as_it_is() {
    let cases = [
        ("", "NotAdopted"),
        ("finalizer", "NotAdopted"),
        ("finalizer worker", "Worker"),
        ("finalizer binding", "TakingOver"),
        ("finalizer binding path", "Routed"),
        ("binding path", "Routed"),
    ];
    assert_phases(&refused(Reason::InvalidSpec), &cases);
    assert_phases(&refused_with(Reason::InvalidSpec, "other", "app=other"), &cases);
}

#[test]
fn a_refused_spec_follows_the_new_selector_of_its_workload_unless_the_binding_ends() {
    let created_anew = |reason| refused_with(reason, "web", "app=new");
    let cases = [("finalizer binding path", "FollowingSelector"), ("", "NotAdopted")];
    assert_phases(&created_anew(Reason::InvalidSpec), &cases);
    assert_phases(&created_anew(Reason::SelectorMismatch), &[("finalizer binding path", "HandingBack")]);
}

#[test]
fn two_refusals_end_the_binding_and_keep_the_finalizer_only_for_unbound_services() {
    let cases = [
        ("finalizer binding path", "HandingBack"),
        ("binding path", "HandingBack"),
        ("finalizer unbound", "NotAdopted"),
        ("finalizer", "RemovingFinalizer"),
        ("", "NotAdopted"),
    ];
    assert_phases(&refused(Reason::Uninstalling), &cases);
    assert_phases(&refused(Reason::SelectorMismatch), &cases);
}

#[test]
fn a_deletion_hands_back_only_while_the_finalizer_holds_it() {
    let cases = [
        ("finalizer binding path", "HandingBack"),
        ("finalizer worker", "HandingBack"),
        ("finalizer unbound", "RemovingFinalizer"),
        ("finalizer", "RemovingFinalizer"),
        ("binding path", "Released"),
        ("", "Released"),
    ];
    assert_phases(&Resolution::Deleting, &cases);
}
