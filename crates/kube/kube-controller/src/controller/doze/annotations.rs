//! Builds one patch for a pod's doze [`Record`] and the annotations that depend on it, so that no scale-in or eviction
//! comes between their changes. No I/O.

use kube::api::ObjectMeta;
use kube_api::names::DOZE_ANNOTATION;
use kube_watch::cluster::pod::{DELETION_COST, SHRUNK_COST};
use kube_watch::doze::Record;
use serde_json::{Value, json};

const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";

/// Returns the merge patch of the annotations that stores `record`, or removes the record for `None`. With
/// `may_protect`, a dozing pod also gets [`DO_NOT_DISRUPT`]. The record notes whether we added that annotation, so that
/// a wake-up never removes the user's own.
pub(super) fn patch(pod: &ObjectMeta, record: Option<&Record>, may_protect: bool) -> Value {
    let annotation = |key: &str| pod.annotations.as_ref()?.get(key);
    let was_protected = Record::read(pod).is_some_and(|old| old.do_not_disrupt);
    let is_set_by_user = !was_protected && annotation(DO_NOT_DISRUPT).is_some();
    let do_not_disrupt = may_protect && record.is_some() && !is_set_by_user;
    let text = record.map(|record| json!(Record { do_not_disrupt, ..record.clone() }).to_string());
    let mut patch = json!({DOZE_ANNOTATION: text});
    if do_not_disrupt != was_protected {
        patch[DO_NOT_DISRUPT] = json!(do_not_disrupt.then_some("true"));
    }
    // A pod that cannot get its resource requests back must be the first to go at the next scale-in.
    if record.is_some_and(|record| record.replace) {
        patch[DELETION_COST] = SHRUNK_COST.into();
    } else if annotation(DELETION_COST).is_some_and(|cost| cost == SHRUNK_COST) {
        patch[DELETION_COST] = Value::Null;
    }
    patch
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

    #[test]
    fn a_pod_is_protected_while_it_dozes_and_keeps_its_users_own_annotation() {
        let record = Record::new("1".to_owned(), Default::default(), MicroTime(Default::default()));
        for (own, may_protect, while_dozing) in
            [(None, true, Some("true")), (None, false, None), (Some("false"), true, Some("false"))]
        {
            let mut annotations = own.map_or(json!({}), |own| json!({DO_NOT_DISRUPT: own}));
            for (record, expected) in [(Some(&record), while_dozing), (Some(&record), while_dozing), (None, own)] {
                let pod = serde_json::from_value(json!({"uid": "1", "annotations": annotations})).unwrap();
                json_patch::merge(&mut annotations, &patch(&pod, record, may_protect));
                assert_eq!(annotations[DO_NOT_DISRUPT].as_str(), expected, "{own:?}, {may_protect}");
            }
        }
    }
}
