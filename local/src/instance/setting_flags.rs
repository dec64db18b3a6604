//! The flags of the table of settings.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use model::compat::Compat;
use model::service::ServiceSpec;
use model::settings::{self, ALL, Given, Kind, METRIC, Platform, Problem, Setting, TARGET, Value};
use policy::scaling::{capacity, doze};
use runtime::config::env;
use std::time::Duration;

/// The flags that `run` and `up` share.
pub(crate) const SHARED: u8 = 0;
/// `--metric` and `--target` of `up`. `run` defines its own, because there they also describe CPU and memory targets.
pub(crate) const LOAD: u8 = 1;
/// The flags that only `run` has.
pub(crate) const PER_APP: u8 = 2;

/// The flags of one of the groups above.
#[derive(Clone, Debug)]
pub(crate) struct SettingFlags<const GROUP: u8>(pub(crate) Given);

impl<const GROUP: u8> SettingFlags<GROUP> {
    fn settings() -> impl Iterator<Item = &'static Setting> {
        ALL.iter().copied().filter(|setting| !setting.heading.is_empty() && group(setting) == GROUP)
    }
}

fn group(setting: &Setting) -> u8 {
    if setting.is_per_app {
        PER_APP
    } else if [&METRIC, &TARGET].contains(&setting) {
        LOAD
    } else {
        SHARED
    }
}

fn flag(setting: &'static Setting) -> Arg {
    let is_list = matches!(setting.kind, Kind::List { .. });
    let repeatable = if is_list { "; repeatable" } else { "" };
    let flag = Arg::new(setting.name)
        .long(setting.name)
        .value_parser(|text: &str| setting.parse(text))
        .allow_negative_numbers(true)
        .help_heading(setting.heading)
        .help(format!("{}{repeatable} [default: {}]", setting.help, setting.default_text(Platform::Local)));
    match setting.kind {
        // The sidecar has the same variable, with the spellings of a boolean.
        _ if *setting == settings::HOLD_SLOT => {
            let parse =
                |text: &str| setting.parse(env::parse_bool(text).map_or(text, |on| if on { "true" } else { "false" }));
            let flag = flag.value_parser(parse).env("ZEROSCALE_HOLD_SLOT").value_name("VALUE");
            flag.num_args(0..=1).require_equals(true).default_missing_value("true")
        }
        Kind::Count | Kind::Number => flag.value_name("N"),
        Kind::Percent => flag.value_name("PERCENT"),
        Kind::Duration => flag.value_name("DURATION"),
        Kind::Choice(["false", "true"]) => {
            flag.value_name("VALUE").num_args(0..=1).require_equals(true).default_missing_value("true")
        }
        Kind::Choice(_) => flag.value_name("VALUE"),
        Kind::Text { what, .. } => flag.value_name(what),
        // Each occurrence is one item, so nothing is split.
        Kind::List { what, .. } => {
            flag.value_name(what).value_parser(clap::value_parser!(String)).action(ArgAction::Append)
        }
    }
}

fn value(setting: &Setting, matches: &ArgMatches) -> Option<Value> {
    match setting.kind {
        Kind::List { .. } => Some(Value::List(matches.get_many(setting.name)?.cloned().collect())),
        _ => matches.get_one(setting.name).cloned(),
    }
}

impl<const GROUP: u8> Args for SettingFlags<GROUP> {
    fn augment_args(command: Command) -> Command {
        command.args(Self::settings().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const GROUP: u8> FromArgMatches for SettingFlags<GROUP> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = SettingFlags(Given::default());
        flags.update_from_arg_matches(matches).map(|()| flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for setting in Self::settings() {
            if let Some(value) = value(setting, matches) {
                self.0.set(setting, value);
            }
        }
        Ok(())
    }
}

/// A problem as an error that names its flag.
pub(crate) fn error(problem: &Problem) -> String {
    format!("--{}: {}", problem.setting.name, problem.message(|bound| format!("--{}", bound.name)))
}

/// Applies `--sleep-after` to what `given` has resolved to, or returns the flag's error.
pub(crate) fn apply_sleep_after(spec: &mut ServiceSpec, time: Option<Duration>, given: &Given) -> Option<String> {
    let problem = settings::sleep_after(spec, time?, given.get(&settings::WINDOW).is_some()).err()?;
    Some(format!("--sleep-after: {problem}"))
}

pub(crate) fn doze_conflict(spec: &ServiceSpec, is_worker: bool) -> Option<String> {
    doze::conflict_with(spec, is_worker).map(|problem| format!("--doze: {problem}"))
}

pub(crate) fn capacity_conflict(spec: &ServiceSpec, is_worker: bool, compat: Compat) -> Option<String> {
    capacity::conflict(spec, is_worker, compat).map(|problem| format!("--learn-capacity: {problem}"))
}

pub(crate) fn above_max_pods(spec: &ServiceSpec, max_pods: u32) -> Option<String> {
    let least = spec.bounds.min_scale;
    (1..least.unsigned_abs())
        .contains(&max_pods)
        .then(|| format!("--min-scale: {least} is above --max-pods {max_pods}"))
}
