//! Describes each limit and names the setting behind it.

use super::Setting;
use knative::annotations::keys;
use policy::hpa::{Policy, PolicyKind, Select, Settings};
use policy::limit::LimitKind;
use policy::revision::RevisionSpec;
use policy::signal::{Rule, SignalSpec};
use std::time::Duration;

pub(super) fn what(limit: LimitKind) -> &'static str {
    match limit {
        LimitKind::RateUp => "limits how fast pods are added",
        LimitKind::RateDown => "limits how fast pods are removed",
        LimitKind::ActivationScale => "the minimum while there is any load",
        LimitKind::StartingPods => "ignores the backlog caused by starting pods",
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

/// Where a setting can be changed: its annotation, `config-autoscaler` key, `zeroscale run` flag, and key
/// under `scale` in a snapshot file. Empty if there is none.
struct Places {
    annotation: &'static str,
    config: &'static str,
    flag: &'static str,
    file: &'static str,
}

const NONE: Places = Places { annotation: "", config: "", flag: "", file: "" };

fn setting(name: &str, value: String, places: &Places) -> Setting {
    let Places { annotation, config, flag, file } = *places;
    let all = [("annotation ", annotation), ("config-autoscaler ", config), ("", flag), ("scale.", file)];
    let places = all.iter().filter(|(_, place)| !place.is_empty()).map(|(kind, place)| format!("{kind}{place}"));
    Setting { name: name.to_owned(), value, places: places.collect() }
}

/// The setting behind a limit.
pub(super) fn of(limit: LimitKind, spec: &RevisionSpec) -> Option<Setting> {
    let (scale, bounds) = (&spec.scale, &spec.bounds);
    let found = match limit {
        LimitKind::RateUp => {
            let places = Places { config: "max-scale-up-rate", ..NONE };
            setting("max-scale-up-rate", scale.max_scale_up_rate.to_string(), &places)
        }
        LimitKind::RateDown => {
            let places = Places { config: "max-scale-down-rate", ..NONE };
            setting("max-scale-down-rate", scale.max_scale_down_rate.to_string(), &places)
        }
        LimitKind::ActivationScale => {
            let annotation = keys::ACTIVATION_SCALE.name;
            let places = Places { annotation, flag: "--activation-scale", file: "activation", ..NONE };
            setting("activation-scale", scale.activation_scale.to_string(), &places)
        }
        LimitKind::PanicFloor => {
            let places = Places {
                annotation: keys::PANIC_THRESHOLD.name,
                config: "panic-threshold-percentage",
                flag: "--panic-threshold-percentage",
                file: "panicThresholdPercentage",
            };
            setting("panic-threshold-percentage", (scale.panic_threshold * 100.0).to_string(), &places)
        }
        // Knative does not have these limits.
        LimitKind::StartingPods | LimitKind::AfterPanic | LimitKind::Steady => {
            setting("compat", "better".to_owned(), &Places { flag: "--compat (strict turns it off)", ..NONE })
        }
        LimitKind::DelayWindow => {
            let places = Places {
                annotation: keys::SCALE_DOWN_DELAY.name,
                config: "scale-down-delay",
                flag: "--scale-down-delay",
                file: "scaleDownDelay",
            };
            setting("scale-down-delay", span(scale.scale_down_delay), &places)
        }
        LimitKind::Override => setting("schedules", "active".to_owned(), &Places { flag: "--schedules", ..NONE }),
        LimitKind::InitialScale => {
            let annotation = keys::INITIAL_SCALE.name;
            let places = Places { annotation, config: "initial-scale", flag: "--min-scale", file: "initial" };
            setting("initial-scale", scale.initial_scale.to_string(), &places)
        }
        LimitKind::MinScale => {
            let annotation = keys::MIN_SCALE.name;
            let places = Places { annotation, config: "min-scale", flag: "--min-scale", file: "min" };
            setting("min-scale", bounds.min_scale.to_string(), &places)
        }
        LimitKind::MaxScale => {
            let annotation = keys::MAX_SCALE.name;
            let places = Places { annotation, config: "max-scale", flag: "--max-scale", file: "max" };
            setting("max-scale", bounds.max_scale.to_string(), &places)
        }
        LimitKind::ScaleToZeroOff => {
            let places = Places { config: "enable-scale-to-zero", file: "toZero", ..NONE };
            setting("enable-scale-to-zero", bounds.scale_to_zero.to_string(), &places)
        }
        LimitKind::Starting | LimitKind::StartTimedOut => {
            let annotation = keys::PROGRESS_DEADLINE.name;
            let places = Places { annotation, flag: "--start-timeout", file: "startTimeout", ..NONE };
            setting("progress-deadline", span(bounds.progress_deadline), &places)
        }
        LimitKind::StableWindow | LimitKind::MarkedIdle => {
            let annotation = keys::WINDOW.name;
            let places = Places { annotation, config: "stable-window", flag: "--window", file: "window" };
            setting("stable-window", span(scale.stable_window), &places)
        }
        LimitKind::ActivatorMissing => return None,
        LimitKind::Retention => {
            let places = Places {
                annotation: keys::RETENTION.name,
                config: "scale-to-zero-pod-retention-period",
                flag: "--retention",
                file: "retention",
            };
            setting("scale-to-zero-pod-retention-period", span(bounds.retention), &places)
        }
        LimitKind::Grace => {
            let places = Places { config: "scale-to-zero-grace-period", flag: "--grace", file: "grace", ..NONE };
            setting("scale-to-zero-grace-period", span(bounds.grace), &places)
        }
    };
    Some(found)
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
    Some(setting(name, value, &Places { flag: "the ScaledService or the --triggers file", ..NONE }))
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
