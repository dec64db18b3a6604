//! Stabilisation, rate limits and default behaviours, each on its own.

use super::input::{self, ago, moment, optional};
use crate::replay::row::{Verdict, at, differs, list, located, part, parts, same, seconds};
use model::compat::Compat;
use policy::hpa::{
    Behavior, Limited, Recommendations, Rules, ScaleEvent, ScaleEvents, doubling_limit, limit_by_doubling,
};
use serde_json::Value;

pub(in crate::replay) fn stabilization(row: &Value, _: Compat) -> Verdict {
    let (up, down) = (seconds(&row["up_window_s"])?, seconds(&row["down_window_s"])?);
    let mut kept = Recommendations::default();
    if let Some(first) = optional(&row["initial_recommendation"], part)? {
        kept.begin(first, at(0));
    }
    each_step(row, |step| {
        let (current, desired, now) = (part(&step["current"])?, part(&step["desired"])?, moment(&step["t"])?);
        let legacy = row["mode"] == "legacy";
        let out =
            if legacy { kept.highest(desired, down, now) } else { kept.stabilize(current, desired, up, down, now) };
        same("out", part(&step["out"])?, out)?;
        let Some(store) = step["store"].as_array() else { return Ok(()) };
        let sample = |of: &Value| Ok((moment(&of["t"])?, part(&of["r"])?));
        same("store", &store.iter().map(sample).collect::<Verdict<Vec<_>>>()?, &kept.0)
    })
}

pub(in crate::replay) fn limits(row: &Value, _: Compat) -> Verdict {
    match row["call"].as_str() {
        Some("store_scale_event") => stored_events(row),
        Some("default_behavior") => same("behavior", input::block(&row["out"])?, input::block(&row["in"])?.map(filled)),
        _ => one_limit(&row["in"], &row["out"]),
    }
}

/// Calls `judge` with each of the row's `steps`.
pub(super) fn each_step(row: &Value, mut judge: impl FnMut(&Value) -> Verdict) -> Verdict {
    list(&row["steps"])?
        .iter()
        .enumerate()
        .try_for_each(|(index, step)| located(|| format!("step {index}"), judge(step)))
}

fn one_limit(given: &Value, out: &Value) -> Verdict {
    let now = at(0);
    let event =
        |of: &Value| Ok(ScaleEvent { at: ago(&of["age_s"], now)?, change: part(&of["change"])?, outdated: false });
    let past = |key| parts(&given[key])?.iter().map(event).collect::<Verdict<_>>();
    let events = ScaleEvents { up: past("up_events")?, down: past("down_events")? };
    let behavior = input::behavior(&given["scale_up"], &given["scale_down"])?;
    let number = |key| part::<i32>(&given[key]);
    let limit = |got| same("limit", part(&out["limit"])?, got);
    let limited = |(replicas, reason): Limited| {
        same("replicas", part(&out["replicas"])?, replicas)?;
        same("reason", part(&out["reason"])?, format!("{reason:?}"))
    };
    let current = number("current")?;
    match given["call"].as_str().unwrap_or_default() {
        "legacy_scale_up_limit" => limit(doubling_limit(current)),
        "scale_up_limit" => limit(events.up_limit(&behavior, current, now)),
        "scale_down_limit" => limit(events.down_limit(&behavior, current, now)),
        "legacy_convert" => limited(limit_by_doubling(current, number("desired")?, number("min")?, number("max")?)),
        "behavior_convert" => {
            limited(events.limit(&behavior, current, number("desired")?, number("min")?, number("max")?, now))
        }
        other => differs(format!("malformed row: unknown call {other:?}")),
    }
}

fn stored_events(row: &Value) -> Verdict {
    let behavior = input::block(&row["behavior"])?;
    let mut events = ScaleEvents::default();
    each_step(row, |step| {
        events.store(behavior.as_ref(), part(&step["from"])?, part(&step["to"])?, moment(&step["t"])?);
        let event = |of: &Value| {
            Ok(ScaleEvent { at: moment(&of["t"])?, change: part(&of["change"])?, outdated: of["outdated"] == true })
        };
        let listed = |key| parts(&step[key])?.iter().map(event).collect::<Verdict<_>>();
        same("events", &ScaleEvents { up: listed("up_events")?, down: listed("down_events")? }, &events)
    })
}

/// The block with the defaults that apply written out, as the API server stores it.
fn filled(given: Behavior) -> Behavior {
    let (up, down, window) = (given.up_policies().to_vec(), given.down_policies().to_vec(), given.up_window());
    Behavior {
        scale_up: Rules { policies: up, stabilization_window: Some(window), ..given.scale_up },
        scale_down: Rules { policies: down, ..given.scale_down },
    }
}
