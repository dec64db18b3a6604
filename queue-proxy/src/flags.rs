//! The sidecar's few flags. Each flag sets an environment variable, so the code that checks the variables checks the
//! flags too.
//!
//! The flags are parsed by hand, because every pod would otherwise carry a parser library that it never uses.

use model::duration;
use runtime::config::env::Env;
use runtime::net::listen::parse_address;
use std::net::{IpAddr, Ipv4Addr};

struct Flag {
    name: &'static str,
    /// The variable that the flag sets.
    variable: &'static str,
    parse: fn(&str) -> Result<Value, String>,
}

const FLAGS: [Flag; 5] = [
    Flag { name: "--listen", variable: "QUEUE_SERVING_PORT", parse: parse_port_or_address },
    Flag { name: "--app-port", variable: "USER_PORT", parse: parse_number },
    Flag { name: "--container-concurrency", variable: "CONTAINER_CONCURRENCY", parse: parse_number },
    Flag { name: "--queue-depth", variable: "ZEROSCALE_QUEUE_DEPTH", parse: parse_number },
    Flag { name: "--timeout", variable: "REVISION_TIMEOUT_SECONDS", parse: parse_seconds },
];

/// A flag's value, in the form that the variables take.
struct Value {
    /// The digits for the flag's own variable.
    number: String,
    /// The address for `ZEROSCALE_BIND`, if the value names one.
    bind: Option<IpAddr>,
}

/// Sets the variables of the flags in `arguments`, and returns the arguments that it does not recognize.
pub(crate) fn apply(mut arguments: impl Iterator<Item = String>, env: &mut Env) -> Vec<String> {
    let mut unknown = Vec::new();
    while let Some(argument) = arguments.next() {
        let (name, attached_value) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument.as_str(), None),
        };
        let Some(flag) = FLAGS.iter().find(|flag| flag.name == name) else {
            unknown.push(argument);
            continue;
        };
        let value = match attached_value {
            Some(value) => value,
            None => arguments.next().unwrap_or_default(),
        };
        if let Err(error) = set(flag, &value, env) {
            env.fault(format!("{name}: {error}"));
        }
    }
    unknown
}

fn set(flag: &Flag, text: &str, env: &mut Env) -> Result<(), String> {
    if text.is_empty() {
        return Err("a value is required".to_owned());
    }
    let value = (flag.parse)(text)?;
    if let Some(ip) = value.bind {
        env.set("ZEROSCALE_BIND", ip.to_string());
    }
    env.set(flag.variable, value.number);
    Ok(())
}

/// Accepts any string of digits. The number's range is checked when its variable is read.
fn parse_number(text: &str) -> Result<Value, String> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!("`{text}` is not a whole number of 0 or more"));
    }
    Ok(Value { number: text.to_owned(), bind: None })
}

fn parse_port_or_address(text: &str) -> Result<Value, String> {
    if let Ok(port) = parse_number(text) {
        return Ok(port);
    }
    let address = parse_address(text, Ipv4Addr::LOCALHOST.into())?;
    Ok(Value { number: address.port().to_string(), bind: Some(address.ip()) })
}

/// Accepts a number of seconds, or a duration such as `1m30s`.
fn parse_seconds(text: &str) -> Result<Value, String> {
    if let Ok(seconds) = parse_number(text) {
        return Ok(seconds);
    }
    let timeout = duration::parse_lenient(text)?;
    if timeout.subsec_nanos() != 0 {
        return Err(format!("`{text}` is not a whole number of seconds"));
    }
    Ok(Value { number: timeout.as_secs().to_string(), bind: None })
}

/// Adds a hint such as "set --app-port" to an error message that mentions the variable of a flag.
///
/// This only rewords a message for people, and no decision depends on it. The text is searched because `Env` keeps its
/// errors as plain lines, and one line may mention several variables.
pub(crate) fn with_flag_hint(error: &str) -> String {
    match FLAGS.iter().find(|flag| error.contains(flag.variable)) {
        Some(flag) => format!("{error}; set {}", flag.name),
        None => error.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(arguments: &str) -> (Env, Vec<String>) {
        let mut env = Env::new([("USER_PORT".into(), "1".into()), ("ZEROSCALE_BIND".into(), "::1".into())]);
        let unknown = apply(arguments.split(' ').map(str::to_owned), &mut env);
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
            assert!(errors.lines()[0].starts_with(arguments.split(' ').next().unwrap()), "{errors}");
        }
        assert_eq!(applied("--colour=red --timeout 1s 9000").1, ["--colour=red", "9000"]);
    }
}
