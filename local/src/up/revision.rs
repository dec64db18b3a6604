//! Turns a template into what the process platform and the autoscaler need.

use super::annotations::{SLEEP_AFTER, TRIGGERS, WORKER};
use super::defaults::Defaults;
use super::probe::Probe;
use super::template::Template;
use super::triggers::Triggers;
use crate::instance::flags::idle_time;
use crate::settings::{
    CONTAINER_START_SECONDS, ONLY_TRIGGERS, needing_more_pods, not_for_workers, runs_once_by_default,
};
use crate::signals::{self, Signals};
use knative::annotations::{algorithm, keys, metric, without_cluster};
use model::compat::Compat;
use model::revision::{Aggregation, Metric, RevisionId};
use model::service::{Protocol, ServiceSpec};
use model::settings::{self, Given, Platform, Problem, sleep_after};
use policy::hpa::{Quantities, Resource, ResourceTarget};
use policy::scaling::{capacity, doze};
use policy::signal::Requests;
use std::time::Duration;
use supervisor::Release;
use supervisor::config::{App, Form, Probing, Startup};
use supervisor::container::existing::Container;

/// How long a release command may take without a start timeout. A migration often needs longer than a start.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(300);

/// Whether a service may run several times without a number of pods among its settings. The format of a Knative
/// Service promises a stateless app.
pub(super) fn may_scale_out(form: Form, triggers: Option<&Triggers>) -> bool {
    form == Form::Knative || triggers.is_some_and(|triggers| triggers.file.schedules_several_pods())
}

/// The template's settings, with the flags as their defaults.
pub(super) fn given(template: &Template, may_scale_out: bool, defaults: &Defaults) -> Given {
    let mut given = Given::default();
    if may_scale_out {
        given.set(&settings::MAX_SCALE, settings::usual_max_scale());
    }
    // As in Knative, an edit of the minimum does not change the initial scale.
    given.set(&settings::INITIAL_SCALE, 0);
    given.extend(&defaults.settings_for(template));
    given.extend(&template.given());
    if resource(template).is_some() {
        // These two describe the resource, and `signals` reads them.
        given.remove(&settings::METRIC);
        given.remove(&settings::TARGET);
    }
    given
}

pub(super) fn id(revision: &str) -> RevisionId {
    RevisionId::new("default", revision)
}

/// Adds to `errors` what cannot be carried out here.
pub(super) fn check(
    template: &Template,
    mut errors: Vec<(String, String)>,
    (form, triggers): (Form, Option<&Triggers>),
    defaults: &Defaults,
) -> Vec<(String, String)> {
    if defaults.compat == Compat::Strict && (template.worker || triggers.is_some()) {
        let key = if template.worker { WORKER } else { TRIGGERS };
        errors.push((key.to_owned(), "--compat strict scales on requests only".to_owned()));
    }
    if errors.is_empty() {
        let given = given(template, may_scale_out(form, triggers), defaults);
        spec("", template, &given, defaults, &mut |key, problem| errors.push((key.to_owned(), problem)));
    }
    errors
}

/// What a template has that would add pods, if its service runs once by default.
pub(super) enum Unheeded {
    /// This setting has no other purpose.
    Setting(&'static str),
    /// A limit or a trigger is useful for one pod too, and a flag for other services.
    UsefulOtherwise,
}

pub(super) fn unheeded(
    template: &Template,
    form: Form,
    triggers: Option<&Triggers>,
    defaults: &Defaults,
) -> Option<Unheeded> {
    let mut given = given(template, may_scale_out(form, triggers), defaults);
    let (spec, _) = given.resolve("", Platform::Local);
    if !runs_once_by_default(&spec, &given) {
        return None;
    }
    // A flag is meant for the other services too, so it is no error.
    let has_flag = !template.worker && needing_more_pods(&spec, &given).next().is_some();
    given = template.given();
    let setting = resource(template).map(|_| &settings::METRIC).or(needing_more_pods(&spec, &given).next());
    let has_other = has_flag || template.concurrency > 0 || triggers.is_some() || spec.scale.metric == Metric::Rps;
    setting.map(|setting| Unheeded::Setting(setting.name)).or(has_other.then_some(Unheeded::UsefulOtherwise))
}

/// The resource that it scales on in place of request load, and the target if it has one.
pub(super) fn resource(template: &Template) -> Option<(Resource, Option<ResourceTarget>)> {
    let annotations = &template.annotations;
    let target = keys::TARGET.find(annotations).and_then(|(_, target)| knative::text::float(target).ok());
    match without_cluster::metric(annotations).as_str() {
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

/// Takes the key of an annotation, and what is wrong with its value.
type Report<'a> = &'a mut dyn FnMut(&str, String);

fn spec(service: &str, template: &Template, given: &Given, defaults: &Defaults, error: Report<'_>) -> ServiceSpec {
    let (mut spec, problems) = given.resolve(service, Platform::Local);
    for problem in problems.iter().filter(|problem| template.annotation(problem.setting).is_some()) {
        if let Some(message) = refusal(problem, defaults.compat) {
            error(problem.setting.annotation, message);
        }
    }
    spec.protocol = template.h2c.map(|h2c| if h2c { Protocol::H2c } else { Protocol::Http1 });
    if let Some((_, algorithm::WEIGHTED | algorithm::WEIGHTED_OLD)) = keys::ALGORITHM.find(&template.annotations) {
        spec.windows.aggregation = Aggregation::WeightedExponential;
    }
    if spec.bounds.max_scale == 1 {
        spec.scale.initial_scale = spec.scale.initial_scale.min(1);
    }
    if template.annotation(&settings::START_TIMEOUT).is_none() {
        spec.bounds.progress_deadline = spec.bounds.progress_deadline.max(least_start_timeout(template, given));
    }
    check_class(template, defaults.compat, error);
    if let Err(problem) = apply_sleep_after(&mut spec, template, defaults) {
        error(SLEEP_AFTER, problem);
    }
    check_conflicts(&spec, template, defaults, error);
    spec
}

/// The message for a problem, or `None` if the problem does not refuse the template here.
fn refusal(problem: &Problem, compat: Compat) -> Option<String> {
    // The table has only the metrics of requests, so `check_class` judges the metric.
    if *problem.setting == settings::METRIC {
        return None;
    }
    let Some(bound) = &problem.above else { return Some(problem.message.clone()) };
    // Each form compares the pod counts by its own rules. Knative lowers a target above the limit without a word.
    let is_refused = *problem.setting == settings::TARGET && compat == Compat::Better;
    is_refused.then(|| format!("is above containerConcurrency, which is {}", bound.value.number()))
}

/// The time that a startup probe allows, or the longer default of a container.
fn least_start_timeout(template: &Template, given: &Given) -> Duration {
    let has_container_default = template.is_in_container() && given.get(&settings::START_TIMEOUT).is_none();
    let of_container = if has_container_default { CONTAINER_START_SECONDS } else { 0 };
    let of_probe = template.start.as_ref().map_or(0, |start| start.budget);
    Duration::from_secs(of_probe.max(of_container).into())
}

fn check_class(template: &Template, compat: Compat, error: Report<'_>) {
    if let Some((key, problem)) = without_cluster::needs_cluster(&template.annotations) {
        return error(key, problem);
    }
    match resource(template) {
        Some(_) if compat == Compat::Strict => {
            error(keys::METRIC.name, "--compat strict scales on requests only".into())
        }
        Some((_, None)) => error(keys::TARGET.name, "is required for memory, in MiB".into()),
        _ => {}
    }
}

fn apply_sleep_after(spec: &mut ServiceSpec, template: &Template, defaults: &Defaults) -> Result<(), String> {
    let has_window = template.annotation(&settings::WINDOW).is_some();
    let has_retention = template.annotation(&settings::RETENTION).is_some();
    match (template.annotations.get(SLEEP_AFTER), defaults.sleep_after) {
        (Some(_), _) if has_retention => return Err(format!("cannot be combined with {}", keys::RETENTION.name)),
        (Some(text), _) => sleep_after(spec, idle_time(text)?, has_window)?,
        // The flag is only a default, so a service's longer window wins.
        (None, Some(time)) if !has_retention => drop(sleep_after(spec, time, has_window)),
        (None, _) => {}
    }
    Ok(())
}

/// Reports the settings that are valid by themselves, but cannot be carried out with the others.
fn check_conflicts(spec: &ServiceSpec, template: &Template, defaults: &Defaults, error: Report<'_>) {
    if template.worker {
        not_for_workers(&template.given()).for_each(|setting| error(setting.annotation, ONLY_TRIGGERS.into()));
    }
    if let Some((key, _)) = keys::MIN_SCALE.find(&template.annotations)
        && (1..spec.bounds.min_scale.unsigned_abs()).contains(&defaults.max_pods)
    {
        error(key, format!("is above --max-pods {}", defaults.max_pods));
    }
    if let Some(problem) = capacity::conflict(spec, template.worker, defaults.compat) {
        error(settings::LEARN_CAPACITY.annotation, problem.into());
    }
    if let Some(problem) = doze::conflict_with(spec, template.worker) {
        error(settings::DOZE.annotation, problem.into());
    }
    if let Some(problem) = doze::warm_problem(spec) {
        error(settings::DOZE_WARM.annotation, problem);
    }
}

/// For a template that has passed [`check`].
pub(super) fn resolve(
    service: &str,
    revision: &str,
    template: &Template,
    may_scale_out: bool,
    defaults: &Defaults,
) -> App {
    let given = given(template, may_scale_out, defaults);
    let spec = spec(service, template, &given, defaults, &mut |_, _| {});
    let probe = &template.probe;
    let usual = Probing::default();
    let attempt = |probe: &Probe| seconds(probe.timeout).unwrap_or(defaults.readiness_timeout);
    let start = template.start.clone().unwrap_or_default();
    App {
        cwd: Some(template.directory.clone()),
        env: template.env.iter().map(|(name, value)| (name.into(), value.into())).collect(),
        container: template.container.clone().map(|container| Container {
            project: container.project,
            service: container.service,
            port: container.port,
            is_job: container.is_job,
        }),
        fixed_port: template.fixed_port,
        may_stop_slowly: given.get(&settings::STOP_TIMEOUT).is_none() && !template.is_in_container(),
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

pub(super) fn release(template: &Template, defaults: &Defaults) -> Option<Release> {
    if template.release_command.is_empty() {
        return None;
    }
    let is_limited = given(template, false, defaults).get(&settings::START_TIMEOUT).is_some();
    let timeout = if is_limited { resolve("", "", template, false, defaults).start_timeout } else { RELEASE_TIMEOUT };
    Some(Release { command: template.release_command.iter().map(Into::into).collect(), timeout })
}

fn seconds(count: u32) -> Option<Duration> {
    (count > 0).then(|| Duration::from_secs(count.into()))
}
