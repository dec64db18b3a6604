//! Parses the command line.
//!
//! Each flag stands for an environment variable. This module only maps flags to their variables, so that `settings`
//! can validate both in one place and report all errors together.

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use runtime::config::errors::ConfigErrors;
use runtime::config::{flags as shared, unused};
use std::ffi::OsString;

pub(crate) const PLATFORM: &str = "ZEROSCALE_PLATFORM";
pub(crate) const SNAPSHOTS: &str = shared::SNAPSHOTS.variable;
pub(crate) const ORDERS: &str = "ZEROSCALE_ORDER_FILE";
pub(crate) const SCHEDULES: &str = "ZEROSCALE_SCHEDULE_FILE";
pub(crate) const STATE: &str = "ZEROSCALE_STATE_FILE";
pub(crate) const HISTORY: &str = "ZEROSCALE_HISTORY_MIB_MAX";
pub(crate) const STATS: &str = "ZEROSCALE_STATS_LISTEN";
pub(crate) const ADMIN: &str = "ZEROSCALE_ADMIN_LISTEN";
pub(crate) const DIAGNOSTICS: &str = "ZEROSCALE_DIAGNOSTICS_LISTEN";
pub(crate) const TICK: &str = "ZEROSCALE_TICK";
pub(crate) const CONNECTIONS: &str = "ZEROSCALE_STATS_CONNECTIONS_MAX";
pub(crate) const STREAMS: &str = "ZEROSCALE_STATS_STREAMS_MAX";
pub(crate) const MESSAGE_BYTES: &str = "ZEROSCALE_STATS_MESSAGE_BYTES_MAX";
pub(crate) const RATE: &str = "ZEROSCALE_STATS_RATE_MAX";
pub(crate) const KEDA: &str = "ZEROSCALE_KEDA_LISTEN";
pub(crate) const KEDA_CERT: &str = "ZEROSCALE_KEDA_TLS_CERT";
pub(crate) const KEDA_KEY: &str = "ZEROSCALE_KEDA_TLS_KEY";
pub(crate) const KEDA_CLIENT_CA: &str = "ZEROSCALE_KEDA_TLS_CLIENT_CA";
pub(crate) const KEDA_STREAMS: &str = "ZEROSCALE_KEDA_STREAMS_MAX";
pub(crate) const COMPAT: &str = "ZEROSCALE_COMPAT";
pub(crate) const LOG_FORMAT: &str = shared::LOG_FORMAT.variable;
pub(crate) const LOG_LEVEL: &str = shared::LOG_LEVEL.variable;
pub(crate) const WEBSOCKET: &str = "ZEROSCALE_WEBSOCKET_LISTEN";
pub(crate) const WEBSOCKET_MESSAGE_BYTES: &str = "ZEROSCALE_WEBSOCKET_MESSAGE_BYTES_MAX";
pub(crate) const SILENCE: &str = "ZEROSCALE_WEBSOCKET_SILENCE_MAX";
pub(crate) const SCRAPE: &str = "ZEROSCALE_SCRAPE_PORT";
pub(crate) const SCRAPE_MAX: &str = "ZEROSCALE_SCRAPE_MAX";
pub(crate) const MESH: &str = "ZEROSCALE_MESH_MODE";
pub(crate) const BUCKETS: &str = "ZEROSCALE_BUCKETS";

/// A flag that sets an environment variable.
struct Flag {
    /// The name, without the leading `--`.
    name: &'static str,
    /// The placeholder for the value in the help.
    value_name: &'static str,
    variable: &'static str,
    help: &'static str,
}

impl Flag {
    const fn new(name: &'static str, value_name: &'static str, variable: &'static str, help: &'static str) -> Flag {
        Flag { name, value_name, variable, help }
    }

    fn to_arg(&self) -> Arg {
        let summary = USUAL.iter().find(|(name, _)| *name == self.name).map(|(_, summary)| *summary);
        Arg::new(self.variable)
            .long(self.name)
            .value_name(self.value_name)
            .value_parser(value_parser!(OsString))
            .allow_hyphen_values(true)
            .action(ArgAction::Set)
            .hide_short_help(summary.is_none())
            .help(summary.unwrap_or_default())
            .long_help(format!("{} [env: {}]", self.help, self.variable))
    }
}

/// The flags that `-h` shows, each with a text for one line.
const USUAL: [(&str, &str); 10] = [
    ("snapshots", "Read revisions and pods from this file"),
    ("orders", "Write the wanted scale to this file"),
    ("listen", "Address for the proxies' stats [default: :8081]"),
    ("bind", "IP address of the ports [default: as --listen]"),
    ("admin-listen", "Address for status and why [default: port 9090]"),
    ("metrics-listen", "Also serve metrics here"),
    ("scrape-port", "Pod port to scrape; 0 = none [default: 9090]"),
    ("state", "Keep windows and history across restarts"),
    ("log-format", "text or json [default: text]"),
    ("log-level", "error, warn, info or debug [default: info]"),
];

const FLAGS: &[Flag] = &[
    Flag::new("platform", "NAME", PLATFORM, "file, kubernetes or knative [default: file; knative in its Deployment]"),
    Flag::new("snapshots", "FILE", SNAPSHOTS, "File platform: read revisions and pods from this file (required)"),
    Flag::new("orders", "FILE", ORDERS, "File platform: write the wanted scale to this file (required)"),
    Flag::new(
        "listen",
        "ADDR",
        shared::LISTEN.variable,
        "Address for stats over gRPC: 8081 (loopback), :8081 (all interfaces) or IP:PORT [default: 8081; :8081 in a cluster]",
    ),
    Flag::new(
        "bind",
        "IP",
        shared::BIND.variable,
        "IP address of the ports that name none, such as Knative's unused PROFILING_PORT, 8008 [default: that of --listen]",
    ),
    Flag::new(
        "metrics-listen",
        "ADDR",
        shared::METRICS_LISTEN.variable,
        "Also serve metrics and health here: 9464 (loopback), :9464 (all interfaces) or IP:PORT",
    ),
    Flag::new("stats-listen", "ADDR", STATS, "Like --listen, but it leaves the other ports alone"),
    Flag::new(
        "websocket-listen",
        "ADDR",
        WEBSOCKET,
        "Address for WebSocket stats and kubelet probes [default: 8080 at the IP of --bind]",
    ),
    Flag::new(
        "admin-listen",
        "ADDR",
        ADMIN,
        "Address for health, metrics, status, why and record [default: 9090 at the IP of --bind]",
    ),
    Flag::new(
        "diagnostics-listen",
        "ADDR",
        DIAGNOSTICS,
        "Serve status, why and record here instead of on the admin address",
    ),
    Flag::new("tick", "DURATION", TICK, "Interval between decisions for each revision [default: 2s]"),
    Flag::new(
        "stats-connections-max",
        "N",
        CONNECTIONS,
        "Maximum stats connections, for gRPC and for WebSocket each; a single replica allows one more for each pod [default: 1000]",
    ),
    Flag::new("stats-streams-max", "N", STREAMS, "Maximum gRPC stats streams [default: 200]"),
    Flag::new("stats-message-bytes-max", "N", MESSAGE_BYTES, "Maximum size of a gRPC message [default: 1048576]"),
    Flag::new("stats-rate-max", "N", RATE, "Maximum messages per second on one connection [default: 5000]"),
    Flag::new(
        "websocket-message-bytes-max",
        "N",
        WEBSOCKET_MESSAGE_BYTES,
        "Maximum size of a WebSocket message [default: 16777216]",
    ),
    Flag::new("websocket-silence-max", "DURATION", SILENCE, "WebSocket idle timeout [default: 60s]"),
    Flag::new("scrape-port", "PORT", SCRAPE, "Pod port to scrape; 0 disables scraping [default: 9090]"),
    Flag::new("scrape-max", "N", SCRAPE_MAX, "Maximum concurrent scrapes [default: 512]"),
    Flag::new("mesh-mode", "MODE", MESH, "Service mesh mode: auto, enabled or disabled [default: auto]"),
    Flag::new("buckets", "N", BUCKETS, "Number of replicas that share the revisions, from 1 to 10 [default: 1]"),
    Flag::new("keda-listen", "ADDR", KEDA, "Serve KEDA's external scaler at this address [default: off]"),
    Flag::new("keda-tls-cert", "FILE", KEDA_CERT, "Serve KEDA over TLS with this PEM certificate"),
    Flag::new("keda-tls-key", "FILE", KEDA_KEY, "The PEM key of that certificate"),
    Flag::new(
        "keda-tls-client-ca",
        "FILE",
        KEDA_CLIENT_CA,
        "Require a client certificate from one of these authorities",
    ),
    Flag::new(
        "keda-streams-max",
        "N",
        KEDA_STREAMS,
        "Maximum open streams of KEDA; an external-push trigger uses up to two [default: 30000]",
    ),
    Flag::new("state", "FILE", STATE, "Keep windows and decision history across restarts"),
    Flag::new("history-mib-max", "MIB", HISTORY, "Size limit of the history of all revisions [default: 64]"),
    Flag::new("schedules", "FILE", SCHEDULES, "Schedules that raise the minimum scale at set times"),
    Flag::new("compat", "MODE", COMPAT, "Knative compatibility mode: better or strict [default: better]"),
    Flag::new("log-format", "FORMAT", LOG_FORMAT, "Log format: text or json [default: text]"),
    Flag::new("log-level", "LEVEL", LOG_LEVEL, "Log level: error, warn, info, debug or trace [default: info]"),
];

/// The flags with which the Helm chart runs this program as its pre-delete hook or as the doze agent.
#[cfg(feature = "kube")]
const AWAIT_RELEASE: &str = "await-release";
#[cfg(feature = "kube")]
const DOZE_AGENT: &str = "doze-agent";

/// What the command line asks for.
pub(crate) enum Invocation {
    /// Run the autoscaler.
    Run {
        /// The value of each flag that was given, under its variable's name.
        variables: Vec<(OsString, OsString)>,
        /// One message for each invalid argument.
        errors: Vec<String>,
    },
    /// Print this help or version text.
    Print(String),
    #[cfg(feature = "kube")]
    AwaitRelease,
    #[cfg(feature = "kube")]
    DozeAgent,
}

/// Parses the arguments, which do not include the program's name.
pub(crate) fn parse(mut arguments: Vec<OsString>) -> Invocation {
    let mut errors = Vec::new();
    // clap stops at the first error. To find all errors, the invalid argument is removed and the others are parsed
    // again.
    loop {
        let error = match command().try_get_matches_from(&arguments) {
            Ok(matches) => return invocation(&matches, errors),
            Err(error) => error,
        };
        // clap returns the help and the version as errors that belong on stdout.
        if !error.use_stderr() {
            return Invocation::Print(error.to_string());
        }
        // clap names the argument as in the help, for example `--tick <DURATION>`.
        let invalid = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
        let name = invalid.split(" <").next().unwrap_or_default();
        errors.push(match error.kind() {
            ErrorKind::InvalidValue => format!("{name}: a value is required"),
            ErrorKind::TooManyValues => format!("{name}: takes no value"),
            _ => format!("{name}: unknown flag; {}", unused::advice(name, unused::names_in(&names()))),
        });
        remove_argument(&mut arguments, name);
    }
}

/// Removes the last argument that is `name` or `name=VALUE`. If there is none, removes all arguments, so that the
/// next attempt to parse them succeeds.
fn remove_argument(arguments: &mut Vec<OsString>, name: &str) {
    let position = arguments.iter().rposition(|argument| argument.to_string_lossy().split('=').next() == Some(name));
    if let Some(index) = position {
        arguments.remove(index);
    } else {
        arguments.clear();
    }
}

fn invocation(matches: &ArgMatches, errors: Vec<String>) -> Invocation {
    #[cfg(feature = "kube")]
    if errors.is_empty() {
        if matches.get_flag(AWAIT_RELEASE) {
            return Invocation::AwaitRelease;
        }
        if matches.get_flag(DOZE_AGENT) {
            return Invocation::DozeAgent;
        }
    }
    let mut variables = Vec::new();
    for flag in FLAGS {
        if let Some(value) = matches.get_one::<OsString>(flag.variable) {
            variables.push((flag.variable.into(), value.clone()));
        }
    }
    Invocation::Run { variables, errors }
}

fn command() -> Command {
    let command = Command::new("autoscaler")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Decides how many pods each revision should have")
        .after_help("A flag overrides its variable. See docs/reference/autoscaler.md.")
        .no_binary_name(true)
        .args_override_self(true)
        .max_term_width(80)
        .args(FLAGS.iter().map(Flag::to_arg));
    #[cfg(feature = "kube")]
    let command = command
        .arg(switch(AWAIT_RELEASE, "Wait until all Services are released, as the chart's pre-delete hook"))
        .arg(switch(DOZE_AGENT, "Page out dozing pods, as the chart's node agent"));
    command
}

/// Returns a flag that takes no value.
#[cfg(feature = "kube")]
fn switch(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).action(ArgAction::SetTrue).help(help).hide_short_help(true)
}

/// Returns a text with all flags and their variables.
pub(crate) fn names() -> String {
    FLAGS.iter().map(|flag| format!("{} {}\n", spellings(flag.variable), flag.help)).collect()
}

/// Returns the name of the flag that sets `variable`.
pub(crate) fn flag_of(variable: &str) -> Option<&'static str> {
    FLAGS.iter().find(|flag| flag.variable == variable).map(|flag| flag.name)
}

/// Returns `--flag or VARIABLE` for use in a message, or only the variable if it has no flag.
pub(crate) fn spellings(variable: &str) -> String {
    match flag_of(variable) {
        Some(flag) => format!("--{flag} or {variable}"),
        None => variable.to_owned(),
    }
}

/// Appends the flag's name to each error that starts with a variable's name.
pub(crate) fn add_flag_names(errors: ConfigErrors) -> ConfigErrors {
    let mut named = ConfigErrors::new();
    for line in errors.lines() {
        match line.split(':').next().and_then(flag_of) {
            Some(flag) => named.add(format!("{line} (--{flag})")),
            None => named.add(line),
        }
    }
    named
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> Invocation {
        super::parse(arguments.iter().map(OsString::from).collect())
    }

    #[test]
    fn the_last_of_a_repeated_flag_wins_and_a_value_may_start_with_a_hyphen() {
        let Invocation::Run { variables, errors } = parse(&["--state=a", "--state", "-b"]) else { panic!() };
        assert_eq!(variables, [(STATE.into(), "-b".into())]);
        assert_eq!(errors, [""; 0]);
    }

    #[test]
    fn every_faulty_argument_is_named_and_the_others_are_kept() {
        let Invocation::Run { variables, errors } = parse(&["--colour=red", "--tick=1s", "stray", "--tick"]) else {
            panic!()
        };
        assert_eq!(variables, [(TICK.into(), "1s".into())]);
        let names: Vec<_> = errors.iter().filter_map(|error| error.split(':').next()).collect();
        assert_eq!(names, ["--colour", "stray", "--tick"]);
    }

    #[test]
    fn the_help_names_each_variable_and_the_version_names_the_program() {
        let Invocation::Print(help) = parse(&["--help"]) else { panic!() };
        assert!(FLAGS.iter().all(|flag| help.contains(flag.name) && help.contains(flag.variable)), "{help}");
        let Invocation::Print(version) = parse(&["-V"]) else { panic!() };
        assert_eq!(version, format!("autoscaler {}\n", env!("CARGO_PKG_VERSION")));
    }
}
