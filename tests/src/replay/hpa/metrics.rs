//! The replica calculation of one metric, and the choice among several.

use super::input::{self, Source, optional, quantity};
use crate::replay::row::{Verdict, at, differs, int, part, parts, same};
use model::compat::Compat;
use model::moment::Moment;
use policy::hpa::{Metric, Phase, Pod, Proposal, ResourceTarget, TotalTarget, highest, propose};
use serde_json::Value;

pub(in crate::replay) fn one_metric(row: &Value, _: Compat) -> Verdict {
    let (given, out, now) = (&row["in"], &row["out"], at(0));
    let container = given["container"].as_str().filter(|name| !name.is_empty());
    let (pods, source) = (input::pods(&given["pods"], now)?, Source::read(&given["source"], container, now)?);
    let resource = input::resource(&given["resource"]);
    let per_pod = |target| Metric::Resource { resource, container, target, pods: &pods, usage: &source.usage };
    let target = int(&given["target"])?;
    let metric = match given["call"].as_str().unwrap_or_default() {
        "resource_utilization" => per_pod(ResourceTarget::Utilization(part(&given["target"])?)),
        "resource_average_value" => per_pod(ResourceTarget::AverageValue(target)),
        "pods_average_value" => Metric::Pods { target, pods: &pods, samples: &source.samples },
        "object_value" | "external_value" => total(TotalTarget::Value(target), &pods, &source),
        "object_average_value" | "external_average_value" => total(TotalTarget::AverageValue(target), &pods, &source),
        other => return differs(format!("malformed row: unknown call {other:?}")),
    };
    let metric = if source.has_failed { Metric::Unknown } else { metric };
    match (propose(&metric, part(&given["current_replicas"])?, &input::settings(given)?, now), &out["error"]) {
        (Ok(made), Value::Null) => {
            same("replicas", part(&out["replicas"])?, made.replicas)?;
            same("utilization", part(&out["utilization_pct"])?, made.utilization)?;
            same("usage", int(&out["usage_m"])?, made.usage)
        }
        (Ok(made), error) => differs(format!("expected the error {error}, got {made:?}")),
        (Err(error), Value::Null) => differs(format!("unexpected error: {error}")),
        (Err(_), _) => Ok(()),
    }
}

pub(in crate::replay) fn several_metrics(row: &Value, _: Compat) -> Verdict {
    let (given, out, now) = (&row["in"], &row["out"], at(0));
    let listed = Listed::read(&given["metrics"], given, now)?;
    let found = highest(&listed.metrics()?, part(&given["spec_replicas"])?, &input::settings(given)?, now);
    same("replicas", part(&out["replicas"])?, found.replicas.unwrap_or(-1))?;
    same("error", !out["error"].is_null(), found.proposals.iter().any(Result::is_err))?;
    same("metric statuses", statuses(&out["metric_statuses"])?, measured(&found.proposals))
}

/// An object or external metric.
fn total(target: TotalTarget, pods: &[Pod], source: &Source) -> Metric<'static> {
    let is_ready =
        |pod: &&Pod| pod.phase == Phase::Running && pod.ready.is_some_and(|ready| ready.status == Some(true));
    let ready = (!pods.is_empty()).then(|| pods.iter().filter(is_ready).count() as i32);
    source.total.map_or(Metric::Unknown, |value| Metric::Total { target, value, ready })
}

/// A metric's usage and utilisation.
type Current = (i64, Option<i32>);

pub(super) fn measured(proposals: &[Result<Proposal, String>]) -> Vec<Option<Current>> {
    proposals.iter().map(|made| made.as_ref().ok().map(|made| (made.usage, made.utilization))).collect()
}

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
    let container = of["container"].as_str();
    let average = optional(&of["target"]["averageValue"], quantity)?;
    let value = optional(&of["target"]["value"], quantity)?.map(TotalTarget::Value);
    let percent = optional(&of["target"]["averageUtilization"], part)?.map(ResourceTarget::Utilization);
    let resource = input::resource(&of["name"]);
    let per_pod = average.map(ResourceTarget::AverageValue).or(percent);
    let per_pod = per_pod.map(|target| Metric::Resource { resource, container, target, pods, usage: &source.usage });
    let total = |target: Option<TotalTarget>| target.map(|target| total(target, pods, source));
    let per_replica = average.map(TotalTarget::AverageValue);
    let metric = match spec["type"].as_str().unwrap_or_default() {
        "Resource" | "ContainerResource" => per_pod,
        "Pods" => average.map(|target| Metric::Pods { target, pods, samples: &source.samples }),
        "Object" => total(if of["target"]["type"] == "Value" { value } else { per_replica }),
        "External" => total(per_replica.or(value)),
        _ => None,
    };
    let known = |of: &Value| matches!(of["operator"].as_str(), Some("In" | "NotIn" | "Exists" | "DoesNotExist"));
    let selects = parts(&of["metric"]["selector"]["matchExpressions"])?.iter().all(known);
    Ok(if selects && !source.has_failed { metric.unwrap_or(Metric::Unknown) } else { Metric::Unknown })
}
