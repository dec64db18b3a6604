//! Merges our part of a status with what is stored.

use super::status::SHADOWED;
use kube_api::names::GATEWAY_CONTROLLER;
use serde_json::Value;

/// Our condition types that are removed when they no longer apply.
const OCCASIONAL: [&str; 3] = ["Conflicted", "PartiallyInvalid", SHADOWED];

/// Keeps other controllers' parents and conditions, and the time of each condition that has not changed.
pub(super) fn status(old: &Value, mut new: Value, now: &str) -> Value {
    let stored = |list: &str| old[list].as_array().into_iter().flatten();
    let find = |list: &str, entry: &Value, keys: &[&str]| {
        stored(list).find(|old| keys.iter().all(|key| old[key] == entry[key])).unwrap_or(&Value::Null)
    };
    if let Some(Value::Array(conditions)) = new.get_mut("conditions") {
        for condition in conditions.iter_mut() {
            let since = find("conditions", condition, &["type", "status"])["lastTransitionTime"].as_str();
            condition["lastTransitionTime"] = since.unwrap_or(now).into();
        }
        for other in stored("conditions").filter(|old| OCCASIONAL.iter().all(|ours| old["type"] != *ours)) {
            if conditions.iter().all(|ours| ours["type"] != other["type"]) {
                conditions.push(other.clone());
            }
        }
    }
    if let Some(Value::Array(listeners)) = new.get_mut("listeners") {
        for listener in listeners {
            *listener = status(find("listeners", listener, &["name"]), listener.take(), now);
        }
    }
    if let Some(Value::Array(parents)) = new.get_mut("parents") {
        let mut ours = std::mem::take(parents)
            .into_iter()
            .map(|parent| status(find("parents", &parent, &["controllerName", "parentRef"]), parent, now));
        // Entries keep their places, or two controllers could reorder them forever.
        for old in stored("parents") {
            parents.extend(if old["controllerName"] == GATEWAY_CONTROLLER { ours.next() } else { Some(old.clone()) });
        }
        parents.extend(ours);
    }
    new
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn foreign_entries_and_unchanged_times_are_kept() {
        let condition = |kind, status, time| json!({"type": kind, "status": status, "lastTransitionTime": time});
        let ours = |conditions: &[Value]| json!({"controllerName": GATEWAY_CONTROLLER, "conditions": conditions});
        let foreign = json!({"controllerName": "example.com/other"});
        let stored =
            ["Accepted", "ResolvedRefs", SHADOWED, "example.com/Seen"].map(|kind| condition(kind, "True", "then"));
        let old = json!({"parents": [ours(&stored), foreign]});
        let new = ours(&[condition("Accepted", "True", ""), condition("ResolvedRefs", "False", "")]);
        let merged = ours(&[stored[0].clone(), condition("ResolvedRefs", "False", "now"), stored[3].clone()]);
        assert_eq!(status(&old, json!({"parents": [new]}), "now"), json!({"parents": [merged, foreign]}));
        assert_eq!(status(&old, json!({"parents": []}), "now"), json!({"parents": [foreign]}));
    }
}
