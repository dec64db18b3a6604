//! Objects as the API server stores them, also those of other releases.

use super::condition::Reason;
use super::spec::{ScaledService, Spec};
use kube::CustomResourceExt;
use model::settings::{self, Given, Platform};
use serde_json::{Value, from_value, json};
use std::time::Duration;

fn stored() -> Value {
    serde_saphyr::from_str(include_str!("../../tests/stored-0.2.0.yaml")).unwrap()
}

fn spec(mut fields: Value) -> Spec {
    json_patch::merge(&mut fields, &json!({"scaleTargetRef": {"name": "web"}, "service": {"name": "web"}}));
    from_value(fields).unwrap()
}

#[test]
fn an_object_of_a_release_is_read_and_written_back_whole() {
    let object: ScaledService = from_value(stored()).unwrap();
    for part in ["apiVersion", "kind", "metadata", "status"] {
        assert_eq!(json!(object)[part], stored()[part]);
    }
    let resolved = object.spec.resolve().unwrap();
    assert_eq!((resolved.container_concurrency, resolved.bounds.max_scale), (10, 5));
    assert_eq!(resolved.windows.stable, Duration::from_secs(10));
}

#[test]
fn the_spec_has_each_field_that_the_table_of_settings_names_with_its_default() {
    let crd = json!(ScaledService::crd());
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    for setting in settings::ALL.iter().filter(|setting| !setting.resource.is_empty()) {
        let field = setting.resource.split('.').fold(schema, |parent, key| &parent["properties"][key]);
        assert!(field.is_object(), "resource/spec.rs lacks the field {}", setting.resource);
    }
    assert_eq!(spec(json!({})).resolve().unwrap(), Given::default().resolve("web", Platform::Kubernetes).0);
}

#[test]
fn a_wrong_setting_decodes_and_is_named() {
    for (scaling, field) in [
        (json!({"doze": {"for": 5}}), "doze.for"),
        (json!({"doze": {"for": "1m", "warm": ["no-slash"]}}), "doze.warm"),
        (json!({"window": "1s"}), "window"),
        (json!({"minScale": 11, "maxScale": 10}), "minScale"),
        (json!({"panicWindowPercentage": -5}), "panicWindowPercentage"),
    ] {
        let error = spec(json!({"scaling": scaling})).resolve().unwrap_err();
        assert!(error.starts_with(&format!("spec.scaling.{field}: ")), "{error}");
    }
    for doze in [json!(null), json!("1m"), json!({"for": 0, "warm": null})] {
        assert_eq!(spec(json!({"scaling": {"doze": doze}})).resolve().unwrap().doze, Duration::ZERO);
    }
}

#[test]
fn a_switch_that_would_have_no_effect_is_refused() {
    let learning = json!({"learnCapacity": true});
    for (fields, field) in [
        (json!({"holdSlot": true, "sidecar": false}), "holdSlot"),
        (json!({"scaling": learning, "sidecar": false}), "scaling.learnCapacity"),
        (json!({"scaling": learning, "containerConcurrency": 2}), "scaling.learnCapacity"),
        (json!({"scaling": learning, "scaledBy": "keda"}), "scaling.learnCapacity"),
    ] {
        let error = spec(fields).resolve().unwrap_err();
        assert!(error.starts_with(&format!("spec.{field}: ")), "{error}");
    }
    assert!(spec(json!({"scaling": learning, "holdSlot": true})).resolve().unwrap().learns_capacity);
}

#[test]
fn a_condition_of_a_newer_release_survives() {
    let mut stored = stored();
    let newer = json!({"type": "Drained", "status": "Partly", "reason": "NodeMaintenance"});
    json_patch::merge(&mut stored["status"]["conditions"][1], &newer);
    let status = from_value::<ScaledService>(stored.clone()).unwrap().status.unwrap();
    assert_eq!(json!(status), stored["status"]);
    let [known, unknown, ..] = &status.conditions[..] else { panic!("{status:?}") };
    assert_eq!(known.reason, Reason::Managed);
    assert_eq!([known, unknown].map(|condition| condition.reason.to_string()), ["Managed", "NodeMaintenance"]);
    assert!(unknown.reason.failure().is_none() && unknown.event_type().is_none());
}
