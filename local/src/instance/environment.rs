//! The environment variables of `run` and `up`, beyond those that clap reads.

use crate::cli::Cli;
use crate::settings::Settings;
use clap::CommandFactory;
use model::compat::Compat;
use request_telemetry::Component;
use request_telemetry::config::{Metrics, Rules};
use runtime::config::env::Env;
use runtime::config::flags::{ACCESS_LOG, Flag};

/// Returns a shared flag's variable for clap, which would refuse an empty one. That counts as unset.
pub(super) fn unless_empty(flag: &Flag) -> Option<&'static str> {
    std::env::var_os(flag.variable).is_none_or(|value| !value.is_empty()).then_some(flag.variable)
}

/// Adds the telemetry to `settings`, and warns of each variable that `command` does not act on. The invalid ones
/// become faults of `env`.
pub(crate) fn apply(command: &str, env: &mut Env, settings: &mut Settings) {
    env.start_by_hand(&[]);
    settings.access_log |= ACCESS_LOG.read_switch(env);
    let json = env.text("OBSERVABILITY_CONFIG");
    settings.observe =
        request_telemetry::Config::read(Component::Activator, &json, env, Compat::Better, Rules::BesideApps);
    if let Some(address) = settings.metrics_listen {
        settings.observe.serve_metrics_at(address);
    } else if matches!(settings.observe.metrics, Metrics::Prometheus(_)) {
        env.warn("OBSERVABILITY_CONFIG: metrics: no port opens without --metrics-listen");
    }

    let mut names = String::from("OBSERVABILITY_CONFIG");
    let cli = Cli::command();
    for flag in cli.find_subcommand(command).into_iter().flat_map(clap::Command::get_arguments) {
        names += &format!(" --{}", flag.get_long().unwrap_or("help"));
        if let Some(variable) = flag.get_env() {
            // clap has read the variable, and this enters it in the record.
            env.raw(&variable.to_string_lossy());
        }
    }
    for warning in env.warnings(&names) {
        tracing::warn!("{warning}");
    }
}
