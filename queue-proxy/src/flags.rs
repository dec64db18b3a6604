//! The sidecar's few flags. Each stands for a variable, so that one reader checks both.
//!
//! They are parsed by hand, because every pod would carry a parser library that it never uses.

use model::duration;
use runtime::config::env::Env;
use runtime::net::listen::parse_address;
use std::net::Ipv4Addr;

struct Flag {
    name: &'static str,
    variable: &'static str,
}

const APP_PORT: Flag = Flag { name: "--app-port", variable: "USER_PORT" };
const LISTEN: Flag = Flag { name: "--listen", variable: "QUEUE_SERVING_PORT" };
const CONCURRENCY: Flag = Flag { name: "--container-concurrency", variable: "CONTAINER_CONCURRENCY" };
const QUEUE_DEPTH: Flag = Flag { name: "--queue-depth", variable: "ZEROSCALE_QUEUE_DEPTH" };
const TIMEOUT: Flag = Flag { name: "--timeout", variable: "REVISION_TIMEOUT_SECONDS" };
const FLAGS: [Flag; 5] = [LISTEN, APP_PORT, CONCURRENCY, QUEUE_DEPTH, TIMEOUT];

/// Sets the variables of the flags in `arguments`, and returns the arguments that are no flags of ours.
pub(crate) fn apply(mut arguments: impl Iterator<Item = String>, env: &mut Env) -> Vec<String> {
    let mut unknown = Vec::new();
    while let Some(argument) = arguments.next() {
        let (name, attached) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument.as_str(), None),
        };
        let Some(flag) = FLAGS.iter().find(|flag| flag.name == name) else {
            unknown.push(argument);
            continue;
        };
        let value = attached.or_else(|| arguments.next()).unwrap_or_default();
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
    let value = if text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.to_owned()
    } else if flag.name == LISTEN.name {
        let address = parse_address(text, Ipv4Addr::LOCALHOST.into())?;
        env.set("ZEROSCALE_BIND", address.ip().to_string());
        address.port().to_string()
    } else if flag.name == TIMEOUT.name {
        whole_seconds(text)?.to_string()
    } else {
        return Err(format!("`{text}` is not a whole number of 0 or more"));
    };
    env.set(flag.variable, value);
    Ok(())
}

fn whole_seconds(text: &str) -> Result<u64, String> {
    let timeout = duration::parse_lenient(text)?;
    if timeout.subsec_nanos() != 0 {
        return Err(format!("`{text}` is not a whole number of seconds"));
    }
    Ok(timeout.as_secs())
}

/// An error of a variable, with the flag that sets the variable.
pub(crate) fn name_in(error: &str) -> String {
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
