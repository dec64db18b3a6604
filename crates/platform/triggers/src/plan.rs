//! Validates triggers without I/O, and turns each into what the poller or the autoscaler does with it.

use crate::credentials::{self, Resolved};
use crate::fields::{Fields, TIMEOUT, invalid};
use crate::sources::Query;
use crate::trigger::{Invalid, Trigger};
use model::quantity;
use policy::hpa::{Resource, ResourceTarget};
use policy::signal::{MetricType, ResourceSpec};
use std::sync::Arc;
use std::time::Duration;

const TRIGGERS_MAX: usize = 32;
const NAME_MAX: usize = 63;

pub(crate) enum Plan {
    /// `cpu` or `memory`, which the platform measures.
    Resource(ResourceSpec),
    Poll(Box<Poll>),
}

/// A trigger that is polled.
pub(crate) struct Poll {
    pub(crate) name: Arc<str>,
    pub(crate) trigger: Trigger,
    pub(crate) query: Query,
    pub(crate) metric_type: MetricType,
    pub(crate) timeout: Duration,
}

pub(crate) fn plans(triggers: &[Trigger]) -> Result<Vec<Plan>, Invalid> {
    if triggers.len() > TRIGGERS_MAX {
        return Err(Invalid::new("triggers", format!("must have at most {TRIGGERS_MAX} entries")));
    }
    let names = names(triggers)?;
    let each = triggers.iter().zip(names).enumerate();
    each.map(|(index, (trigger, name))| plan(trigger, name).map_err(|invalid| invalid.at(index))).collect()
}

/// An unnamed trigger is called after its type, with its index if that is ambiguous.
fn names(triggers: &[Trigger]) -> Result<Vec<Arc<str>>, Invalid> {
    let given = |trigger: &Trigger| trigger.name.clone().filter(|name| !name.is_empty());
    let base_names: Vec<String> = triggers.iter().map(|one| given(one).unwrap_or_else(|| one.kind.clone())).collect();
    let mut names: Vec<Arc<str>> = Vec::new();
    for (index, (trigger, name)) in triggers.iter().zip(&base_names).enumerate() {
        let ambiguous = given(trigger).is_none() && base_names.iter().filter(|other| *other == name).count() > 1;
        let name: Arc<str> = if ambiguous { format!("{name}-{index}").into() } else { name.as_str().into() };
        if given(trigger).is_some() && (name.chars().count() > NAME_MAX || name.contains(char::is_control)) {
            return Err(Invalid::new("name", format!("must be at most {NAME_MAX} printable characters")).at(index));
        }
        if names.contains(&name) {
            return Err(Invalid::new("name", "another trigger has the same name").at(index));
        }
        names.push(name);
    }
    Ok(names)
}

fn plan(trigger: &Trigger, name: Arc<str>) -> Result<Plan, Invalid> {
    let fields = Fields { metadata: &trigger.metadata, resolved: &Resolved::default() };
    let metric_type = trigger.metric_type.as_deref().filter(|name| !name.is_empty());
    if let Some(resource) = Resource::parse(&trigger.kind) {
        return resource_spec(resource, metric_type, fields).map(Plan::Resource);
    }
    let query = Query::new(&trigger.kind, fields)?;
    let metric_type = MetricType::parse(metric_type.unwrap_or("AverageValue"))
        .ok_or_else(|| Invalid::new("metricType", "must be AverageValue or Value"))?;
    if matches!(query, Query::Cron(_)) && metric_type == MetricType::Value {
        return Err(Invalid::new("metricType", "must be AverageValue; Value would multiply the pods again and again"));
    }
    let kind = trigger.authentication_ref.as_ref().and_then(|reference| reference.kind.as_deref());
    if !matches!(kind, None | Some("Secret" | "TriggerAuthentication")) {
        let problem = "must be Secret or TriggerAuthentication; credentials of other namespaces are not available";
        return Err(Invalid::new("authenticationRef.kind", problem));
    }
    if !credentials::are_needed(trigger) {
        query.settings(fields)?;
    }
    // An external scaler's `timeout` key is its own.
    let timeout = if matches!(query, Query::External { .. }) { TIMEOUT } else { fields.timeout()? };
    Ok(Plan::Poll(Box::new(Poll { name, trigger: trigger.clone(), query, metric_type, timeout })))
}

fn resource_spec(resource: Resource, metric_type: Option<&str>, fields: Fields<'_>) -> Result<ResourceSpec, Invalid> {
    fields.allow(&["value", "containerName", "type"], &[])?;
    let value = fields.required("value")?;
    // Before version 2.18, KEDA also took the metric type from the metadata.
    let target = match metric_type.or(fields.text("type")) {
        Some("Utilization") => {
            let percent = value.trim_end_matches('%').parse().ok().filter(|&percent| percent > 0);
            ResourceTarget::Utilization(percent.ok_or_else(|| invalid("value", "must be a whole percentage from 1"))?)
        }
        Some("AverageValue") => {
            let milli = quantity::parse(value).map(|units| (units * 1000.0).round() as i64).filter(|&milli| milli > 0);
            ResourceTarget::AverageValue(
                milli.ok_or_else(|| invalid("value", "must be a quantity such as 500m or 1Gi"))?,
            )
        }
        _ => return Err(Invalid::new("metricType", "must be Utilization or AverageValue")),
    };
    Ok(ResourceSpec { resource, container: fields.text("containerName").map(Arc::from), target })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn triggers(yaml: &str) -> Vec<Trigger> {
        serde_saphyr::from_str(yaml).unwrap()
    }

    #[test]
    fn a_refusal_names_the_field_and_hides_its_value() {
        let redis = "type: redis, metadata: {listName: a";
        let query = "type: prometheus, metadata: {query: up, threshold: 1";
        let stream = "type: redis-streams, metadata: {address: r, stream: s";
        let cron = "type: cron, metadata: {desiredReplicas: 1, end: 0 9 * * *";
        for (trigger, expected) in [
            ("type: kafka, metadata: {a: hunter2".to_owned(), "type: `kafka` is not built in"),
            (redis.to_owned(), "metadata.address: is required"),
            (format!("{redis}, address: 'redis://:hunter2@r:x'"), "metadata.address: must name one server"),
            (format!("{redis}, address: 'unix:///hunter2'"), "metadata.address: must name one server"),
            (
                format!("{redis}, address: r, listlength: 1"),
                "metadata.listlength: unknown key; did you mean `listLength`",
            ),
            (format!("{redis}, address: r, password:hunter2"), "metadata.password: must be followed by a colon"),
            (format!("{redis}, address: r, listLength: 0"), "metadata.listLength: must be at least"),
            (format!("{redis}, address: r, enableTLS: hunter2"), "metadata.enableTLS: must be true or false"),
            (format!("{redis}, address: r, ca: /hunter2.pem"), "metadata.ca: must be PEM"),
            (format!("{query}, serverAddress: 'u:hunter2@p:9090'"), "metadata.serverAddress: must be a URL"),
            (format!("{query}, serverAddress: 'http://p', authModes: bearer"), "metadata.bearerToken: is required"),
            (format!("{query}, serverAddress: 'http://p', customHeaders: hunter2"), "metadata.customHeaders: must"),
            (format!("{query}, serverAddress: 'http://p', timeout: 2h"), "metadata.timeout: must"),
            (format!("{query}, awsRegion: x"), "metadata.awsRegion: unknown or unsupported key"),
            (format!("{stream}, lagCount: 2"), "metadata.consumerGroup: is required"),
            (format!("{cron}, timezone: Mars/Base, start: 0 8 * * *"), "metadata.timezone: must"),
            (format!("{cron}, timezone: UTC, start: 0 0 8 * * *"), "metadata.start: must have five fields"),
            (format!("{cron}, timezone: UTC, start: 0 8 30 2 *"), "metadata.start: names a date"),
            ("type: external, metadata: {scalerAddress: 'u:hunter2@s:1'".to_owned(), "metadata.scalerAddress: must"),
            ("type: cpu, metadata: {value: 50".to_owned(), "metricType: must be Utilization"),
        ] {
            let triggers = triggers(&format!("[{{{trigger}}}}}]"));
            let error = plans(&triggers).map(drop).unwrap_err().to_string();
            assert!(error.starts_with(&format!("triggers[0].{expected}")), "{trigger}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn debug_output_has_no_values() {
        let text = format!("{:?}", triggers("[{type: redis, metadata: {password: hunter2}}]"));
        assert!(text.contains("password") && !text.contains("hunter2"), "{text}");
    }

    #[test]
    fn every_trigger_gets_its_own_name() {
        let names = |yaml| names(&triggers(yaml)).map(|names| names.join(" "));
        let list = "[{type: cron}, {type: redis}, {type: cron}, {type: redis, name: mail}]";
        assert_eq!(names(list).unwrap(), "cron-0 redis cron-2 mail");
        assert_eq!(names("[{type: cron, name: a}, {type: redis, name: a}]").unwrap_err().field, "triggers[1].name");
    }
}
