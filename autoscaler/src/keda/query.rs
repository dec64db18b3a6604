//! Parses a trigger's metadata.

use model::revision::{Metric, RevisionId, ScaleSpec};
use proto::externalscaler::ScaledObjectRef;
use std::ops::RangeInclusive;
use tonic::Status;

/// The metadata keys that configure KEDA itself. KEDA sends them too, and they are ignored here.
const KEDA_KEYS: [&str; 7] =
    ["scalerAddress", "enableTLS", "unsafeSsl", "caCert", "tlsCertFile", "tlsClientCert", "tlsClientKey"];
/// The valid targets. KEDA rounds a target to thousandths, and creates no HPA for a target of 0.
const TARGETS: RangeInclusive<f64> = 0.001..=1e9;

/// The load that a trigger asks for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Query {
    /// The revision. It is always in the ScaledObject's namespace, so that one tenant cannot read another's load.
    pub(super) revision: RevisionId,
    /// The metric, if the trigger overrides the service's.
    metric: Option<Metric>,
    /// The target per pod, if the trigger overrides the service's.
    target: Option<f64>,
    /// Whether to average over the panic window instead of the stable one.
    pub(super) uses_panic_window: bool,
}

impl Query {
    pub(super) fn parse(object: &ScaledObjectRef) -> Result<Query, Status> {
        let revision = RevisionId::new(object.namespace.as_str(), object.name.as_str());
        let mut query = Query { revision, metric: None, target: None, uses_panic_window: false };
        for (key, value) in &object.scaler_metadata {
            let value = value.trim();
            if value.is_empty() || KEDA_KEYS.contains(&key.as_str()) {
                continue;
            }
            query.set(key, value)?;
        }
        Ok(query)
    }

    /// Applies one entry of the metadata.
    fn set(&mut self, key: &str, value: &str) -> Result<(), Status> {
        match key {
            "service" => self.revision.name = value.into(),
            "metric" => {
                let metric = metric_named(value).ok_or_else(|| invalid_value(key, value, "concurrency or rps"))?;
                self.metric = Some(metric);
            }
            "target" | "targetValue" => match value.parse() {
                Ok(target) if TARGETS.contains(&target) => self.target = Some(target),
                _ => return Err(invalid_value(key, value, "a number from 0.001 to 1000000000")),
            },
            "window" => {
                if value.eq_ignore_ascii_case("panic") {
                    self.uses_panic_window = true;
                } else if !value.eq_ignore_ascii_case("stable") {
                    return Err(invalid_value(key, value, "stable or panic"));
                }
            }
            _ => {
                let problem = format!("metadata.{key:.64}: unknown key; use service, metric, target or window");
                return Err(Status::invalid_argument(problem));
            }
        }
        Ok(())
    }

    /// Returns the trigger's metric, or else the service's.
    pub(super) fn metric(&self, spec: &ScaleSpec) -> Metric {
        self.metric.unwrap_or(spec.metric)
    }

    /// Returns the load that one pod should carry. The service's target is the default only if the trigger uses the
    /// service's metric.
    pub(super) fn target(&self, spec: &ScaleSpec) -> Result<f64, Status> {
        if let Some(target) = self.target {
            return Ok(target);
        }
        if self.metric(spec) != spec.metric {
            let metric = name_of(spec.metric);
            let problem = format!("metadata.target: required, since the service's target is for {metric}");
            return Err(Status::invalid_argument(problem));
        }
        Ok(spec.target.max(*TARGETS.start()))
    }
}

fn invalid_value(key: &str, value: &str, expected: &str) -> Status {
    Status::invalid_argument(format!("metadata.{key}: `{value:.64}` is not {expected}"))
}

pub(super) fn metric_named(name: &str) -> Option<Metric> {
    [Metric::Concurrency, Metric::Rps].into_iter().find(|metric| name_of(*metric).eq_ignore_ascii_case(name))
}

pub(super) fn name_of(metric: Metric) -> &'static str {
    match metric {
        Metric::Concurrency => "concurrency",
        Metric::Rps => "rps",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(metadata: &[(&str, &str)]) -> Result<Query, Status> {
        let scaler_metadata = metadata.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        Query::parse(&ScaledObjectRef { name: "web".into(), namespace: "shop".into(), scaler_metadata })
    }

    #[test]
    fn the_defaults_are_the_objects_name_and_the_services_settings() {
        let query = parse(&[("scalerAddress", "autoscaler:9092"), ("target", "")]).unwrap();
        assert_eq!(query.revision, RevisionId::new("shop", "web"));
        assert_eq!(query.target(&ScaleSpec::KNATIVE).unwrap(), 70.0);
        let query = parse(&[("service", "api"), ("metric", "RPS"), ("target", " 2.5 ")]).unwrap();
        assert_eq!(query.revision, RevisionId::new("shop", "api"));
        assert_eq!((query.metric(&ScaleSpec::KNATIVE), query.target(&ScaleSpec::KNATIVE).unwrap()), (Metric::Rps, 2.5));
    }

    #[test]
    fn errors_name_the_key() {
        let bad = [("target", "0"), ("target", "NaN"), ("metric", "cpu"), ("window", "1m"), ("namespace", "other")];
        for (key, value) in bad {
            assert!(parse(&[(key, value)]).unwrap_err().message().starts_with(&format!("metadata.{key}: ")));
        }
        assert!(parse(&[("metric", "rps")]).unwrap().target(&ScaleSpec::KNATIVE).is_err());
    }
}
