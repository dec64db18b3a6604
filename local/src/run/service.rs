//! Validates the flags of `run` and converts them to settings. All errors are reported
//! together.

use super::flags::{MetricFlag, RunFlags, Target};
use crate::instance::flags::CompatFlag;
use crate::settings::{NAME_MAX, Settings, sleep_after};
use crate::signals::Signals;
use ::knative::config::{TARGET_LOWEST, WINDOW_LONGEST, WINDOW_SHORTEST};
use platform::process::{Extras, Readiness, Service};
use policy::revision::{Aggregation, Bounds, Metric, RevisionId, RevisionSpec, ScaleSpec, Timeouts, WindowSpec};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const MAX_SCALE: u32 = 10;

/// The pod counts of the flags, else of the triggers file, else the defaults.
#[derive(Clone, Copy)]
struct Pods {
    min: u32,
    max: u32,
    activation: u32,
}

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
    let pods = Pods {
        min: flags.min_scale.or(implied.min).unwrap_or(0),
        max: flags.max_scale.or(implied.max).unwrap_or(MAX_SCALE),
        activation: flags.activation_scale.or(implied.activation).unwrap_or(1),
    };
    check_scale(flags, pods, &mut errors);
    check_times(flags, &mut errors);
    let mut settings = Settings::new(&flags.instance, &mut errors);
    let service = service(flags, pods, &name, &mut errors);
    if flags.worker {
        let mut extras = Extras::default();
        extras.worker = true;
        settings.processes.extras.insert(service.revision.clone(), extras);
    } else {
        settings.routes.fallback = Some(service.revision.clone());
    }
    settings.processes.fixed_ports.extend(flags.app_port.map(|port| (service.revision.clone(), port)));
    let signals = signals.map(|signals| Signals { window: service.spec.windows.stable, ..signals });
    settings.services.push(service);
    if errors.is_empty() { Ok((settings, signals)) } else { Err(errors) }
}

fn service(flags: &RunFlags, pods: Pods, name: &str, errors: &mut Vec<String>) -> Service {
    let mut spec = RevisionSpec {
        service: name.into(),
        configuration: name.into(),
        container_concurrency: flags.container_concurrency,
        timeouts: timeouts(flags),
        scale: scale(flags, pods),
        windows: windows(flags),
        bounds: bounds(flags, pods),
    };
    if let Some(time) = flags.instance.sleep_after {
        errors.extend(
            sleep_after(&mut spec, time, flags.window.is_some()).err().map(|why| format!("--sleep-after: {why}")),
        );
    }
    let revision = RevisionId::new("default", format!("{name}-00001"));
    Service {
        readiness: flags.readiness_path.clone().map_or(Readiness::Tcp, Readiness::Http),
        start_timeout: flags.instance.start_timeout,
        stop_timeout: flags.instance.stop_timeout,
        initial: pods.min,
        ..Service::new(revision, Arc::new(spec), flags.command.clone())
    }
}

fn timeouts(flags: &RunFlags) -> Timeouts {
    Timeouts {
        total: flags.timeout,
        response_start: flags.response_start_timeout,
        idle: flags.idle_timeout,
        upgrade: Some(flags.upgrade_timeout.unwrap_or(flags.timeout)).filter(|life| !life.is_zero()),
    }
}

fn scale(flags: &RunFlags, pods: Pods) -> ScaleSpec {
    let metric = if flags.metric == MetricFlag::Rps { Metric::Rps } else { Metric::Concurrency };
    let limit = flags.container_concurrency;
    let total = match request_target(flags) {
        Some(target) if metric == Metric::Concurrency && limit > 0 => target.min(limit.into()),
        target => target.unwrap_or(metric.default_total(limit)),
    };
    ScaleSpec {
        metric,
        target: (total * flags.target_utilization_percentage / 100.0).max(TARGET_LOWEST),
        total,
        target_burst_capacity: flags.target_burst_capacity,
        panic_threshold: flags.panic_threshold_percentage / 100.0,
        stable_window: window(flags),
        scale_down_delay: flags.scale_down_delay,
        initial_scale: count(pods.min),
        activation_scale: count(pods.activation),
        ..ScaleSpec::KNATIVE
    }
}

/// `--target`, unless it is one for CPU or memory.
fn request_target(flags: &RunFlags) -> Option<f64> {
    match (flags.metric, flags.target?) {
        (MetricFlag::Concurrency | MetricFlag::Rps, Target::Number(target)) => Some(target),
        _ => None,
    }
}

fn window(flags: &RunFlags) -> Duration {
    flags.window.unwrap_or(ScaleSpec::KNATIVE.stable_window)
}

fn windows(flags: &RunFlags) -> WindowSpec {
    let panic = WindowSpec::panic_of(window(flags), flags.panic_window_percentage);
    WindowSpec { stable: window(flags), panic, aggregation: Aggregation::Linear }
}

fn bounds(flags: &RunFlags, pods: Pods) -> Bounds {
    Bounds {
        min_scale: count(pods.min),
        max_scale: count(pods.max),
        scale_to_zero: true,
        grace: flags.grace,
        retention: flags.retention,
        progress_deadline: flags.instance.start_timeout,
    }
}

fn count(pods: u32) -> i32 {
    i32::try_from(pods).unwrap_or(i32::MAX)
}

fn check_scale(flags: &RunFlags, pods: Pods, errors: &mut Vec<String>) {
    let strict = flags.instance.compat == CompatFlag::Strict;
    let mut range = |flag: &str, value: f64, low: f64, high: f64| {
        if !(low..=high).contains(&value) {
            errors.push(format!("--{flag}: {value} is not between {low} and {high}"));
        }
    };
    range("target-utilization-percentage", flags.target_utilization_percentage, 1.0, 100.0);
    range("panic-window-percentage", flags.panic_window_percentage, 1.0, 100.0);
    range("panic-threshold-percentage", flags.panic_threshold_percentage, 110.0, 1000.0);
    if let Some(target) = request_target(flags) {
        range("target", target, TARGET_LOWEST, f64::from(i32::MAX));
        let limit = f64::from(flags.container_concurrency);
        // Knative silently lowers the target to the limit.
        if !strict && limit > 0.0 && target > limit && flags.metric == MetricFlag::Concurrency {
            errors.push(format!("--target: {target} is above --container-concurrency {limit}"));
        }
    }
    let burst = flags.target_burst_capacity;
    if !(burst == -1.0 || (0.0..=f64::from(i32::MAX)).contains(&burst)) {
        errors.push(format!("--target-burst-capacity: must be -1 or between 0 and 2147483647, not {burst}"));
    }
    if !strict && pods.max > 0 && pods.min > pods.max {
        errors.push(format!("--min-scale: {} is above --max-scale {}", pods.min, pods.max));
    }
    if pods.max > 0 && pods.activation > pods.max {
        errors.push(format!("--activation-scale: {} is above --max-scale {}", pods.activation, pods.max));
    }
    if flags.app_port.is_some() && pods.max != 1 {
        errors.push("--max-scale: must be 1 with --app-port, because only one process can have the port".to_owned());
    }
    if flags.app_port == Some(flags.instance.listen.port()) {
        errors.push(format!("--app-port: zeroscale itself listens on {}; change --listen", flags.instance.listen));
    }
    if flags.instance.max_pods > 0 && pods.min > flags.instance.max_pods {
        errors.push(format!("--min-scale: {} is above --max-pods {}", pods.min, flags.instance.max_pods));
    }
}

fn check_times(flags: &RunFlags, errors: &mut Vec<String>) {
    let is_valid =
        |window: &Duration| (WINDOW_SHORTEST..=WINDOW_LONGEST).contains(window) && window.subsec_nanos() == 0;
    if let Some(window) = flags.window.filter(|window| !is_valid(window)) {
        errors.push(format!("--window: {window:?} is not a whole number of seconds from 6s to 1h"));
    }
    if flags.timeout.is_zero() {
        errors.push("--timeout: must be more than 0".to_owned());
    }
    for (flag, span) in [("response-start-timeout", flags.response_start_timeout), ("idle-timeout", flags.idle_timeout)]
    {
        if span.is_some_and(|span| span.is_zero()) {
            errors.push(format!("--{flag}: must be more than 0; leave it out to turn it off"));
        }
    }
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
