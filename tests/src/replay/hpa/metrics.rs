//! The replica calculation of one metric, and the choice among several.

use super::input::{self, Source, optional, quantity};
use crate::replay::row::{Verdict, at, differs, int, part, parts, same};
use model::compat::Compat;
use model::moment::Moment;
use policy::hpa::{Metric, Pod, Reason, ResourceTarget, Scale, TotalKind, TotalTarget, highest, propose, ready_count};
use serde_json::Value;

pub(in crate::replay) fn one_metric(row: &Value, _: Compat) -> Verdict {
    let (given, out, now) = (&row["in"], &row["out"], at(0));
    let container = given["container"].as_str().filter(|name| !name.is_empty());
    let (pods, source) = (input::pods(&given["pods"], now)?, Source::read(&given["source"], container, now)?);
    let resource = input::resource(&given["resource"]);
    let per_pod = |target| Metric::Resource { resource, container, target, pods: &pods, usage: source.usage() };
    let total =
        |kind, target| Metric::Total { kind, name: "", target, value: source.value(), ready: ready_count(&pods) };
    let target = int(&given["target"])?;
    let metric = match given["call"].as_str().unwrap_or_default() {
        "resource_utilization" => per_pod(ResourceTarget::Utilization(part(&given["target"])?)),
        "resource_average_value" => per_pod(ResourceTarget::AverageValue(target)),
        "pods_average_value" => Metric::Pods { name: "", target, pods: &pods, samples: source.samples() },
        "object_value" => total(TotalKind::Object, TotalTarget::Value(target)),
        "object_average_value" => total(TotalKind::Object, TotalTarget::AverageValue(target)),
        "external_value" => total(TotalKind::External, TotalTarget::Value(target)),
        "external_average_value" => total(TotalKind::External, TotalTarget::AverageValue(target)),
        other => return differs(format!("malformed row: unknown call {other:?}")),
    };
    match (
        propose(&metric, &Scale::of(part(&given["current_replicas"])?), &input::settings(given)?, now),
        &out["error"],
    ) {
        (Ok(made), Value::Null) => {
            same("replicas", part(&out["replicas"])?, made.replicas)?;
            same("utilization", part(&out["utilization_pct"])?, made.utilization)?;
            same("usage", int(&out["usage_m"])?, made.usage)
        }
        (Ok(made), error) => differs(format!("expected the error {error}, got {made:?}")),
        (Err(error), Value::Null) => differs(format!("unexpected error: {}", error.message)),
        (Err(_), _) => Ok(()),
    }
}

pub(in crate::replay) fn several_metrics(row: &Value, _: Compat) -> Verdict {
    let (given, out, now) = (&row["in"], &row["out"], at(0));
    let listed = Listed::read(&given["metrics"], given, now)?;
    let metrics = listed.metrics()?;
    let scale =
        Scale { status_replicas: part(&given["status_replicas"])?, ..Scale::of(part(&given["spec_replicas"])?) };
    let found = highest(&metrics, &scale, &input::settings(given)?, now);

    same("replicas", part(&out["replicas"])?, found.winner.map_or(-1, |(_, replicas)| replicas))?;
    let named = out["metric"].as_str().unwrap_or_default();
    let is_named = match found.winner.map(|(index, _)| metrics[index]) {
        Some(Metric::Total { name, .. }) => named.contains(&format!("metric {name}")),
        Some(metric) => named == metric.describe(),
        None => named.is_empty(),
    };
    if !is_named {
        return differs(format!("metric: expected {named:?}, got {:?}", found.winner));
    }
    let failures: Vec<Reason> = found.errors().map(|error| error.reason).collect();
    same("error", !out["error"].is_null(), !failures.is_empty())?;
    same_events(&out["events"], failures.iter().copied())?;
    let active = found.winner.map(|_| Reason::ValidMetricFound).or(failures.first().copied());
    same("ScalingActive", part(&out["conditions"][0]["reason"])?, active.map(|reason| reason.to_string()))?;
    let measured = found.proposals.iter().map(|made| made.as_ref().ok().map(|made| (made.usage, made.utilization)));
    same("metric statuses", statuses(&out["metric_statuses"])?, measured.collect())
}

/// Compares events by their first two words.
pub(super) fn same_events(expected: &Value, got: impl Iterator<Item = Reason>) -> Verdict {
    let start = |event: &String| event.split(' ').take(2).collect::<Vec<_>>().join(" ");
    let named = |reason| format!("{} {reason}", if reason == Reason::SuccessfulRescale { "Normal" } else { "Warning" });
    same("events", parts(expected)?.iter().map(start).collect::<Vec<_>>(), got.map(named).collect())
}

/// A metric's usage and utilisation.
type Current = (i64, Option<i32>);

/// The current value of each metric status.
pub(super) fn statuses(list: &Value) -> Verdict<Vec<Option<Current>>> {
    let read = |status: &Value| {
        optional(&body(status)["current"], |current| {
            let usage = current.get("averageValue").unwrap_or(&current["value"]);
            Ok((quantity(usage)?, part(&current["averageUtilization"])?))
        })
    };
    parts(list)?.iter().map(read).collect()
}

/// The member that a metric's `type` selects.
fn body(metric: &Value) -> &Value {
    match metric["type"].as_str().unwrap_or_default() {
        "ContainerResource" => &metric["containerResource"],
        kind => &metric[kind.to_lowercase()],
    }
}

/// An autoscaler's `metrics`, with the pods and the sources that they read.
pub(super) struct Listed {
    pods: Vec<Pod>,
    metrics: Vec<(Value, Source)>,
}

impl Listed {
    /// `world` has the `pods` and the `sources`.
    pub(super) fn read(metrics: &Value, world: &Value, now: Moment) -> Verdict<Listed> {
        let with_source = |metric: Value| {
            let of = body(&metric);
            let (kind, name) = match of["name"].as_str() {
                Some(name) => ("resource".to_owned(), name),
                None => (part::<String>(&metric["type"])?.to_lowercase(), of["metric"]["name"].as_str().unwrap_or("")),
            };
            let source = Source::read(&world["sources"][kind][name], of["container"].as_str(), now)?;
            Ok((metric, source))
        };
        let metrics = parts(metrics)?.into_iter().map(with_source).collect::<Verdict<_>>()?;
        Ok(Listed { pods: input::pods(&world["pods"], now)?, metrics })
    }

    pub(super) fn metrics(&self) -> Verdict<Vec<Metric<'_>>> {
        self.metrics.iter().map(|(spec, source)| metric(spec, &self.pods, source)).collect()
    }
}

fn metric<'a>(spec: &'a Value, pods: &'a [Pod], source: &'a Source) -> Verdict<Metric<'a>> {
    let of = body(spec);
    let (name, container) = (of["metric"]["name"].as_str().unwrap_or_default(), of["container"].as_str());
    let average = optional(&of["target"]["averageValue"], quantity)?;
    let value = optional(&of["target"]["value"], quantity)?.map(TotalTarget::Value);
    let percent = optional(&of["target"]["averageUtilization"], part)?.map(ResourceTarget::Utilization);
    let resource = input::resource(&of["name"]);
    let per_pod = average.map(ResourceTarget::AverageValue).or(percent);
    let per_pod = per_pod.map(|target| Metric::Resource { resource, container, target, pods, usage: source.usage() });
    let total = |kind, target: Option<TotalTarget>| {
        target.map(|target| Metric::Total { kind, name, target, value: source.value(), ready: ready_count(pods) })
    };
    let per_replica = average.map(TotalTarget::AverageValue);
    let (metric, reason) = match spec["type"].as_str().unwrap_or_default() {
        "Resource" => (per_pod, Reason::FailedGetResourceMetric),
        "ContainerResource" => (per_pod, Reason::FailedGetContainerResourceMetric),
        "Pods" => {
            let metric = average.map(|target| Metric::Pods { name, target, pods, samples: source.samples() });
            (metric, Reason::FailedGetPodsMetric)
        }
        "Object" => {
            let target = if of["target"]["type"] == "Value" { value } else { per_replica };
            (total(TotalKind::Object, target), Reason::FailedGetObjectMetric)
        }
        "External" => (total(TotalKind::External, per_replica.or(value)), Reason::FailedGetExternalMetric),
        _ => (None, Reason::InvalidMetricSourceType),
    };
    let known = |of: &Value| matches!(of["operator"].as_str(), Some("In" | "NotIn" | "Exists" | "DoesNotExist"));
    let selects = parts(&of["metric"]["selector"]["matchExpressions"])?.iter().all(known);
    Ok(metric.filter(|_| selects).unwrap_or(Metric::Invalid { reason, message: "invalid metric" }))
}
