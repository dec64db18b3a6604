//! Merges our part of a status with what is stored.

use super::status::SHADOWED;
use kube_api::names::GATEWAY_CONTROLLER;
use serde_json::Value;

/// Our condition types that are removed when they no longer apply.
const OCCASIONAL: [&str; 3] = ["Conflicted", "PartiallyInvalid", SHADOWED];

/// Keeps other controllers' parents and conditions, and the time of each condition that has not changed.
pub(super) fn status(old: &Value, mut new: Value, now: &str) -> Value {
    if let Some(Value::Array(conditions)) = new.get_mut("conditions") {
        merge_conditions(items(&old["conditions"]), conditions, now);
    }
    // A listener and a parent each have conditions of their own.
    if let Some(Value::Array(listeners)) = new.get_mut("listeners") {
        for listener in listeners {
            let stored = counterpart(items(&old["listeners"]), listener, &["name"]);
            *listener = status(stored, listener.take(), now);
        }
    }
    if let Some(Value::Array(parents)) = new.get_mut("parents") {
        for parent in parents.iter_mut() {
            let stored = counterpart(items(&old["parents"]), parent, &["controllerName", "parentRef"]);
            *parent = status(stored, parent.take(), now);
        }
        *parents = among_foreign_parents(items(&old["parents"]), std::mem::take(parents));
    }
    new
}

fn merge_conditions(stored: &[Value], conditions: &mut Vec<Value>, now: &str) {
    for condition in conditions.iter_mut() {
        let unchanged = counterpart(stored, condition, &["type", "status"]);
        condition["lastTransitionTime"] = unchanged["lastTransitionTime"].as_str().unwrap_or(now).into();
    }
    for old in stored {
        let is_ours = OCCASIONAL.iter().any(|kind| old["type"] == *kind)
            || conditions.iter().any(|new| new["type"] == old["type"]);
        if !is_ours {
            conditions.push(old.clone());
        }
    }
}

/// Puts our entries where our earlier ones stood. Otherwise two controllers could reorder the list forever.
fn among_foreign_parents(stored: &[Value], ours: Vec<Value>) -> Vec<Value> {
    let mut ours = ours.into_iter();
    let mut parents = Vec::new();
    for old in stored {
        if old["controllerName"] == GATEWAY_CONTROLLER {
            parents.extend(ours.next());
        } else {
            parents.push(old.clone());
        }
    }
    parents.extend(ours);
    parents
}

/// Returns the stored entry that agrees with `entry` in all `keys`, or null.
fn counterpart<'a>(stored: &'a [Value], entry: &Value, keys: &[&str]) -> &'a Value {
    stored.iter().find(|old| keys.iter().all(|key| old[key] == entry[key])).unwrap_or(&Value::Null)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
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
