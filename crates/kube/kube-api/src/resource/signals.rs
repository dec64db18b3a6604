//! What a ScaledService scales on besides requests.

use super::Invalid;
use super::condition::Reason;
use super::spec::{Metric, Scaling, Spec};
use policy::hpa::{Resource, ResourceTarget};
use policy::signal::{Requests, ResourceSpec, SignalSpec};
use std::time::Duration;
use triggers::Trigger;

/// The default of a HorizontalPodAutoscaler.
const DEFAULT_CPU_PERCENT: f64 = 80.0;
const MEBIBYTE: f64 = 1024.0 * 1024.0;

/// Valid signals.
#[derive(Clone, Debug, PartialEq)]
pub struct Signals {
    pub spec: SignalSpec,
    pub triggers: Vec<Trigger>,
    pub interval: Duration,
}

impl Signals {
    /// `None` for a service that scales on requests alone.
    pub(super) fn new(service: &Spec) -> Result<Option<Signals>, Invalid> {
        let scaling = &service.scaling;
        let config = triggers::Config {
            triggers: service.triggers.clone(),
            polling_interval: service.polling_interval,
            cooldown_period: service.cooldown_period,
            fallback: service.fallback.clone(),
            behavior: scaling.behavior.clone(),
        };
        let mut spec = config.spec().map_err(|triggers::Invalid { field, problem }| {
            invalid(&if field.starts_with("behavior") { format!("scaling.{field}") } else { field }, problem)
        })?;
        let main = main_resource(scaling)?;
        spec.requests = match (&service.service, &main) {
            (None, _) => Requests::Never,
            (Some(_), Some(_)) => Requests::Wake,
            (Some(_), None) => Requests::Scale,
        };
        spec.resources.extend(main);
        for (index, metric) in scaling.metrics.iter().enumerate() {
            let named = |(field, problem)| invalid(&format!("scaling.metrics[{index}].{field}"), problem);
            spec.resources.push(metric.spec().map_err(named)?);
        }
        let has_signals = !spec.resources.is_empty() || !spec.triggers.is_empty();
        if service.is_scaled_by_keda() && has_signals {
            return Err(invalid("scaledBy", "with keda, triggers, CPU and memory belong in the ScaledObject"));
        }
        let is_worker = service.service.is_none();
        if is_worker && service.is_scaled_by_keda() {
            return Err(invalid("service", "required with scaledBy: keda"));
        }
        Ok((has_signals || is_worker).then(|| Signals { spec, interval: config.interval(), triggers: config.triggers }))
    }

    /// Refuses a worker whose own signals would neither wake it nor keep it running. Only its dependants could.
    pub fn check_without_dependants(&self, scaling: &Scaling) -> Result<(), Invalid> {
        let scales_while_running = !self.spec.resources.is_empty() && scaling.min_scale > 0;
        if self.spec.requests != Requests::Never || !self.triggers.is_empty() || scales_while_running {
            return Ok(());
        }
        let problem = "required, unless there is a trigger, or CPU or memory with a minScale, or another ScaledService needs this one";
        Err(invalid("service", problem))
    }
}

/// The units are those of Knative's HPA class.
fn main_resource(scaling: &Scaling) -> Result<Option<ResourceSpec>, Invalid> {
    let (resource, target) = match (scaling.metric, scaling.target) {
        (Metric::Concurrency | Metric::Rps, _) => return Ok(None),
        (Metric::Cpu, Some(..1.0)) => return Err(invalid("scaling.target", "must be a percentage of at least 1")),
        (Metric::Cpu, percent) => {
            (Resource::Cpu, ResourceTarget::Utilization(percent.unwrap_or(DEFAULT_CPU_PERCENT).round() as i32))
        }
        (Metric::Memory, None) => return Err(invalid("scaling.target", "required for memory, in MiB per pod")),
        (Metric::Memory, Some(mib)) => (Resource::Memory, ResourceTarget::AverageValue((mib * MEBIBYTE * 1e3) as i64)),
    };
    Ok(Some(ResourceSpec { resource, container: None, target }))
}

fn invalid(field: &str, problem: impl Into<String>) -> Invalid {
    Invalid::new(Reason::InvalidSpec, format!("spec.{field}"), problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signals(yaml: &str) -> Result<Option<Signals>, Invalid> {
        let spec: Spec = serde_saphyr::from_str(&format!("{{scaleTargetRef: {{name: web}}, {yaml}}}")).unwrap();
        let signals = Signals::new(&spec)?;
        signals.iter().try_for_each(|signals| signals.check_without_dependants(&spec.scaling))?;
        Ok(signals)
    }

    #[test]
    fn the_metric_decides_what_requests_do() {
        let target = "{type: AverageValue, averageValue: 0.07}";
        let more = format!("metrics: [{{type: Resource, resource: {{name: cpu, target: {target}}}}}]");
        let percent = ResourceTarget::Utilization;
        let value = ResourceTarget::AverageValue;
        for (yaml, requests, targets) in [
            ("service: {name: web}, scaling: {metric: cpu}".to_owned(), Requests::Wake, vec![percent(80)]),
            (format!("service: {{name: web}}, scaling: {{{more}}}"), Requests::Scale, vec![value(70)]),
            (
                format!("scaling: {{minScale: 1, metric: memory, target: 2, {more}}}"),
                Requests::Never,
                vec![value(2_097_152_000), value(70)],
            ),
        ] {
            let spec = signals(&yaml).unwrap().unwrap().spec;
            assert_eq!((spec.requests, spec.resources.iter().map(|of| of.target).collect()), (requests, targets));
        }
        assert_eq!(signals("service: {name: web}"), Ok(None));
    }

    #[test]
    fn errors_name_the_field() {
        let metric = "{type: Resource, resource: {name: cpu, target: {type: AverageValue, averageValue: [1]}}}";
        for (yaml, field) in [
            ("scaledBy: keda", "service"),
            ("scaling: {metric: cpu}", "service"),
            ("scaledBy: keda, scaling: {metric: cpu}", "scaledBy"),
            ("scaling: {metric: cpu, target: 0.5}", "scaling.target"),
            ("scaling: {metric: memory}", "scaling.target"),
            ("scaling: {metrics: [{type: ContainerResource}]}", "scaling.metrics[0].containerResource"),
            (&format!("scaling: {{metrics: [{metric}]}}"), "scaling.metrics[0].resource.target.averageValue"),
            ("scaling: {behavior: {scaleUp: {tolerance: much}}}", "scaling.behavior.scaleUp.tolerance"),
            ("triggers: [{type: kafka}]", "triggers[0].type"),
        ] {
            assert_eq!(signals(yaml).unwrap_err().field, format!("spec.{field}"), "{yaml}");
        }
    }
}
