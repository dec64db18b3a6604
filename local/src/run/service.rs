//! Validates the flags of `run` and converts them to settings. All errors are reported
//! together.

use super::flags::{MetricFlag, RunFlags, Target};
use crate::instance::flags::CompatFlag;
use crate::instance::setting_flags;
use crate::origins::{self, Origins};
use crate::settings::{
    CONTAINER_START_SECONDS, NAME_MAX, ONLY_TRIGGERS, Settings, how_to_scale_out, needing_more_pods,
    not_for_containers, not_for_workers, refusal_for_run_command, runs_once_by_default,
};
use crate::signals::Signals;
use model::revision::RevisionId;
use model::service::ServiceSpec;
use model::settings::{
    ACTIVATION_SCALE, Given, MAX_SCALE, METRIC, MIN_SCALE, Platform, START_TIMEOUT, STOP_TIMEOUT, TARGET,
};
use policy::scaling::doze;
use std::collections::BTreeMap;
use std::path::Path;
use supervisor::config::{App, Check, Form, Probing};
use supervisor::container::{is_run_command, run_command_hazard};

/// Resolves the flags of a service that scales on requests alone.
///
/// # Errors
/// Those of [`with_signals`].
pub(crate) fn from_flags(flags: &RunFlags) -> Result<Settings, Vec<String>> {
    with_signals(flags).map(|(settings, _)| settings)
}

/// Resolves `run`'s flags.
///
/// # Errors
/// Every error, each naming its flag.
pub(super) fn with_signals(flags: &RunFlags) -> Result<(Settings, Option<Signals>), Vec<String>> {
    let mut errors = Vec::new();
    let name = service_name(flags, &mut errors);
    let (signals, implied) =
        super::signals::from_flags(flags, &name).map_err(|error| errors.push(error)).unwrap_or_default();
    // The flags take precedence over the triggers file.
    let mut given = Given::default();
    let max = flags.app_port.map(|_| 1).or(implied.max);
    for (setting, pods) in [(&MIN_SCALE, implied.min), (&MAX_SCALE, max), (&ACTIVATION_SCALE, implied.activation)] {
        pods.into_iter().for_each(|pods| given.set(setting, pods));
    }
    if is_run_command(&flags.command) {
        given.set(&START_TIMEOUT, CONTAINER_START_SECONDS);
    }
    let spec = spec(flags, &name, &mut given, &mut errors);
    check(flags, &spec, &given, &mut errors);
    let mut settings = Settings::new(&flags.instance, &mut errors);
    let signals = signals.map(|signals| Signals { window: spec.windows.stable, ..signals });
    let revision = RevisionId::new("default", format!("{name}-00001"));
    settings.routes.fallback = if flags.worker { None } else { Some(revision.clone()) };
    let lacks_cooldown =
        signals.as_ref().is_some_and(|signals| Some(signals.spec.cooldown) == flags.instance.sleep_after);
    settings.origins = Some(Origins {
        form: Form::Flags,
        spec: spec.clone().into(),
        places: places(flags, &given),
        given: given.clone(),
        sleep_after: flags.instance.sleep_after.map(model::duration::text),
        lacks_cooldown,
    });
    settings.services.push(App {
        worker: flags.worker,
        may_stop_slowly: given.get(&STOP_TIMEOUT).is_none() && !is_run_command(&flags.command),
        fixed_port: flags.app_port,
        readiness: flags.readiness_path.clone().map_or(Check::Tcp, |path| Check::Http { path, headers: Vec::new() }),
        probing: Probing { attempt: flags.instance.readiness_timeout, ..Probing::default() },
        ..App::new(revision, spec, flags.command.clone())
    });
    if errors.is_empty() { Ok((settings, signals)) } else { Err(errors) }
}

/// See [`Origins::places`]. `given` also has what the flags imply.
fn places(flags: &RunFlags, given: &Given) -> BTreeMap<&'static str, String> {
    let of_triggers = if flags.triggers.is_some() { "the file of --triggers" } else { "the default" };
    let implied = [&MIN_SCALE, &MAX_SCALE, &ACTIVATION_SCALE].into_iter().filter(|bound| given.get(bound).is_some());
    let names = implied.map(|bound| bound.name).chain([origins::TRIGGERS]);
    let mut places = BTreeMap::from_iter(names.map(|name| (name, of_triggers.to_owned())));
    places.extend(flags.app_port.map(|_| (MAX_SCALE.name, "--app-port, which only one process can have".to_owned())));
    let mut written = flags.instance.given();
    written.extend(&flags.app.0);
    places.extend(origins::of_flags(&written, flags.instance.sleep_after));
    places
}

fn spec(flags: &RunFlags, name: &str, given: &mut Given, errors: &mut Vec<String>) -> ServiceSpec {
    given.extend(&flags.instance.given());
    given.extend(&flags.app.0);
    given.set(&METRIC, flags.metric == MetricFlag::Rps);
    if let (MetricFlag::Concurrency | MetricFlag::Rps, Some(Target::Number(target))) = (flags.metric, flags.target) {
        given.set(&TARGET, target);
    }
    let (mut spec, mut problems) = given.resolve(name, Platform::Local);
    if flags.instance.compat == CompatFlag::Strict {
        // Knative silently lowers a target above the limit, and a minimum above the maximum.
        problems.retain(|problem| problem.above.is_none() || *problem.setting == ACTIVATION_SCALE);
    }
    errors.extend(problems.iter().map(setting_flags::error));
    errors.extend(setting_flags::apply_sleep_after(&mut spec, flags.instance.sleep_after, given));
    spec
}

fn check(flags: &RunFlags, spec: &ServiceSpec, given: &Given, errors: &mut Vec<String>) {
    // The target of a resource is not among the settings.
    let target = (flags.target.is_some() && runs_once_by_default(spec, given)).then_some(&TARGET);
    if let Some(setting) = target.or(needing_more_pods(spec, given).next()) {
        errors.push(format!("--{}: has no effect on one copy; {}", setting.name, how_to_scale_out(Form::Flags)));
    }
    let fixed_port = flags.app_port.map(|port| port.to_string());
    errors.extend(run_command_hazard(&flags.command, &["{port}", fixed_port.as_deref().unwrap_or("{port}")]));
    errors.extend(setting_flags::doze_conflict(spec, flags.worker));
    errors.extend(setting_flags::capacity_conflict(spec, flags.worker, flags.instance.compat.into()));
    errors.extend(doze::warm_problem(spec).map(|problem| format!("--doze-warm: {problem}")));
    if flags.worker {
        errors.extend(not_for_workers(given).map(|setting| format!("--{}: {ONLY_TRIGGERS}", setting.name)));
    }
    if flags.app_port.is_some() && spec.bounds.max_scale != 1 {
        errors.push("--max-scale: must be 1 with --app-port, because only one process can have the port".to_owned());
    }
    if flags.app_port == Some(flags.instance.listen.port()) {
        errors.push(format!("--app-port: zeroscale itself listens on {}; change --listen", flags.instance.listen));
    }
    if is_run_command(&flags.command) {
        for setting in not_for_containers().filter(|setting| flags.app.0.get(setting).is_some()) {
            errors.push(format!("--{}: {}", setting.name, refusal_for_run_command(setting)));
        }
    }
    errors.extend(setting_flags::above_max_pods(spec, flags.instance.max_pods));
    if flags.readiness_path.as_deref().is_some_and(|path| !path.starts_with('/')) {
        errors.push("--readiness-path: must begin with /".to_owned());
    }
    if flags.readiness_path.as_deref().is_some_and(|path| !path.bytes().all(|byte| byte.is_ascii_graphic())) {
        errors.push("--readiness-path: percent-encode spaces and non-ASCII characters, as in /a%20b".to_owned());
    }
}

fn service_name(flags: &RunFlags, errors: &mut Vec<String>) -> String {
    let given = flags.name.clone().unwrap_or_else(|| {
        let program = flags.command.first().map(Path::new).and_then(Path::file_name);
        let base = program.map(|name| name.to_string_lossy().to_lowercase()).unwrap_or_default();
        let legal: String = base.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
        let trimmed = legal.trim_matches('-').chars().take(NAME_MAX).collect::<String>();
        if trimmed.is_empty() { "app".to_owned() } else { trimmed }
    });
    let legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if given.is_empty() || given.len() > NAME_MAX || !given.chars().all(legal) || given.starts_with('-') {
        errors.push(format!(
            "--name: `{given}` must be 1 to {NAME_MAX} lowercase letters, digits or `-`, and not start with `-`"
        ));
    }
    given
}
