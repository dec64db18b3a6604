//! Describes each limit and names the setting behind it.

use super::Setting;
use crate::diagnostics::text::knative_name;
use model::service::ServiceSpec;
use model::settings as table;
use policy::hpa::{Policy, PolicyKind, Select, Settings};
use policy::scaling::limit::LimitKind;
use policy::signal::{Rule, SignalSpec};
use std::time::Duration;

pub(super) fn what(limit: LimitKind) -> &'static str {
    match limit {
        LimitKind::RateUp => "limits how fast pods are added",
        LimitKind::RateDown => "limits how fast pods are removed",
        LimitKind::ActivationScale => "the minimum while there is any load",
        LimitKind::StartingPods => "waiting requests count as the pods that serve the arrivals and drain the queue",
        LimitKind::PanicFloor => "panic mode never scales down",
        LimitKind::AfterPanic => "the panic window still needs these pods",
        LimitKind::Steady => "the load is too close to the threshold to scale down",
        LimitKind::DelayWindow => "the load has not been lower for long enough",
        LimitKind::Override => "a schedule sets a minimum",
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

fn fixed(name: &str, value: &str, place: &str) -> Setting {
    Setting { name: name.to_owned(), value: value.to_owned(), places: vec![place.to_owned()] }
}

/// The setting behind a limit, with its spelling on each platform.
pub(super) fn of(limit: LimitKind, spec: &ServiceSpec) -> Option<Setting> {
    let setting = match limit {
        LimitKind::RateUp => &table::SCALE_UP_RATE,
        LimitKind::RateDown => &table::SCALE_DOWN_RATE,
        LimitKind::ActivationScale => &table::ACTIVATION_SCALE,
        LimitKind::PanicFloor => &table::PANIC_THRESHOLD,
        LimitKind::DelayWindow => &table::SCALE_DOWN_DELAY,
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
            return Some(fixed("compat", "better", "--compat (strict turns it off)"));
        }
        LimitKind::Override => return Some(fixed("schedules", "active", "--schedules")),
        LimitKind::ActivatorMissing => return None,
    };
    // `run` and a ScaledService start with their minimum.
    let ours = if limit == LimitKind::InitialScale { &table::MIN_SCALE } else { setting };
    Some(spelled(setting, ours, spec))
}

/// `ours` is the setting that `run` and a ScaledService have for it.
pub(super) fn spelled(setting: &table::Setting, ours: &table::Setting, spec: &ServiceSpec) -> Setting {
    let places = [
        ("annotation ", setting.annotation),
        ("config-autoscaler ", setting.config),
        ("--", if ours.heading.is_empty() { "" } else { ours.name }),
        ("", setting.file),
        ("ScaledService spec.", ours.resource),
    ];
    let places = places.iter().filter(|(_, place)| !place.is_empty()).map(|(kind, place)| format!("{kind}{place}"));
    let name = knative_name(setting).to_owned();
    let value = setting.text(&setting.of(spec));
    Setting { name, value, places: places.collect() }
}

pub(super) fn what_rule(rule: Rule) -> &'static str {
    match rule {
        Rule::Signal => "the signal that asks for the most pods wins",
        Rule::Stabilization => "the signals have not asked for this change for long enough",
        Rule::ScaleUpPolicy => what(LimitKind::RateUp),
        Rule::ScaleDownPolicy => what(LimitKind::RateDown),
        Rule::UnknownSignal => "no scale-down while a signal has no current value",
        Rule::TriggerActive => "an active trigger keeps one pod",
        Rule::Cooldown => "the last pod stays until the cooldown ends",
        Rule::NoWakeUp => "a worker without triggers keeps one pod",
        Rule::ActivationScale => what(LimitKind::ActivationScale),
        Rule::Schedule => what(LimitKind::Override),
    }
}

/// The setting behind a rule of the signals; `raised` tells whether the rule raised the count.
pub(super) fn of_rule(rule: Rule, raised: bool, spec: &SignalSpec) -> Option<Setting> {
    let behavior = &spec.behavior;
    let (name, value) = match rule {
        Rule::Stabilization if raised => {
            let window = behavior.scale_down.stabilization_window.unwrap_or(Settings::KUBERNETES.downscale_window);
            ("behavior.scaleDown.stabilizationWindowSeconds", span(window))
        }
        Rule::Stabilization => ("behavior.scaleUp.stabilizationWindowSeconds", span(behavior.up_window())),
        Rule::ScaleUpPolicy => {
            ("behavior.scaleUp.policies", policies(behavior.up_policies(), behavior.scale_up.select))
        }
        Rule::ScaleDownPolicy => {
            ("behavior.scaleDown.policies", policies(behavior.down_policies(), behavior.scale_down.select))
        }
        Rule::Cooldown => ("cooldownPeriod", span(spec.cooldown)),
        _ => return None,
    };
    Some(fixed(name, &value, "the ScaledService or the --triggers file"))
}

fn policies(policies: &[Policy], select: Select) -> String {
    let words = |policy: &Policy| match policy.kind {
        PolicyKind::Pods => {
            format!("{} in {}", crate::diagnostics::text::pods(policy.value.into()), span(policy.period))
        }
        PolicyKind::Percent => format!("{}% in {}", policy.value, span(policy.period)),
    };
    format!("{} (selectPolicy {})", policies.iter().map(words).collect::<Vec<_>>().join(", "), select.as_str())
}

fn span(span: Duration) -> String {
    format!("{span:?}")
}
