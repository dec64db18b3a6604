//! Describes each limit and names the setting behind it.
//!
//! A limit on the request load or a scale bound is a [`LimitKind`]. A limit that comes from the signals is a [`Rule`].
//! The doze and the learned capacity are neither, and are known only by their names.

use super::{Limit, OF_TRIGGERS, Setting};
use crate::diagnostics::status::LimitStatus;
use crate::diagnostics::text::{self, knative_name};
use model::service::ServiceSpec;
use model::settings as table;
use policy::hpa::{Policy, PolicyKind, Select, Settings};
use policy::scaling::limit::LimitKind;
use policy::signal::{Rule, SignalSpec};

/// Adds a description and the responsible setting to a limit that applied.
pub(super) fn describe_limit(applied: LimitStatus, spec: &ServiceSpec, signals: Option<&SignalSpec>) -> Limit {
    let LimitStatus { limit: name, from, to } = applied;
    let (purpose, setting) = if let Some(kind) = LimitKind::parse(&name) {
        (purpose_of_kind(kind), setting_of_kind(kind, spec))
    } else if let Some(rule) = Rule::parse(&name) {
        let raised_count = to > from;
        (purpose_of_rule(rule), signals.and_then(|signals| setting_of_rule(rule, raised_count, signals)))
    } else if name == table::DOZE.name {
        ("the last pod dozes before it is removed", Some(setting_from_table(&table::DOZE, spec)))
    } else {
        ("unknown to this version", None)
    };
    Limit { limit: name, from, to, what: purpose.to_owned(), setting }
}

fn purpose_of_kind(kind: LimitKind) -> &'static str {
    match kind {
        LimitKind::RateUp => "limits how fast pods are added",
        LimitKind::RateDown => "limits how fast pods are removed",
        LimitKind::ActivationScale => "the minimum while there is any load",
        LimitKind::StartingPods => "waiting requests count as the pods that serve the arrivals and drain the queue",
        LimitKind::PanicFloor => "panic mode never scales down",
        LimitKind::AfterPanic => "the panic window still needs these pods",
        LimitKind::Steady => "the load is too close to the threshold to scale down",
        LimitKind::DelayWindow => "the load has not been lower for long enough",
        LimitKind::Schedule => "a schedule sets a minimum",
        LimitKind::Capacity => "the pods that serve the arrivals, at the rate at which they fell behind",
        LimitKind::InitialScale => "the initial scale has not been reached yet",
        LimitKind::MinScale => "the minimum number of pods",
        LimitKind::MaxScale => "the maximum number of pods",
        LimitKind::ScaleToZeroOff => "scale to zero is disabled",
        LimitKind::Starting => "the revision is still starting",
        LimitKind::StartTimedOut => "the revision did not start in time",
        LimitKind::StableWindow => "the last pod runs for at least one stable window",
        LimitKind::MarkedIdle => "now idle; a later decision removes the last pods",
        LimitKind::ActivatorMissing => "waiting for the activator to join the path",
        LimitKind::Retention => "the last pod is kept after the load stops",
        LimitKind::Grace => "gives the activator time to join the path",
    }
}

fn setting_of_kind(kind: LimitKind, spec: &ServiceSpec) -> Option<Setting> {
    let row = match kind {
        LimitKind::RateUp => &table::SCALE_UP_RATE,
        LimitKind::RateDown => &table::SCALE_DOWN_RATE,
        LimitKind::ActivationScale => &table::ACTIVATION_SCALE,
        LimitKind::PanicFloor => &table::PANIC_THRESHOLD,
        LimitKind::DelayWindow => &table::SCALE_DOWN_DELAY,
        LimitKind::Capacity => &table::LEARN_CAPACITY,
        LimitKind::InitialScale => &table::INITIAL_SCALE,
        LimitKind::MinScale => &table::MIN_SCALE,
        LimitKind::MaxScale => &table::MAX_SCALE,
        LimitKind::ScaleToZeroOff => &table::SCALE_TO_ZERO,
        LimitKind::Starting | LimitKind::StartTimedOut => &table::START_TIMEOUT,
        LimitKind::StableWindow | LimitKind::MarkedIdle => &table::WINDOW,
        LimitKind::Retention => &table::RETENTION,
        LimitKind::Grace => &table::GRACE,
        // Knative does not have these limits.
        LimitKind::StartingPods | LimitKind::AfterPanic | LimitKind::Steady => {
            return Some(setting_at("compat", "better", "--compat (strict turns it off)"));
        }
        LimitKind::Schedule => return Some(setting_at("schedules", "active", "--schedules")),
        LimitKind::ActivatorMissing => return None,
    };
    Some(setting_from_table(row, spec))
}

fn purpose_of_rule(rule: Rule) -> &'static str {
    match rule {
        Rule::Signal => "the signal that asks for the most pods wins",
        Rule::Stabilization => "the signals have not asked for this change for long enough",
        Rule::ScaleUpPolicy => purpose_of_kind(LimitKind::RateUp),
        Rule::ScaleDownPolicy => purpose_of_kind(LimitKind::RateDown),
        Rule::UnknownSignal => "no scale-down while a signal has no current value",
        Rule::TriggerActive => "an active trigger keeps one pod",
        Rule::Cooldown => "the last pod stays until the cooldown ends",
        Rule::NoWakeUp => "a worker without triggers keeps one pod",
        Rule::ActivationScale => purpose_of_kind(LimitKind::ActivationScale),
        Rule::Schedule => purpose_of_kind(LimitKind::Schedule),
        Rule::Capacity => purpose_of_kind(LimitKind::Capacity),
    }
}

fn setting_of_rule(rule: Rule, raised_count: bool, spec: &SignalSpec) -> Option<Setting> {
    let behavior = &spec.behavior;
    let (name, value) = match rule {
        // A stabilization window that raised the count has held back a scale-down.
        Rule::Stabilization if raised_count => {
            let window = behavior.scale_down.stabilization_window.unwrap_or(Settings::KUBERNETES.downscale_window);
            ("behavior.scaleDown.stabilizationWindowSeconds", format!("{window:?}"))
        }
        Rule::Stabilization => ("behavior.scaleUp.stabilizationWindowSeconds", format!("{:?}", behavior.up_window())),
        Rule::ScaleUpPolicy => {
            ("behavior.scaleUp.policies", describe_policies(behavior.up_policies(), behavior.scale_up.select))
        }
        Rule::ScaleDownPolicy => {
            ("behavior.scaleDown.policies", describe_policies(behavior.down_policies(), behavior.scale_down.select))
        }
        Rule::Cooldown => ("cooldownPeriod", format!("{:?}", spec.cooldown)),
        _ => return None,
    };
    Some(setting_at(name, &value, OF_TRIGGERS))
}

fn describe_policies(policies: &[Policy], select: Select) -> String {
    let phrases: Vec<_> = policies.iter().map(describe_policy).collect();
    format!("{} (selectPolicy {})", phrases.join(", "), select.as_str())
}

fn describe_policy(policy: &Policy) -> String {
    match policy.kind {
        PolicyKind::Pods => format!("{} in {:?}", text::pods(policy.value.into()), policy.period),
        PolicyKind::Percent => format!("{}% in {:?}", policy.value, policy.period),
    }
}

/// Describes a row of the settings table: its value in `spec`, and its spelling on each platform.
fn setting_from_table(row: &'static table::Setting, spec: &ServiceSpec) -> Setting {
    // `zeroscale run` and a ScaledService have no initial scale, and start with their minimum scale instead.
    let zeroscale_row = if *row == table::INITIAL_SCALE { &table::MIN_SCALE } else { row };
    // Only a setting with a flag has a heading in `--help`.
    let has_flag = !zeroscale_row.heading.is_empty();
    // Each entry is a prefix and a key. An empty key means that the setting does not exist in that place.
    let spellings = [
        ("annotation ", row.annotation),
        ("config-autoscaler ", row.config),
        ("--", if has_flag { zeroscale_row.name } else { "" }),
        ("", row.file),
        ("ScaledService spec.", zeroscale_row.resource),
    ];
    let places = spellings.iter().filter(|(_, key)| !key.is_empty()).map(|(prefix, key)| format!("{prefix}{key}"));
    let name = knative_name(row).to_owned();
    Setting { row: Some(row), name, value: row.text(&row.of(spec)), places: places.collect() }
}

/// Describes a setting that is not in the table, and that is set in only one `place`.
fn setting_at(name: &str, value: &str, place: &str) -> Setting {
    Setting { row: None, name: name.to_owned(), value: value.to_owned(), places: vec![place.to_owned()] }
}
