//! Fits the sidecar's requests and limits to a namespace's LimitRanges and ResourceQuotas. No I/O.

use crate::cache::{Entry, Key};
use crate::name::Name;
use crate::names::SIDECAR;
use crate::resource::thousandths;
use k8s_openapi::api::core::v1::{LimitRange, LimitRangeItem, ResourceQuota};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

pub const MIB: i64 = 1000 << 20;

/// Amounts are in thousandths, as [`thousandths`] gives them.
struct Resource {
    name: &'static str,
    /// The request and the limit, where the namespace demands one and the chart has none.
    usual: [i64; 2],
    /// With a lower request or limit the sidecar would be worse than none.
    least: [i64; 2],
}

const RESOURCES: [Resource; 2] = [
    Resource { name: "cpu", usual: [10, 200], least: [1, 50] },
    Resource { name: "memory", usual: [16 * MIB, 256 * MIB], least: [MIB, 24 * MIB] },
];
const KINDS: [&str; 2] = ["requests", "limits"];
/// The sidecar requests at least this part of its pod's CPU. A request is also a weight, by which a busy app on a full
/// node would starve the sidecar that all its requests pass.
const CPU_DIVISOR: i64 = 10;

#[derive(Debug, PartialEq)]
pub struct LimitRangeInfo(Key, Vec<LimitRangeItem>);

impl Entry for LimitRangeInfo {
    type Object = LimitRange;
    const OPTIONAL: bool = true;

    fn new(name: Name, range: LimitRange, _: Option<&LimitRangeInfo>) -> LimitRangeInfo {
        LimitRangeInfo(Key::label(&name.namespace, None), range.spec.unwrap_or_default().limits)
    }

    fn keys(&self) -> Vec<Key> {
        vec![self.0]
    }
}

/// What is left of each resource that a quota names. `None` for a quota that covers only some pods.
#[derive(Debug, PartialEq)]
pub struct QuotaInfo(Key, BTreeMap<String, Option<i64>>);

impl Entry for QuotaInfo {
    type Object = ResourceQuota;
    const OPTIONAL: bool = true;

    fn new(name: Name, quota: ResourceQuota, _: Option<&QuotaInfo>) -> QuotaInfo {
        let spec = quota.spec.unwrap_or_default();
        let used = quota.status.unwrap_or_default().used;
        let is_scoped = spec.scope_selector.is_some() || spec.scopes.is_some_and(|scopes| !scopes.is_empty());
        let left = spec.hard.iter().flatten().map(|(key, hard)| {
            let left = thousandths(&hard.0).map(|hard| hard.saturating_sub(amount(&used, key).unwrap_or(0)));
            let key = if key.contains('.') { key.clone() } else { format!("requests.{key}") };
            (key, if is_scoped { None } else { left })
        });
        QuotaInfo(Key::label(&name.namespace, None), left.collect())
    }

    fn keys(&self) -> Vec<Key> {
        vec![self.0]
    }
}

fn amount(list: &Option<BTreeMap<String, Quantity>>, name: &str) -> Option<i64> {
    thousandths(&list.as_ref()?.get(name)?.0)
}

fn given(quantity: &Value) -> Option<i64> {
    quantity.as_str().map_or_else(|| thousandths(&quantity.as_number()?.to_string()), thousandths)
}

/// Checks a user's `resources`, and returns the path and the problem of the first wrong value.
pub(crate) fn validate(resources: &Value) -> Result<(), (String, &'static str)> {
    for (kind, list) in resources.as_object().into_iter().flatten() {
        let list = if KINDS.contains(&kind.as_str()) { list.as_object() } else { None };
        for (name, quantity) in list.ok_or((kind.clone(), "expected `requests` or `limits`, each a map"))? {
            let amount = given(quantity).filter(|amount| *amount >= 0);
            let amount = amount.ok_or((format!("{kind}.{name}"), "must be a quantity such as 100m or 64Mi"))?;
            if given(&resources["limits"][name]).is_some_and(|limit| limit < amount) {
                return Err((format!("{kind}.{name}"), "must not exceed the limit"));
            }
        }
    }
    Ok(())
}

/// Changes `wanted` as little as the namespace and the pod's own resources allow, for a pod with this spec. A quota
/// keeps room for `missing` such pods, this one included, and for one more in a rollout if it has that.
pub fn fit(
    wanted: &Value,
    (pod, missing): (&Value, i64),
    ranges: &[Arc<LimitRangeInfo>],
    quotas: &[Arc<QuotaInfo>],
) -> Result<Value, String> {
    let list = |key: &str| pod[key].as_array().into_iter().flatten();
    let helpers = list("initContainers").filter(|container| container["restartPolicy"] == "Always");
    let containers: Vec<_> =
        list("containers").filter(|container| container["name"] != SIDECAR).chain(helpers).collect();
    let mut fitted = wanted.clone();
    for Resource { name, usual, least } in RESOURCES {
        let items = || ranges.iter().flat_map(|range| &range.1);
        let of = |kind| items().filter(move |item| item.type_ == kind);
        let min = of("Container").filter_map(|item| amount(&item.min, name)).max().unwrap_or(0);
        let ratios = items().filter_map(|item| amount(&item.max_limit_request_ratio, name));
        let ratio = ratios.min().filter(|ratio| *ratio > 0);
        // The namespace's defaults are meant for apps, so ours must be explicit wherever it has a rule.
        let has_limit_rule =
            ratio.is_some() || items().any(|item| amount(&item.max, name).or(amount(&item.default, name)).is_some());
        let has_rule = has_limit_rule || min > 0 || items().any(|item| amount(&item.default_request, name).is_some());
        let shared = KINDS.map(|kind| given(&pod["resources"][kind][name]));
        // The API server fills in a missing request with the limit, but a template lacks that.
        let weight = |container: &&Value| KINDS.iter().find_map(|kind| given(&container["resources"][kind][name]));
        let of_apps = containers.iter().filter_map(weight).fold(0, i64::saturating_add);
        let share = Some(of_apps / CPU_DIVISOR).filter(|share| name == "cpu" && *share > usual[0]);
        if shared.iter().any(Option::is_some) && !has_rule {
            // The containers share the pod's amount, which is also what a quota counts.
            for kind in KINDS {
                fitted.get_mut(kind).and_then(Value::as_object_mut).map(|list| list.remove(name));
            }
            let room = shared[0].or(shared[1]).unwrap_or(0).saturating_sub(of_apps);
            if let Some(share) = share.filter(|_| room > 0) {
                fitted["requests"][name] = text(name, share.min(room)).into();
            }
            continue;
        }
        let before = KINDS.map(|kind| given(&wanted[kind][name]));
        let bounds = KINDS.map(|kind| {
            let apps = containers.iter().filter_map(|container| given(&container["resources"][kind][name]));
            let apps = apps.fold(0, i64::saturating_add);
            let left = || quotas.iter().filter_map(|quota| quota.1.get(&format!("{kind}.{name}")));
            let of_pod = of("Pod").filter_map(|item| amount(&item.max, name)).map(|max| max.saturating_sub(apps));
            let of_quotas = left().flatten().map(|left| {
                let spare = left.saturating_sub(apps.saturating_mul(missing));
                (if spare >= apps { spare - apps } else { spare }) / missing.max(1)
            });
            let own = of("Container").filter_map(|item| amount(&item.max, name));
            // The pod's request covers the sum of the containers' requests, and its limit each of their limits.
            let of_shared = if kind == "requests" { shared[0].map(|all| all.saturating_sub(apps)) } else { shared[1] };
            let room = of_pod.chain(of_quotas).chain(own).chain(of_shared).min().unwrap_or(i64::MAX);
            (left().next().is_some(), room)
        });
        let [(quota_on_requests, request_room), (quota_on_limits, limit_room)] = bounds;
        let limit = before[1].or((has_limit_rule || quota_on_limits).then_some(usual[1].max(before[0].unwrap_or(0))));
        let limit_room = limit_room.min(ratio.map_or(i64::MAX, |ratio| request_room.saturating_mul(ratio) / 1000));
        let limit = limit.map(|limit| limit.max(min).min(limit_room));
        let by_ratio =
            limit.zip(ratio).map_or(0, |(limit, ratio)| limit.saturating_mul(1000).saturating_add(ratio - 1) / ratio);
        let request = before[0].or((has_rule || quota_on_requests).then_some(usual[0])).max(share);
        let request =
            request.map(|request| request.max(min).max(by_ratio).min(request_room).min(limit.unwrap_or(i64::MAX)));
        for (((kind, after), before), least) in KINDS.iter().zip([request, limit]).zip(before).zip(least) {
            let Some(after) = after.filter(|after| Some(*after) != before) else { continue };
            if after < least.max(min) {
                return Err(format!(
                    "the namespace's LimitRange or quota, or the pod's resources, leave the sidecar too little of {kind}.{name}"
                ));
            }
            fitted[kind][name] = text(name, after).into();
        }
    }
    Ok(fitted)
}

/// The lowest request that the namespace allows a container with this limit.
pub fn least_request(ranges: &[Arc<LimitRangeInfo>], name: &str, limit: Option<i64>) -> i64 {
    // A rule for pods is applied to each container, which errs on the safe side.
    let least = |item: &LimitRangeItem| {
        let ratio = amount(&item.max_limit_request_ratio, name).filter(|ratio| *ratio > 0);
        let by_ratio =
            limit.zip(ratio).map(|(limit, ratio)| limit.saturating_mul(1000).saturating_add(ratio - 1) / ratio);
        amount(&item.min, name).max(by_ratio)
    };
    ranges.iter().flat_map(|range| &range.1).filter_map(least).max().unwrap_or(0)
}

pub fn text(resource: &str, amount: i64) -> String {
    match resource {
        "cpu" => format!("{amount}m"),
        _ if amount % MIB == 0 => format!("{}Mi", amount / MIB),
        _ => (amount.saturating_add(999) / 1000).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    /// The requests and limits of CPU and memory, beside an app with 500m and 512Mi of each.
    fn fitted(range: Value, quota: Value) -> Result<String, String> {
        fitted_among(1, range, quota)
    }

    fn fitted_among(pods: i64, range: Value, quota: Value) -> Result<String, String> {
        fitted_within(Value::Null, pods, range, quota)
    }

    fn fitted_within(shared: Value, pods: i64, range: Value, quota: Value) -> Result<String, String> {
        let name = || Name::new("shop", "rules");
        let range = LimitRangeInfo::new(name(), from_value(json!({"spec": {"limits": range}})).unwrap(), None);
        let quota = QuotaInfo::new(name(), from_value(quota).unwrap(), None);
        let app = json!({"cpu": 0.5, "memory": "512Mi"});
        let pod = json!({"containers": [{"resources": {"requests": app, "limits": app}}], "resources": shared});
        let fitted =
            fit(&crate::inject::Injector::default().resources, (&pod, pods), &[range.into()], &[quota.into()])?;
        let values = KINDS.map(|kind| ["cpu", "memory"].map(|name| fitted[kind][name].as_str().unwrap_or("-")));
        Ok(values.concat().join(" "))
    }

    #[test]
    fn the_cpu_request_is_a_tenth_of_the_pods_and_at_least_the_charts() {
        let of = |resources: &[Value]| {
            let pod = json!({"containers": Value::from_iter(resources.iter().map(|it| json!({"resources": it})))});
            fit(&crate::inject::Injector::default().resources, (&pod, 1), &[], &[]).unwrap()["requests"]["cpu"].take()
        };
        assert_eq!(of(&[json!({})]), "10m");
        assert_eq!(of(&[json!({"requests": {"cpu": "50m"}, "limits": {"cpu": "4"}})]), "10m");
        assert_eq!(of(&[json!({"requests": {"cpu": "1"}}), json!({"limits": {"cpu": "500m"}})]), "150m");
    }

    #[test]
    fn limit_ranges_are_met() {
        for (item, expected) in [
            (json!({"type": "PersistentVolumeClaim", "max": {"storage": "1Gi"}}), "50m 16Mi - 256Mi"),
            (json!({"type": "Container", "default": {"cpu": "2"}}), "50m 16Mi 200m 256Mi"),
            (json!({"type": "Container", "min": {"cpu": "100m", "memory": "300Mi"}}), "100m 300Mi - 300Mi"),
            (json!({"type": "Container", "max": {"cpu": "100m", "memory": "64Mi"}}), "50m 16Mi 100m 64Mi"),
            (json!({"type": "Container", "maxLimitRequestRatio": {"cpu": "3", "memory": "1"}}), "67m 256Mi 200m 256Mi"),
            (json!({"type": "Pod", "max": {"cpu": "600m", "memory": "1Gi"}}), "50m 16Mi 100m 256Mi"),
        ] {
            assert_eq!(fitted(json!([item]), json!({})).as_deref(), Ok(expected), "{item}");
        }
        let full = fitted(json!([{"type": "Pod", "max": {"cpu": "500m"}}]), json!({}));
        assert!(full.unwrap_err().ends_with("requests.cpu"));
    }

    #[test]
    fn quotas_get_their_limits_and_keep_room_for_the_app() {
        let quota = |hard, used| fitted(json!([]), json!({"spec": {"hard": hard}, "status": {"used": used}}));
        assert_eq!(quota(json!({"limits.cpu": "4"}), json!({})).unwrap(), "50m 16Mi 200m 256Mi");
        assert_eq!(quota(json!({"cpu": "505m", "pods": "1"}), json!({})).unwrap(), "5m 16Mi - 256Mi");
        let memory = |used| quota(json!({"limits.memory": "1Gi"}), json!({"limits.memory": used}));
        assert_eq!(memory("448Mi").unwrap(), "50m 16Mi - 64Mi");
        assert!(memory("500Mi").unwrap_err().ends_with("limits.memory"));
        let shared = |pods, hard| fitted_among(pods, json!([]), json!({"spec": {"hard": {"limits.memory": hard}}}));
        assert_eq!(shared(3, "1728Mi").unwrap(), "50m 16Mi - 64Mi");
        assert_eq!(shared(2, "1728Mi").unwrap(), "50m 16Mi - 96Mi", "one more pod fits in a rollout");
        assert!(shared(2, "1Gi").is_err());
        let scoped = json!({"spec": {"hard": {"limits.cpu": "0"}, "scopes": ["Terminating"]}});
        assert_eq!(fitted(json!([]), scoped).unwrap(), "50m 16Mi 200m 256Mi");
    }

    #[test]
    fn the_sidecar_stays_within_the_pods_own_resources() {
        let within = |shared, range| fitted_within(shared, 1, range, json!({}));
        assert_eq!(within(json!({"limits": {"memory": "128Mi"}}), json!([])).unwrap(), "50m - - -");
        assert_eq!(within(json!({"requests": {"cpu": "500m"}}), json!([])).unwrap(), "- 16Mi - 256Mi");
        assert_eq!(within(json!({"requests": {"cpu": "1"}}), json!([])).unwrap(), "50m 16Mi - 256Mi");
        // The namespace would give its default to a container without an amount.
        let defaults = || json!([{"type": "Container", "default": {"memory": "1Gi"}}]);
        let memory = |request| json!({"requests": {"memory": request}, "limits": {"memory": "128Mi"}});
        assert_eq!(within(memory("520Mi"), defaults()).unwrap(), "50m 8Mi - 128Mi");
        assert!(within(memory("512Mi"), defaults()).unwrap_err().ends_with("requests.memory"));
    }

    #[test]
    fn a_wrong_override_names_its_field() {
        let field = |resources| validate(&resources).err().map(|(field, _)| field);
        assert_eq!(field(json!({"requests": {"cpu": 0.5}, "limits": {"cpu": 1, "memory": "1Gi"}})), None);
        assert_eq!(field(json!({"limit": {}})).unwrap(), "limit");
        assert_eq!(field(json!({"limits": {"memory": "1GB"}})).unwrap(), "limits.memory");
        assert_eq!(field(json!({"requests": {"cpu": 2}, "limits": {"cpu": "1"}})).unwrap(), "requests.cpu");
    }
}
