//! The command line. Each flag stands for a variable, so that one reader checks both and reports all errors together.

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use runtime::config::errors::ConfigErrors;
use std::ffi::OsString;

pub(crate) const PLATFORM: &str = "ZEROSCALE_PLATFORM";
pub(crate) const SNAPSHOTS: &str = "ZEROSCALE_SNAPSHOT_FILE";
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
pub(crate) const LOG_FORMAT: &str = "ZEROSCALE_LOG_FORMAT";
pub(crate) const LOG_LEVEL: &str = "ZEROSCALE_LOG_LEVEL";
pub(crate) const WEBSOCKET: &str = "ZEROSCALE_WEBSOCKET_LISTEN";
pub(crate) const WEBSOCKET_MESSAGE_BYTES: &str = "ZEROSCALE_WEBSOCKET_MESSAGE_BYTES_MAX";
pub(crate) const SILENCE: &str = "ZEROSCALE_WEBSOCKET_SILENCE_MAX";
pub(crate) const SCRAPE: &str = "ZEROSCALE_SCRAPE_PORT";
pub(crate) const SCRAPE_MAX: &str = "ZEROSCALE_SCRAPE_MAX";
pub(crate) const MESH: &str = "ZEROSCALE_MESH_MODE";
pub(crate) const BUCKETS: &str = "ZEROSCALE_BUCKETS";

/// Each flag with its value's name, its variable and its help text.
const FLAGS: &[(&str, &str, &str, &str)] = &[
    ("platform", "NAME", PLATFORM, "file, kubernetes or knative [default: file; knative in its Deployment]"),
    ("snapshots", "FILE", SNAPSHOTS, "File platform: read revisions and pods from this file (required)"),
    ("orders", "FILE", ORDERS, "File platform: write the wanted scale to this file (required)"),
    ("stats-listen", "ADDR", STATS, "Address for stats over gRPC [default: [::]:8081]"),
    ("websocket-listen", "ADDR", WEBSOCKET, "Address for WebSocket stats and kubelet probes [default: [::]:8080]"),
    ("admin-listen", "ADDR", ADMIN, "Address for health, metrics, status, why and record [default: [::]:9090]"),
    ("diagnostics-listen", "ADDR", DIAGNOSTICS, "Serve status, why and record here instead of on the admin address"),
    ("tick", "DURATION", TICK, "Interval between decisions for each revision [default: 2s]"),
    (
        "stats-connections-max",
        "N",
        CONNECTIONS,
        "Maximum stats connections, for gRPC and for WebSocket each; a single replica allows one more for each pod [default: 1000]",
    ),
    ("stats-streams-max", "N", STREAMS, "Maximum gRPC stats streams [default: 200]"),
    ("stats-message-bytes-max", "N", MESSAGE_BYTES, "Maximum size of a gRPC message [default: 1048576]"),
    ("stats-rate-max", "N", RATE, "Maximum messages per second on one connection [default: 5000]"),
    (
        "websocket-message-bytes-max",
        "N",
        WEBSOCKET_MESSAGE_BYTES,
        "Maximum size of a WebSocket message [default: 16777216]",
    ),
    ("websocket-silence-max", "DURATION", SILENCE, "WebSocket idle timeout [default: 60s]"),
    ("scrape-port", "PORT", SCRAPE, "Pod port to scrape; 0 disables scraping [default: 9090]"),
    ("scrape-max", "N", SCRAPE_MAX, "Maximum concurrent scrapes [default: 512]"),
    ("mesh-mode", "MODE", MESH, "Service mesh mode: auto, enabled or disabled [default: auto]"),
    ("buckets", "N", BUCKETS, "Number of replicas that share the revisions, from 1 to 10 [default: 1]"),
    ("keda-listen", "ADDR", KEDA, "Serve KEDA's external scaler at this address [default: off]"),
    ("keda-tls-cert", "FILE", KEDA_CERT, "Serve KEDA over TLS with this PEM certificate"),
    ("keda-tls-key", "FILE", KEDA_KEY, "The PEM key of that certificate"),
    ("keda-tls-client-ca", "FILE", KEDA_CLIENT_CA, "Require a client certificate from one of these authorities"),
    (
        "keda-streams-max",
        "N",
        KEDA_STREAMS,
        "Maximum open streams of KEDA; an external-push trigger uses up to two [default: 30000]",
    ),
    ("state", "FILE", STATE, "Keep windows and decision history across restarts"),
    ("history-mib-max", "MIB", HISTORY, "Size limit of the history of all revisions [default: 64]"),
    ("schedules", "FILE", SCHEDULES, "Schedules that raise the minimum scale at set times"),
    ("compat", "MODE", COMPAT, "Knative compatibility mode: better or strict [default: better]"),
    ("log-format", "FORMAT", LOG_FORMAT, "Log format: text or json [default: text]"),
    ("log-level", "LEVEL", LOG_LEVEL, "Log level: error, warn, info, debug or trace [default: info]"),
];

/// The flags with which the chart runs this program for another job.
#[cfg(feature = "kube")]
const AWAIT_RELEASE: &str = "await-release";
#[cfg(feature = "kube")]
const DOZE_AGENT: &str = "doze-agent";

/// What the command line asks for.
pub(crate) enum Request {
    Run {
        /// The value of each flag that was given, under its variable's name.
        variables: Vec<(OsString, OsString)>,
        errors: Vec<String>,
    },
    /// The help or the version.
    Print(String),
    #[cfg(feature = "kube")]
    AwaitRelease,
    #[cfg(feature = "kube")]
    DozeAgent,
}

pub(crate) fn parse(mut arguments: Vec<OsString>) -> Request {
    let mut errors = Vec::new();
    // clap stops at the first error, so each faulty argument is removed in turn.
    loop {
        let error = match command().try_get_matches_from(&arguments) {
            Ok(matches) => return request(&matches, errors),
            Err(error) if !error.use_stderr() => return Request::Print(error.to_string()),
            Err(error) => error,
        };
        let context = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
        let name = context.split(" <").next().unwrap_or_default();
        errors.push(match error.kind() {
            ErrorKind::InvalidValue => format!("{name}: a value is required"),
            ErrorKind::TooManyValues => format!("{name}: takes no value"),
            _ => format!("{name}: unknown flag; see --help"),
        });
        let is_faulty = |argument: &OsString| argument.to_string_lossy().split('=').next() == Some(name);
        match arguments.iter().rposition(is_faulty) {
            Some(index) => drop(arguments.remove(index)),
            None => arguments.clear(),
        }
    }
}

fn request(matches: &ArgMatches, errors: Vec<String>) -> Request {
    #[cfg(feature = "kube")]
    if errors.is_empty() && matches.get_flag(AWAIT_RELEASE) {
        return Request::AwaitRelease;
    } else if errors.is_empty() && matches.get_flag(DOZE_AGENT) {
        return Request::DozeAgent;
    }
    let given = |variable: &str| Some((variable.into(), matches.get_one::<OsString>(variable)?.clone()));
    Request::Run { variables: FLAGS.iter().filter_map(|(_, _, variable, _)| given(variable)).collect(), errors }
}

fn command() -> Command {
    let settings = FLAGS.iter().map(|&(flag, value, variable, help)| {
        Arg::new(variable)
            .long(flag)
            .value_name(value)
            .value_parser(value_parser!(OsString))
            .allow_hyphen_values(true)
            .action(ArgAction::Set)
            .help(format!("{help} [env: {variable}]"))
    });
    let command = Command::new("autoscaler")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Decides how many pods each revision should have")
        .after_help("A flag overrides its variable. See docs/reference/autoscaler.md for all settings.")
        .no_binary_name(true)
        .args_override_self(true)
        .next_line_help(true)
        .max_term_width(80)
        .args(settings);
    #[cfg(feature = "kube")]
    let command = {
        let job = |flag, help| Arg::new(flag).long(flag).action(ArgAction::SetTrue).help(help);
        command
            .arg(job(AWAIT_RELEASE, "Wait until all Services are released, as the chart's pre-delete hook"))
            .arg(job(DOZE_AGENT, "Page out dozing pods, as the chart's node agent"))
    };
    command
}

fn flag_of(variable: &str) -> Option<&'static str> {
    FLAGS.iter().find(|(_, _, name, _)| *name == variable).map(|(flag, ..)| *flag)
}

/// A variable's name, after its flag if it has one.
pub(crate) fn spellings(variable: &str) -> String {
    match flag_of(variable) {
        Some(flag) => format!("--{flag} or {variable}"),
        None => variable.to_owned(),
    }
}

/// Adds the flag to each error that starts with a variable's name.
pub(crate) fn name_in(errors: ConfigErrors) -> ConfigErrors {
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

    fn parse(arguments: &[&str]) -> Request {
        super::parse(arguments.iter().map(OsString::from).collect())
    }

    #[test]
    fn the_last_of_a_repeated_flag_wins_and_a_value_may_start_with_a_hyphen() {
        let Request::Run { variables, errors } = parse(&["--state=a", "--state", "-b"]) else { panic!() };
        assert_eq!(variables, [(STATE.into(), "-b".into())]);
        assert_eq!(errors, [""; 0]);
    }

    #[test]
    fn every_faulty_argument_is_named_and_the_others_are_kept() {
        let Request::Run { variables, errors } = parse(&["--colour=red", "--tick=1s", "stray", "--tick"]) else {
            panic!()
        };
        assert_eq!(variables, [(TICK.into(), "1s".into())]);
        let names: Vec<_> = errors.iter().filter_map(|error| error.split(':').next()).collect();
        assert_eq!(names, ["--colour", "stray", "--tick"]);
    }

    #[test]
    fn the_help_names_each_variable_and_the_version_names_the_program() {
        let Request::Print(help) = parse(&["-h"]) else { panic!() };
        assert!(FLAGS.iter().all(|(flag, _, variable, _)| help.contains(flag) && help.contains(variable)), "{help}");
        let Request::Print(version) = parse(&["-V"]) else { panic!() };
        assert_eq!(version, format!("autoscaler {}\n", env!("CARGO_PKG_VERSION")));
    }
}
