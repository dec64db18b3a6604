//! From a spec to the values that the components work with.

use super::condition::Reason;
use super::spec::{AppAddress, ForwardedFor, Metric, Spec};
use super::{Invalid, Signals};
use crate::inject::resources;
use model::compat::Compat;
use model::service::ServiceSpec;
use model::settings::{self, Given, Platform};
use policy::scaling::{capacity, doze};
use routes::service::{Affinity, ServiceRules};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// A parsed spec.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    pub revision: ServiceSpec,
    /// `None` if there are none, or if they are invalid.
    pub rules: Option<Arc<ServiceRules>>,
    /// `None` for a service that scales on requests alone.
    pub signals: Result<Option<Arc<Signals>>, Invalid>,
    pub(crate) app_address: Option<AppAddress>,
    pub forwarded_for: ForwardedFor,
    /// `None` for the installation's, or if they are invalid.
    pub sidecar_resources: Option<Value>,
    /// The values out of range. Their defaults apply, so that a bad edit does not take a running service down.
    pub invalid: Vec<Invalid>,
}

impl Settings {
    pub fn new(spec: &Spec) -> Settings {
        let workload = spec.scale_target_ref.name.as_str();
        let (mut revision, problems) =
            given(spec).resolve(spec.service_name().unwrap_or(workload), Platform::Kubernetes);
        revision.configuration = workload.into();
        let out_of_range = problems.iter().filter(|problem| !problem.is_tolerated).map(|problem| {
            let message = problem.message(|bound| format!("spec.{}", bound.resource));
            Invalid::new(Reason::InvalidSpec, format!("spec.{}", problem.setting.resource), message)
        });
        let mut invalid: Vec<_> = out_of_range.collect();
        let mut rules = ServiceRules {
            static_responses: spec.static_responses.clone(),
            waiting_page: spec.waiting_page.clone(),
            affinity: spec.affinity.clone(),
        };
        if let Err(problem) = rules.validate() {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec", problem));
            rules = ServiceRules::default();
        }
        let mut sidecar_resources = spec.sidecar_resources.clone();
        if let Some(Err((field, problem))) = sidecar_resources.as_ref().map(resources::validate) {
            invalid.push(Invalid::new(Reason::InvalidSpec, format!("spec.sidecarResources.{field}"), problem));
            sidecar_resources = None;
        }
        if spec.service.is_none() && !spec.additional_ports.is_empty() {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec.additionalPorts", "needs spec.service"));
        }
        if spec.is_scaled_by_keda() && !spec.needs.is_empty() {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec.needs", "KEDA decides when the workload runs"));
        }
        let doze_conflict = match doze::conflict(&revision) {
            _ if revision.doze.is_zero() => None,
            _ if spec.service.is_none() => Some("a worker cannot doze, because it would keep working"),
            _ if spec.is_scaled_by_keda() => Some("KEDA decides when the last pod goes, so it cannot doze"),
            conflict => conflict,
        };
        if let Some(problem) = doze::warm_problem(&revision) {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec.scaling.doze.warm", problem));
            revision.doze_warm.clear();
        }
        if let Some(problem) = doze_conflict {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec.scaling.doze.for", problem));
            revision.doze = Duration::ZERO;
        }
        if let Some(problem) = capacity_conflict(spec, &revision) {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec.scaling.learnCapacity", problem));
            revision.learns_capacity = false;
        }
        if spec.hold_slot == Some(true) && !(spec.sidecar && spec.service.is_some()) {
            invalid.push(Invalid::new(Reason::InvalidSpec, "spec.holdSlot", "needs spec.service and the sidecar"));
        }
        // Only an activator applies these, so requests must not bypass it.
        if !rules.static_responses.is_empty() || rules.affinity.is_some() {
            revision.scale.target_burst_capacity = -1.0;
        }
        // KEDA may remove the last pod at any moment, and a worker gets no requests.
        if spec.is_scaled_by_keda() || spec.service.is_none() {
            revision.scale.target_burst_capacity = -1.0;
        }
        if spec.service.is_none() {
            revision.bounds.grace = Duration::ZERO;
        }
        let rules = (rules != ServiceRules::default()).then(|| Arc::new(rules));
        let signals = Signals::new(spec).map(|signals| signals.map(Arc::new));
        invalid.extend(signals.as_ref().err().cloned());
        let app_address = spec.app_address;
        let forwarded_for = spec.forwarded_for.unwrap_or(ForwardedFor::Pass);
        Settings { revision, rules, signals, app_address, forwarded_for, sidecar_resources, invalid }
    }
}

impl Settings {
    /// Carries out a Service's `sessionAffinity: ClientIP`, unless the spec has an affinity of its own.
    pub fn keep_clients_on_their_pods(&mut self) {
        let rules = Arc::make_mut(self.rules.get_or_insert_default());
        rules.affinity.get_or_insert(Affinity::CLIENT_ADDRESS);
        // The proxy and the activators choose different pods, so each path switch would move the clients.
        self.revision.scale.target_burst_capacity = -1.0;
    }
}

impl Spec {
    /// The settings that it stands for.
    ///
    /// # Errors
    /// Names the first invalid field.
    pub fn resolve(&self) -> Result<ServiceSpec, String> {
        let settings = Settings::new(self);
        match settings.invalid.first() {
            Some(invalid) => Err(invalid.to_string()),
            None => Ok(settings.revision),
        }
    }
}

/// Why `learnCapacity` would have no effect.
fn capacity_conflict(spec: &Spec, revision: &ServiceSpec) -> Option<&'static str> {
    if revision.learns_capacity && spec.is_scaled_by_keda() {
        return Some("KEDA decides the number of pods");
    }
    if revision.learns_capacity && !spec.sidecar {
        return Some("needs the sidecar, which counts the responses");
    }
    capacity::conflict(revision, spec.service.is_none(), Compat::Better)
}

/// The values of the fields that the table of settings names by their JSON paths.
fn given(spec: &Spec) -> Given {
    let json = json!(spec);
    // A target for CPU or memory belongs to the signals, and concurrency still decides the request path.
    let scales_by_resource = matches!(spec.scaling.metric, Metric::Cpu | Metric::Memory);
    let mut given = Given::default();
    for setting in settings::ALL.iter().filter(|setting| !setting.resource.is_empty()) {
        if scales_by_resource && [&settings::METRIC, &settings::TARGET].contains(setting) {
            continue;
        }
        match setting.resource.split('.').fold(&json, |parent, key| &parent[key]) {
            Value::Null => {}
            Value::String(text) => given.read(setting, text),
            // A message quotes the number, which its user wrote as `70` and not as `70.0`.
            Value::Number(number) => given.read(setting, number.to_string().trim_end_matches(".0")),
            Value::Array(items) => {
                let texts = items.iter().filter_map(Value::as_str).map(str::to_owned);
                given.set(setting, settings::Value::List(texts.collect()));
            }
            other => given.read(setting, &other.to_string()),
        }
    }
    // No number that the owner has written is refused for the sake of a default.
    let least = spec.scaling.min_scale.max(spec.scaling.activation_scale);
    if spec.scaling.max_scale.is_none() && f64::from(least) > settings::usual_max_scale().number() {
        given.set(&settings::MAX_SCALE, least);
    }
    given
}
