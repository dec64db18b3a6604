//! The frozen ScaledService against the current one.

use kube::CustomResourceExt;
use kube_api::resource::spec::ScaledService;

#[test]
fn the_released_type_has_the_current_schema() {
    let released = kubernetes::api::ScaledService::crd();
    assert_eq!(released.spec.versions[0].schema, ScaledService::crd().spec.versions[0].schema);
}

#[test]
fn the_released_type_converts_both_ways_and_loses_only_the_fields_that_it_lacks() {
    let stored = serde_saphyr::from_str(include_str!("../../kube-api/tests/stored-0.2.0.yaml")).unwrap();
    let current: ScaledService = serde_json::from_value(stored).unwrap();
    let released = kubernetes::api::ScaledService::try_from(&current).unwrap();
    assert_eq!(released.spec.scaling.max_scale, 5);
    let mut expected = current;
    let status = expected.status.as_mut().unwrap();
    status.app_address = None;
    status.template = None;
    assert_eq!(ScaledService::try_from(&released).unwrap(), expected);
}
