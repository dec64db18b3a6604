//! `zeroscale why`: fetches the explanation of a scaling decision from the local instances, an
//! admin port or a cluster.
//!
//! Exits with 1 if the service is unknown, the time is outside its history or the autoscaler is
//! unreachable, and with 64 if `--at` is invalid.

use crate::admin::folder;
use crate::cli::WhyFlags;
use crate::client::{self, Port, Reply};
use crate::{EXIT_USAGE, run};
use autoscaler::diagnostics::why::api::{self, Explanations, Fault};
use autoscaler::diagnostics::why::{Explanation, time, words};
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

/// Longer than the timeout of `status`, because the forecast takes time to compute.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn main(flags: &WhyFlags) -> ExitCode {
    let zone = time::zone();
    let asked = run::on_runtime(async {
        let at = flags.at.as_deref().map(|at| time::parse(at, runtime::clock::now(), &zone)).transpose();
        let at = match at {
            Ok(at) => at,
            Err(error) => return Ok(Err(error)),
        };
        let ports = match &flags.admin {
            Some(admin) => match Port::parse(admin) {
                Port::Socket(path) if !path.exists() => {
                    anyhow::bail!("--admin: `{admin}` is neither HOST:PORT nor a socket")
                }
                port => vec![port],
            },
            None if flags.cluster.kube => flags.cluster.ports().await?,
            None => folder::sockets()?.into_iter().map(Port::Socket).collect(),
        };
        Ok(Ok(client::get_all(ports, &api::path(&flags.cluster.qualify(&flags.service), at), TIMEOUT).await))
    });
    let (explanations, errors) = match asked {
        Ok(Ok(replies)) => partition(replies),
        Ok(Err(error)) => {
            report!("--at: {error}");
            return ExitCode::from(EXIT_USAGE);
        }
        Err(error) => (Vec::new(), vec![format!("{error:#}")]),
    };
    let is_socket = |admin: &String| matches!(Port::parse(admin), Port::Socket(_));
    let is_local = !flags.cluster.kube && flags.admin.as_ref().is_none_or(is_socket);
    let text = match flags.json {
        true => serde_json::to_string_pretty(&explanations).map(|text| text + "\n").unwrap_or_default(),
        false if is_local => words::explain_local(&explanations, &zone),
        false => words::explain(&explanations, &zone),
    };
    // Ignore a closed pipe, as in `why | head`.
    let _ = std::io::stdout().write_all(text.as_bytes());
    errors.iter().for_each(|fault| report!("{fault}"));
    if errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Splits replies into explanations and errors. An unknown service is an error only if no instance has it.
fn partition(replies: Vec<Reply>) -> (Vec<Explanation>, Vec<String>) {
    let mut explanations = Vec::new();
    let mut errors = Vec::new();
    let mut unknown = Vec::new();
    for reply in replies {
        match reply {
            Reply::Response(code, body) if code.is_success() => match serde_json::from_slice::<Explanations>(&body) {
                Ok(found) => explanations.extend(found.revisions),
                Err(error) => errors.push(format!("invalid response from the admin port: {error}")),
            },
            Reply::Response(code, body) => match serde_json::from_slice::<Fault>(&body) {
                Ok(fault) if fault.kind == "unknown" => unknown.push(fault),
                Ok(fault) => errors.push(fault.error),
                Err(_) => errors.push(format!("the admin port returned {code}")),
            },
            Reply::Gone => {}
            Reply::Error(words) => errors.push(words),
        }
    }
    if explanations.is_empty() && errors.is_empty() {
        // Prefer an error that suggests a name.
        unknown.sort_by_key(|fault| fault.near.is_empty());
        let fault = unknown.into_iter().next().map(|fault| fault.error);
        errors.push(
            fault.unwrap_or_else(|| "no instance is running; use --admin or --kube for a remote autoscaler".to_owned()),
        );
    }
    (explanations, errors)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::StatusCode;

    fn fault(kind: &str, error: &str, near: &[&str]) -> Reply {
        let near = near.iter().map(|name| (*name).to_owned()).collect();
        let fault = Fault { kind: kind.to_owned(), error: error.to_owned(), near, since: None };
        Reply::Response(StatusCode::NOT_FOUND, serde_json::to_vec(&fault).unwrap().into())
    }

    #[test]
    fn the_most_helpful_fault_is_told() {
        let told = |replies: Vec<Reply>| partition(replies).1;
        assert!(told(vec![Reply::Gone])[0].starts_with("no instance is running"));
        let hint = told(vec![fault("unknown", "none", &[]), fault("unknown", "none; there is shop", &["shop"])]);
        assert_eq!(hint, ["none; there is shop"]);
        let early = told(vec![fault("unknown", "none", &[]), fault("too_early", "begins later", &[])]);
        assert_eq!(early, ["begins later"]);
        assert_eq!(told(vec![Reply::Error("hangs".to_owned())]), ["hangs"]);
        let empty = Reply::Response(StatusCode::OK, "nonsense".into());
        assert!(told(vec![empty])[0].starts_with("invalid response from the admin port"));
    }
}
