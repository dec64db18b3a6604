//! Turns a template into what the process platform and the autoscaler need.

use super::annotations::{DOZE_WARM, SLEEP_AFTER, TRIGGERS, WORKER, own_settings};
use super::defaults::{self, Defaults};
use super::probe::Probe;
use super::template::Template;
use super::triggers::Triggers;
use crate::instance::flags::idle_time;
use crate::settings::{CONTAINER_START_SECONDS, ONLY_TRIGGERS, asks_for_scale, not_for_workers};
use crate::signals::{self, Signals};
use knative::annotations::{self, Reachability, Wish, class, keys, metric};
use knative::config::AutoscalerConfig;
use model::compat::Compat;
use model::revision::RevisionId;
use model::service::ServiceSpec;
use model::settings::{self, Given, Platform, Setting, sleep_after};
use model::world::Protocol;
use policy::hpa::{Quantities, Resource, ResourceTarget};
use policy::scaling::{capacity, doze};
use policy::signal::Requests;
use std::time::Duration;
use supervisor::config::{App, Probing, Startup};
use supervisor::container::existing::Container;

/// The flags, and the template's settings that are not Knative's annotations.
fn given(template: &Template, defaults: &Defaults) -> Given {
    let mut given = defaults.settings_for(template);
    let fields = [
        (&settings::CONCURRENCY, template.concurrency),
        (&settings::TIMEOUT, template.timeout),
        (&settings::RESPONSE_START_TIMEOUT, template.response_start_timeout),
        (&settings::IDLE_TIMEOUT, template.idle_timeout),
    ];
    fields.into_iter().filter(|(_, value)| *value > 0).for_each(|(setting, value)| given.set(setting, value));
    template.stop_timeout.into_iter().for_each(|seconds| given.set(&settings::STOP_TIMEOUT, seconds));
    for setting in own_settings() {
        template.annotations.get(setting.annotation).into_iter().for_each(|text| given.read(setting, text));
    }
    template.named_settings().for_each(|(setting, text)| given.read(setting, text));
    given
}

pub(super) fn id(revision: &str) -> RevisionId {
    RevisionId::new("default", revision)
}

/// What Knative would refuse in its annotations: each one's key and problem.
pub(super) fn admit(template: &Template, defaults: &Defaults) -> Vec<(String, String)> {
    // There is only one autoscaler here, so `cpu` and `memory` need no class.
    let class = if resource(template).is_some() { class::HPA } else { class::KPA };
    let config = AutoscalerConfig { pod_autoscaler_class: class.into(), ..defaults.config() };
    let refusals = annotations::admit(&template.annotations, &config, defaults.compat);
    let mut errors = Vec::new();
    for refusal in refusals {
        errors.extend(refusal.paths.into_iter().map(|key| (key, refusal.message.clone())));
    }
    errors
}

/// Adds to `errors` what cannot be carried out here.
pub(super) fn check(
    template: &Template,
    mut errors: Vec<(String, String)>,
    has_triggers: bool,
    defaults: &Defaults,
) -> Vec<(String, String)> {
    if defaults.compat == Compat::Strict && (template.worker || has_triggers) {
        let key = if template.worker { WORKER } else { TRIGGERS };
        errors.push((key.to_owned(), "--compat strict scales on requests only".to_owned()));
    }
    if errors.is_empty() {
        spec("", template, defaults, &mut |key, problem| errors.push((key.to_owned(), problem)));
    }
    errors
}

/// The resource that it scales on in place of request load, and the target if it has one.
fn resource(template: &Template) -> Option<(Resource, Option<ResourceTarget>)> {
    let annotations = &template.annotations;
    let target = keys::TARGET.find(annotations).and_then(|(_, target)| knative::text::float(target).ok());
    match (Wish { annotations, container_concurrency: 0, reachability: Reachability::Reachable }).metric() {
        metric::CPU => Some((
            Resource::Cpu,
            Some(ResourceTarget::Utilization(target.unwrap_or(signals::CPU_PERCENT).ceil() as i32)),
        )),
        metric::MEMORY => Some((Resource::Memory, target.map(signals::mebibytes))),
        _ => None,
    }
}

/// What it scales on besides requests, if anything.
pub(super) fn signals(
    template: &Template,
    triggers: Option<&Triggers>,
    spec: &ServiceSpec,
    defaults: &Defaults,
) -> Option<Signals> {
    let requests = Quantities { cpu: template.millicores, memory: triggers.and_then(|triggers| triggers.memory) };
    let mut signals = Signals::new(requests, spec.windows.stable);
    if let Some(Triggers { file, .. }) = triggers {
        let own = template.annotations.get(SLEEP_AFTER).and_then(|text| idle_time(text).ok());
        signals.add_triggers(file, &spec.service, own.or(defaults.sleep_after));
    }
    if let Some((resource, Some(target))) = resource(template) {
        signals.scale_on(resource, target);
    }
    if template.worker {
        signals.spec.requests = Requests::Never;
    }
    (template.worker || triggers.is_some() || !signals.spec.resources.is_empty()).then_some(signals)
}

fn spec(service: &str, template: &Template, defaults: &Defaults, error: &mut dyn FnMut(&str, String)) -> ServiceSpec {
    let mut annotations = template.annotations.clone();
    let limit = template.concurrency;
    let resource = resource(template);
    if resource.is_some() {
        // It is not a number of requests.
        annotations.remove(keys::TARGET.name);
    }
    let annotations = &annotations;
    let given = given(template, defaults);
    let mut with_defaults = annotations.clone();
    defaults::fill_in(&mut with_defaults, &given);
    let wish =
        Wish { annotations: &with_defaults, container_concurrency: limit, reachability: Reachability::Reachable };
    let (mut spec, mut problems) = given.resolve(service, Platform::Local);
    // `given` lacks the autoscaling annotations, so it cannot compare two settings.
    problems.retain(|problem| problem.above.is_none());
    for problem in problems.iter().filter(|problem| annotations.contains_key(problem.setting.annotation)) {
        error(problem.setting.annotation, problem.message(|bound| bound.annotation.to_owned()));
    }
    let has_container_default = template.is_in_container() && given.get(&settings::START_TIMEOUT).is_none();
    let least = if has_container_default { CONTAINER_START_SECONDS } else { 0 };
    let budget = Duration::from_secs(template.start.as_ref().map_or(0, |start| start.budget).max(least).into());
    let resolved =
        annotations::resolve(&wish, &defaults.config(), spec.bounds.progress_deadline.max(budget), defaults.compat);
    spec.scale = resolved.scale;
    spec.windows = resolved.windows;
    spec.bounds = resolved.bounds;
    // Knative's resolver takes some of these from its own configuration.
    for (setting, _) in template.named_settings() {
        given.get(setting).into_iter().for_each(|value| setting.apply(&mut spec, value));
    }
    if spec.bounds.max_scale == 1 {
        spec.scale.initial_scale = spec.scale.initial_scale.min(1);
    }
    // Setting it again applies what it implies for the scale.
    let quiet_after = settings::QUIET_AFTER.of(&spec);
    settings::QUIET_AFTER.apply(&mut spec, quiet_after);
    if template.worker {
        not_for_workers(&spec).for_each(|setting| error(setting.annotation, ONLY_TRIGGERS.into()));
    }
    spec.protocol = template.h2c.map(|h2c| if h2c { Protocol::H2c } else { Protocol::Http1 });
    match (resolved.class.as_str(), resource) {
        (class::KPA | class::HPA, Some(_)) if defaults.compat == Compat::Strict => {
            error(keys::METRIC.name, "--compat strict scales on requests only".into());
        }
        (class::KPA | class::HPA, Some((_, None))) => error(keys::TARGET.name, "is required for memory, in MiB".into()),
        (class::KPA, _) | (class::HPA, Some(_)) => {}
        (class::HPA, None) => error(keys::METRIC.name, "must be cpu or memory; custom metrics need a cluster".into()),
        _ => error(keys::CLASS.name, format!("must be {} or {}", class::KPA, class::HPA)),
    }
    let target = keys::TARGET.find(annotations).and_then(|(_, target)| target.parse::<f64>().ok());
    let is_lowered = resolved.metric == metric::CONCURRENCY && target.is_some_and(|target| target > spec.scale.total);
    if is_lowered && defaults.compat == Compat::Better {
        error(keys::TARGET.name, format!("is above containerConcurrency, which is {limit}"));
    }
    if let Some((key, _)) = keys::MIN_SCALE.find(annotations)
        && (1..spec.bounds.min_scale.unsigned_abs()).contains(&defaults.max_pods)
    {
        error(key, format!("is above --max-pods {}", defaults.max_pods));
    }
    if let Some((key, text)) = keys::PROGRESS_DEADLINE.find(annotations)
        && !knative::text::duration(text).is_ok_and(|nanos| nanos > 0)
    {
        error(key, format!("{text:?} is not a duration such as 90s or 10m"));
    }
    let [has_window, has_retention] = [keys::WINDOW, keys::RETENTION].map(|key| key.find(annotations).is_some());
    match (annotations.get(SLEEP_AFTER), defaults.sleep_after) {
        (Some(_), _) if has_retention => {
            error(SLEEP_AFTER, format!("cannot be combined with {}", keys::RETENTION.name))
        }
        (Some(text), _) => {
            if let Err(problem) = idle_time(text).and_then(|time| sleep_after(&mut spec, time, has_window)) {
                error(SLEEP_AFTER, problem);
            }
        }
        // The flag is only a default, so a service's longer window wins.
        (None, Some(time)) if !has_retention => drop(sleep_after(&mut spec, time, has_window)),
        (None, _) => {}
    }
    if let Some(problem) = capacity::conflict(&spec, template.worker, defaults.compat) {
        error(settings::LEARN_CAPACITY.annotation, problem.into());
    }
    spec.doze_warm = annotations.get(DOZE_WARM).map(|text| paths(text)).unwrap_or_default();
    doze::conflict_with(&spec, template.worker)
        .into_iter()
        .for_each(|problem| error(settings::DOZE.annotation, problem.into()));
    doze::warm_problem(&spec).into_iter().for_each(|problem| error(DOZE_WARM, problem));
    spec
}

/// Splits a list of paths at spaces and line ends, and at a comma that another path follows. It may be in
/// YAML's brackets and quotes.
fn paths(text: &str) -> Vec<String> {
    let list = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let list = list.replace(",/", " /").replace(",\"/", " /").replace(",'/", " /");
    let words = list.split_whitespace().map(|word| word.trim_end_matches(',').trim_matches(['"', '\'']));
    words.filter(|word| !["", "-"].contains(word)).map(str::to_owned).collect()
}

/// For a template that has passed [`check`].
pub(super) fn resolve(
    service: &str,
    revision: &str,
    template: &Template,
    has_triggers: bool,
    defaults: &Defaults,
) -> App {
    let spec = spec(service, template, defaults, &mut |_, _| {});
    let given = given(template, defaults);
    let is_given = |setting: &Setting| {
        given.get(setting).is_some() || defaults::annotation(&template.annotations, setting).is_some()
    };
    let scales = has_triggers || resource(template).is_some() || asks_for_scale(&spec, is_given);
    let probe = &template.probe;
    let usual = Probing::default();
    let attempt = |probe: &Probe| seconds(probe.timeout).unwrap_or(defaults.readiness_timeout);
    let start = template.start.clone().unwrap_or_default();
    App {
        cwd: Some(template.directory.clone()),
        env: template.env.iter().map(|(name, value)| (name.into(), value.into())).collect(),
        container: template.container.clone().map(|it| Container {
            project: it.project,
            service: it.service,
            port: it.port,
            is_job: it.is_job,
        }),
        fixed_port: template.fixed_port,
        stop_signal: template.stop_signal.as_ref().and_then(|signal| signal.parse().ok()).unwrap_or_default(),
        stops_first: !scales,
        expand: true,
        worker: template.worker,
        container_port: if template.worker { None } else { start.container_port },
        startup: start.probe.map(|probe| Startup { check: probe.check(), attempt: attempt(&probe) }),
        readiness: probe.check(),
        probing: Probing {
            attempt: attempt(probe),
            period: seconds(probe.period).unwrap_or(usual.period),
            failures: if probe.failures == 0 { usual.failures } else { probe.failures },
        },
        ..App::new(id(revision), spec, template.command.iter().map(Into::into).collect())
    }
}

fn seconds(count: u32) -> Option<Duration> {
    (count > 0).then(|| Duration::from_secs(count.into()))
}
