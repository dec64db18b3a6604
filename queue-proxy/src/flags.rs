//! The sidecar's flags. Each flag sets an environment variable, so the code that checks the variables checks the flags
//! too.

use crate::HELP;
use model::duration;
use runtime::config::env::Env;
use runtime::config::flags::{self, Flag};

const MAIN_PORT: &str = "QUEUE_SERVING_PORT";
const REVISION: &str = "SERVING_REVISION";

const FLAGS: [Flag; 14] = [
    Flag { name: "--app-port", variable: "USER_PORT", parse: parse_number },
    Flag { name: "--container-concurrency", variable: "CONTAINER_CONCURRENCY", parse: parse_number },
    Flag { name: "--queue-depth", variable: "ZEROSCALE_QUEUE_DEPTH", parse: parse_number },
    Flag { name: "--timeout", variable: "REVISION_TIMEOUT_SECONDS", parse: parse_seconds },
    Flag { name: "--service", variable: REVISION, parse: flags::any_text },
    Flag { name: "--revision", variable: REVISION, parse: flags::any_text },
    Flag { name: "--pod", variable: "SERVING_POD", parse: flags::any_text },
    flags::LISTEN,
    flags::BIND,
    flags::AUTOSCALER,
    flags::METRICS_LISTEN,
    flags::ACCESS_LOG,
    flags::LOG_LEVEL,
    flags::LOG_FORMAT,
];

/// Sets the variables of the flags in `arguments`, and passes the shared addresses on to the sidecar's own variables.
/// Returns a message for each unknown flag.
pub(crate) fn apply(arguments: Vec<String>, env: &mut Env) -> Vec<String> {
    let unknown = flags::apply(&FLAGS, arguments, env, HELP);
    flags::pass_on_listen(env, MAIN_PORT);
    if let Some(url) = flags::AUTOSCALER.read(env) {
        match url.strip_prefix("grpc://") {
            Some(address) => flags::AUTOSCALER.pass_on(env, "ZEROSCALE_STATS_ADDR", address.to_owned()),
            None => env.has_no_effect(&[flags::AUTOSCALER.variable], "with ws://; name the autoscaler's gRPC port"),
        }
    }
    if env.is_from_flag(REVISION)
        && let Some((namespace, name)) = env.text(REVISION).split_once('/')
    {
        env.set("SERVING_NAMESPACE", namespace.to_owned());
        env.set(REVISION, name.to_owned());
    }
    unknown
}

/// Accepts any string of digits. The number's range is checked when its variable is read.
fn parse_number(text: &str) -> Result<String, String> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!("`{text}` is not a whole number of 0 or more"));
    }
    Ok(text.to_owned())
}

/// Accepts a number of seconds, or a duration such as `1m30s`.
fn parse_seconds(text: &str) -> Result<String, String> {
    if let Ok(seconds) = parse_number(text) {
        return Ok(seconds);
    }
    let timeout = duration::parse_lenient(text)?;
    if timeout.subsec_nanos() != 0 {
        return Err(format!("`{text}` is not a whole number of seconds"));
    }
    Ok(timeout.as_secs().to_string())
}

/// Adds a hint such as "set --app-port" to an error message that mentions the variable of a flag.
///
/// This only rewords a message for people, and no decision depends on it. The text is searched because `Env` keeps its
/// errors as plain lines, and one line may mention several variables.
pub(crate) fn with_flag_hint(error: &str) -> String {
    let listen = Flag { variable: MAIN_PORT, ..flags::LISTEN };
    match [listen].iter().chain(&FLAGS).find(|flag| error.contains(flag.variable)) {
        Some(flag) => format!("{error}; set {}", flag.name),
        None => error.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(arguments: &str) -> (Env, Vec<String>) {
        let mut env = Env::new([("USER_PORT".into(), "1".into()), ("ZEROSCALE_BIND".into(), "::1".into())]);
        let unknown = apply(arguments.split(' ').map(str::to_owned).collect(), &mut env);
        (env, unknown)
    }

    #[test]
    fn each_flag_overrides_its_variable_in_both_spellings() {
        for (arguments, variable, value) in [
            ("--app-port 9000", "USER_PORT", "9000"),
            ("--listen 80", "QUEUE_SERVING_PORT", "80"),
            ("--listen 80", "ZEROSCALE_BIND", "::1"),
            ("--listen :80", "ZEROSCALE_BIND", "0.0.0.0"),
            ("--listen localhost:80", "QUEUE_SERVING_PORT", "80"),
            ("--container-concurrency 4", "CONTAINER_CONCURRENCY", "4"),
            ("--queue-depth 0", "ZEROSCALE_QUEUE_DEPTH", "0"),
            ("--timeout 30", "REVISION_TIMEOUT_SECONDS", "30"),
            ("--timeout 1m30s", "REVISION_TIMEOUT_SECONDS", "90"),
            ("--service shop", "SERVING_REVISION", "shop"),
            ("--service team/shop", "SERVING_REVISION", "shop"),
            ("--service team/shop", "SERVING_NAMESPACE", "team"),
            ("--autoscaler 8081", "ZEROSCALE_STATS_ADDR", "127.0.0.1:8081"),
            ("--autoscaler grpc://[::1]:8081", "ZEROSCALE_STATS_ADDR", "[::1]:8081"),
            ("--access-log", "ZEROSCALE_ACCESS_LOG", "true"),
            ("--access-log 0", "ZEROSCALE_ACCESS_LOG", "false"),
        ] {
            for arguments in [arguments, &arguments.replace(' ', "=")] {
                let (env, unknown) = applied(arguments);
                assert_eq!(env.raw(variable), Some(value), "{arguments}");
                assert!(unknown.is_empty() && !env.has_faults(), "{arguments}");
            }
        }
    }

    #[test]
    fn an_invalid_value_is_refused_by_the_name_of_its_flag() {
        for arguments in ["--app-port http", "--listen nowhere", "--queue-depth -1", "--timeout 500ms", "--timeout"] {
            let errors = applied(arguments).0.finish(()).unwrap_err();
            assert!(errors.lines()[0].starts_with(arguments.split(' ').next().unwrap()), "{errors:?}");
        }
        let unknown = applied("--timeot 1s --timeout 1s 9000").1;
        assert_eq!(unknown, ["--timeot: unknown flag; did you mean --timeout?", "9000: unknown flag; see --help"]);
    }
}
